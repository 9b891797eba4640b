/** Where the reads of this server's clients enter a replica. They are confirmed at once, or join the barrier. */
import type { Clock } from '../../io/io.ts'
import { violated } from '../../protocol/invariant.ts'
import { NOT_A_VOTER, termLine, voterName } from '../../protocol/memcached/client-confirmation.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { LogEntry } from '../log/record.ts'
import { voterCount } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import type { Batching } from '../requests/batching.ts'
import type { RequestMetrics } from '../requests/metrics.ts'
import type { ReadPolicy } from './read-policy.ts'
import type { Reader, Reads } from './reads.ts'

export interface ClientReadsOptions {
  readonly clock: Clock
  readonly raft: Raft<LogEntry>
  /** Invariant: the machine has applied nothing beyond the commit index. */
  readonly state: AppliedState
  readonly policy: ReadPolicy
  readonly reads: Reads
  readonly batching: Batching
  readonly metrics: RequestMetrics
  readonly requestTimeoutMs: number
  readonly clusterId: string
  readonly isStopped: () => boolean
  readonly wake: () => void
  /** This process's incarnation ID. */
  readonly life: string
  /** See write/forwarded-fills.ts. */
  readonly forwardedFills: { urgeLeaderFor(reader: Reader, raft: Raft<LogEntry>): void }
  readonly attached: { readonly volatileCache: { refreshTime(): void } | null }
}

export class ClientReads {
  readonly #options: ClientReadsOptions
  #isStopping = false

  constructor(options: ClientReadsOptions) {
    this.#options = options
  }

  /**
   * Whether reads need no barrier. The result holds until more input is accepted.
   * @param scope With `keys`, the caller looks up each key by `policy.itemsFor`.
   */
  canReadNow(scope: 'keys' | 'shard', client?: ClientPace): boolean {
    const { raft, state, policy, metrics } = this.#options
    const confirmer = policy.confirmerNow(client)
    if (confirmer === null) return false
    const { appliedIndex } = state.machine
    const { commitIndex } = raft.log
    if (appliedIndex > commitIndex) {
      violated('reads would see uncommitted entries', { appliedIndex, commitIndex })
    }
    this.refreshTime()
    if (scope === 'shard' && policy.forShard(policy.horizon) !== 'now') return false
    if (raft.config.reads === 'lease') metrics.leasedReads.leader++
    this.#countImmediate(confirmer, client)
    return true
  }

  /**
   * Like `canReadNow`, but only for these keys.
   * @param isPlain False for a read such as `gat`, which is a write even if it would change nothing.
   */
  canReadLeased(keys: readonly string[], client: ClientPace, isPlain: boolean): boolean {
    const { raft, policy, metrics } = this.#options
    const { leaseScope } = raft
    if (leaseScope === 'none') return false
    if (leaseScope === 'cachedHits' && !(isPlain && policy.areCachedHits(keys))) return false
    const role = raft.role === 'leader' ? 'leader' : 'follower'
    if (role === 'follower' && !this.#renewLease()) return false
    this.refreshTime()
    if (!policy.isLeased(keys)) return false
    metrics.leasedReads[role]++
    this.#countImmediate('server', client)
    return true
  }

  #countImmediate(confirmer: 'client' | 'server', client?: ClientPace): void {
    const { batching, metrics } = this.#options
    metrics.readsConfirmedBy[confirmer]++
    metrics.readTimes.add(0)
    if (client) batching.readAnswered(client)
  }

  /** A holder delays commits, so under `cache-lease` only a cached hit renews a lease. */
  writeArrived(): void {
    if (this.#options.raft.leaseScope === 'all') this.#renewLease()
  }

  /**
   * A follower that is idle or behind lets its lease lapse.
   * @returns false if this server has no use for a follower's lease now.
   */
  #renewLease(): boolean {
    const { clock, raft, policy, wake } = this.#options
    if (raft.role !== 'follower' || !raft.hasFollowerLeases) return false
    if (this.#isStopping || !policy.mayPin) return false
    if (raft.askForLease(clock.monotonicMs(), clock.wallMs())) wake()
    return true
  }

  /** Call it before a graceful stop, so that no commit waits for this server. */
  endLeases(): void {
    const { raft, wake } = this.#options
    this.#isStopping = true
    if (raft.returnLease()) wake()
  }

  barrier(reader: Reader): void {
    const { raft, policy, reads, batching } = this.#options
    const { metrics, requestTimeoutMs, wake, forwardedFills } = this.#options
    const nowMs = batching.requestArrived(reader.pace)
    // V8 stores whole numbers in place, and allocates an object for each fraction.
    reader.deadlineMs = Math.ceil(nowMs) + requestTimeoutMs
    reader.arrivedUs = metrics.at(nowMs)
    if (policy.confirmerFor(reader.pace) !== 'client') {
      metrics.readsConfirmedBy.server++
      forwardedFills.urgeLeaderFor(reader, raft)
      return reads.add(reader)
    }
    metrics.readsConfirmedBy.client++
    reads.addAt(raft.log.commitIndex, reader)
    wake()
  }

  /** Call it before asking the read policy about new requests, which may arrive after a pause. */
  refreshTime(): void {
    const { clock, raft, state, attached } = this.#options
    attached.volatileCache?.refreshTime()
    if (state.machine.hasExpiring) raft.accountForPause(clock.passedMs())
  }

  /** The reply to `term`. Only a server that is sure of its vote and its log may confirm a leader. */
  get termReply(): string {
    const { raft, clusterId, isStopped, life } = this.#options
    const { id, term, isVoter, log } = raft
    if (!isVoter || log.needsRepair || isStopped()) return NOT_A_VOTER
    return termLine(clusterId, term, voterName(id, life))
  }
}

/** Whether no later leader can exist, because this leader is the only voter or holds a lease. */
export function isOnlyLeader(raft: Raft<LogEntry>, clock: Clock): boolean {
  const { config, isVoter } = raft
  if (isVoter && voterCount(config) === 1) return true
  return config.reads === 'lease' && raft.holdsLease(clock.monotonicMs(), clock.wallMs())
}
