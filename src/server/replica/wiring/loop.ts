/** Builds the last stage: the loop, and the parts through which writes, messages and operators enter. */

import { DEFAULT_RULES } from '../../../options/defaults.ts'
import { SessionKeeper } from '../../cache/session-keeper.ts'
import { UnchangedWrites } from '../../write/unchanged-writes.ts'
import { WritePath } from '../../write/write-path.ts'
import { Admin } from '../admin.ts'
import { Inbox } from '../inbox.ts'
import { ReplicaInfo } from '../info.ts'
import { LocalLog } from '../local-log.ts'
import { ReplicaLoop } from '../loop.ts'
import { directoryOf, type ReplicaOptions } from '../open.ts'
import { OpenRequests } from '../open-requests.ts'
import { RoleChanges } from '../role-changes.ts'
import type { Callbacks, CoreParts } from './core.ts'
import type { GroupParts } from './group.ts'
import type { ReadParts } from './reads.ts'
import type { StorageParts } from './storage.ts'
import type { UpkeepParts } from './upkeep.ts'
import type { WriteParts } from './writes.ts'

/** The earlier stages, and what they were built from. */
export interface Stages {
  readonly options: ReplicaOptions
  readonly callbacks: Callbacks
  readonly core: CoreParts
  readonly group: GroupParts
  readonly storage: StorageParts
  readonly writes: WriteParts
  readonly upkeep: UpkeepParts
  readonly reading: ReadParts
}

export interface LoopParts {
  readonly writePath: WritePath
  readonly openRequests: OpenRequests
  readonly localLog: LocalLog
  readonly loop: ReplicaLoop
  readonly inbox: Inbox
  readonly admin: Admin
  readonly info: ReplicaInfo
}

export function wireLoop(stages: Stages): LoopParts {
  const admin = createAdmin(stages)
  const info = createInfo(stages)
  const writePath = createWritePath(stages)
  const openRequests = createOpenRequests(stages)
  const localLog = createLocalLog(stages)
  const roleChanges = createRoleChanges(stages, admin, info)
  const loop = createLoop(stages, localLog, openRequests, roleChanges, admin)
  const inbox = createInbox(stages, loop, localLog, writePath, openRequests)
  stages.core.store.onStable = (id) => localLog.stable(id)
  return { writePath, openRequests, localLog, loop, inbox, admin, info }
}

function createAdmin(stages: Stages): Admin {
  const { options, callbacks, core, group, storage } = stages
  return new Admin({
    clock: core.clock,
    logger: options.logger,
    raft: core.raft,
    state: core.state,
    clocks: core.clocks,
    members: group.members,
    conditions: group.conditions,
    voteTransfer: group.voteTransfer,
    files: storage.files,
    isStandalone: options.isStandalone ?? false,
    isUnconfirmed: options.isUnconfirmed ?? false,
    isStopped: callbacks.isStopped,
    send: options.send,
    tick: core.tick,
    wake: callbacks.wake,
    protocolOf: options.protocolOf,
  })
}

function createInfo(stages: Stages): ReplicaInfo {
  const { options, core, group, storage } = stages
  return new ReplicaInfo({
    io: options.io,
    clusterId: options.clusterId,
    self: options.self,
    raft: core.raft,
    state: core.state,
    clocks: core.clocks,
    members: group.members,
    conditions: group.conditions,
    disk: core.disk,
    files: storage.files,
    keystore: storage.keystore,
    store: core.store,
    logMemory: core.logMemory,
    rules: options.membership ?? DEFAULT_RULES,
  })
}

function createWritePath(stages: Stages): WritePath {
  const { callbacks, core, writes, reading } = stages
  const { raft } = core
  const { forwarder, proposals } = writes
  const unchangedWrites = new UnchangedWrites({
    raft,
    state: core.state,
    unapplied: core.unapplied,
    policy: reading.policy,
    reads: reading.reads,
    forwarder,
    proposals,
    wake: callbacks.wake,
  })
  return new WritePath({
    clock: core.clock,
    raft,
    batching: core.batching,
    forwarder,
    proposer: writes.proposer,
    proposals,
    orphans: writes.orphans,
    fills: writes.fills,
    recognizer: writes.recognizer,
    stranded: writes.stranded,
    unchangedWrites,
  })
}

function createOpenRequests(stages: Stages): OpenRequests {
  const { options, core, writes, reading } = stages
  return new OpenRequests({
    raft: core.raft,
    disk: core.disk,
    forwarder: writes.forwarder,
    proposals: writes.proposals,
    reads: reading.reads,
    outages: writes.outages,
    metrics: core.metrics,
    attached: core.attached,
    requestTimeoutMs: options.requestTimeoutMs,
  })
}

