/** Builds the parts that confirm reads, and that decide when the applied state may answer them. */
import { ClientReads, isOnlyLeader } from '../../read/client-reads.ts'
import { FollowerReads } from '../../read/follower-reads.ts'
import { LeaderReads } from '../../read/leader-reads.ts'
import { ReadPolicy } from '../../read/read-policy.ts'
import { Reads } from '../../read/reads.ts'
import type { ReplicaOptions } from '../open.ts'
import type { Callbacks, CoreParts } from './core.ts'
import type { StorageParts } from './storage.ts'
import type { UpkeepParts } from './upkeep.ts'
import type { WriteParts } from './writes.ts'

export interface ReadParts {
  readonly policy: ReadPolicy
  readonly reads: Reads
  readonly followerReads: FollowerReads
  readonly leaderReads: LeaderReads
  readonly clientReads: ClientReads
}

export function wireReads(
  options: ReplicaOptions,
  callbacks: Callbacks,
  core: CoreParts,
  storage: StorageParts,
  writes: WriteParts,
  upkeep: UpkeepParts,
): ReadParts {
  const { clock, firstId, raft, state, lag, batching, metrics, attached } = core
  const { snapshots, files, staleCache } = storage
  const { fills, stranded } = writes
  const { timekeeper } = upkeep
  const policy = new ReadPolicy({
    raft,
    fills,
    state,
    stranded,
    unapplied: core.unapplied,
    volatileItemsFor: (key) => attached.volatileCache?.machineFor(key) ?? null,
    itemsInTransit: () => {
      const transit = attached.volatileCache?.transit
      return transit && !transit.isEmpty ? transit.machine : null
    },
    isCacheFlushPending: () =>
      state.machine.awaitsFlushed || attached.volatileCache?.isFlushPending === true,
    isOnlyLeader: () => isOnlyLeader(raft, clock),
    holdsLeaderLease: () => raft.holdsLease(clock.monotonicMs(), clock.wallMs()),
    holdsFollowerLease: () => raft.holdsFollowerLease(clock.monotonicMs(), clock.wallMs()),
    isDelegatedTo: ({ delegation }) => delegation?.holdsFor(raft, options) === true,
    keepsUp: () =>
      raft.leaderId !== null &&
      !snapshots.isLoading &&
      !callbacks.isSavingVote() &&
      lag.isCurrent(clock.monotonicMs()),
    isTimeStopped: () => timekeeper.isStopped,
    isCacheSuspected: () => staleCache.isSuspected,
    hasDiskFailed: () => files.failure !== null,
  })
  const followerReads = new FollowerReads(policy, (request) => raft.step(request))
  const reads = new Reads({
    firstId,
    policy,
    ask: (id) => raft.readIndex(id),
    onDelayed: callbacks.endHold,
    onPending: (pending) => fills.learn(pending),
    onRefused: () => metrics.refuse(files.failure ? 'other' : 'disk', 1),
    onServed: ({ pace, arrivedUs = 0 }) => {
      metrics.read(arrivedUs)
      batching.clientAnswered(pace)
      options.onAnswered?.()
    },
  })
  const leaderReads = new LeaderReads({
    self: raft.id,
    firstId,
    reads,
    lag,
    leader: () => (raft.role === 'leader' ? null : raft.leaderId),
    logTimeMs: () => raft.logTimeMs,
    send: options.send,
  })
  const clientReads = new ClientReads({
    clock,
    raft,
    state,
    policy,
    reads,
    batching,
    metrics,
    requestTimeoutMs: options.requestTimeoutMs,
    clusterId: options.clusterId,
    isStopped: callbacks.isStopped,
    wake: callbacks.wake,
    life: options.life ?? '',
    forwardedFills: writes.forwarder.fills,
    attached,
  })
  return { policy, reads, followerReads, leaderReads, clientReads }
}
