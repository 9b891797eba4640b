/**
 * Finds out when a standalone server whose disk has failed may restart.
 *
 * Its memory may be the only good copy of the data. So the directory must be this server's, accept
 * writes, and hold every acknowledged entry. It must also have the mark of a stale cache, because the
 * log lacks the invalidations that were refused meanwhile.
 */
import type { Timer } from '../../io/io.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { verify } from '../inspect/verify.ts'
import type { ItemStore } from '../keystore/item-store.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import type { LogEntry } from '../log/record.ts'
import { markStale } from '../log/stale-mark.ts'
import { newestCopy, readVoteCopies } from '../log/vote-file.ts'
import type { Raft } from '../raft/raft.ts'
import { directoryOf, type ReplicaOptions } from '../replica/open.ts'
import type { KeystoreFiles } from '../snapshots/keystore-files.ts'

interface UsedParts {
  readonly keystore: KeystoreFiles
  readonly machine: StateMachine
  readonly volatileItems: ItemStore | null
  readonly options: ReplicaOptions
  readonly raft: Raft<LogEntry>
}

const INTERVAL_MS = 500
/** A check may read all data, so the pause after it is this many times as long. */
const PAUSE_FACTOR = 4
const PROBE_FILE = 'probe.tmp'
const PROBE_BYTES = 4_096
const UNMARKED =
  'the failed disk cannot record that the cache is outdated: clear the cached keys after the next start'

export class DiskReturn {
  readonly #parts: UsedParts
  readonly #onReturn: () => void
  #timer: Timer | null = null
  #checking: Promise<void> | null = null
  #isStopped = false
  #hasReportedLoss = false

  constructor(parts: UsedParts, onReturn: () => void) {
    this.#parts = parts
    this.#onReturn = onReturn
    this.#checkAfter(INTERVAL_MS)
  }

  /** Makes a last attempt to leave the mark for the next start. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#checking
    const isMarked = await this.#markIfOwn().catch(() => false)
    const { options, machine, volatileItems } = this.#parts
    if (!isMarked && machine.items.evictable && !volatileItems) options.logger.warn({}, UNMARKED)
  }

  #checkAfter(delayMs: number): void {
    this.#timer = this.#parts.options.io.timers.after(delayMs, () => {
      this.#checking = this.#check()
    })
  }

  async #check(): Promise<void> {
    const { options, keystore } = this.#parts
    const { clock } = options.io
    const startMs = clock.monotonicMs()
    const isUsable = await this.#isUsable().catch(() => false)
    if (this.#isStopped) return
    // A restart would interrupt a backup.
    if (isUsable && !keystore.isBusy) return this.#onReturn()
    this.#checkAfter(Math.max(INTERVAL_MS, PAUSE_FACTOR * (clock.monotonicMs() - startMs)))
  }

  async #isUsable(): Promise<boolean> {
    if (!(await this.#markIfOwn())) return false
    const groupAt = directoryOf(this.#parts.options)
    for (const directory of [groupAt, `${groupAt}/log`]) await this.#probe(directory)
    return this.#holdsAllEntries()
  }

  /** The vote's checksum covers the server ID, and any other process would have raised the term. */
  async #markIfOwn(): Promise<boolean> {
    const { options, raft } = this.#parts
    const { io, directory } = options
    const file = await io.disk.open(`${directory}/vote`, { create: false })
    const copies = await readVoteCopies(file, raft.id).finally(() => file.close())
    if (copies[newestCopy(copies)]?.hardState?.term !== raft.term) return false
    await markStale(io.disk, directory, true)
    return true
  }

  /** @throws Error unless a new file in this directory can be made durable in both ways that the log uses. */
  async #probe(directory: string): Promise<void> {
    const { disk } = this.#parts.options.io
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
    const { options, raft } = this.#parts
    const { io, directory, logger } = options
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
