/**
 * Writes and reads the keystore file: all items as of one log index. The file is whole or absent.
 *
 *     keystore 3 <cluster id> <group> <index> <term> <log time, ms> <flush at, ms, or 0> <item count> <config json> <crc32>\n
 *     <key> <flags> <expires at, Unix ms, or 0> <cas unique> <marks> <bytes>\r\n<value>\r\n     for each item
 *     <id> 0 0 0 64 <bytes>\r\n<json>\r\n                                        for each session
 *     end <crc32 of everything before>\n
 *
 * Meta commands allow keys with a blank or a line end. Such a key is written in base64, and 128 is
 * added to its item's marks.
 *
 * The count is that of items and sessions together (`sessions.ts`).
 *
 * Format 2 has no sessions, and format 1 has neither `flush at` nor marks. They can be read, and also
 * written, for servers that know no other format; writing fails if there is something that format 1
 * has no room for.
 */

import { basename, dirname } from 'node:path'
import { crc32 } from 'node:zlib'
import { type Disk, type DiskFile, isUnreadable } from '../../io/io.ts'
import { type ReplacingDisk, replaceFile } from '../../io/replace-file.ts'
import { type CasUnique, parseCas } from '../../protocol/cas-unique.ts'
import { checkedLine, crcHex, readCheckedLine } from '../../protocol/checked-line.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'
import {
  GROUP_COMMANDS_MAX,
  KEY_BYTES_MAX,
  keyWord,
  needsBase64,
} from '../../protocol/commands/commands.ts'
import { writeNumber } from '../../protocol/digits.ts'
import { configProtocol } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'
import { type FoundItem, type Item, MARKS_MAX } from './arena.ts'
import { copyBytes, viewOf } from './copier.ts'
import type { Flushes } from './state-machine.ts'

const NAME = 'keystore'
/** Is added to an item's marks if its key is in base64. */
const CODED_KEY = 128
/** Instead of an item's marks: this is a session. */
const SESSION = 64
/**
 * How much is encoded, or read and parsed, before other work has its turn; one item may be more.
 */
const PIECE_BYTES = 128 * 1024
/** The most that an item takes besides key and value: five numbers, blanks and line ends. */
const FRAMING_BYTES = 80
/** The longest first line of an item: a key and the numbers after it. */
const LINE_BYTES_MAX = KEY_BYTES_MAX + FRAMING_BYTES
const LF = 10
const CR = 13
const BLANK = 32
const ZERO = 48

type Format = 1 | 2 | 3

export interface KeystoreHeader {
  readonly format: Format
  readonly clusterId: string
  readonly group: number
  /** The last log entry that the file covers. */
  readonly index: number
  readonly term: number
  /** Log time of that entry. */
  readonly timeMs: number
  /** What people's clocks said at that log time; absent if it was the same. */
  readonly wallMs?: number | undefined
  /** Log time at which all items stored before it are removed; 0 if no flush is pending. */
  readonly flushAtMs: number
  /** Absent if there were none with numbers. */
  readonly flushes?: Flushes | undefined
  /** The configuration in force at that entry. */
  readonly config: Config
}

/** Converts an item's log time to the time that people's clocks show. */
export function wallTimeOf({ timeMs, wallMs = timeMs }: KeystoreHeader, logTimeMs: number): number {
  return logTimeMs - timeMs + wallMs
}

export class KeystoreDamagedError extends Error {}

/**
 * The items to write, `count` of them. They must not change while they are written, but each needs
 * to be good only until the next.
 */
export interface Items extends Iterable<FoundItem> {
  readonly count: number
}

/** The newest format that every member of a cluster with this configuration can read. */
export function formatFor(config: Config): Format {
  const protocol = configProtocol(config)
  if (protocol < SINCE.commands) return 1
  return protocol < SINCE.sessions ? 2 : 3
}

/** Is called for each session of a file, which may turn out to be damaged later. */
export type OnSession = (id: string, text: string) => void

/** Is called for each item of a file, with the file's header. */
export type OnItem = (key: string, item: Item, header: KeystoreHeader) => void

/**
 * Writes a new keystore file in place of the old one.
 * @returns the file's size in bytes.
 * @throws Error if the format has no room for something. The old file stays then.
 */
export async function writeKeystore(
  disk: ReplacingDisk,
  directory: string,
  header: KeystoreHeader,
  items: Items,
  sessions: Iterable<readonly [id: string, text: string]> = [],
  signal?: AbortSignal,
): Promise<number> {
  const kept = header.format < 3 ? [] : [...sessions] // they may change while the file is written
  return replaceFile(disk, directory, NAME, unlessAborted(encode(header, items, kept), signal))
}

