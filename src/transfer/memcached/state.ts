/**
 * What a copy knows about each key, and the file from which an interrupted copy resumes.
 *
 * The file has a header in JSON, and then a line for each change of a key's record. A later line
 * replaces an earlier one, and a line with only a key removes the record.
 */
import { basename, dirname } from 'node:path'
import type { Disk, DiskFile, FileLock } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { LF } from '../../protocol/bytes.ts'
import { isText, listOf, parseObject } from '../../protocol/cluster/shape.ts'
import { escapeKey, unescapeKey } from '../../protocol/escaped-key.ts'
import { cantWrite, FileError } from '../errors.ts'

/**
 * - `none`: the target has no copy.
 * - `copied`: the target has had the copy with `targetUnique`.
 * - `released`: the application has written or deleted the key in the target, and owns it.
 */
const STATUSES = ['none', 'copied', 'released'] as const

export class KeyRecord {
  status: (typeof STATUSES)[number] = 'none'
  /** The source whose item counts, and when that was last accessed, in this machine's Unix seconds. */
  source = 0
  accessedS = 0
  /** The version of that item which was copied; see `DumpedItem`. */
  sourceUnique = '0'
  sourceExpiresS = -1
  targetUnique = '0'
  /** When the copy expires, in this machine's Unix seconds; -1 for never. */
  expiresS = -1
  /** The checksum of a value that was sent to the target without a reply; -1 if there is none. */
  sentChecksum = -1
  /** The remaining fields are not saved. The last passes that listed the key, and that item. */
  listedPass = 0
  sourcePass = 0
  /** The last source that listed the key, and what was listed for the item that counts. */
  listedSource = 0
  listedExpiresS = -1
  listedBytes = 0
  isChanged = false
}

export interface StateHeader {
  /** The name and the identity of each source, and then of the target. */
  readonly peers: readonly string[]
  readonly prefixes: readonly string[]
  /** The CAS uniques that this copy chooses begin here. */
  readonly firstUnique: number
  /** Whether it was told to remove the target's keys first. */
  readonly hasReplaced: boolean
  /** Each peer's count of evicted kept items when the copy began. */
  readonly evictions: readonly number[]
  /** Whether the target has yet to show that it has room for all copies. */
  readonly isUnchecked: boolean
}

const FORMAT = 'raftcached copy 1'
const FINISHED = ' finished'
const LINES_AT_ONCE = 10_000

export class CopyState {
  readonly records = new Map<string, KeyRecord>()
  /** null until the file exists. */
  header: StateHeader | null = null
  /** Whether the copy has made its last pass. */
  isFinished = false
  readonly path: string
  readonly #disk: Disk
  readonly #lock: FileLock
  #file: DiskFile | null = null
  #bytes = 0
  #lineCount = 0

  private constructor(disk: Disk, path: string, lock: FileLock) {
    this.#disk = disk
    this.path = path
    this.#lock = lock
  }

  static async open(disk: Disk, path: string): Promise<CopyState> {
    const lock = await disk.lock(`${path}.lock`).catch(cantWrite(path))
    if (!lock)
      throw new FileError(`another copy is using ${path}: stop it, or choose another --state`)
    const state = new CopyState(disk, path, lock)
    try {
      const bytes = await disk.readFile(path).catch(cantWrite(path))
      if (bytes) state.#parse(bytes)
      return state
    } catch (error) {
      await state.close()
      throw error
    }
  }

