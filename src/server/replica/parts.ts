import { asError, isSystemError } from '../../io/io.ts'
import { DEFAULT_RULES, SCRUB_INTERVAL_MS, SEGMENT_BYTES } from '../../options/defaults.ts'
import { PROTOCOL } from '../../protocol/cluster/versions.ts'
import { DetachedItems } from '../cache/detached-items.ts'
import type { ItemStore } from '../keystore/item-store.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import { DEFAULT_SLOWNESS } from '../limits/capacity-rules.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import { logTimeAt, readingOf } from '../log/clock-file.ts'
import {
  diskFailed,
  FileWatch,
  filesLost,
  type NeededFile,
  whyMemberStops,
} from '../log/file-watch.ts'
import { BUFFER_BYTES, LogMemory } from '../log/log-memory.ts'
import type { LogStore } from '../log/log-store.ts'
import { type LogEntry, RecordWriter } from '../log/record.ts'
import type { VoteFile } from '../log/vote-file.ts'
import { DiskReturn } from '../maintenance/disk-return.ts'
import { CatchingUp } from '../members/catching-up.ts'
import { DiskConditions } from '../members/disk-conditions.ts'
import { GroupClocks } from '../members/group-clocks.ts'
import { LeaderReach } from '../members/leader-reach.ts'
import { LogDistance } from '../members/log-distance.ts'
import { LossTracker } from '../members/loss-tracker.ts'
import { Members } from '../members/members.ts'
import { StoppedMembers } from '../members/stopped-members.ts'
import { VoteTransfer } from '../members/vote-transfer.ts'
import type { PeerMessage } from '../peers/peer-messages.ts'
import { mayGroup } from '../raft/config.ts'
import { DEFAULT_TIMING, Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import { Lag } from '../read/lag.ts'
import { UnappliedKeys } from '../requests/unapplied.ts'
import { KeystoreFiles } from '../snapshots/keystore-files.ts'
import { Scrubber } from '../snapshots/scrub.ts'
import { SNAPSHOT_CHUNK_BYTES } from '../snapshots/snapshot-chunks.ts'
import { SnapshotExchange } from '../snapshots/snapshot-exchange.ts'
import { directoryOf, type Recovered, type ReplicaOptions } from './open.ts'

/** What the components need from the replica's loop. */
export interface Loop {
  /** Schedules a turn of the loop, after all pending input has been processed. */
  readonly wake: () => void
  readonly fail: (error: Error) => void
  readonly receive: (message: PeerMessage) => void
  /** Logs a command that no client waits for. */
  readonly propose: (command: Buffer) => void
  /** Ends the waits for entries that will never become durable. */
  readonly abandonEntries: () => void
}

export class Parts {
  /** Replaced when a snapshot is installed. */
  machine: StateMachine
  isStopped = false
  readonly options: ReplicaOptions
  readonly wake: () => void
  readonly raft: Raft<LogEntry>
  readonly store: LogStore
  readonly disk: DiskWatch
  readonly voteFile: VoteFile
  readonly logMemory: LogMemory
  readonly unapplied: UnappliedKeys = new UnappliedKeys(this)
  /** The items of a volatile cache, if there is one. */
  volatileItems: ItemStore | null = null
  readonly lag = new Lag()
  readonly logDistance = new LogDistance()
  readonly clocks: GroupClocks
  readonly catchingUp: CatchingUp
  readonly conditions: DiskConditions
  readonly members: Members
  readonly leaderReach: LeaderReach
  readonly voteTransfer: VoteTransfer
  readonly keystore: KeystoreFiles
  readonly snapshots: SnapshotExchange
  readonly scrubber: Scrubber
  readonly files: FileWatch
  readonly detached = new DetachedItems(() => this.machine)
  /** Whether the process goes on after a failure of its disk. */
  outlivesDisk = false
  /** null until that has happened. */
  diskReturn: DiskReturn | null = null

  constructor(options: ReplicaOptions, recovered: Recovered, loop: Loop) {
    const { io, logger, clusterId, self, timing, send } = options
    const { machine, store, raftLog, hardState, voteFile, clock, disk } = recovered
    const { wake } = loop
    const onFailure = (error: unknown): void => {
      const isOfDisk = isSystemError(error) || this.files.loss !== null
      if (this.outlivesDisk && isOfDisk) this.#giveUpDisk(asError(error), loop)
      else loop.fail(asError(error))
    }
    const directory = directoryOf(options)
    this.options = options
    this.wake = wake
    this.store = store
    this.disk = disk
    this.voteFile = voteFile
    this.machine = machine
    const { segmentBytes = SEGMENT_BYTES } = options
    // Tests use short segments; smaller buffers let them exercise memory reuse.
    this.logMemory = new LogMemory(Math.min(BUFFER_BYTES, 16 * segmentBytes))
    const writer = new RecordWriter(clusterId, this.logMemory)
    this.raft = new Raft<LogEntry>({
      id: self.id,
      hardState,
      log: raftLog,
      nowMs: io.clock.monotonicMs(),
      wallMs: io.clock.wallMs(),
      passedMs: io.clock.passedMs(),
      logTimeMs: logTimeAt(clock, readingOf(io)),
      random: () => io.random.float(),
      createEntry: writer.createEntry,
      extendEntry: (entry, command, count) =>
        mayGroup(this.raft.config) && writer.extendEntry(entry, command, count),
      closeEntry: writer.closeEntry,
      explain: (what) => logger.debug?.({}, what),
      // A keystore file waits for the log, so the log must not have to wait for the file's space.
      // A follower's log is paused in order to stop applying: see `KeystoreFiles.paceLog`.
      mayApplyAhead: () =>
        disk.room === 'enough' &&
        (this.raft.role === 'leader' ||
          (!this.store.isPaused && this.lag.isOverdue(io.clock.monotonicMs()))),
      isStandalone: options.isStandalone ?? false,
      ...(timing ? { timing } : {}),
    })
    const { raft } = this
    this.clocks = new GroupClocks(io, options.directory, clock, raft)
    this.catchingUp = new CatchingUp(options.returning)
    const { life = null, lifeOf = () => null, elsewhereCount = () => 0 } = options
    const hasToken = options.membership?.hasToken === true
    const stopped = new StoppedMembers({
      raft,
      lifeOf: (id) => (id === raft.id ? life : lifeOf(id)),
    })
    this.conditions = new DiskConditions({
      raft,
      disk,
      logger,
      clock: io.clock,
      slowness: options.slowness ?? DEFAULT_SLOWNESS,
      itemLimitBytes: () => this.keystore.itemLimitBytes,
      cacheBytes: () => (this.machine.items.evictable ? this.machine.items.bytes : 0),
      isStopping: (id) => hasToken && stopped.has(id),
      send,
      onLeadershipTransfer: wake,
    })
    const { protocol = PROTOCOL, protocolOf = () => protocol } = options
    const { electionTimeoutMs } = timing ?? DEFAULT_TIMING
    const census = () => ({ unixMs: this.clocks.unixMs, elsewhereCount: elsewhereCount() })
    const losses = new LossTracker({ raft, census, stopped })
    this.members = new Members({
      raft,
      logger,
      clock: io.clock,
      rules: options.membership ?? DEFAULT_RULES,
      conditions: this.conditions,
      losses,
      stopped,
      bytesBehind: (index) => this.logDistance.behind(index),
      protocol,
      protocolOf,
      electionTimeoutMs,
    })
    const isFit = (id: ServerId): boolean =>
      this.conditions.isHealthy(id) && !this.members.stoppingIds.includes(id)
    this.leaderReach = new LeaderReach({ raft, logger, isFit })
    this.voteTransfer = new VoteTransfer({
      io,
      logger,
      raft,
      members: this.members,
      stopped,
      hasToken,
      life: options.life,
      electionTimeoutMs,
      send,
      deliver: loop.receive,
    })
    this.keystore = new KeystoreFiles(
      {
        io,
        logger,
        raft,
        store,
        disk,
        clusterId,
        group: options.group,
        segmentBytes,
        directory,
        machine: () => this.machine,
        aheadMs: () => this.clocks.aheadMs,
        keptFromIndex: () => this.catchingUp.keptFromIndex,
        whyNot: () => {
          if (this.isStopped) return 'this server is stopping'
          if (this.files.loss !== null) return this.files.whyRefused
          return this.snapshots.received && 'a snapshot is being installed here: ask again'
        },
        isStopped: () => this.isStopped,
        onFailure,
      },
      recovered,
    )
    store.onStable = (id) => {
      this.raft.stable(id)
      this.markCommitted()
      wake()
    }
    store.onFailure = onFailure
    store.withRoom = (write) => disk.withRoom(write, false)
    store.mayPreallocate = () => disk.room === 'enough'
    voteFile.withRoom = (write) => disk.withRoom(write)
    this.snapshots = new SnapshotExchange({
      io,
      logger,
      raft,
      disk,
      clusterId,
      keystore: this.keystore,
      items: () => this.machine.items,
      directory,
      chunkBytes: options.snapshotChunkBytes ?? SNAPSHOT_CHUNK_BYTES,
      send: (message) => void send(message),
      isUrgent: () => this.catchingUp.isUrgent,
      isStopped: () => this.isStopped,
      onCorrupt: () => void this.repair('the keystore file being sent to a peer is corrupt'),
      onFailure,
      wake,
    })
    this.scrubber = new Scrubber({
      timers: io.timers,
      disk: io.disk,
      store,
      path: this.keystore.path,
      intervalMs: options.scrubIntervalMs ?? SCRUB_INTERVAL_MS,
      onCorruption: (what) => void this.repair(what),
      onFailure,
    })
    this.files = new FileWatch({
      io,
      files: () => this.#neededFiles,
      onBack: () => this.#resume(loop),
      onLost: (what) => {
        if (options.isStandalone) this.#keepServing(filesLost(what).text)
        else loop.fail(new Error(whyMemberStops(what)))
      },
    })
  }

  get #neededFiles(): NeededFile[] {
    const { directory, otherFiles = [] } = this.options
    const { paths, lastId } = this.store.files
    return [
      { path: `${directory}/vote`, id: this.voteFile.id },
      ...otherFiles.map((path) => ({ path })),
      ...(this.keystore.bytes > 0 ? [{ path: this.keystore.path }] : []),
      ...paths.map((path) => (path === paths.at(-1) ? { path, id: lastId } : { path })),
    ]
  }

  /** Begins no further write to the data directory, which may be another's by now. */
  #keepServing(message: string): void {
    this.keystore.abandon()
    this.disk.stop()
    void this.scrubber.stop()
    this.options.logger.error({}, message)
  }

  /** What a failed write has left on the disk is unknown, so only a new process may continue the log. */
  #giveUpDisk(error: Error, loop: Loop): void {
    if (this.isStopped || this.files.failure) return
    this.files.failure = error
    this.store.abandon(error)
    this.#keepServing(diskFailed(error).text)
    this.detached.abandoned(this.raft)
    loop.abandonEntries()
    const why = `the data directory is back, but a write has failed meanwhile (${error.message}): start the server again`
    this.diskReturn = new DiskReturn(this, () => loop.fail(new Error(why)))
  }

  #resume(loop: Loop): boolean {
    const { logger } = this.options
    if (this.files.failure) return true
    if (this.isStopped || this.keystore.isBusy) return false
    for (const command of this.detached.takeCommands()) loop.propose(command)
    this.keystore.resume()
    this.disk.resume()
    this.scrubber.resume()
    logger.warn({}, 'the data directory is back: accepting writes again')
    return true
  }

  get stores(): readonly ItemStore[] {
    const { items } = this.machine
    return this.volatileItems ? [items, this.volatileItems] : [items]
  }

  /** The last entry that is both applied and durable here. */
  get completedIndex(): number {
    return Math.min(this.machine.appliedIndex, this.raft.log.stableIndex)
  }

  /** Passes `completedIndex` to the durability markers and to the measurement of the lag. */
  markCommitted(): void {
    const index = this.completedIndex
    this.lag.applied(index, this.options.io.clock.monotonicMs())
    if (index > this.store.commitIndex) this.store.commitIndex = index
  }

  /** Advances the Raft clock. A leader that was paused steps down here, before any decision. */
  tick(): void {
    const { clock } = this.options.io
    const monotonicMs = clock.monotonicMs()
    const wallMs = clock.wallMs()
    this.raft.tick(monotonicMs, wallMs, clock.passedMs(monotonicMs, wallMs))
  }

  async repair(what: string): Promise<void> {
    if (await this.keystore.repair(what)) this.conditions.repairedCount++
  }
}
