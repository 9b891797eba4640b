/** A read-only view of a replica, for status reports and metrics. */

import type { Durations } from '../../io/durations.ts'
import type { Io } from '../../io/io.ts'
import { pooledBytes } from '../../protocol/buffer-pool.ts'
import { type BackupStatus, backupStatusOf } from '../../protocol/cluster/backup-record.ts'
import type { Report, ReshardingPlan } from '../../protocol/cluster/balancer.ts'
import { type HealthCondition, noted } from '../../protocol/cluster/conditions.ts'
import type { Plan } from '../../protocol/cluster/shard-state.ts'
import type {
  ClusterStatus,
  MemberStatus,
  ReadMode,
  ServerAddress,
} from '../../protocol/cluster/status.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { ItemMemory } from '../keystore/item-store.ts'
import { diskFaults } from '../limits/capacity-rules.ts'
import type { DiskFacts, DiskWatch } from '../limits/disk-watch.ts'
import type { FileWatch } from '../log/file-watch.ts'
import type { LogMemory } from '../log/log-memory.ts'
import type { LogStore } from '../log/log-store.ts'
import type { LogEntry } from '../log/record.ts'
import type { DiskConditions } from '../members/disk-conditions.ts'
import type { GroupClocks } from '../members/group-clocks.ts'
import { LeaderHistory } from '../members/leader-history.ts'
import { lostServerStatuses } from '../members/losses.ts'
import type { Members } from '../members/members.ts'
import { type MembershipRules, SILENT_MS } from '../members/membership.ts'
import type { Raft } from '../raft/raft.ts'
import type { KeystoreFiles } from '../snapshots/keystore-files.ts'

/**
 * The parts of the process's resident memory, in bytes. The names appear in `stats` and metrics.
 *
 * - `items`: with their index and ranking. At most the limit, plus 30 bytes per evictable item.
 * - `dead`: dead records and unused space. At most three tenths of the items, plus 20 MiB.
 * - `snapshot`: replaced items that a snapshot has yet to write. The bound is about an eighth of the
 *   items, but at least 8 MiB.
 * - `buffers`: recent log entries, requests and replies. About 30 MiB, plus the client memory in use.
 * - `other`: Node.js, and buffers that await garbage collection. From 70 to 145 MiB.
 */
export type MemoryUse = Readonly<
  Record<'items' | 'dead' | 'snapshot' | 'buffers' | 'other', number>
>

export interface ReplicaInfoOptions {
  readonly io: Io
  readonly clusterId: string
  readonly self: ServerAddress
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly clocks: GroupClocks
  readonly members: Members
  readonly conditions: DiskConditions
  readonly disk: DiskWatch
  readonly files: FileWatch
  readonly keystore: KeystoreFiles
  readonly store: LogStore
  readonly logMemory: LogMemory
  readonly rules: MembershipRules
}

export class ReplicaInfo {
  readonly leaderHistory = new LeaderHistory()
  /** How many terms with a known leader this process has seen. */
  leaderCount = 0
  #countedTerm = 0
  readonly #options: ReplicaInfoOptions

  constructor(options: ReplicaInfoOptions) {
    this.#options = options
  }

