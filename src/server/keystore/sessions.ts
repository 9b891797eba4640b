/**
 * The sessions of the replicated state: which writes of a sender are applied, and the outcomes that it
 * may not have heard.
 *
 * In: the runs of servers and the numbered writes of clients in the log (protocol/commands/session-lines.ts).
 * Out: for each, whether it is to be applied, or what came of it before.
 *
 * A run is applied if it is the next of its session. So each takes effect once, and in order, however
 * often and by whomever it was proposed. The writes of a client come through several servers, so they
 * are applied in any order, each once. All of this depends on the log alone, log time included.
 */
import { parseCas } from '../../protocol/cas-unique.ts'
import type { ShardPlace } from '../../protocol/cluster/shard-map.ts'
import {
  GAP,
  HEARD,
  IDS_PER_SHARD,
  NO_SESSION,
  type Once,
  type Run,
  SESSION_OVER,
} from '../../protocol/commands/session-lines.ts'
import type { CommandReply, ItemReply } from '../../protocol/memcached/replies.ts'

/** More are not opened. */
export const SESSIONS_MAX = { servers: 1_000, clients: 10_000 } as const
/** How far a client's numbers may be ahead of what it has heard. */
export const NUMBERS_AHEAD_MAX = 10_000
/** Of all clients. With more, the sessions end that were idle for longest, until half of it is left. */
const CLIENT_OUTCOMES_MAX = 100_000
/** A session without an entry for so much log time is over. */
export const SESSION_MS = 60_000
/** At most this much counts between two entries: while nobody could write, no session grows old. */
export const SILENCE_MS_MAX = 5_000
/** Of the values in the outcomes of a session; further ones are kept without. */
const VALUE_BYTES_MAX = 4 * 1024 * 1024

export interface Outcome {
  readonly reply: CommandReply
  /** The command's place in the log. */
  readonly place: number
}

/** More than a leader can put into its log. */
const IDS_PER_MS = 1_000

const HEARD_BEFORE = 'SERVER_ERROR outcome unknown: it was heard before'
const TOO_FAR_AHEAD = 'SERVER_ERROR not stored: its number is too far ahead of what was heard'

interface Session {
  readonly id: number
  readonly isClient: boolean
  /** The user that opened it, where there are users. */
  readonly owner: number | undefined
  /** The newest run that is applied; 0 for a client. */
  run: number
  /** The outcomes of all later ones are kept. */
  heard: number
  readonly outcomes: Map<number, Outcome[]>
  valueBytes: number
  /** The time of its newest entry, by the clock of all sessions. */
  usedMs: number
}

export class Sessions {
  readonly #sessions = new Map<number, Session>()
  /** Log time, but for long silences. */
  #clockMs = 0
  #clientCount = 0
  /** The outcomes that are kept for clients. */
  #clientOutcomeCount = 0

  get count(): number {
    return this.#sessions.size
  }

