/** A read-only view of a replica, for status reports and metrics. */
import type { Durations } from '../../io/durations.ts'
import type { Division, Report } from '../../protocol/cluster/balancer.ts'
import type { Plan } from '../../protocol/cluster/shard-map.ts'
import type { ClusterStatus, ReadMode } from '../../protocol/cluster/status.ts'
import type { DiskFacts } from '../limits/disk-watch.ts'
import { clusterStatus } from '../members/cluster-status.ts'
import { Reigns } from '../members/leader-history.ts'
import type { Parts } from './parts.ts'

export class ReplicaInfo {
  readonly reigns = new Reigns()
  /** How many terms with a known leader this process has seen. */
  leaderCount = 0
  #countedTerm = 0
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Called in each turn of the loop. */
  recordLeader(): void {
    const { raft } = this.#parts
    if (raft.leaderId === null) return
    this.reigns.see(raft.term, raft.leaderId, raft.ledAtMs)
    if (raft.term !== this.#countedTerm) this.leaderCount++
    this.#countedTerm = raft.term
  }

  get readMode(): ReadMode {
    return this.#parts.raft.config.reads ?? 'quorum'
  }

  get logSyncCount(): number {
    return this.#parts.store.syncCount
  }

  get logSyncTimes(): Durations {
    return this.#parts.store.syncTimes
  }

  get diskFacts(): DiskFacts {
    const { disk, keystore } = this.#parts
    const { freeBytes, keptBytes } = disk
    return {
      freeBytes: keptBytes === 0 ? null : freeBytes,
      keptBytes,
      logBytes: keystore.grownBytes,
      keystoreBytes: keystore.bytes,
    }
  }

  /** Returns the report for load balancers. */
  report(): Omit<Report, 'requestCount' | 'life'> {
    const { raft, machine, members, options } = this.#parts
    const { shard } = raft.config
    // Load balancers keep the plan with the highest number, so report only a committed plan.
    const plan = machine.config.shard?.moves?.plan
    const { term: lastTerm, index: lastIndex } = raft.log.last
    return {
      ...options.self,
      cluster: options.clusterId,
      role: raft.role,
      voter: raft.isVoter,
      term: raft.term,
      leader: raft.leaderId,
      lastTerm,
      lastIndex,
      commitIndex: raft.log.commitIndex,
      appliedIndex: machine.appliedIndex,
      ...(shard ? { shards: shard.count } : {}),
      ...(shard?.moves ? { ranges: shard.moves.ranges } : {}),
      ...(plan ? { division: divisionOf(plan) } : {}),
      ...(raft.role === 'leader' ? { reads: this.readMode, ...members.report() } : {}),
      ...(raft.role === 'leader' && raft.config.floor === 1 ? { isSingle: true } : {}),
    }
  }

  status(): ClusterStatus {
    const { raft, members, conditions, options } = this.#parts
    const { clusterId, io } = options
    const nowMs = io.clock.monotonicMs()
    const { readMode } = this
    const report = this.report()
    return clusterStatus({ raft, members, conditions, clusterId, readMode, nowMs, report })
  }
}

function divisionOf({ number, firsts, groups, ended }: Plan): Division {
  return { number, wanted: firsts.length, groups, ended }
}
