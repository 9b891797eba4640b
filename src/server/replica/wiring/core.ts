/**
 * Builds the Raft core, and the parts that all others use.
 *
 * Each file of this folder builds one stage of a replica from the earlier stages, and gives every part
 * its collaborators by name. A part reaches a later stage only through `Callbacks`.
 */
import type { Clock, Timers } from '../../../io/io.ts'
import { SEGMENT_BYTES } from '../../../options/defaults.ts'
import { AppliedState } from '../../keystore/applied-state.ts'
import type { DiskWatch } from '../../limits/disk-watch.ts'
import { logTimeAt, readingOf } from '../../log/clock-file.ts'
import { BUFFER_BYTES, LogMemory } from '../../log/log-memory.ts'
import type { LogStore } from '../../log/log-store.ts'
import { type LogEntry, RecordWriter } from '../../log/record.ts'
import type { VoteFile } from '../../log/vote-file.ts'
import { tickRaft } from '../../maintenance/timekeeper.ts'
import { GroupClocks } from '../../members/group-clocks.ts'
import type { PeerMessage } from '../../peers/peer-messages.ts'
import { firstRequestId } from '../../peers/pending-requests.ts'
import { Raft } from '../../raft/raft.ts'
import { Lag } from '../../read/lag.ts'
import { Batching } from '../../requests/batching.ts'
import { RequestMetrics } from '../../requests/metrics.ts'
import { UnappliedKeys } from '../../requests/unapplied.ts'
import type { LocalGroup } from '../../write/forwarder.ts'
import type { Recovered, ReplicaOptions } from '../open.ts'
import type { Attached } from '../open-requests.ts'

/** None of them may be called before all stages are built. */
export interface Callbacks {
  /** Schedules a turn of the loop, after all pending input has been processed. */
  readonly wake: () => void
  /** See `ReplicaLoop` for these three. */
  readonly endHold: () => void
  readonly isStopped: () => boolean
  readonly isSavingVote: () => boolean
  /** Stops the replica, and reports the error. */
  readonly fail: (error: Error) => void
  readonly receive: (message: PeerMessage) => void
  /** Logs a line that no client waits for. @returns false if that is refused. */
  readonly propose: (line: Buffer) => boolean
  readonly proposeWrite: LocalGroup['propose']
  readonly appliesSoon: LocalGroup['appliesSoon']
  readonly refusesWrites: LocalGroup['refusesWrites']
  /** See `OpenRequests` for these two. */
  readonly isAllAnswered: () => boolean
  readonly abandonEntries: () => void
  /** See `RaftOptions`. */
  readonly followsOutage: () => boolean
  /** How many bytes of items this server's disk can hold. */
  readonly itemLimitBytes: () => number
}

export interface CoreParts {
  readonly clock: Clock
  readonly timers: Timers
  readonly firstId: number
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly store: LogStore
  readonly voteFile: VoteFile
  readonly disk: DiskWatch
  readonly logMemory: LogMemory
  readonly unapplied: UnappliedKeys
  readonly lag: Lag
  readonly clocks: GroupClocks
  readonly batching: Batching
  readonly metrics: RequestMetrics
  readonly attached: Attached
  readonly tick: () => void
}

export function wireCore(
  options: ReplicaOptions,
  callbacks: Callbacks,
  recovered: Recovered,
): CoreParts {
  const { io, directory, segmentBytes = SEGMENT_BYTES } = options
  const { clock, timers } = io
  const { store, voteFile, disk } = recovered
  const { wake, isAllAnswered } = callbacks
  const firstId = firstRequestId(io.random)
  const state = new AppliedState(recovered.machine)
  const lag = new Lag()
  // Tests use short segments; smaller buffers let them exercise memory reuse.
  const logMemory = new LogMemory(Math.min(BUFFER_BYTES, 16 * segmentBytes))
  const raft = createRaft(options, callbacks, recovered, logMemory, lag, firstId)
  const tick = (): void => tickRaft(raft, clock)
  const unapplied = new UnappliedKeys({ raft, state })
  const clocks = new GroupClocks(io, directory, recovered.clock, raft)
  const metrics = options.metrics ?? new RequestMetrics()
  const attached: Attached = { router: null, volatileCache: null }
  const batching = new Batching({
    timers,
    nowMs: () => clock.monotonicMs(),
    wake,
    isIdle: () => isAllAnswered() && (attached.router?.isIdle ?? true),
  })
  return {
    clock,
    timers,
    firstId,
    raft,
    state,
    store,
    voteFile,
    disk,
    logMemory,
    unapplied,
    lag,
    clocks,
    batching,
    metrics,
    attached,
    tick,
  }
}

function createRaft(
  options: ReplicaOptions,
  { followsOutage }: Callbacks,
  recovered: Recovered,
  logMemory: LogMemory,
  lag: Lag,
  holder: number,
): Raft<LogEntry> {
  const { io, logger, clusterId, self, timing } = options
  const { store, raftLog, hardState, clock, disk } = recovered
  const writer = new RecordWriter(clusterId, logMemory)
  const raft: Raft<LogEntry> = new Raft<LogEntry>({
    id: self.id,
    holder,
    hardState,
    log: raftLog,
    nowMs: io.clock.monotonicMs(),
    wallMs: io.clock.wallMs(),
    passedMs: io.clock.passedMs(),
    logTimeMs: logTimeAt(clock, readingOf(io)),
    random: () => io.random.float(),
    createEntry: writer.createEntry,
    extendEntry: writer.extendEntry,
    closeEntry: writer.closeEntry,
    explain: (what) => logger.debug?.({}, what),
    // A keystore file waits for the log, so the log must not have to wait for the file's space.
    // A follower's log is paused in order to stop applying: see `KeystoreFiles.paceLog`.
    mayApplyAhead: () =>
      disk.room === 'enough' &&
      (raft.role === 'leader' || (!store.isPaused && lag.isOverdue(io.clock.monotonicMs()))),
    followsOutage,
    isStandalone: options.isStandalone ?? false,
    ...(timing ? { timing } : {}),
  })
  return raft
}