function* unlessAborted<T>(pieces: Iterable<T>, signal?: AbortSignal): Generator<T> {
  for (const piece of pieces) {
    signal?.throwIfAborted()
    yield piece
  }
}

function* encode(
  header: KeystoreHeader,
  items: Items,
  sessions: readonly (readonly [id: string, text: string])[],
): Generator<Buffer> {
  const { format } = header
  const first = firstLine(header, items.count + sessions.length)
  yield first
  let crc = crc32(first)
  let piece: Buffer = Buffer.allocUnsafe(PIECE_BYTES)
  let view = viewOf(piece)
  let length = 0
  for (const item of items) {
    const { flags, expiresAtMs, casUnique, marks, valueBytes } = item
    const bytesMax = LINE_BYTES_MAX + valueBytes
    if (length + bytesMax > piece.length) {
      const full = piece.subarray(0, length)
      crc = sumOf(full, crc)
      yield full
      if (Math.max(bytesMax, PIECE_BYTES) !== piece.length) {
        piece = Buffer.allocUnsafe(Math.max(bytesMax, PIECE_BYTES))
        view = viewOf(piece)
      }
      length = 0
    }
    const keyEnd = copyKey(item, piece, length)
    const isCoded = keyEnd === null && needsBase64(item.key)
    length = keyEnd ?? length + piece.write(keyWord(item.key)[0], length, 'latin1')
    length = writeNumber(piece, length, flags)
    length = writeNumber(piece, length, expiresAtMs)
    if (typeof casUnique === 'number') length = writeNumber(piece, length, casUnique)
    else if (format === 1) throw noRoomFor('a CAS unique past 2^53')
    else length += piece.write(` ${casUnique}`, length, 'latin1')
    if (format !== 1) length = writeNumber(piece, length, isCoded ? marks + CODED_KEY : marks)
    else if (marks !== 0 || isCoded) throw noRoomFor('marks')
    length = writeNumber(piece, length, valueBytes)
    piece[length++] = CR
    piece[length++] = LF
    copyBytes(item.bytes, item.view, item.valueStart, item.valueEnd, piece, view, length)
    length += valueBytes
    piece[length++] = CR
    piece[length++] = LF
  }
  const ofSessions = sessions.map(([id, text]) => {
    const bytes = Buffer.from(text, 'latin1')
    return `${id} 0 0 0 ${SESSION} ${bytes.length}\r\n${text}\r\n`
  })
  const last = Buffer.concat([
    piece.subarray(0, length),
    Buffer.from(ofSessions.join(''), 'latin1'),
  ])
  yield last
  yield Buffer.from(lastLine(sumOf(last, crc)))
}

/** @param count How many items and sessions follow. */
export function firstLine(header: KeystoreHeader, count: number): Buffer {
  const { format, clusterId, group, index, term, timeMs, wallMs, flushAtMs, flushes } = header
  // Earlier versions ignore fields of the configuration that they don't know, such as `wallMs`.
  const config = { ...header.config, wallMs, flushes }
  if (format === 1 && flushAtMs !== 0) throw noRoomFor('a pending flush')
  const flush = format === 1 ? [] : [flushAtMs]
  const fields = [format, clusterId, group, index, term, timeMs, ...flush, count]
  return Buffer.from(checkedLine(`keystore ${fields.join(' ')} ${JSON.stringify(config)}`))
}

/**
 * The line before an item's value, as format 2 and later have it, in latin1. A line end follows the
 * value.
 */
export function itemLine(key: string, item: Item): string {
  const { flags, expiresAtMs, casUnique, marks, value } = item
  const [word] = keyWord(key)
  const allMarks = needsBase64(key) ? marks + CODED_KEY : marks
  return `${word} ${flags} ${expiresAtMs} ${casUnique} ${allMarks} ${value.length}\r\n`
}

/** @param crc The checksum of everything before it. */
export function lastLine(crc: number): string {
  return `end ${crcHex(crc)}\n`
}

/** zlib begins anew where a view of no bytes has no memory behind it. */
function sumOf(bytes: Buffer, before: number): number {
  return bytes.length === 0 ? before : crc32(bytes, before)
}

/**
 * Copies an item's key, if it can be written as it is.
 * @returns where it ends; null if it is kept apart from the value, or may need base64.
 */
