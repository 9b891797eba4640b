/**
 * Writes and reads the keystore file, an atomically replaced snapshot of all items at a log index.
 *
 *     keystore 3 <cluster id> <group> <index> <term> <log time, ms> <flush at, ms, or 0>
 *          <count> <config json> <crc32>\n
 *     <key> <flags> <expires at, Unix ms, or 0> <cas unique> <marks> <bytes>\r\n
 *          <value>\r\n                                                            for each item
 *     <id> 0 0 0 64 <bytes>\r\n<json>\r\n                                        for each session
 *     end <crc32 of everything before>\n
 *
 * The count includes both items and sessions (sessions.ts). A key that contains a space or newline,
 * as meta commands allow, is written in base64, and 128 is added to the item's marks.
 *
 * Format 2 has no sessions; format 1 also lacks `flush at` and marks. Both are only read.
 */

import { basename, dirname } from 'node:path'
import { crc32 } from 'node:zlib'
import { type Disk, type DiskFile, isUnreadable } from '../../io/io.ts'
import { type ReplacingDisk, replaceFile } from '../../io/replace-file.ts'
import { Loan } from '../../protocol/buffer-pool.ts'
import { type CasUnique, parseCas } from '../../protocol/cas-unique.ts'
import { checkedLine, crcHex, readCheckedLine } from '../../protocol/checked-line.ts'
import {
  GROUP_COMMANDS_MAX,
  ITEM_SIZE_BOUNDS,
  KEY_BYTES_MAX,
  keyWord,
  needsBase64,
} from '../../protocol/commands/commands.ts'
import { writeNumber } from '../../protocol/digits.ts'
import { hashOfBytes } from '../../protocol/key-hash.ts'
import { anyBuffer } from '../../protocol/mapped-memory.ts'
import type { Config } from '../raft/types.ts'
import { copyBytes, viewOf } from './copier.ts'
import { type FoundItem, type KeystoreItem, MARKS_MAX } from './item.ts'
import { PREFETCH_MAX } from './item-store.ts'
import { ReadAhead } from './read-ahead.ts'
import type { Flushes } from './state-machine.ts'

const NAME = 'keystore'
const FORMAT = 3
/** Added to an item's marks if its key is in base64. */
const CODED_KEY = 128
/** The marks value that identifies a session record. */
const SESSION = 64
/** Bytes encoded or parsed before yielding to other work. A single item may exceed this. */
const CHUNK_BYTES = 128 * 1024
/** Long values cost little to encode, so they may extend a chunk to this size for fewer writes. */
const LONG_CHUNK_BYTES = MIB
const LONG_VALUE_BYTES = 4 * 1024
/** Maximum overhead per item: five numbers, spaces and line endings. */
const FRAMING_BYTES = 80
/** The longest first line of an item: a key and the numbers after it. */
const LINE_BYTES_MAX = KEY_BYTES_MAX + FRAMING_BYTES
/** A session is stored from one string, and V8 allows no longer one. */
const SESSION_BYTES_MAX = 2 ** 29
/** How the output of programs that backups are piped through begins, as latin1 text. */
const WRAPPERS = { gzip: '\x1f\x8b\x08', zstd: '(\xb5/\xfd', xz: '\xfd7zXZ', age: 'age-encryption' }
const BLANK = 32

import { CR, LF, MIB, NO_BYTES, ZERO } from '../../protocol/bytes.ts'
import { counted } from '../../protocol/words.ts'
import type { BlockSums } from './block-sums.ts'
import type { CacheState } from './cache-state.ts'
import type { HistorySummary } from './history.ts'

type Format = 1 | 2 | 3

export interface KeystoreHeader {
  /** The format of a file that has been read. */
  readonly format?: Format
  readonly clusterId: string
  readonly group: number
  /** The last log entry that the file covers. */
  readonly index: number
  readonly term: number
  /** Log time of that entry. */
  readonly timeMs: number
  /** Wall-clock time at that log time; absent if they are equal. */
  readonly wallMs?: number | undefined
  /** Log time at which all items stored before it are removed; 0 if no flush is pending. */
  readonly flushAtMs: number
  /** Absent if no numbered flush has occurred. */
  readonly flushes?: Flushes | undefined
  /** Absent if cache mode has never changed it. */
  readonly cache?: CacheState | undefined
  /** Absent before protocol 14. */
  readonly history?: HistorySummary | undefined
  /** The configuration in force at that entry. */
  readonly config: Config
}