  /** @returns whether there was room for another session of a server. */
  open(id: number): boolean {
    if (this.#sessions.size - this.#clientCount >= SESSIONS_MAX.servers) return false
    this.#addNew(id, false)
    return true
  }

  /**
   * Its id has the time in it, so that no other cluster has one like it: a program may go on when all data
   * is deleted and its servers begin anew.
   * @param shard This one; null in logs of earlier versions, if the cluster has no other.
   * @returns the id of a new session of a client; null if there is no room for it.
   */
  openForClient(timeMs: number, shard: ShardPlace | null, owner?: number): number | null {
    if (this.#clientCount >= SESSIONS_MAX.clients) return null
    let id = timeMs * IDS_PER_MS + (shard?.index ?? 0)
    while (this.#sessions.has(id)) id += shard ? IDS_PER_SHARD : 1
    this.#addNew(id, true, owner)
    return id
  }

  #addNew(id: number, isClient: boolean, owner?: number): void {
    const fresh = { id, isClient, owner, run: 0, heard: 0, valueBytes: 0, usedMs: this.#clockMs }
    this.#add({ ...fresh, outcomes: new Map() })
  }

  #add(session: Session): void {
    this.#sessions.set(session.id, session)
    if (!session.isClient) return
    this.#clientCount++
    this.#clientOutcomeCount += session.outcomes.size
  }

  /** So much log time has passed. */
  pass(ms: number): void {
    this.#clockMs += Math.min(ms, SILENCE_MS_MAX)
  }

  /** Ends those that were not used for long. */
  expire(): void {
    for (const session of this.#sessions.values()) {
      if (this.#clockMs - session.usedMs > SESSION_MS) this.#end(session)
    }
  }

  #end({ id, isClient, outcomes }: Session): void {
    this.#sessions.delete(id)
    if (!isClient) return
    this.#clientCount--
    this.#clientOutcomeCount -= outcomes.size
  }

  #endIdleClients(): void {
    const ofClients = [...this.#sessions.values()].filter(({ isClient }) => isClient)
    for (const session of ofClients.sort((a, b) => a.usedMs - b.usedMs || a.id - b.id)) {
      if (this.#clientOutcomeCount <= CLIENT_OUTCOMES_MAX / 2) return
      this.#end(session)
    }
  }

  /**
   * A run is next in the log.
   * @returns where its outcomes go if it is to be applied; otherwise those that it had, or the reply
   * that says why there are none.
   */
  begin(run: Run): { readonly isNew: boolean; readonly outcomes: Outcome[] | string } {
    const session = this.#sessions.get(run.session)
    if (!session || session.isClient) return { isNew: false, outcomes: NO_SESSION }
    session.usedMs = this.#clockMs
    // Only runs that are applied have outcomes, whatever number a broken sender names.
    const last = Math.min(run.heard, session.run)
    for (let heard = session.heard + 1; heard <= last; heard++) this.#forget(session, heard)
    session.heard = Math.max(session.heard, run.heard)
    if (run.run > session.run + 1) return { isNew: false, outcomes: GAP }
    if (run.run <= session.run) {
      return { isNew: false, outcomes: session.outcomes.get(run.run) ?? HEARD }
    }
    const outcomes: Outcome[] = []
    if (run.count > 0) {
      session.run = run.run
      session.outcomes.set(run.run, outcomes)
    }
    return { isNew: true, outcomes }
  }

  /** Notes an outcome. Its value does not change any more. */
  note(id: number, outcomes: Outcome[], reply: CommandReply, place: number): void {
    const valueBytes = reply.item?.value?.length ?? 0
    const session = this.#sessions.get(id)
    if (valueBytes === 0 || !session || !reply.item) {
      outcomes.push({ reply, place })
    } else if (session.valueBytes + valueBytes <= VALUE_BYTES_MAX) {
      session.valueBytes += valueBytes
      outcomes.push({ reply, place })
    } else outcomes.push({ reply: { ...reply, item: { ...reply.item, value: undefined } }, place })
  }

  /**
   * A numbered write of a client is next in the log.
   * @returns null if it is to be applied; otherwise what came of it, or why it is not applied.
   */
  beginOnce({ session: id, number, heard, owner }: Once): Outcome | string | null {
    if (this.#clientOutcomeCount >= CLIENT_OUTCOMES_MAX) this.#endIdleClients()
    const session = this.#sessions.get(id)
    if (!session?.isClient) return SESSION_OVER
    if (owner !== undefined && owner !== session.owner) return SESSION_OVER
    session.usedMs = this.#clockMs
    if (heard > session.heard) {
      session.heard = heard
      // They are nearly in order. One that is behind a newer one goes with that.
      for (const known of session.outcomes.keys()) {
        if (known > heard) break
        session.outcomes.delete(known)
        this.#clientOutcomeCount--
      }
    }
    const [known] = session.outcomes.get(number) ?? []
    if (known) return known
    if (number <= session.heard) return HEARD_BEFORE
    return number > session.heard + NUMBERS_AHEAD_MAX ? TOO_FAR_AHEAD : null
  }

  noteOnce({ session: id, number }: Once, outcome: Outcome): void {
    this.#sessions.get(id)?.outcomes.set(number, [outcome])
    this.#clientOutcomeCount++
  }

  /** Whether a client's write is applied already, so that to log it again takes no room. */
  isApplied({ session, number }: Once): boolean {
    return this.outcomesOf(session, number) !== undefined
  }

  /** The newest run that is applied; 0 if there is none. */
  runOf(id: number): number {
    return this.#sessions.get(id)?.run ?? 0
  }

  /** What came of a run; undefined if that is not known here. */
  outcomesOf(id: number, run: number): readonly Outcome[] | undefined {
    return this.#sessions.get(id)?.outcomes.get(run)
  }

  #forget(session: Session, run: number): void {
    for (const { reply } of session.outcomes.get(run) ?? []) {
      session.valueBytes -= reply.item?.value?.length ?? 0
    }
    session.outcomes.delete(run)
  }

  // ---------------------------------------------------------------- in keystore files

  /** Each session as text, under its id. */
  *encoded(): Generator<readonly [id: string, text: string]> {
    for (const { id, isClient, owner, run, heard, usedMs, outcomes } of this.#sessions.values()) {
      const kept = [...outcomes].map(([number, of]) => {
        return [number, of.map(({ reply, place }) => [place, encodeReply(reply)])]
      })
      const idleMs = this.#clockMs - usedMs
      const fields = { ...(isClient && { isClient }), owner, run, heard, idleMs, outcomes: kept }
      yield [String(id), JSON.stringify(fields)]
    }
  }

  restore(id: string, text: string): void {
    const { isClient = false, ...fields } = JSON.parse(text) as EncodedSession
    const { owner, run, heard, idleMs } = fields
    const usedMs = this.#clockMs - idleMs
    const outcomes = new Map<number, Outcome[]>()
    let valueBytes = 0
    for (const [number, of] of fields.outcomes) {
      const list = of.map(([place, reply]) => ({ place, reply: decodeReply(reply) }))
      for (const { reply } of list) valueBytes += reply.item?.value?.length ?? 0
      outcomes.set(number, list)
    }
    this.#add({ id: Number(id), isClient, owner, run, heard, usedMs, valueBytes, outcomes })
  }
}

interface EncodedSession {
  readonly isClient?: boolean
  readonly owner?: number
  readonly run: number
  readonly heard: number
  readonly idleMs: number
  readonly outcomes: readonly (readonly [
    number: number,
    of: readonly (readonly [place: number, reply: EncodedReply])[],
  ])[]
}

/** JSON has neither bytes nor numbers as large as a CAS unique may be. */
type EncodedReply =
  | string
  | {
      readonly line: string
      readonly item: Omit<ItemReply, 'casUnique' | 'value'> & {
        readonly casUnique: string
        readonly value?: string | undefined
      }
    }

function encodeReply({ line, item }: CommandReply): EncodedReply {
  if (!item) return line
  const { casUnique, value } = item
  return {
    line,
    item: { ...item, casUnique: String(casUnique), value: value?.toString('base64') },
  }
}

function decodeReply(encoded: EncodedReply): CommandReply {
  if (typeof encoded === 'string') return { line: encoded }
  const { line, item } = encoded
  const value = item.value === undefined ? undefined : Buffer.from(item.value, 'base64')
  return { line, item: { ...item, casUnique: parseCas(item.casUnique) ?? 0, value } }
}