function copyKey(item: FoundItem, piece: Buffer, start: number): number | null {
  if (item.largeKey !== null) return null
  const { bytes, keyStart, valueStart } = item
  for (let at = keyStart; at < valueStart; at++) {
    const byte = bytes[at] as number
    if (byte === BLANK || byte === LF) return null
    piece[start + at - keyStart] = byte
  }
  return start + valueStart - keyStart
}

function noRoomFor(what: string): Error {
  return new Error(`format 1 of the keystore file cannot store ${what}`)
}

/**
 * Reads the first line of the keystore file at `path`.
 * @returns null if there is no such file.
 * @throws KeystoreDamagedError
 */
export async function readKeystoreHeader(
  disk: Pick<Disk, 'list' | 'open'>,
  path: string,
): Promise<KeystoreHeader | null> {
  return withReader(disk, path, async (reader) => (await reader.readHeader()).header)
}

/**
 * Reads the keystore file at `path`, item by item.
 * @param onItem May be called for items of a file that then turns out to be damaged. The value is
 *   part of a larger buffer, and whoever keeps it keeps all of that in memory.
 * @returns null if there is no such file.
 * @throws KeystoreDamagedError
 */
export async function readKeystore(
  disk: Pick<Disk, 'list' | 'open'>,
  path: string,
  onItem: OnItem,
  onSession: OnSession = () => {},
): Promise<KeystoreHeader | null> {
  return withReader(disk, path, async (reader) => {
    const { header, count } = await reader.readHeader()
    await reader.readItems(header, count, onItem, onSession)
    return header
  })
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
    throw new KeystoreDamagedError(`${path}: can't be read (${error})`)
  } finally {
    await file.close()
  }
}

class Reader {
  readonly #file: DiskFile
  readonly #path: string
  readonly #size: number
  /** Up to where the file has been read. */
  #offset = 0
  /** The part of the file that was read last, and from where on it is still to be parsed. */
  #piece: Buffer = Buffer.alloc(0)
  #at = 0
  /** How many bytes `#piece` must have from `#at` on for the next step. */
  #wanted = 0
  /** Where in `#piece` the next field of an item begins. */
  #cursor = 0
  /** The checksum of all that was parsed and is no longer in `#piece`. */
  #crc = 0

  constructor(file: DiskFile, path: string, size: number) {
    this.#file = file
    this.#path = path
    this.#size = size
  }

