/** Builds the parts that watch and change the members of the group. */
import { DEFAULT_RULES } from '../../../options/defaults.ts'
import { PROTOCOL } from '../../../protocol/cluster/versions.ts'
import { DEFAULT_SLOWNESS } from '../../limits/capacity-rules.ts'
import { CatchingUp } from '../../members/catching-up.ts'
import { DiskConditions } from '../../members/disk-conditions.ts'
import { LeaderReach } from '../../members/leader-reach.ts'
import { LogDistance } from '../../members/log-distance.ts'
import { LossTracker } from '../../members/loss-tracker.ts'
import { Members } from '../../members/members.ts'
import { StoppedMembers } from '../../members/stopped-members.ts'
import { VoteTransfer } from '../../members/vote-transfer.ts'
import { DEFAULT_TIMING } from '../../raft/raft.ts'
import type { ServerId } from '../../raft/types.ts'
import type { ReplicaOptions } from '../open.ts'
import type { Callbacks, CoreParts } from './core.ts'

export interface GroupParts {
  readonly members: Members
  readonly conditions: DiskConditions
  readonly catchingUp: CatchingUp
  readonly logDistance: LogDistance
  readonly leaderReach: LeaderReach
  readonly voteTransfer: VoteTransfer
}

export function wireGroup(
  options: ReplicaOptions,
  callbacks: Callbacks,
  core: CoreParts,
): GroupParts {
  const { io, logger, timing, send } = options
  const { wake, receive, itemLimitBytes } = callbacks
  const { raft, state, disk, clocks } = core
  const logDistance = new LogDistance()
  const catchingUp = new CatchingUp(options.returning, options.requestTimeoutMs)
  const { life = null, lifeOf = () => null, elsewhereCount = () => 0 } = options
  const hasToken = options.membership?.hasToken === true
  const stopped = new StoppedMembers({
    raft,
    lifeOf: (id) => (id === raft.id ? life : lifeOf(id)),
  })
  const conditions = new DiskConditions({
    raft,
    disk,
    logger,
    clock: io.clock,
    slowness: options.slowness ?? DEFAULT_SLOWNESS,
    itemLimitBytes,
    cacheBytes: () => (state.machine.items.evictable ? state.machine.items.bytes : 0),
    isStopping: (id) => hasToken && stopped.has(id),
    send,
    onLeadershipTransfer: wake,
  })
  const { protocol = PROTOCOL, protocolOf = () => protocol } = options
  const { electionTimeoutMs } = timing ?? DEFAULT_TIMING
  const census = () => ({ unixMs: clocks.unixMs, elsewhereCount: elsewhereCount() })
  const losses = new LossTracker({ raft, census, stopped })
  const members = new Members({
    raft,
    logger,
    clock: io.clock,
    rules: options.membership ?? DEFAULT_RULES,
    conditions,
    losses,
    stopped,
    bytesBehind: (index) => logDistance.behind(index),
    protocol,
    protocolOf,
    electionTimeoutMs,
  })
  const isFit = (id: ServerId): boolean =>
    conditions.isHealthy(id) && !members.stoppingIds.includes(id)
  const leaderReach = new LeaderReach({ raft, logger, isFit })
  const voteTransfer = new VoteTransfer({
    io,
    logger,
    raft,
    members,
    stopped,
    hasToken,
    life: options.life,
    electionTimeoutMs,
    send,
    deliver: receive,
  })
  return { members, conditions, catchingUp, logDistance, leaderReach, voteTransfer }
}
