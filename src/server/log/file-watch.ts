/**
 * Notices when the files that a server has open are no longer those in its data directory, because
 * that was deleted, replaced by a copy, or unmounted. Writes to such files succeed, and are lost.
 * Also records that the disk has failed, which makes the files as useless.
 */
import { codeOf, type FileId, type Io, type Timer } from '../../io/io.ts'
import type { HealthCondition } from '../../protocol/cluster/conditions.ts'

const INTERVAL_MS = 500
/** The open files show what has happened to the directory, so the others are checked less often. */
const ROUNDS_PER_FULL_CHECK = 4

/** A file that a restart needs. */
export interface NeededFile {
  readonly path: string
  /** Given if the file is open. Any other file may be replaced, and only has to exist. */
  readonly id?: FileId | null
}

export interface FileWatchOptions {
  readonly io: Io
  readonly files: () => readonly NeededFile[]
  /** Called while the same files are in place again. @returns whether `loss` ends. */
  readonly onBack: () => boolean
  /** @param what Names a file, and says what has happened to it. */
  readonly onLost: (what: string) => void
}

export class FileWatch {
  /** The error after which a standalone server has given up its log for good. */
  failure: Error | null = null
  readonly #options: FileWatchOptions
  #timer: Timer | null = null
  #isStopped = false
  #round = 0
  #what: string | null = null

  constructor(options: FileWatchOptions) {
    this.#options = options
  }

  /** Why nothing can be logged; null while all files are in place, and the disk works. */
  get loss(): string | null {
    return this.#what ?? this.failure?.message ?? null
  }

  /** The condition of a standalone server; null without a `loss`. */
  get condition(): HealthCondition | null {
    if (this.#what !== null) return filesLost(this.#what)
    return this.failure && diskFailed(this.failure)
  }

  /** The reason that clients get during a `loss`. */
  get whyRefused(): string {
    const cause = this.#what === null ? DISK_FAILED : CAUSE
    return `${cause}, so this server accepts no writes: raftcached status says what to do`
  }

  start(): void {
    if (this.#isStopped) return
    this.#timer = this.#options.io.timers.after(INTERVAL_MS, () => {
      const isFull = ++this.#round % ROUNDS_PER_FULL_CHECK === 0
      void this.check(isFull).then(() => this.start())
    })
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  async check(isFull = true): Promise<void> {
    const { files, onLost, onBack } = this.#options
    const wasLost = this.#what !== null
    for (const file of files()) {
      if (!isFull && !wasLost && !file.id) continue
      const what = await this.#changeOf(file)
      if (this.#isStopped) return
      // The server itself may have deleted the file meanwhile.
      if (what === null || !files().some(({ path }) => path === file.path)) continue
      if (this.#what !== null) return
      this.#what = `${file.path} ${what}`
      return onLost(this.#what)
    }
    if (wasLost && this.#what !== null && onBack()) this.#what = null
  }

  async #changeOf({ path, id }: NeededFile): Promise<string | null> {
    try {
      const found = await this.#options.io.disk.fileId(path)
      if (found === null) return 'no longer exists'
      const isSame = !id || (inodeOf(found) === inodeOf(id) && found.device === id.device)
      return isSame ? null : 'has been replaced by another file'
    } catch (error) {
      // The log finds out about a failing disk.
      return codeOf(error) === 'ENOTDIR' || this.#what !== null ? 'no longer exists' : null
    }
  }
}

/** Without `statx`, the creation time changes with each write. No open file's inode is reused. */
function inodeOf({ file }: FileId): string | undefined {
  return file.split('.')[0]
}

const CAUSE = 'the data directory was deleted, replaced or unmounted'
export const DISK_FAILED = 'the disk has failed or is read-only'

export function diskFailed({ message }: Error): HealthCondition {
  const advice = 'save the data with raftcached backup, and then repair the disk'
  const text = `${DISK_FAILED} (${message}); the server refuses the writes that need the disk: ${advice}`
  return { code: 'diskFailed', text }
}

export function filesLost(what: string): HealthCondition {
  const advice =
    'put the directory back; or else do not stop it before raftcached backup has saved the data, then use raftcached restore, and restart it with the new --data'
  return { code: 'filesLost', text: `${what}: ${CAUSE}; the server refuses writes: ${advice}` }
}

export function whyMemberStops(what: string): string {
  const advice =
    'mount the directory again, or start with an empty one to get the data from the other servers'
  return `${what}: ${CAUSE} while the server was running: ${advice}`
}
