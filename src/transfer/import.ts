/**
 * `raftcached client import`: stores the items of a file concurrently. The file has one item per
 * line (item-line.ts), or multi-line objects, or one array; "line" below then means an object.
 *
 * Lines with the same key take effect in file order (sender.ts). A held lock is left alone.
 *
 * A signal, error or kill may stop the import at any line. A checkpoint, written at the start,
 * every CHECKPOINT_MS and at the end, records the last line up to which everything is stored. The
 * same command resumes from there, and stores any later lines again.
 */

import { crc32 } from 'node:zlib'
import { explain } from '../admin/explain.ts'
import type { Disk, Io } from '../io/io.ts'
import { decodeUtf8 } from '../protocol/latin1.ts'
import { withoutIds } from '../protocol/programs/hidden-ids.ts'
import { type Checkpoint, CheckpointFile } from './checkpoint.ts'
import { FileError, InterruptedError } from './errors.ts'
import { parseItemLine, type TransferItem } from './item-line.ts'
import {
  type FileLine,
  type JsonLayout,
  jsonLayoutOf,
  LineError,
  readLines,
  readObjects,
} from './line-reader.ts'
import { overwrite, type TransferClient } from './overwrite.ts'
import { IN_FLIGHT_MAX, Sender } from './sender.ts'
import { type ReadFile, Utf8File } from './utf8-file.ts'

const CHECKPOINT_MS = 250

export interface ImportTask {
  readonly client: TransferClient
  readonly io: Io
  /** The disk for the checkpoint, if not that of `io`. */
  readonly checkpointDisk?: Disk
  readonly path: string
  /** The cluster's id. */
  readonly cluster: string | null
  readonly timeoutMs?: number | undefined
  /** Stops the import, after a short wait for outstanding replies. */
  readonly signal: AbortSignal
  readonly onBegin: (from: Checkpoint, totalBytes: number) => void
  readonly onBytes: (byteCount: number) => void
  readonly onWarning: (message: string) => void
}

export interface Imported extends Checkpoint {
  /** Whether the whole file is imported; false if the import was interrupted. */
  readonly isWhole: boolean
}

/**
 * @throws Error that names the failed line, after the checkpoint is written; InterruptedError if
 * the import was interrupted before it started.
 */
export async function importFile(task: ImportTask): Promise<Imported> {
  const { io, path, signal } = task
  const cantRead = (error: NodeJS.ErrnoException) => {
    const why = error.code === 'ENOENT' ? 'does not exist' : `can't be read (${error.code})`
    throw new FileError(`${path} ${why}`)
  }
  const opened = await io.disk.open(path, { create: false, readOnly: true }).catch(cantRead)
  const readable: ReadFile = {
    async read(offset, length) {
      // Check on every read, so that a signal need not wait for the end of a long line.
      if (signal.aborted) throw new InterruptedError(`interrupted: ${path} was not read to its end`)
      return opened.read(offset, length).catch(cantRead)
    },
    size: () => opened.size(),
  }
  try {
    const file = new Utf8File(readable, path)
    // This fails before anything is written if the path is a directory.
    const layout = await jsonLayoutOf(file)
    const hasObjects = layout !== 'lines'
    const checkpointFile = new CheckpointFile(task.checkpointDisk ?? io.disk, path)
    const found = await checkpointFile.read(task.cluster, file)
    // Earlier versions read such files as lines, and left a checkpoint when they rejected them.
    const isResumable = found !== null && hasObjects === (found.lineEnds !== undefined)
    const begin = { cluster: task.cluster, lines: 0, bytes: 0, crc: 0, expired: 0 }
    const from = isResumable ? found : { ...begin, ...(hasObjects ? { lineEnds: 0 } : {}) }
    await checkpointFile.write(from) // if this fails, nothing is stored yet
    task.onBegin(from, await file.size())
    return await new Import(task, checkpointFile, from).run(file, layout)
  } finally {
    await opened.close()
  }
}

/** A line that was read, tracked until it and all earlier lines are done. */
interface PendingLine {
  /** The line's position, for messages. */
  readonly where: string
  readonly endOffset: number
  readonly endLines: number
  readonly crc: number
  /** null if the line needs no storing: it is empty, or its item is transient or has expired. */
  readonly item: TransferItem | null
  readonly isExpired: boolean
  isDone: boolean
}

class Import {
  readonly #task: ImportTask
  readonly #file: CheckpointFile
  #durable: Checkpoint
  /** Pending lines in file order. The first is never done: completed leading lines are removed. */
  readonly #pending: PendingLine[] = []
  readonly #sender: Sender
  #hasWarnedOfZone = false
  #hasWarnedOfTransient = false
  #savedMs: number

  constructor(task: ImportTask, file: CheckpointFile, from: Checkpoint) {
    this.#task = task
    this.#file = file
    this.#durable = from
    this.#sender = new Sender(task)
    this.#savedMs = task.io.clock.monotonicMs()
  }