/** Converts a log time in this file to wall-clock time. */
export function wallTimeOf({ timeMs, wallMs = timeMs }: KeystoreHeader, logTimeMs: number): number {
  return logTimeMs - timeMs + wallMs
}

export class KeystoreCorruptError extends Error {}

/** The items to write. The set must not change, but each item may be invalid after the next. */
export interface ItemsToWrite extends Iterable<FoundItem> {
  readonly count: number
}

/** Called for each session. The file may later prove corrupt. */
export type OnSession = (id: string, text: string) => void

export type OnItem = (key: string, item: KeystoreItem, header: KeystoreHeader) => void

/**
 * Atomically replaces the keystore file.
 * @returns the file's size in bytes.
 */
export async function writeKeystore(
  disk: ReplacingDisk,
  directory: string,
  header: KeystoreHeader,
  items: ItemsToWrite,
  sessions: Iterable<readonly [id: string, text: string]> = [],
  signal?: AbortSignal,
  sums?: BlockSums,
): Promise<number> {
  const chunks = encodeKeystore(header, items, sessions, sums)
  return replaceFile(disk, directory, NAME, unlessAborted(chunks, signal))
}

/** The contents of the file. Each chunk is valid until the next is requested. */
export function encodeKeystore(
  header: KeystoreHeader,
  items: ItemsToWrite,
  sessions: Iterable<readonly [id: string, text: string]>,
  sums?: BlockSums,
): Generator<Buffer> {
  return encode(header, items, [...sessions], sums) // sessions may change while the file is written
}

function* unlessAborted<T>(chunks: Iterable<T>, signal?: AbortSignal): Generator<T> {
  for (const chunk of chunks) {
    signal?.throwIfAborted()
    yield chunk
  }
}

function* encode(
  header: KeystoreHeader,
  items: ItemsToWrite,
  sessions: readonly (readonly [id: string, text: string])[],
  sums?: BlockSums,
): Generator<Buffer> {
  const first = firstLine(header, items.count + sessions.length)
  sums?.begin(first)
  yield first
  let crc = crc32(first)
  const loan = Loan.take(LONG_CHUNK_BYTES)
  let chunk = loan.bytes
  let view = viewOf(chunk)
  let length = 0
  /** The size of the long values in the chunk, including the current item's. */
  let longBytes = 0
  for (const item of items) {
    const { flags, expiresAtMs, casUnique, marks, valueBytes } = item
    const bytesMax = LINE_BYTES_MAX + valueBytes
    const isLong = valueBytes >= LONG_VALUE_BYTES
    if (isLong) longBytes += valueBytes
    if (length + bytesMax > Math.min(chunk.length, CHUNK_BYTES + longBytes)) {
      const full = chunk.subarray(0, length)
      crc = updateCrc(full, crc)
      sums?.endChunk(chunk, length)
      yield full
      if (chunk.length < bytesMax) {
        chunk = anyBuffer(bytesMax)
        view = viewOf(chunk)
      }
      length = 0
      longBytes = isLong ? valueBytes : 0
    }
    const keyEnd = copyKey(item, chunk, length)
    const isCoded = keyEnd === null && needsBase64(item.key)
    length = keyEnd ?? length + chunk.write(keyWord(item.key)[0], length, 'latin1')
    length = writeNumber(chunk, length, flags)
    length = writeNumber(chunk, length, expiresAtMs)
    if (typeof casUnique === 'number') length = writeNumber(chunk, length, casUnique)
    else length += chunk.write(` ${casUnique}`, length, 'latin1')
    length = writeNumber(chunk, length, isCoded ? marks + CODED_KEY : marks)
    length = writeNumber(chunk, length, valueBytes)
    chunk[length++] = CR
    chunk[length++] = LF
    copyBytes(item.bytes, item.view, item.valueStart, item.valueEnd, chunk, view, length)
    length += valueBytes
    chunk[length++] = CR
    chunk[length++] = LF
    sums?.endItem(chunk, length)
  }
  sums?.endChunk(chunk, length)
  const ofSessions = sessions.map(([id, text]) => {
    const bytes = Buffer.from(text, 'latin1')
    return `${id} 0 0 0 ${SESSION} ${bytes.length}\r\n${text}\r\n`
  })
  let last = chunk.subarray(0, length)
  if (sessions.length > 0) last = Buffer.concat([last, Buffer.from(ofSessions.join(''), 'latin1')])
  sums?.end(last.subarray(length))
  yield last
  yield Buffer.from(lastLine(updateCrc(last, crc)))
  loan.release()
}