  async readHeader(): Promise<{ header: KeystoreHeader; count: number }> {
    const text = readCheckedLine((await this.#readLine()).toString('utf8'))
    const match = /^keystore ([123]) (\S+) (\d[\d ]*) (\{.*)$/.exec(text ?? '')
    if (!match) throw this.#damaged('first line damaged')
    const format = Number(match[1]) as Format
    const [, , clusterId = '', fields = '', configJson = ''] = match
    const numbers = fields.split(' ').map(Number)
    if (format === 1) numbers.splice(4, 0, 0)
    if (numbers.length !== 6) throw this.#damaged('first line damaged')
    const [group = 0, index = 0, term = 0, timeMs = 0, flushAtMs = 0, count = 0] = numbers
    const { wallMs, flushes, ...config } = JSON.parse(configJson) as Config &
      Pick<KeystoreHeader, 'wallMs' | 'flushes'>
    const times = { timeMs, wallMs, flushAtMs, flushes }
    return { header: { format, clusterId, group, index, term, ...times, config }, count }
  }

  async readItems(
    header: KeystoreHeader,
    count: number,
    onItem: OnItem,
    onSession: OnSession,
  ): Promise<void> {
    for (let left = count; left > 0; ) {
      if (this.#takeItem(header, onItem, onSession)) left--
      else await this.#readMore()
    }
    this.#crc = sumOf(this.#piece.subarray(0, this.#at), this.#crc)
    const end = lastLine(this.#crc) // reading on changes the checksum
    if ((await this.#readLine()).toString('latin1') !== end)
      throw this.#damaged('checksum mismatch')
    this.#assertEnd()
  }

  /** Throws if bytes follow the file's end: it is written as a whole, so they are not its own. */
  #assertEnd(): void {
    const end = this.#offset - this.#piece.length + this.#at
    const more = this.#size - end
    if (more <= 0) return
    const bytes = more === 1 ? '1 byte' : `${more} bytes`
    throw new KeystoreDamagedError(`${this.#path}: ${bytes} after its end at byte ${end}`)
  }

  /** Parses the next item. @returns false if `#piece` ends before the item does. */
  #takeItem(header: KeystoreHeader, onItem: OnItem, onSession: OnSession): boolean {
    const piece = this.#piece
    const start = this.#at
    let keyEnd = start
    while (keyEnd < piece.length && piece[keyEnd] !== BLANK) keyEnd++
    this.#cursor = keyEnd + 1
    const flags = this.#number(BLANK)
    const expiresAtMs = this.#number(BLANK)
    const casUnique = this.#casUnique()
    const fileMarks = header.format === 1 ? 0 : this.#number(BLANK)
    const isCoded = fileMarks >= CODED_KEY
    const marks = isCoded ? fileMarks - CODED_KEY : fileMarks
    const valueBytes = this.#number(CR)
    const valueStart = this.#cursor + 1 // past the LF
    if (valueStart > piece.length) {
      if (piece.length - start > LINE_BYTES_MAX) throw this.#damaged('damaged item')
      this.#wanted = LINE_BYTES_MAX
      return false
    }
    const keyLength = keyEnd - start
    const end = valueStart + valueBytes + 2
    const isWithinFile = this.#offset - piece.length + end <= this.#size
    const isKey = keyLength > 0 && keyLength <= KEY_BYTES_MAX
    if (!isKey || marks > MARKS_MAX || !isWithinFile) {
      throw this.#damaged('damaged item')
    }
    if (end > piece.length) {
      this.#wanted = end - start
      return false
    }
    const value = piece.subarray(valueStart, valueStart + valueBytes)
    const word = piece.toString('latin1', start, keyEnd)
    if (header.format === 3 && marks === SESSION) {
      onSession(word, value.toString('latin1'))
      this.#at = end
      return true
    }
    const key = isCoded ? Buffer.from(word, 'base64').toString('latin1') : word
    if (isCoded && (!needsBase64(key) || keyWord(key)[0] !== word)) {
      throw this.#damaged('damaged item')
    }
    onItem(key, { flags, expiresAtMs, casUnique, marks, value }, header)
    this.#at = end
    return true
  }

  /** Reads a number up to a blank, exactly even if it is larger than 2^53. */
  #casUnique(): CasUnique {
    const start = this.#cursor
    const number = this.#number(BLANK)
    if (number <= Number.MAX_SAFE_INTEGER || this.#cursor > this.#piece.length) return number
    const casUnique = parseCas(this.#piece.toString('latin1', start, this.#cursor - 1))
    if (casUnique === null) throw this.#damaged('damaged item')
    return casUnique
  }

  /**
   * Reads a number from `#cursor` up to the byte `end`. If `#piece` ends before that, the cursor is
   * past the end of `#piece` afterwards.
   */
  #number(end: number): number {
    const piece = this.#piece
    let number = 0
    let at = this.#cursor
    for (; at < piece.length; at++) {
      const digit = (piece[at] as number) - ZERO
      if (digit >= 0 && digit <= 9) number = 10 * number + digit
      else if (piece[at] === end) break
      else throw this.#damaged('damaged item')
    }
    this.#cursor = at + 1
    return number
  }

  /**
   * Reads the next line, with its end. No line is longer than `PIECE_BYTES`. One that seems longer
   * has lost its end, and reading on would copy all that was read before with each further piece.
   */
  async #readLine(): Promise<Buffer> {
    for (;;) {
      const end = this.#piece.indexOf(LF, this.#at) + 1
      if (end > 0) {
        const line = this.#piece.subarray(this.#at, end)
        this.#at = end
        return line
      }
      const length = this.#piece.length - this.#at
      if (length > PIECE_BYTES) throw this.#damaged('unterminated line')
      this.#wanted = length + 1
      await this.#readMore()
    }
  }

  /** Reads the next part of the file, and drops what is already parsed. */
  async #readMore(): Promise<void> {
    this.#crc = sumOf(this.#piece.subarray(0, this.#at), this.#crc)
    const rest = this.#piece.subarray(this.#at)
    const length = Math.max(PIECE_BYTES, this.#wanted - rest.length)
    const read = await this.#file.read(this.#offset, length)
    if (read.length === 0) throw this.#damaged('cut short')
    this.#offset += read.length
    this.#piece = rest.length === 0 ? read : Buffer.concat([rest, read])
    this.#at = 0
  }

  #damaged(what: string): KeystoreDamagedError {
    return new KeystoreDamagedError(`${this.#path}: ${what} before byte ${this.#offset}`)
  }
}

/** The index up to which a log of its own would have given the file's CAS uniques: those of a shard may be ahead. */
export function indexOfUniques({ index, config }: KeystoreHeader): number {
  return index + Math.ceil((config.shard?.moves?.firstPlace ?? 0) / GROUP_COMMANDS_MAX)
}
