/**
 * Carries out what the Raft core asks of this server's log: it appends, applies and reads entries, and
 * installs snapshots. It also reports how far the entries are both durable and applied.
 */
import type { Clock, Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { violated } from '../../protocol/invariant.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { LogMemory } from '../log/log-memory.ts'
import type { LogStore } from '../log/log-store.ts'
import type { LogEntry } from '../log/record.ts'
import { LogCorruptError } from '../log/stored-entries.ts'
import type { DiskFailures } from '../maintenance/disk-failures.ts'
import type { CatchingUp } from '../members/catching-up.ts'
import type { LogDistance } from '../members/log-distance.ts'
import type { Raft } from '../raft/raft.ts'
import type { EntryId, LogRead, Snapshot } from '../raft/types.ts'
import type { Lag } from '../read/lag.ts'
import type { RequestMetrics } from '../requests/metrics.ts'
import type { KeystoreFiles } from '../snapshots/keystore-files.ts'
import { adoptSnapshot } from '../snapshots/restore.ts'
import type { SnapshotExchange } from '../snapshots/snapshot-exchange.ts'
import type { ForwardServer } from '../write/forward-server.ts'
import type { Forwarder } from '../write/forwarder.ts'
import type { Proposals } from '../write/proposals.ts'
import { ApplyQueue } from './apply-queue.ts'

export interface LocalLogOptions {
  readonly io: Io
  readonly clock: Clock
  readonly logger: Logger
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly store: LogStore
  readonly logMemory: LogMemory
  readonly disk: DiskWatch
  readonly keystore: KeystoreFiles
  readonly snapshots: SnapshotExchange
  readonly diskFailures: DiskFailures
  readonly catchingUp: CatchingUp
  readonly logDistance: LogDistance
  readonly lag: Lag
  readonly proposals: Proposals
  readonly forwarder: Forwarder
  readonly forwardServer: ForwardServer
  readonly metrics: RequestMetrics
  readonly isStopped: () => boolean
  readonly wake: () => void
  /** The group's directory, below the data directory. */
  readonly groupAt: string
  /** See `ReplicaOptions`. */
  readonly isDrained: (() => boolean) | undefined
}

export class LocalLog {
  readonly #options: LocalLogOptions
  /** The index of the last entry passed to the log, and the highest such index so far. */
  writtenIndex: number
  #highestIndex: number
  readonly #queue = new ApplyQueue()

  constructor(options: LocalLogOptions) {
    this.#options = options
    this.writtenIndex = options.raft.log.lastIndex
    this.#highestIndex = this.writtenIndex
  }

  append(entries: readonly LogEntry[]): void {
    const { store, disk, catchingUp, logDistance, forwardServer } = this.#options
    const bytes = entries.reduce((sum, entry) => sum + entry.bytes, 0)
    disk.wrote(bytes)
    catchingUp.wrote(bytes)
    logDistance.add(bytes)
    this.writtenIndex = entries.at(-1)?.index ?? this.writtenIndex
    this.#highestIndex = Math.max(this.#highestIndex, this.writtenIndex)
    forwardServer.entriesWritten()
    store.append(entries)
  }

  /** The log has synced the entries up to this one. */
  stable(id: EntryId): void {
    const { raft, wake } = this.#options
    raft.stable(id)
    this.#markCompleted()
    wake()
  }

  /** Applies these entries after those that wait. Call it in each turn, even with none. */
  apply(entries: readonly LogEntry[]): void {
    const { clock, raft, state, keystore, snapshots, proposals, metrics, wake } = this.#options
    const queue = this.#queue
    if (snapshots.isLoading) return queue.clear() // the snapshot covers them
    if (entries.length === 0 && !queue.first) return
    const { machine } = state
    for (const entry of queue.take(entries, machine, raft.role !== 'leader')) {
      keystore.grownBytes += entry.bytes
      metrics.at(clock.monotonicMs())
      proposals.apply(machine, entry)
    }
    // During a count, its steps schedule the turns.
    if (queue.first && !machine.items.lacksTotals) wake()
    this.#markCompleted()
    keystore.paceLog()
    keystore.beginIfDue()
  }

  /** The leader has reported that this entry is committed. */
  noteCommitted(index: number): void {
    const { clock, lag } = this.#options
    lag.committed(index, this.completedIndex, clock.monotonicMs())
  }

  /** The last entry that is both applied and durable here. */
  get completedIndex(): number {
    const { raft, state } = this.#options
    return Math.min(state.machine.appliedIndex, raft.log.stableIndex)
  }

  /** Passes `completedIndex` to the durability markers and to the measurement of the lag. */
  #markCompleted(): void {
    const { clock, store, lag } = this.#options
    const index = this.completedIndex
    lag.applied(index, clock.monotonicMs())
    if (index > store.commitIndex) store.commitIndex = index
  }

  /** Reads entries from disk for a peer that needs some that are no longer in memory. */
  async read(read: LogRead): Promise<void> {
    const { raft, store, diskFailures, isStopped, wake } = this.#options
    const { firstIndex, bytesMax } = read
    try {
      const lastIndex = raft.log.tailFirst - 1
      const entries = await store.read(firstIndex, lastIndex, bytesMax)
      if (isStopped()) return
      raft.entriesRead(read, entries)
    } catch (error) {
      if (!(error instanceof LogCorruptError)) throw error
      await diskFailures.repair(error.message)
      raft.entriesRead(read, []) // the peer gets a snapshot instead
    }
    wake()
  }

  /** Makes a received snapshot the start of the log, the keystore file and the items in memory. */
  async install({ last }: Snapshot): Promise<void> {
    const { io, clock, logger, state, store, keystore } = this.#options
    const { snapshots, lag, proposals, forwarder, groupAt } = this.#options
    const { received, machine } = snapshots
    if (!received || !machine) violated('the snapshot to install is missing', last)
    await store.reset(last)
    await adoptSnapshot(io.disk, groupAt)
    store.cutTo(last.index)
    state.machine = machine
    this.#queue.clear()
    keystore.replaced(last.index, received.bytes)
    this.writtenIndex = last.index
    store.commitIndex = last.index
    lag.applied(last.index, clock.monotonicMs())
    forwarder.snapshotInstalled(state.machine)
    proposals.snapshotInstalled(state.machine, last)
    logger.info({ index: last.index }, "installed a snapshot of the cluster's items")
    snapshots.installed() // no local snapshot may start before this
  }

  /**
   * Frees the memory of entries that the core has dropped as durable and applied. Skipped while a
   * snapshot awaits installation: the log may still be writing entries that were dropped for it.
   */
  releaseMemory(): void {
    const { raft, logMemory, snapshots, isDrained } = this.#options
    if (snapshots.received || !isDrained?.()) return
    const { tailFirst, lastIndex } = raft.log
    const firstIndex = Math.min(tailFirst, this.#queue.first?.index ?? tailFirst)
    logMemory.release(firstIndex, Math.max(lastIndex, this.#highestIndex))
  }
}