  /** Called in each turn of the loop. */
  recordLeader(): void {
    const { raft } = this.#options
    if (raft.leaderId === null) return
    this.leaderHistory.see(raft.term, raft.leaderId, raft.ledAtMs)
    if (raft.term !== this.#countedTerm) this.leaderCount++
    this.#countedTerm = raft.term
  }

  /** The conditions of this process, as opposed to those of its member. */
  get conditions(): HealthCondition[] {
    const { condition } = this.#options.files
    return condition ? [condition] : []
  }

  /** Whether a write to the disk is waiting for space. */
  get isDiskBlocked(): boolean {
    return this.#options.disk.isBlocked
  }

  get readMode(): ReadMode {
    return this.#options.raft.config.reads ?? 'quorum'
  }

  /** Undefined outside shard 0, and until a backup is recorded. */
  get backup(): BackupStatus | undefined {
    const { clocks, state } = this.#options
    const { machine } = state
    return machine.config.backup && backupStatusOf(machine.config.backup, clocks.unixMs)
  }

  get logSyncCount(): number {
    return this.#options.store.syncCount
  }

  get logSyncTimes(): Durations {
    return this.#options.store.syncTimes
  }

  memoryUse(clientBytes: number): MemoryUse {
    const { logMemory, io, state } = this.#options
    const sumOf = (field: keyof ItemMemory) =>
      state.stores.reduce((sum, { memory }) => sum + memory[field], 0)
    const [items, dead, snapshot] = [sumOf('itemBytes'), sumOf('deadBytes'), sumOf('retainedBytes')]
    const buffers = clientBytes + logMemory.heldBytes + pooledBytes()
    const residentBytes = io.process.residentBytes?.() ?? 0
    const other = Math.max(0, residentBytes - items - dead - snapshot - buffers)
    return { items, dead, snapshot, buffers, other }
  }

  get diskFacts(): DiskFacts {
    const { disk, keystore } = this.#options
    const { freeBytes, keptBytes, warningBytes } = disk
    return {
      freeBytes: keptBytes === 0 ? null : freeBytes,
      keptBytes,
      warningBytes,
      logBytes: keystore.logBytes,
      keystoreBytes: keystore.bytes,
    }
  }

  /** Returns the report for load balancers. */
  report(): Omit<Report, 'requestCount' | 'life'> {
    const { raft, members, self, clusterId, state } = this.#options
    const { machine } = state
    const { shard } = raft.config
    // Load balancers keep the plan with the highest number, so report only a committed plan.
    const plan = machine.config.shard?.moves?.plan
    const { term: lastTerm, index: lastIndex } = raft.log.last
    return {
      ...self,
      cluster: clusterId,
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
      ...(raft.role === 'leader' ? { ...reportOfReads(this.readMode), ...members.report() } : {}),
      ...(raft.role === 'leader' && raft.isSingleCopy ? { isSingle: true } : {}),
    }
  }

  status(): ClusterStatus {
    const { raft, members, clocks, self, rules, clusterId: cluster } = this.#options
    const { leaderId } = raft
    const { backup } = this
    const { hasToken, votersMax, evictAfterMs } = rules
    // Without a leader a new address cannot be logged, but `invite` needs that address.
    const unlogged = hasToken && leaderId === null ? self : {}
    const lostServers = lostServerStatuses(raft.config, clocks.unixMs, hasToken)
    return {
      ...(hasToken && { membershipRules: { votersMax, evictAfterMs } }),
      cluster,
      leader: leaderId,
      whyNoLeader: leaderId === null ? 'none is known here' : null,
      membership: raft.role === 'leader' ? members.why : null,
      reads: this.readMode,
      members: raft.config.members.map(({ id, cip, cport, sip, sport, voter }): MemberStatus => {
        const shared = { id, cip, cport, sip, sport, voter, cluster }
        return id === raft.id
          ? { ...shared, ...unlogged, ...ownStatus(this.#options) }
          : { ...shared, ...peerStatus(this.#options, id) }
      }),
      ...(raft.isSingleCopy ? { isSingle: true } : {}),
      ...(backup && { backup }),
      ...(lostServers.length > 0 ? { lostServers } : {}),
    }
  }
}

function reportOfReads(reads: ReadMode): Pick<Report, 'reads' | 'hasCacheLeases'> {
  return reads === 'cache-lease' ? { reads: 'quorum', hasCacheLeases: true } : { reads }
}

type Standing = Omit<MemberStatus, 'id' | 'cip' | 'cport' | 'sip' | 'sport' | 'voter' | 'cluster'>

function ownStatus({ raft, state, members, conditions }: ReplicaInfoOptions): Standing {
  const isLeader = raft.role === 'leader'
  return {
    role: raft.role,
    term: raft.term,
    lastTerm: raft.log.last.term,
    lastIndex: raft.log.last.index,
    commitIndex: raft.log.commitIndex,
    appliedIndex: state.machine.appliedIndex,
    lastHeardMsAgo: 0,
    alive: true,
    ...(isLeader ? { ...members.noteOf(raft.id), lagBytes: 0 } : noted(diskFaults(conditions.own))),
  }
}

/** Only a leader knows more about the other servers than their addresses. */
function peerStatus({ raft, members, io }: ReplicaInfoOptions, id: string): Standing {
  const progress = raft.progressOf(id)
  const nowMs = io.clock.monotonicMs()
  const silentMs = progress ? nowMs - progress.contactMs : null
  const isCopying =
    progress?.state === 'snapshot' && nowMs - progress.snapshotAdvancedMs < SILENT_MS
  return {
    ...(isCopying && { isCopying }),
    role: id === raft.leaderId ? 'leader' : null,
    term: null,
    lastTerm: null,
    commitIndex: null,
    appliedIndex: null,
    lastIndex: progress?.matchIndex ?? null,
    lastHeardMsAgo: silentMs === null ? null : Math.round(silentMs),
    alive: silentMs === null ? null : silentMs < SILENT_MS,
    ...(raft.role === 'leader'
      ? { ...members.noteOf(id), lagBytes: members.lagBytesOf(id) }
      : noted([])),
  }
}

function divisionOf({ number, firsts, groups, ended, isHeld }: Plan): ReshardingPlan {
  return { number, wanted: firsts.length, groups, ended, ...(isHeld && { isHeld }) }
}
