/**
 * Checks the leases of one group's followers after every event, and so at every commit.
 *
 * A lease is checked until it ends, even if its process has been killed. To the other members, a restart
 * looks the same as a clone that takes the address of a machine that is cut off, and still serves reads.
 */
import type { Replica } from '../../../../src/server/replica/replica.ts'
import { Violation } from '../clusters/processes.ts'
import type { Host } from '../environment/host.ts'

/** The wall clock has whole milliseconds. */
const ROUNDING_MS = 1

type Clocks = Pick<Host, 'name' | 'monotonicMs' | 'wallMs'>

export function holdsLease({ host, replica }: { host: Clocks; replica: Replica | null }): boolean {
  return replica?.raft.holdsFollowerLease(host.monotonicMs, host.wallMs) === true
}

export class HolderChecks {
  readonly #counts: { leasedReadCount: number }
  /** A restart resets the host's monotonic clock, so each process's clock is derived from the wall clock. */
  readonly #holders = new Map<Replica, { host: Clocks; offsetMs: number }>()
  readonly #countedReads = new WeakMap<Replica['metrics'], number>()

  constructor(counts: { leasedReadCount: number }) {
    this.#counts = counts
  }

  /** Call for each running member. */
  check(host: Clocks, replica: Replica): void {
    const { raft, metrics } = replica
    if (raft.role === 'leader') this.#checkAgainst(raft)
    if (!holdsLease({ host, replica })) return
    this.#holders.set(replica, { host, offsetMs: host.monotonicMs - host.wallMs + ROUNDING_MS })
    const count = metrics.leasedReads.follower
    this.#counts.leasedReadCount += count - (this.#countedReads.get(metrics) ?? 0)
    this.#countedReads.set(metrics, count)
  }

  forget(): void {
    this.#holders.clear()
  }

  #checkAgainst(leader: Replica['raft']): void {
    for (const [replica, { host, offsetMs }] of this.#holders) {
      const { term, settledIndex } = replica.raft
      if (!replica.raft.holdsFollowerLease(host.wallMs + offsetMs, host.wallMs))
        this.#holders.delete(replica)
      else if (leader.term > term) {
        const terms = `${host.name} in term ${term}, ${leader.id} in ${leader.term}`
        throw new Violation("nobody is elected during a follower's lease", terms)
      } else if (settledIndex < leader.log.commitIndex) {
        const indexes = `${host.name} has ${settledIndex} of ${leader.log.commitIndex}`
        throw new Violation('a holder has every committed entry', indexes)
      }
    }
  }
}
