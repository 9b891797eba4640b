/**
 * The extension with which a client confirms the leader's term itself, while the leader answers its
 * read. Pure. docs/internals/formats.md has the rules for clients.
 *
 *     confirm-reads client      CLIENT <group> <term> <count> <voter>*, or SERVER if declined
 *     confirm-reads server      SERVER
 *     term                      TERM <group> <term> <voter>
 *
 * A voter is named by its server ID and its incarnation, so no copy of a server can answer for it.
 */

export const CONFIRMERS = ['client', 'server'] as const
export type Confirmer = (typeof CONFIRMERS)[number]

export const TERM_REQUEST = 'term\r\n'
export const SERVER_CONFIRMS = 'SERVER'
export const NOT_A_VOTER = 'SERVER_ERROR this server is not an active voter'

/** What a leader needs a client to confirm. */
export interface ConfirmationTerms {
  readonly group: string
  readonly term: number
  /** How many of the voters form a quorum with the leader. */
  readonly count: number
  readonly voters: readonly string[]
}

export function confirmReadsRequest(confirmer: Confirmer): string {
  return `confirm-reads ${confirmer}\r\n`
}

export function voterName(id: string, life: string): string {
  return `${id}/${life}`
}

export function termLine(group: string, term: number, voter: string): string {
  return `TERM ${group} ${term} ${voter}`
}

/** The term in a reply to `term`; null if the reply is an error, or is about another group. */
export function termIn(line: string, group: string): number | null {
  const [word, named, term] = line.split(' ')
  return word === 'TERM' && named === group ? Number(term) : null
}

export function clientConfirmsLine({ group, term, count, voters }: ConfirmationTerms): string {
  return `CLIENT ${group} ${term} ${count} ${voters.join(' ')}`
}

/** Reads a reply to `confirm-reads`; null unless it leaves the confirmation to the client. */
export function readConfirmationTerms(line: string): ConfirmationTerms | null {
  const [, group, term, count, voters] = /^CLIENT (\S+) (\d+) ([1-9]\d*) (.+)$/.exec(line) ?? []
  if (group === undefined || voters === undefined) return null
  return { group, term: Number(term), count: Number(count), voters: voters.split(' ') }
}
