/**
 * Finds out when a standalone server whose disk has failed may restart.
 *
 * Its memory may be the only good copy of the data. So the directory must be this server's, accept
 * writes, and hold every acknowledged entry. It must also have the mark of a stale cache, because the
 * log lacks the invalidations that were refused meanwhile.
 */
import type { Io, Timer } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { verify } from '../inspect/verify.ts'
import type { LogEntry } from '../log/record.ts'
import { DISK_MARK, markStale } from '../log/stale-mark.ts'
import { newestCopy, readVoteCopies } from '../log/vote-file.ts'
import type { Raft } from '../raft/raft.ts'
import type { KeystoreFiles } from '../snapshots/keystore-files.ts'

const INTERVAL_MS = 500
/** A check may read all data, so the pause after it is this many times as long. */
const PAUSE_FACTOR = 4
const PROBE_FILE = 'probe.tmp'
const PROBE_BYTES = 4_096

export interface DiskReturnOptions {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
  readonly raft: Raft<LogEntry>
  readonly keystore: KeystoreFiles
  /** The group's directory, below the data directory. */
  readonly groupAt: string
  readonly onReturn: () => void
}

export class DiskReturn {
  readonly #options: DiskReturnOptions
  #timer: Timer | null = null
  #checking: Promise<void> | null = null
  #isStopped = false
  #hasReportedLoss = false

  constructor(options: DiskReturnOptions) {
    this.#options = options
    this.#checkAfter(INTERVAL_MS)
  }

  /** Makes a last attempt to leave the mark for the next start. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#checking
    await this.#markIfOwn().catch(() => {})
  }

  #checkAfter(delayMs: number): void {
    this.#timer = this.#options.io.timers.after(delayMs, () => {
      this.#checking = this.#check()
    })
  }

  async #check(): Promise<void> {
    const { keystore, io } = this.#options
    const { clock } = io
    const startMs = clock.monotonicMs()
    const isUsable = await this.#isUsable().catch(() => false)
    if (this.#isStopped) return
    // A restart would interrupt a backup.
    if (isUsable && !keystore.isBusy) return this.#options.onReturn()
    this.#checkAfter(Math.max(INTERVAL_MS, PAUSE_FACTOR * (clock.monotonicMs() - startMs)))
  }

  async #isUsable(): Promise<boolean> {
    if (!(await this.#markIfOwn())) return false
    const { io, directory, groupAt } = this.#options
    const writableVote = await io.disk.open(`${directory}/vote`, { create: false })
    await writableVote.close()
    for (const path of [groupAt, `${groupAt}/log`]) await this.#probe(path)
    return this.#holdsAllEntries()
  }

  /** The vote's checksum covers the server ID, and any other process would have raised the term. */
  async #markIfOwn(): Promise<boolean> {
    const { raft, io, directory } = this.#options
    const file = await io.disk.open(`${directory}/vote`, { create: false, readOnly: true })
    const copies = await readVoteCopies(file, raft.id).finally(() => file.close())
    if (copies[newestCopy(copies)]?.hardState?.term !== raft.term) return false
    // A repaired disk can return as another device, or as a copy.
    await io.disk.adoptDirectory(directory)
    await markStale(io.disk, directory, DISK_MARK, true)
    return true
  }

  /** @throws Error unless a new file in this directory can be made durable in both ways that the log uses. */
  async #probe(directory: string): Promise<void> {
    const { disk } = this.#options.io
    const path = `${directory}/${PROBE_FILE}`
    const file = await disk.open(path, { create: true, isDurable: true })
    try {
      await file.write([Buffer.alloc(PROBE_BYTES)], 0)
      await file.datasync()
    } finally {
      await file.close()
      await disk.remove(path)
    }
  }

  async #holdsAllEntries(): Promise<boolean> {
    const { raft, io, directory, logger } = this.#options
    const { corruptionCount, lastIndex } = await verify(readOnlyDisk(io.disk), directory, () => {})
    if (corruptionCount === 0 && lastIndex >= raft.log.stableIndex) return true
    if (!this.#hasReportedLoss) {
      logger.error(
        {},
        `${directory} can be written again, but is damaged or lacks acknowledged writes: do not stop the server before raftcached backup has saved the data`,
      )
    }
    this.#hasReportedLoss = true
    return false
  }
}
