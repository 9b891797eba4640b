/**
 * Decides when this server writes its keystore file, writes it, and then cuts the log.
 *
 * In: how much the log grows, requests for a file, and news of damage. Out: keystore files, each of
 * which replaces the one before, written while everything else goes on. The next one is due when
 * the log has grown by the size of the last file, and at least a segment, or by a random share of
 * that.
 */
import { type Io, isOutOfSpace } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { ReplacingDisk } from '../../io/replace-file.ts'
import { APART_MS } from '../../protocol/commands/absolute-times.ts'
import { formatFor, type KeystoreHeader, writeKeystore } from '../keystore/keystore-file.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { LogStore } from '../log/log-store.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'
import { KEYSTORE, type Restored } from './restore.ts'

const LACKS_ROOM = 'this server is running out of disk space'

export interface KeystoreFilesOptions {
  readonly io: Io
  readonly logger: Logger
  /** The directory of the group's files. */
  readonly directory: string
  readonly group: number
  readonly clusterId: string
  readonly segmentBytes: number
  readonly raft: Raft<LogEntry>
  readonly store: LogStore
  readonly disk: DiskWatch
  /** The state machine now; a snapshot replaces it. */
  readonly machine: () => StateMachine
  /** Why no file may be begun now, or null. */
  readonly whyNot: () => string | null
  /** How far log time is ahead of the time that people see. */
  readonly aheadMs: () => number
  /** Other servers still need the entries after this one, even if the file covers them. */
  readonly keptFromIndex: () => number
  /** Whether the server is stopping: then the log is not cut any more. */
  readonly isStopped: () => boolean
  readonly onFailure: (error: unknown) => void
}

export class KeystoreFiles {
  readonly #options: KeystoreFilesOptions
  /** How much the log has grown since the last file, and how large that is. */
  grownBytes: number
  bytes: number
  /**
   * The share of the full growth at which the next file is due. It is random, or all servers would
   * write their files at once.
   */
  #share: number
  /** The last entry that is in the newest file. */
  #index: number
  /** How many files this process has written. */
  #count = 0
  readonly #abandoned = new AbortController()
  #underWay: Promise<void> | null = null
  /** Whether the log has entries that only other servers need. */
  #isLogKept = false

  constructor(
    options: KeystoreFilesOptions,
    { grownBytes, keystoreBytes, keystoreIndex }: Restored,
  ) {
    this.#options = options
    this.grownBytes = grownBytes
    this.bytes = keystoreBytes
    this.#index = keystoreIndex
    this.#share = drawShare(options.io)
  }

  get path(): string {
    return `${this.#options.directory}/${KEYSTORE}`
  }

  /** The last entry that is in the newest file. */
  get index(): number {
    return this.#index
  }