  /** A last line without its line feed was cut short, and is ignored. */
  #parse(bytes: Buffer): void {
    const damaged = new FileError(`${this.path} is not the state of a copy: choose another --state`)
    let start = bytes.indexOf(LF) + 1
    const { format, peers, prefixes, firstUnique, hasReplaced, evictions, isUnchecked } =
      parseObject(bytes.toString('utf8', 0, start)) ?? {}
    const areTexts = listOf(isText, Number.POSITIVE_INFINITY)
    if (format !== FORMAT || !areTexts(peers) || !areTexts(prefixes)) throw damaged
    this.header = {
      peers,
      prefixes,
      firstUnique: Number(firstUnique),
      hasReplaced: hasReplaced === true,
      evictions: Array.isArray(evictions) ? evictions.map(Number) : [],
      isUnchecked: isUnchecked === true,
    }
    for (let end = bytes.indexOf(LF, start); end !== -1; end = bytes.indexOf(LF, start)) {
      const line = bytes.toString('latin1', start, end)
      start = end + 1
      this.isFinished = line === FINISHED
      if (!this.isFinished && !this.#restore(line.split(' '))) throw damaged
    }
  }

  #restore([word = '', ...fields]: readonly string[]): boolean {
    const key = Buffer.from(unescapeKey(word), 'latin1').toString('latin1') // not a slice of the line
    if (fields.length === 0) {
      this.records.delete(key)
      return true
    }
    const [
      name,
      source,
      accessedS,
      sourceUnique = '',
      sourceExpiresS,
      targetUnique = '',
      expiresS,
    ] = fields
    const status = STATUSES.find((each) => each === name)
    if (!status || fields.length !== 8 || !fields.slice(1).every((each) => /^-?\d+$/.test(each)))
      return false
    const record = new KeyRecord()
    record.status = status
    record.source = Number(source)
    record.accessedS = Number(accessedS)
    record.sourceUnique = sourceUnique
    record.sourceExpiresS = Number(sourceExpiresS)
    record.targetUnique = targetUnique
    record.expiresS = Number(expiresS)
    record.sentChecksum = Number(fields[7])
    this.records.set(key, record)
    return true
  }

  /** Replaces the file by one with this header and the present records. */
  async rewrite(header: StateHeader): Promise<void> {
    const { path } = this
    await this.#file?.close()
    this.#file = null
    this.header = header
    this.#bytes = await replaceFile(
      this.#disk,
      dirname(path),
      basename(path),
      this.#chunks(),
    ).catch(cantWrite(path))
    this.#lineCount = this.records.size
    this.#file = await this.#disk.open(path, { create: false })
  }

  *#chunks(): Generator<Buffer> {
    yield Buffer.from(`${JSON.stringify({ format: FORMAT, ...this.header })}\n`)
    let lines: string[] = []
    for (const key of this.records.keys()) {
      if (lines.push(this.#lineOf(key)) < LINES_AT_ONCE) continue
      yield Buffer.from(lines.join(''))
      lines = []
    }
    yield Buffer.from(lines.join(''))
  }

  /** Durably saves the records of these keys, or that they have none. */
  async save(keys: readonly string[]): Promise<void> {
    if (keys.length === 0) return
    this.#lineCount += keys.length
    const isMostlyDead = this.#lineCount > 3 * this.records.size + LINES_AT_ONCE
    if (isMostlyDead && this.header) return this.rewrite(this.header)
    await this.#append(keys.map((key) => this.#lineOf(key)).join(''))
  }

  finish(): Promise<void> {
    return this.#append(`${FINISHED}\n`)
  }

  async remove(): Promise<void> {
    await this.#disk.remove(this.path)
  }

  async close(): Promise<void> {
    await this.#file?.close()
    await this.#disk.remove(`${this.path}.lock`).catch(() => {}) // a lock need not be a file
    await this.#lock.release()
  }

  async #append(text: string): Promise<void> {
    const file = this.#file as DiskFile
    await file.write([Buffer.from(text)], this.#bytes).catch(cantWrite(this.path))
    await file.datasync().catch(cantWrite(this.path))
    this.#bytes += text.length
  }

  #lineOf(key: string): string {
    const record = this.records.get(key)
    if (!record) return `${escapeKey(key)}\n`
    const { status, source, accessedS, sourceUnique, sourceExpiresS, targetUnique, expiresS } =
      record
    return `${[escapeKey(key), status, source, accessedS, sourceUnique, sourceExpiresS, targetUnique, expiresS, record.sentChecksum].join(' ')}\n`
  }
}