/** @param count How many items and sessions follow. */
export function firstLine(header: KeystoreHeader, count: number): Buffer {
  const { clusterId, group, index, term, timeMs, wallMs, flushAtMs, flushes } = header
  const config = { ...header.config, wallMs, flushes, cache: header.cache, history: header.history }
  const fields = [FORMAT, clusterId, group, index, term, timeMs, flushAtMs, count]
  return Buffer.from(checkedLine(`keystore ${fields.join(' ')} ${JSON.stringify(config)}`))
}

/** @returns null if the line is damaged. */
export function parseFirstLine(line: string): { header: KeystoreHeader; count: number } | null {
  const match = /^keystore ([123]) (\S+) (\d[\d ]*) (\{.*)$/.exec(readCheckedLine(line) ?? '')
  if (!match) return null
  const format = Number(match[1]) as Format
  const [, , clusterId = '', fields = '', configJson = ''] = match
  const numbers = fields.split(' ').map(Number)
  if (format === 1) numbers.splice(4, 0, 0)
  if (numbers.length !== 6) return null
  const [group = 0, index = 0, term = 0, timeMs = 0, flushAtMs = 0, count = 0] = numbers
  const { wallMs, flushes, cache, history, ...config } = JSON.parse(configJson) as Config &
    Pick<KeystoreHeader, 'wallMs' | 'flushes' | 'cache' | 'history'>
  const times = { timeMs, wallMs, flushAtMs, flushes, cache }
  return { header: { format, clusterId, group, index, term, ...times, history, config }, count }
}

/** The latin1 line that precedes an item's value. */
export function itemLine(key: string, item: KeystoreItem): string {
  const { flags, expiresAtMs, casUnique, marks, value } = item
  const [word] = keyWord(key)
  const allMarks = needsBase64(key) ? marks + CODED_KEY : marks
  return `${word} ${flags} ${expiresAtMs} ${casUnique} ${allMarks} ${value.length}\r\n`
}

/** @param crc The checksum of all preceding bytes. */
export function lastLine(crc: number): string {
  return `end ${crcHex(crc)}\n`
}

/** Skips empty buffers: zlib resets the checksum for one that has no backing memory. */
function updateCrc(bytes: Buffer, before: number): number {
  return bytes.length === 0 ? before : crc32(bytes, before)
}

/**
 * Copies an item's key if it can be written verbatim.
 * @returns the end offset; null if the key is stored separately or may need base64.
 */
function copyKey(item: FoundItem, chunk: Buffer, start: number): number | null {
  if (item.largeKey !== null) return null
  const { bytes, keyStart, valueStart } = item
  for (let at = keyStart; at < valueStart; at++) {
    const byte = bytes[at] as number
    if (byte === BLANK || byte === LF) return null
    chunk[start + at - keyStart] = byte
  }
  return start + valueStart - keyStart
}

/**
 * @returns the header of the keystore file at `path`; null if there is no such file.
 * @throws KeystoreCorruptError
 */
export async function readKeystoreHeader(
  disk: Pick<Disk, 'list' | 'open'>,
  path: string,
): Promise<KeystoreHeader | null> {
  return withReader(disk, path, async (reader) => (await reader.readHeader()).header)
}

/**
 * Reads the keystore file at `path`, item by item.
 * @param onItem May be called before the file proves corrupt. The value is a slice of a larger
 *   buffer, all of which stays in memory while the value is retained.
 * @returns null if there is no such file.
 * @throws KeystoreCorruptError
 */
export async function readKeystore(
  disk: Pick<Disk, 'list' | 'open'>,
  path: string,
  onItem: OnItem,
  onSession: OnSession = () => {},
): Promise<KeystoreHeader | null> {
  return withReader(disk, path, async (reader) => {
    const { header, count } = await reader.readHeader()
    const onRecord = (record: ItemRecord): void => {
      const { bytes, flags, expiresAtMs, casUnique, marks, valueStart, valueEnd } = record
      const value = bytes.subarray(valueStart, valueEnd)
      onItem(keyOfRecord(record), { flags, expiresAtMs, casUnique, marks, value }, header)
    }
    await reader.readItems(header, count, { onRecord, onSession })
    return header
  })
}

/** An item of the file, with the positions of its key and its value. */
export interface ItemRecord {
  bytes: Buffer
  keyStart: number
  keyEnd: number
  valueStart: number
  valueEnd: number
  /** The key, if the file has it in base64; otherwise null. */
  decodedKey: string | null
  hash: number
  flags: number
  expiresAtMs: number
  casUnique: CasUnique
  marks: number
  readonly isFetched: false
  /** The file's time. */
  accessedS: number
}

export interface RecordVisitor {
  /** Announces the records that `onRecord` receives next: the first `count` of the array. */
  readonly onBatch?: (records: readonly ItemRecord[], count: number) => void
  readonly onRecord: (record: ItemRecord) => void
  readonly onSession: OnSession
}

function emptyRecord(): ItemRecord {
  return {
    bytes: NO_BYTES,
    keyStart: 0,
    keyEnd: 0,
    valueStart: 0,
    valueEnd: 0,
    decodedKey: null,
    hash: 0,
    flags: 0,
    expiresAtMs: 0,
    casUnique: 0,
    marks: 0,
    isFetched: false,
    accessedS: 0,
  }
}

export function keyOfRecord({ decodedKey, bytes, keyStart, keyEnd }: ItemRecord): string {
  return decodedKey ?? bytes.toString('latin1', keyStart, keyEnd)
}

/**
 * Like `readKeystore`, but allocates nothing for an item: the record and its bytes are reused.
 * @param onHeader Receives the number of items and sessions, and the file's size.
 */
export async function scanKeystore(
  disk: Pick<Disk, 'list' | 'open'>,
  path: string,
  onHeader: (header: KeystoreHeader, count: number, fileBytes: number) => void,
  visitor: RecordVisitor,
): Promise<KeystoreHeader | null> {
  return withReader(disk, path, async (reader) => {
    const ahead = reader.readAhead()
    try {
      const { header, count } = await reader.readHeader()
      onHeader(header, count, reader.size)
      await reader.readItems(header, count, visitor)
      return header
    } finally {
      await ahead.settled()
    }
  })
}

/** Reports the items of a part of the file that has only whole items. */
export function scanBlock(
  file: DiskFile,
  block: Buffer,
  header: KeystoreHeader,
  onRecord: (record: ItemRecord) => void,
  onSession: (id: string, text: string) => void,
): void {
  new Reader(file, 'a block', block.length).takeAll(block, header, { onRecord, onSession })
}

async function withReader<T>(
  disk: Pick<Disk, 'list' | 'open'>,
  path: string,
  use: (reader: Reader) => Promise<T>,
): Promise<T | null> {
  if (!(await disk.list(dirname(path))).includes(basename(path))) return null
  const file = await disk.open(path, { create: false })
  try {
    return await use(new Reader(file, path, await file.size()))
  } catch (error) {
    if (!isUnreadable(error)) throw error
    throw new KeystoreCorruptError(`${path}: can't be read (${error})`)
  } finally {
    await file.close()
  }
}

class Reader {
  readonly #file: DiskFile
  readonly #path: string
  /** Infinity for a stream. */
  readonly #size: number
  /** File offset of the next read. */
  #offset = 0
  /** The current chunk, and the offset of its first unparsed byte. */
  #chunk: Buffer = Buffer.alloc(0)
  #at = 0
  /** Bytes that the next step needs in `#chunk`, counted from `#at`. */
  #wanted = 0
  /** Offset in `#chunk` of the item's next field. */
  #cursor = 0
  /** Checksum of the parsed bytes that are no longer in `#chunk`. */
  #crc = 0
  #ahead: ReadAhead | null = null
  /** The first `#batchCount` records have been parsed, but not yet visited. */
  readonly #batch = Array.from({ length: PREFETCH_MAX }, emptyRecord)
  #batchCount = 0

  constructor(file: DiskFile, path: string, size: number) {
    this.#file = file
    this.#path = path
    this.#size = size
  }

  get size(): number {
    return this.#size
  }

  /** Call it first. Chunks are then reused. */
  readAhead(): ReadAhead {
    this.#ahead = new ReadAhead(this.#file, this.#size)
    return this.#ahead
  }

  async readHeader(): Promise<{ header: KeystoreHeader; count: number }> {
    await this.#readMore()
    this.#assertUnwrapped()
    const first = parseFirstLine((await this.#readLine()).toString('utf8'))
    if (!first) throw this.#corrupt('first line damaged')
    return first
  }

  async readItems(header: KeystoreHeader, count: number, visitor: RecordVisitor): Promise<void> {
    for (const record of this.#batch) record.accessedS = Math.floor(header.timeMs / 1000)
    for (let left = count; left > 0;) {
      left -= this.#takeItems(header, left, visitor)
      if (left > 0) await this.#readMore()
    }
    this.#crc = updateCrc(this.#chunk.subarray(0, this.#at), this.#crc)
    const end = lastLine(this.#crc) // further reads change the checksum
    if ((await this.#readLine()).toString('latin1') !== end)
      throw this.#corrupt('checksum mismatch')
    await this.#assertEnd()
  }

  takeAll(block: Buffer, header: KeystoreHeader, visitor: RecordVisitor): void {
    this.#chunk = block
    this.#offset = block.length
    this.#takeItems(header, Number.POSITIVE_INFINITY, visitor)
  }

  #assertUnwrapped(): void {
    for (const [program, magic] of Object.entries(WRAPPERS)) {
      if (this.#chunk.toString('latin1', 0, magic.length) !== magic) continue
      const what = `it is the output of ${program}: pipe it through ${program} -d first`
      throw new KeystoreCorruptError(`${this.#path}: ${what}`)
    }
  }

  /** Rejects trailing bytes: the file is written as a whole, so they indicate corruption. */
  async #assertEnd(): Promise<void> {
    const end = this.#offset - this.#chunk.length + this.#at
    const more = this.#size - end
    if (more <= 0) return
    const isStream = more === Number.POSITIVE_INFINITY
    if (isStream && end === this.#offset && (await this.#file.read(end, 1)).length === 0) return
    const bytes = isStream ? 'data' : counted(more, 'byte')
    throw new KeystoreCorruptError(`${this.#path}: ${bytes} after its end at byte ${end}`)
  }

  /** Visits the whole items of `#chunk`, also those before a damaged item. @returns their count. */
  #takeItems(header: KeystoreHeader, countMax: number, visitor: RecordVisitor): number {
    let count = 0
    try {
      for (; count < countMax && this.#takeItem(header, visitor); count++) {
        if (this.#batchCount === PREFETCH_MAX) this.#visitBatch(visitor)
      }
    } finally {
      this.#visitBatch(visitor)
    }
    return count
  }

  #visitBatch({ onBatch, onRecord }: RecordVisitor): void {
    const count = this.#batchCount
    this.#batchCount = 0
    onBatch?.(this.#batch, count)
    for (let at = 0; at < count; at++) onRecord(this.#batch[at] as ItemRecord)
  }

  /** Parses the next item. @returns false if `#chunk` ends before the item does. */
  #takeItem(header: KeystoreHeader, visitor: RecordVisitor): boolean {
    const chunk = this.#chunk
    const start = this.#at
    let keyEnd = start
    while (keyEnd < chunk.length && chunk[keyEnd] !== BLANK) keyEnd++
    this.#cursor = keyEnd + 1
    const flags = this.#number(BLANK)
    const expiresAtMs = this.#number(BLANK)
    const casUnique = this.#casUnique()
    const fileMarks = header.format === 1 ? 0 : this.#number(BLANK)
    const isCoded = fileMarks >= CODED_KEY
    const marks = isCoded ? fileMarks - CODED_KEY : fileMarks
    const valueBytes = this.#number(CR)
    const valueStart = this.#cursor + 1 // past the LF
    if (valueStart > chunk.length) {
      if (chunk.length - start > LINE_BYTES_MAX) throw this.#corrupt('damaged item')
      this.#wanted = LINE_BYTES_MAX
      return false
    }
    const keyLength = keyEnd - start
    const end = valueStart + valueBytes + 2
    // A corrupt length must not make the reader buffer the rest of a stream.
    const isWithinFile =
      this.#size === Number.POSITIVE_INFINITY
        ? valueBytes <= (marks === SESSION ? SESSION_BYTES_MAX : ITEM_SIZE_BOUNDS.max)
        : this.#offset - chunk.length + end <= this.#size
    const isKey = keyLength > 0 && keyLength <= KEY_BYTES_MAX
    if (!isKey || marks > MARKS_MAX || !isWithinFile) {
      throw this.#corrupt('damaged item')
    }
    if (end > chunk.length) {
      this.#wanted = end - start
      return false
    }
    const valueEnd = valueStart + valueBytes
    this.#at = end
    if (header.format === 3 && marks === SESSION) {
      this.#visitBatch(visitor)
      visitor.onSession(
        chunk.toString('latin1', start, keyEnd),
        chunk.toString('latin1', valueStart, valueEnd),
      )
      return true
    }
    const record = this.#batch[this.#batchCount] as ItemRecord
    record.bytes = chunk
    record.keyStart = start
    record.keyEnd = keyEnd
    record.valueStart = valueStart
    record.valueEnd = valueEnd
    record.decodedKey = isCoded ? this.#decode(chunk.toString('latin1', start, keyEnd)) : null
    record.hash = hashOfBytes(chunk, start, keyEnd)
    record.flags = flags
    record.expiresAtMs = expiresAtMs
    record.casUnique = casUnique
    record.marks = marks
    this.#batchCount++
    return true
  }

  #decode(word: string): string {
    const key = Buffer.from(word, 'base64').toString('latin1')
    if (!needsBase64(key) || keyWord(key)[0] !== word) throw this.#corrupt('damaged item')
    return key
  }

  /** Reads a space-terminated number, without losing precision above 2^53. */
  #casUnique(): CasUnique {
    const start = this.#cursor
    const number = this.#number(BLANK)
    if (number <= Number.MAX_SAFE_INTEGER || this.#cursor > this.#chunk.length) return number
    const casUnique = parseCas(this.#chunk.toString('latin1', start, this.#cursor - 1))
    if (casUnique === null) throw this.#corrupt('damaged item')
    return casUnique
  }

  /** Reads a number terminated by `end`. If `#chunk` ends first, the cursor is left beyond it. */
  #number(end: number): number {
    const chunk = this.#chunk
    let number = 0
    let at = this.#cursor
    for (; at < chunk.length; at++) {
      const digit = (chunk[at] as number) - ZERO
      if (digit >= 0 && digit <= 9) number = 10 * number + digit
      else if (chunk[at] === end) break
      else throw this.#corrupt('damaged item')
    }
    this.#cursor = at + 1
    return number
  }

  /**
   * Reads the next line, including its newline. A line longer than `CHUNK_BYTES` has lost its
   * newline, and continuing to read it would take quadratic time.
   */
  async #readLine(): Promise<Buffer> {
    for (;;) {
      const end = this.#chunk.indexOf(LF, this.#at) + 1
      if (end > 0) {
        const line = this.#chunk.subarray(this.#at, end)
        this.#at = end
        return line
      }
      const length = this.#chunk.length - this.#at
      if (length > CHUNK_BYTES) throw this.#corrupt('unterminated line')
      this.#wanted = length + 1
      await this.#readMore()
    }
  }

  /** Reads the next chunk and drops the parsed bytes. */
  async #readMore(): Promise<void> {
    this.#crc = updateCrc(this.#chunk.subarray(0, this.#at), this.#crc)
    const rest = this.#chunk.subarray(this.#at)
    const chunk = await (this.#ahead?.after(rest) ?? this.#readAfter(rest))
    if (chunk.length === rest.length) throw this.#corrupt('cut short')
    this.#offset += chunk.length - rest.length
    this.#chunk = chunk
    this.#at = 0
  }

  async #readAfter(rest: Buffer): Promise<Buffer> {
    const length = Math.max(CHUNK_BYTES, this.#wanted - rest.length)
    const read = await this.#file.read(this.#offset, length)
    return rest.length === 0 ? read : Buffer.concat([rest, read])
  }

  #corrupt(what: string): KeystoreCorruptError {
    return new KeystoreCorruptError(`${this.#path}: ${what} before byte ${this.#offset}`)
  }
}

/** The index at which an unsharded log would have issued all of this file's CAS uniques. */
export function indexOfUniques({ index, config, cache }: KeystoreHeader): number {
  const imported = Math.ceil((config.shard?.moves?.firstPlace ?? 0) / GROUP_COMMANDS_MAX)
  return index + imported + (cache?.skippedIndexes ?? 0)
}