  /** Cuts the log again if it has entries for others, who may not need them any more. */
  cutIfKept(): void {
    if (this.#isLogKept) this.cutLog()
  }

  /**
   * Cuts the log to what the newest file does not have. More of it may go than right after that file
   * was written: the segment that was the newest then is followed by others.
   */
  cutLog(): void {
    const { raft, store, keptFromIndex, isStopped } = this.#options
    if (isStopped()) return
    const index = Math.min(this.#index, keptFromIndex())
    this.#isLogKept = index < this.#index
    raft.compact(store.cutTo(index))
  }

  beginIfDue(): void {
    const { disk } = this.#options
    const { grownBytes } = this
    const isGrown = grownBytes > disk.growthUntilFile(this.#fullBytes)
    // While writes are refused the log grows no more: then there would be too little room for ever.
    if (disk.isFileOwed || isGrown || (grownBytes > 0 && disk.isShortBy(grownBytes))) this.begin()
  }

  /** By how much the log grows until a file is due, if there is enough room. */
  get #fullBytes(): number {
    return Math.max(this.#options.segmentBytes, this.bytes) * this.#share
  }

  /** Writes a file while everything goes on, unless one is under way or none may be begun. */
  begin(): void {
    if (this.#underWay || this.#options.whyNot() !== null) return
    const before = this.#count
    this.#underWay = this.#write()
      .catch(this.#options.onFailure)
      .finally(() => {
        this.#underWay = null
        // If there is little room, the next one may be due by now.
        if (this.#count > before) this.beginIfDue()
      })
  }

  /**
   * To be called when a majority has the log up to `heldIndex` without this server.
   *
   * If the log has taken the room of the next keystore file, it could never be cut again. So the
   * part that the others have is deleted first, and the file is written from memory right after. A
   * server that crashes in between has lost that part, and has to get it again, as after damage.
   */
  makeWay(heldIndex: number): void {
    const { logger, raft, store, disk, whyNot } = this.#options
    const machine = this.#options.machine()
    const index = Math.min(heldIndex, machine.appliedIndex)
    if (this.#underWay || whyNot() !== null || index <= this.#index) return
    if (!disk.lacksOnly(machine.items.bytes, this.grownBytes)) return
    logger.warn(
      { index },
      'no disk space for a keystore file: first deleting log entries that other servers have stored',
    )
    disk.isFileOwed = true
    raft.compact(store.cutTo(index))
  }

  /** Nobody will read these items again: no file is finished from now on. */
  abandon(): void {
    this.#abandoned.abort()
  }

  /** Resolves once no file is being written. */
  async settled(): Promise<void> {
    await this.#underWay
  }

  /** Writes the last file of this process, if the next start then has less log to read. */
  async writeLast(): Promise<void> {
    if (this.grownBytes > 0 && !this.#abandoned.signal.aborted) await this.#write()
  }

  /**
   * Writes a file, unless the newest one has everything that is applied by now.
   * @returns its path, where that file is, or a newer one.
   */
  async writeNow(): Promise<string> {
    const index = this.#options.machine().appliedIndex
    while (this.#index < index) {
      if (this.#options.disk.room !== 'enough') throw new Error(LACKS_ROOM)
      const before = this.#count
      this.begin()
      if (!this.#underWay) throw new Error(this.#options.whyNot() ?? LACKS_ROOM)
      await this.#underWay
      // The items may take more room by now than when that was checked.
      if (this.#count === before) throw new Error(LACKS_ROOM)
    }
    return this.path
  }

  /**
   * Writes a new keystore file after damage was found on the disk. What was lost is still in
   * memory; once that file holds it, the damaged copy is not needed any more.
   * @returns whether the file has been written.
   */
  async repair(what: string): Promise<boolean> {
    const { logger, store } = this.#options
    logger.warn({}, `${what}; writing a new keystore file to replace it`)
    await store.endSegment() // later entries need not be deleted with it
    await this.#underWay // a file that is under way may lack some of it
    const before = this.#count
    this.begin()
    await this.#underWay
    if (this.#count > before) return true
    logger.warn({}, 'could not write a keystore file: the next scrub will retry')
    return false
  }

  /** To be called when a snapshot has replaced the keystore file, and the log begins after it. */
  replaced(index: number, bytes: number): void {
    this.#index = index
    this.bytes = bytes
    this.grownBytes = 0
    this.#isLogKept = false
    this.#options.disk.isFileOwed = false
  }

  async #write(): Promise<void> {
    const { io, logger, disk, isStopped } = this.#options
    const { appliedIndex, items } = this.#options.machine()
    // After the last look at the disk the log may have been cut: at a stop nobody looks again.
    const mayHaveRoom = disk.isFileOwed && isStopped()
    // Without a new file, the next start only has to read more of the log.
    if (appliedIndex === 0 || !(mayHaveRoom || disk.hasRoomFor(items.bytes))) return
    const { grownBytes } = this
    try {
      await disk.writingFile((to) => this.#writeTo(to))
    } catch (error) {
      if (this.#abandoned.signal.aborted) return
      if (!isOutOfSpace(error)) throw error
      // Something else has filled the disk. The file before and the log are still there.
      await io.disk.remove(`${this.path}.tmp`).catch(() => {}) // there may be none
      this.grownBytes += grownBytes
      await disk.lacked(items.bytes)
      logger.warn({}, 'no disk space left for the keystore file: the log is not compacted')
    }
  }

  async #writeTo(to: ReplacingDisk): Promise<void> {
    const { clusterId, group, io, directory, raft, disk, store } = this.#options
    const { segmentBytes, isStopped } = this.#options
    // The log is cut by whole segments. If there is little room, the newest is ended, so that it
    // can go too.
    const isTight = disk.room !== 'enough' || disk.growthUntilFile(segmentBytes) < segmentBytes
    if (isTight && !isStopped()) await store.endSegment()
    const machine = this.#options.machine()
    const { appliedIndex: index, config } = machine
    const header: KeystoreHeader = {
      format: formatFor(config),
      clusterId,
      group,
      index,
      term: raft.log.termAt(index),
      timeMs: machine.timeMs,
      wallMs: wallMsOf(machine.timeMs, this.#options.aheadMs()),
      flushAtMs: machine.flushAtMs,
      flushes: machine.flushes.done + machine.flushes.next > 0 ? machine.flushes : undefined,
      config,
    }
    const view = machine.items.view()
    const sessions = machine.sessions.encoded()
    this.grownBytes = 0
    this.#share = drawShare(io)
    const { signal } = this.#abandoned
    this.bytes = await writeKeystore(to, directory, header, view, sessions, signal).finally(() =>
      view.close(),
    )
    this.#index = index
    this.#count++
    disk.isFileOwed = false
    this.cutLog()
    await store.removed()
  }
}

/** @returns what people's clocks show at this log time; undefined if they agree. */
function wallMsOf(timeMs: number, aheadMs: number): number | undefined {
  return Math.abs(aheadMs) > APART_MS ? Math.floor(timeMs - aheadMs) : undefined
}

function drawShare({ random }: Io): number {
  return 1 - random.float() / 2
}