  async run(file: ReadFile, layout: JsonLayout): Promise<Imported> {
    // Write the checkpoint only after all replies have arrived.
    const failure = await this.#sender.run(() => this.#sendAll(file, layout))
    const isWhole = !this.#sender.isEnding
    if (isWhole) await this.#file.remove()
    else await this.#file.write(this.#durable)
    if (failure) throw failure
    return { ...this.#durable, isWhole }
  }

  async #sendAll(file: ReadFile, layout: JsonLayout): Promise<void> {
    const { bytes: offset, lines, lineEnds } = this.#durable
    let { crc } = this.#durable
    let number = lines
    const read =
      layout === 'lines'
        ? readLines(file, { offset, lines })
        : readObjects(file, { offset, lines: lineEnds ?? 0 }, layout)
    for await (const line of this.#named(read)) {
      number++
      crc = crc32(line.raw, crc)
      const where = `line ${line.number}${lineEnds === undefined ? '' : `, item ${number}`}`
      const pending = this.#read(line, where, crc)
      while (!this.#hasRoomFor(pending) && !this.#sender.isEnding) await this.#sender.change()
      if (this.#sender.isEnding) return
      this.#pending.push(pending)
      if (pending.item) void this.#send(pending.item, pending)
      else this.#finish(pending)
      await this.#maybeSave()
    }
  }

  /** @throws FileError in place of a LineError, with the path. */
  async *#named(lines: AsyncGenerator<FileLine>): AsyncGenerator<FileLine> {
    try {
      yield* lines
    } catch (error) {
      if (!(error instanceof LineError)) throw error
      throw new FileError(`${this.#task.path}: line ${error.number}: ${error.message}`)
    }
  }

  #read(line: FileLine, where: string, crc: number): PendingLine {
    const { io, path } = this.#task
    let item: TransferItem | null
    try {
      const text = decodeUtf8(line.bytes)?.trim()
      if (text === undefined) {
        throw new Error(
          'it is not UTF-8, nor UTF-16 with a byte order mark; use base64 for binary values',
        )
      }
      item = text === '' ? null : parseItemLine(text, () => this.#warnOfZone(where))
    } catch (error) {
      throw new FileError(`${path}: ${where}: ${explain(error)}`)
    }
    const expiresAtMs = item?.expiresAtMs ?? 0
    const isExpired = expiresAtMs !== 0 && expiresAtMs <= io.clock.wallMs()
    if (item?.isTransient && !isExpired) this.#warnOfTransient(where)
    if (isExpired || item?.isTransient) item = null
    const { endOffset, endLines } = line
    return { where, endOffset, endLines, crc, item, isExpired, isDone: false }
  }

  #warnOfZone(where: string): void {
    if (this.#hasWarnedOfZone) return
    this.#hasWarnedOfZone = true
    const rule = 'all such times are read as UTC; add an offset such as +01:00 for another zone'
    this.#task.onWarning(`${this.#task.path}: ${where}: expiresAt has no time zone: ${rule}`)
  }

  #warnOfTransient(where: string): void {
    if (this.#hasWarnedOfTransient) return
    this.#hasWarnedOfTransient = true
    const what = 'locks, placeholders and invalidated items are not imported'
    this.#task.onWarning(`${this.#task.path}: ${where}: skipped, like any later such line: ${what}`)
  }

  #hasRoomFor({ item }: PendingLine): boolean {
    return this.#pending.length < IN_FLIGHT_MAX && (!item || this.#sender.hasRoomFor(item))
  }

  /** Stores an item and marks its line as done. */
  #send(item: TransferItem, pending: PendingLine): Promise<void> {
    return this.#sender.send(item, pending.where, async (options) => {
      const { client, path, onWarning } = this.#task
      if (!(await overwrite(client, item, options))) {
        onWarning(
          `${path}: ${pending.where}: skipped, because ${withoutIds(item.key)} is a held lock`,
        )
      }
      this.#finish(pending)
    })
  }

  #finish(pending: PendingLine): void {
    pending.isDone = true
    for (let first = this.#pending[0]; first?.isDone; first = this.#pending[0]) {
      this.#pending.shift()
      const { lines, bytes, expired, cluster, lineEnds } = this.#durable
      this.#task.onBytes(first.endOffset - bytes)
      this.#durable = {
        cluster,
        lines: lines + 1,
        bytes: first.endOffset,
        crc: first.crc,
        expired: expired + (first.isExpired ? 1 : 0),
        ...(lineEnds === undefined ? {} : { lineEnds: first.endLines }),
      }
    }
  }

  async #maybeSave(): Promise<void> {
    const nowMs = this.#task.io.clock.monotonicMs()
    if (nowMs - this.#savedMs < CHECKPOINT_MS) return
    this.#savedMs = nowMs
    await this.#file.write(this.#durable)
  }
}
