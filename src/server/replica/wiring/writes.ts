/** Builds the parts that take a write to the leader, into the log, and to its outcome. */
import { Fills } from '../../cache/fills.ts'
import { StrandedItems } from '../../cache/stranded-items.ts'
import { DEFAULT_LIMITS } from '../../limits/capacity-rules.ts'
import { MOVED_OUTCOME } from '../../peers/refusals.ts'
import { DEFAULT_TIMING } from '../../raft/raft.ts'
import { OutageWatch } from '../../requests/outage-watch.ts'
import { DiskAdmission } from '../../write/disk-admission.ts'
import { FillRecognizer } from '../../write/fill-recognizer.ts'
import { ForwardServer } from '../../write/forward-server.ts'
import { Forwarder, type LocalGroup } from '../../write/forwarder.ts'
import { Orphans } from '../../write/orphans.ts'
import { Proposals } from '../../write/proposals.ts'
import { Proposer } from '../../write/proposer.ts'
import type { ReplicaOptions } from '../open.ts'
import type { Callbacks, CoreParts } from './core.ts'
import type { GroupParts } from './group.ts'
import type { StorageParts } from './storage.ts'

export interface WriteParts {
  readonly forwarder: Forwarder
  readonly forwardServer: ForwardServer
  readonly proposals: Proposals
  readonly proposer: Proposer
  readonly diskAdmission: DiskAdmission
  readonly orphans: Orphans
  readonly fills: Fills
  readonly recognizer: FillRecognizer
  readonly stranded: StrandedItems
  readonly outages: OutageWatch
}

export function wireWrites(
  options: ReplicaOptions,
  callbacks: Callbacks,
  core: CoreParts,
  group: GroupParts,
  storage: StorageParts,
): WriteParts {
  const { wake } = callbacks
  const { raft, state, disk, unapplied, clocks, attached } = core
  const { conditions } = group
  const { files, staleCache } = storage
  const forwarder = createForwarder(options, callbacks, core, (message) =>
    forwardServer.receive(message),
  )
  const stranded = new StrandedItems({
    raft,
    state,
    unapplied,
    files,
    isStopped: callbacks.isStopped,
    propose: callbacks.propose,
  })
  const proposals: Proposals = new Proposals({
    settleOrphan: (waiter, isLost) => orphans.settle(waiter, isLost),
    forwarder,
    onRemoteOutcome: (write, outcome) => forwardServer.settle(write, outcome),
    onCommandApplied: (index) => {
      fills.commandApplied(index)
      attached.volatileCache?.commandApplied(index)
    },
    onTimeout: (waiter, id, position) => stranded.timedOut(waiter, id, position),
    onAnswered: options.onAnswered,
  })
  const orphans = new Orphans({
    raft,
    forwarder,
    proposals,
    isSharded: () => attached.router !== null,
  })
  const fills = new Fills({ raft, state, clocks, proposals })
  const recognizer = new FillRecognizer({ raft, state, unapplied, fills })
  const diskAdmission = new DiskAdmission({
    raft,
    state,
    unapplied,
    disk,
    conditions,
    keystore: storage.keystore,
    staleCache,
  })
  const proposer = new Proposer(
    {
      clock: core.clock,
      raft,
      state,
      unapplied,
      proposals,
      clocks,
      catchingUp: group.catchingUp,
      conditions,
      disk,
      diskAdmission,
      files,
      detached: storage.detached,
      staleCache,
      wake,
    },
    (options.limits ?? DEFAULT_LIMITS).memoryBytes,
  )
  const forwardServer: ForwardServer = new ForwardServer({
    raft,
    state,
    proposer,
    fills,
    recognizer,
    proposals,
    onOwnOutcomes: (message) => {
      forwarder.receiveOutcomes(message)
      attached.router?.receive(message)
    },
    send: options.send,
    wake,
  })
  const { electionTimeoutMs, quorumTimeoutMs } = options.timing ?? DEFAULT_TIMING
  const outages = new OutageWatch({
    io: options.io,
    raft,
    disk,
    files,
    forwarder,
    timeoutMs: options.requestTimeoutMs,
    noticeMs: Math.max(2 * electionTimeoutMs, quorumTimeoutMs),
    servedMs: options.servedMs ?? null,
    onTimeout: wake,
  })
  return {
    forwarder,
    forwardServer,
    proposals,
    proposer,
    diskAdmission,
    orphans,
    fills,
    recognizer,
    stranded,
    outages,
  }
}

function createForwarder(
  options: ReplicaOptions,
  callbacks: Callbacks,
  core: CoreParts,
  receive: LocalGroup['receive'],
): Forwarder {
  const { clock, firstId, raft, state, batching, metrics, attached } = core
  return new Forwarder({
    leadership: raft,
    local: {
      raft,
      state,
      appliesSoon: callbacks.appliesSoon,
      propose: callbacks.proposeWrite,
      receive,
      onFinished: (pace) => batching.clientAnswered(pace),
      refusesWrites: callbacks.refusesWrites,
    },
    firstId,
    clock,
    metrics,
    requestTimeoutMs: options.requestTimeoutMs,
    epoch: () => state.machine.config.shard?.moves?.epoch ?? 0,
    onMoved: (command, waiter, number) => {
      if (attached.router) attached.router.moved(command, waiter, number)
      else waiter.done(MOVED_OUTCOME) // this server is stopping
    },
    send: options.send,
  })
}
