/**
 * Decides what a replica does when its disk fails, its data directory disappears, or a file is corrupt.
 *
 * A member of a cluster stops in the first two cases, because the others have the data. A standalone
 * server may have the only good copy in its memory, so it refuses writes and keeps serving.
 *
 * After a failed write or sync, the writes in flight have an unknown outcome. Kept keys can still be
 * read and backed up, and a volatile cache works as before. Reads of other evictable keys fail,
 * because the server can no longer invalidate their values.
 */
import { asError, type Io, isSystemError } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { DetachedItems } from '../cache/detached-items.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import {
  diskFailed,
  type FileWatch,
  filesLost,
  type NeededFile,
  whyMemberStops,
} from '../log/file-watch.ts'
import type { LogStore } from '../log/log-store.ts'
import type { LogEntry } from '../log/record.ts'
import type { VoteFile } from '../log/vote-file.ts'
import type { DiskConditions } from '../members/disk-conditions.ts'
import type { Raft } from '../raft/raft.ts'
import type { KeystoreFiles } from '../snapshots/keystore-files.ts'
import type { Scrubber } from '../snapshots/scrub.ts'
import { DiskReturn } from './disk-return.ts'

export interface DiskFailuresOptions {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
  readonly isStandalone: boolean
  readonly raft: Raft<LogEntry>
  readonly store: LogStore
  readonly voteFile: VoteFile
  readonly disk: DiskWatch
  readonly files: FileWatch
  readonly keystore: KeystoreFiles
  readonly scrubber: Scrubber
  readonly conditions: DiskConditions
  readonly detached: DetachedItems
  readonly isStopped: () => boolean
  /** The group's directory, below the data directory. */
  readonly groupAt: string
  /** The files outside the replica that a restart needs. */
  readonly otherFiles: readonly string[]
  /** Stops the replica. */
  readonly fail: (error: Error) => void
  /** Logs a command that no client waits for. */
  readonly propose: (command: Buffer) => void
  /** Ends the waits for entries that will never become durable. */
  readonly abandonEntries: () => void
}

export class DiskFailures {
  /** Whether the process goes on after a failure of its disk. */
  outlivesDisk = false
  /** null until that has happened. */
  diskReturn: DiskReturn | null = null
  readonly #options: DiskFailuresOptions

  constructor(options: DiskFailuresOptions) {
    this.#options = options
  }

  get neededFiles(): NeededFile[] {
    const { directory, store, voteFile, keystore, otherFiles } = this.#options
    const { paths, lastId } = store.files
    return [
      { path: `${directory}/vote`, id: voteFile.id },
      ...otherFiles.map((path) => ({ path })),
      ...(keystore.bytes > 0 ? [{ path: keystore.path }] : []),
      ...paths.map((path) => (path === paths.at(-1) ? { path, id: lastId } : { path })),
    ]
  }

  /** An operation on the replica's files has thrown this error. */
  failed(error: unknown): void {
    const { files, fail } = this.#options
    const isOfDisk = isSystemError(error) || files.loss !== null
    if (this.outlivesDisk && isOfDisk) this.#giveUpDisk(asError(error))
    else fail(asError(error))
  }

  /** @param what Names a file, and says what has happened to it. */
  lost(what: string): void {
    const { isStandalone, fail } = this.#options
    if (isStandalone) this.#keepServing(filesLost(what).text)
    else fail(new Error(whyMemberStops(what)))
  }

  /** Call it while the lost files are back. @returns whether the loss has ended. */
  maybeResume(): boolean {
    const { logger, disk, files, keystore } = this.#options
    const { scrubber, detached, isStopped, propose } = this.#options
    if (files.failure) return true
    if (isStopped() || keystore.isBusy) return false
    for (const command of detached.takeCommands()) propose(command)
    keystore.resume()
    disk.resume()
    scrubber.resume()
    logger.warn({}, 'the data directory is back: accepting writes again')
    return true
  }

  async repair(what: string): Promise<void> {
    const { keystore, conditions } = this.#options
    if (await keystore.repair(what)) conditions.repairedCount++
  }

  /** Begins no further write to the data directory, which may be another's by now. */
  #keepServing(message: string): void {
    const { logger, disk, keystore, scrubber } = this.#options
    keystore.abandon()
    disk.stop()
    void scrubber.stop()
    logger.error({}, message)
  }

  /** What a failed write has left on the disk is unknown, so only a new process may continue the log. */
  #giveUpDisk(error: Error): void {
    const { raft, store, files, detached, isStopped, abandonEntries } = this.#options
    if (isStopped() || files.failure) return
    files.failure = error
    store.abandon(error)
    this.#keepServing(diskFailed(error).text)
    detached.abandoned(raft)
    abandonEntries()
    this.#awaitReturn(error)
  }

  #awaitReturn(error: Error): void {
    const { io, logger, directory, groupAt, raft, keystore, fail } = this.#options
    const why = `the data directory is back, but a write has failed meanwhile (${error.message}): start the server again`
    const onReturn = (): void => fail(new Error(why))
    this.diskReturn = new DiskReturn({
      io,
      logger,
      directory,
      groupAt,
      raft,
      keystore,
      onReturn,
    })
  }
}