function createLocalLog(stages: Stages): LocalLog {
  const { options, callbacks, core, group, storage, writes } = stages
  return new LocalLog({
    io: options.io,
    clock: core.clock,
    logger: options.logger,
    raft: core.raft,
    state: core.state,
    store: core.store,
    logMemory: core.logMemory,
    disk: core.disk,
    keystore: storage.keystore,
    snapshots: storage.snapshots,
    diskFailures: storage.diskFailures,
    catchingUp: group.catchingUp,
    logDistance: group.logDistance,
    lag: core.lag,
    proposals: writes.proposals,
    forwarder: writes.forwarder,
    forwardServer: writes.forwardServer,
    metrics: core.metrics,
    isStopped: callbacks.isStopped,
    wake: callbacks.wake,
    groupAt: directoryOf(options),
    isDrained: options.isDrained,
  })
}

function createRoleChanges(stages: Stages, admin: Admin, info: ReplicaInfo): RoleChanges {
  const { options, callbacks, core, group, storage, writes, upkeep, reading } = stages
  return new RoleChanges({
    clock: core.clock,
    raft: core.raft,
    state: core.state,
    info,
    admin,
    maintenance: upkeep.maintenance,
    conditions: group.conditions,
    catchingUp: group.catchingUp,
    snapshots: storage.snapshots,
    reads: reading.reads,
    forwarder: writes.forwarder,
    wake: callbacks.wake,
    onChange: options.onChange,
  })
}

function createLoop(
  stages: Stages,
  localLog: LocalLog,
  openRequests: OpenRequests,
  roleChanges: RoleChanges,
  admin: Admin,
): ReplicaLoop {
  const { options, callbacks, core, storage, writes, upkeep, reading } = stages
  return new ReplicaLoop({
    clock: core.clock,
    timers: core.timers,
    raft: core.raft,
    state: core.state,
    voteFile: core.voteFile,
    localLog,
    snapshots: storage.snapshots,
    openRequests,
    batching: core.batching,
    metrics: core.metrics,
    attached: core.attached,
    proposer: writes.proposer,
    forwarder: writes.forwarder,
    forwardServer: writes.forwardServer,
    orphans: writes.orphans,
    fills: writes.fills,
    reads: reading.reads,
    followerReads: reading.followerReads,
    leaderReads: reading.leaderReads,
    lag: core.lag,
    staleCache: storage.staleCache,
    evictionUpkeep: upkeep.evictionUpkeep,
    emptyingWatch: upkeep.emptyingWatch,
    sessionKeeper: new SessionKeeper({
      logger: options.logger,
      raft: core.raft,
      state: core.state,
      limits: writes.proposer,
      keep: (lists) => admin.changeListsAlone(lists),
    }),
    maintenance: upkeep.maintenance,
    roleChanges,
    admin,
    tick: core.tick,
    send: options.send,
    flush: options.flush,
    onSettled: options.onSettled,
    yieldToClients: options.yieldToClients,
    fail: callbacks.fail,
  })
}

function createInbox(
  stages: Stages,
  loop: ReplicaLoop,
  localLog: LocalLog,
  writePath: WritePath,
  openRequests: OpenRequests,
): Inbox {
  const { options, core, group, storage, writes, upkeep, reading } = stages
  return new Inbox({
    clock: core.clock,
    timers: core.timers,
    raft: core.raft,
    state: core.state,
    loop,
    localLog,
    logMemory: core.logMemory,
    disk: core.disk,
    diskAdmission: writes.diskAdmission,
    keystore: storage.keystore,
    snapshots: storage.snapshots,
    clocks: core.clocks,
    conditions: group.conditions,
    voteTransfer: group.voteTransfer,
    leaderReach: group.leaderReach,
    timekeeper: upkeep.timekeeper,
    maintenance: upkeep.maintenance,
    batching: core.batching,
    writePath,
    forwarder: writes.forwarder,
    forwardServer: writes.forwardServer,
    orphans: writes.orphans,
    reads: reading.reads,
    followerReads: reading.followerReads,
    leaderReads: reading.leaderReads,
    accessHints: upkeep.accessHints,
    useExchange: upkeep.useExchange,
    tick: core.tick,
    onLeave: () => {
      openRequests.isRemoved = true
      options.onLeave()
    },
    onRelease: options.onRelease,
  })
}
