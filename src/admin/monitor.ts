/**
 * Runs the diagnosis inside a server, for its log and its metrics.
 *
 * The server uses only local state, so this needs no login and works while the network is down.
 * A leader knows the conditions of all members of its shard.
 */
import type { Timers } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import { atPeerAddress, type ClusterStatus } from '../protocol/cluster/status.ts'
import { diagnose } from './diagnosis.ts'
import { type Observation, observationFrom } from './observation.ts'
import { readStats } from './observe.ts'
import type { Problem } from './problems.ts'

const CHECK_INTERVAL_MS = 5_000
/** Further changes are logged at the next checks. */
const LINES_PER_CHECK_MAX = 10

/** A server's replies to `status` and `stats`, and what its peers have reported. */
export interface OwnState {
  readonly peerLogins?: Observation['peerLogins']
  status(): ClusterStatus
  statsReply(words: readonly string[]): unknown
}

export function diagnoseSelf(own: OwnState): Problem[] {
  const reported = own.status()
  const members = reported.hasToken ? reported.members.map(atPeerAddress) : reported.members
  const status = { ...reported, members }
  const stats = readStats(String(own.statsReply([])).split('\r\n'))
  const samples = new Map([[status.server ?? '', { atMs: 0, stats }]])
  return diagnose({ ...observationFrom(status), samples, peerLogins: own.peerLogins })
}

/**
 * Logs when a problem appears and when it clears. A change must be seen at two checks in a row, so
 * that an election or a flapping condition does not fill the log.
 * @param check Returns the current problems; null ends the monitor.
 */
export function logProblems(
  timers: Timers,
  logger: Logger,
  check: () => readonly Problem[] | null,
  ownStatus: () => ClusterStatus,
): void {
  const logged = new Map<string, Problem>()
  let last = new Map<string, Problem>()
  const run = (): void => {
    // The replica logs those warnings itself, and marks them as naming keys.
    const problems = check()?.filter(
      ({ code }) => code !== 'sessionsVolatile' && code !== 'sessionsNotKept',
    )
    if (!problems) return
    const now = new Map(problems.map((each) => [`${each.code} ${each.server} ${each.shard}`, each]))
    const appeared = [...now].filter(([key]) => last.has(key) && !logged.has(key))
    const cleared = [...logged].filter(([key]) => !now.has(key) && !last.has(key))
    for (const [key, problem] of [...appeared, ...cleared].slice(0, LINES_PER_CHECK_MAX)) {
      const { code, severity, summary, text, advice, commands = [] } = problem
      if (logged.delete(key)) {
        const outcome = mayPersist(problem, ownStatus()) ? 'no longer monitored here' : 'cleared'
        logger.info({ code }, `problem ${outcome}: ${summary}`)
      } else {
        logged.set(key, problem)
        logger.warn(
          { code, severity },
          [`problem: ${text}. ${advice}`, ...commands.map((line) => `\`${line}\``)].join(' '),
        )
      }
    }
    last = now
    timers.after(CHECK_INTERVAL_MS, run)
  }
  timers.after(CHECK_INTERVAL_MS, run)
}

/** Whether the problem is of a member whose state this server does not know, as after it ceases to lead. */
function mayPersist(
  { code, server }: Problem,
  { members, lostServers = [] }: ClusterStatus,
): boolean {
  // Every member reads the lost servers from its configuration.
  if (code === 'serverLost') return false
  const unheard = [...members.filter(({ alive }) => alive !== true), ...lostServers]
  return unheard.some(({ id }) => id === server)
}
