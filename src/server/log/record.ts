/**
 * Encodes and decodes log records. The same bytes are written to disk and sent to followers.
 *
 *     <index> <term> <time, ms> <body bytes> <crc32>\n<body>
 *
 * The body holds canonical commands (protocol/commands/commands.ts) or one of `noop`, `time` and
 * `config <json>`, and always ends with `\r\n`. The checksum covers the cluster ID, the header and
 * the body, so a value that looks like a record, or another cluster's record, is rejected.
 *
 * Records are interleaved with seals: `seal <index> <term> <commit index> <offset> <crc32>\n`. A
 * seal is a durability marker. It asserts that all preceding bytes, up to entry `index` of `term`,
 * were durable when it was written, and that entries up to `commit index` were committed. It
 * includes its own file offset, so a copy of a seal inside a value is not mistaken for one.
 */

import { LF, LOWER_A, NINE, NO_BYTES, SPACE, ZERO } from '../../protocol/bytes.ts'
import { checkedLine, readCheckedLine, seedOf } from '../../protocol/checked-line.ts'
import { GROUP_COMMANDS_MAX, ITEM_SIZE_BOUNDS } from '../../protocol/commands/commands.ts'
import { OUTAGE_NOOP } from '../../protocol/commands/empty-lines.ts'
import { crc32Of } from '../../protocol/crc32.ts'
import { digitsOf, writeDigits, writeNumber } from '../../protocol/digits.ts'
import type { Config, Entry, EntryId, Payload } from '../raft/types.ts'
import { LogMemory } from './log-memory.ts'

/** The first letter of `seal`; records begin with a digit. */
const SEAL_START = 115
const HEADER_BYTES_MAX = 100
/** Eight hex digits and a newline. */
export const CRC_BYTES = 9
/** Maximum body size: the largest value plus its command line. */
export const BODY_BYTES_MAX = ITEM_SIZE_BOUNDS.max + 4 * 1024
/** Maximum body size of an entry with several commands. */
const GROUP_BYTES_MAX = 32 * 1024

/**
 * An entry and the position of its record in a shared buffer. With hundreds of thousands of
 * entries, a `Buffer` object for each would use more memory than all the other fields.
 */
export class LogEntry implements Entry {
  readonly index: number
  readonly term: number
  readonly timeMs: number
  readonly memory: Buffer
  /** Offsets in `memory`. `bodyStart` and `end` change while commands are added. */
  readonly start: number
  bodyStart: number
  end: number
  readonly config: Config | undefined

  constructor(
    index: number,
    term: number,
    timeMs: number,
    memory: Buffer,
    start: number,
    bodyStart: number,
    end: number,
    config: Config | undefined,
  ) {
    this.index = index
    this.term = term
    this.timeMs = timeMs
    this.memory = memory
    this.start = start
    this.bodyStart = bodyStart
    this.end = end
    this.config = config
  }

  get bytes(): number {
    return this.end - this.start
  }

  /** Header and body, as on disk and on the wire. */
  get record(): Buffer {
    return this.memory.subarray(this.start, this.end)
  }

  get body(): Buffer {
    return this.memory.subarray(this.bodyStart, this.end)
  }
}

/** Copies an entry into `memory`, because the buffer of the message is reused immediately. */
export function keepEntry(entry: LogEntry, memory: LogMemory): LogEntry {
  const { index, term, timeMs, start, bodyStart, end, bytes: length, config } = entry
  memory.reserve(length)
  const { bytes, used } = memory
  entry.memory.copy(bytes, used, start, end)
  memory.used += length
  return new LogEntry(
    index,
    term,
    timeMs,
    bytes,
    used,
    used + bodyStart - start,
    used + length,
    config,
  )
}

/** `index` and `term` identify the last entry before the seal. */
export interface Seal extends EntryId {
  readonly commitIndex: number
  readonly offset: number
}

/** Encodes entries sequentially into shared buffers, so that adjacent ones are sent together. */
export class RecordWriter {
  readonly #seed: number
  readonly #memory: LogMemory
  /** The newest entry while it still accepts commands, and its command count. */
  #open: LogEntry | null = null
  #commandCount = 0

  constructor(clusterId: string, memory = new LogMemory()) {
    this.#seed = seedOf(clusterId)
    this.#memory = memory
  }

  /** Copies the payload, so the caller may reuse its buffer immediately. */
  readonly createEntry = ({ index, term }: EntryId, timeMs: number, payload: Payload): LogEntry => {
    const body = bodyOf(payload)
    this.#memory.reserve(HEADER_BYTES_MAX + body.length)
    const { bytes: memory, used: start } = this.#memory
    const config = payload.kind === 'config' ? payload.config : undefined
    const bodyStart = start + headerBytes(index, term, timeMs, body.length)
    const end = bodyStart + body.length
    memory.set(body, bodyStart)
    this.#memory.used = end
    const entry = new LogEntry(index, term, timeMs, memory, start, bodyStart, end, config)
    this.#writeHeader(entry)
    this.#open = payload.kind === 'command' ? entry : null
    this.#commandCount = payload.kind === 'command' ? (payload.count ?? 1) : 1
    return entry
  }

  /**
   * Adds `count` commands to the newest entry. Its header is invalid until `closeEntry`.
   * @returns false if the commands do not fit or the entry is not the newest.
   */
  readonly extendEntry = (entry: LogEntry, command: Uint8Array, count: number): boolean => {
    if (entry !== this.#open || this.#commandCount + count > GROUP_COMMANDS_MAX) return false
    const { memory, start, bodyStart, end, index, term, timeMs } = entry
    if (memory !== this.#memory.bytes || end !== this.#memory.used) return false // not last
    const bodyBytes = end - bodyStart + command.length
    // The header may need one more digit for the body's length, which moves the body.
    const bodyStartAfter = start + headerBytes(index, term, timeMs, bodyBytes)
    if (bodyBytes > GROUP_BYTES_MAX || bodyStartAfter + bodyBytes > memory.length) return false
    if (bodyStartAfter !== bodyStart) memory.copyWithin(bodyStartAfter, bodyStart, end)
    entry.bodyStart = bodyStartAfter
    entry.end = bodyStartAfter + bodyBytes
    memory.set(command, entry.end - command.length)
    this.#memory.used = entry.end
    this.#commandCount += count
    return true
  }

  /** Finalizes the record; no more commands can be added. */
  readonly closeEntry = (entry: LogEntry): void => {
    if (entry !== this.#open) return
    this.#open = null
    if (this.#commandCount > 1) this.#writeHeader(entry)
  }

  #writeHeader({ memory, start, bodyStart, end, index, term, timeMs }: LogEntry): void {
    let at = writeDigits(memory, start, index)
    at = writeNumber(memory, at, term)
    at = writeNumber(memory, at, timeMs)
    at = writeNumber(memory, at, end - bodyStart)
    memory[at++] = SPACE
    const headerCrc = crc32Of(memory, start, at, this.#seed)
    writeCrc(memory, at, crc32Of(memory, bodyStart, end, headerCrc))
  }

  seal({ index, term, commitIndex, offset }: Seal): Buffer {
    return Buffer.from(checkedLine(`seal ${index} ${term} ${commitIndex} ${offset}`, this.#seed))
  }
}

function bodyOf(payload: Payload): Uint8Array {
  switch (payload.kind) {
    case 'command':
      return payload.command
    case 'config':
      return Buffer.from(`config ${JSON.stringify(payload.config)}\r\n`)
    case 'noop':
      return payload.followsOutage ? OUTAGE_NOOP : Buffer.from('noop\r\n')
    case 'time':
      return Buffer.from('time\r\n')
  }
}

function headerBytes(index: number, term: number, timeMs: number, bodyBytes: number): number {
  const digits = digitsOf(index) + digitsOf(term) + digitsOf(timeMs) + digitsOf(bodyBytes)
  return digits + 4 + CRC_BYTES // and a space after each number
}

function writeCrc(bytes: Buffer, start: number, crc: number): void {
  for (let at = 0; at < 8; at++) {
    const digit = (crc >>> (28 - 4 * at)) & 15
    bytes[start + at] = digit < 10 ? ZERO + digit : LOWER_A - 10 + digit
  }
  bytes[start + 8] = LF
}

/**
 * `short`: the input ends inside the record. `length` is the full record size, or 0 if the header
 * is incomplete. `bad`: no valid record starts here.
 */
export type RecordRead =
  | { readonly kind: 'entry'; readonly entry: LogEntry; readonly end: number }
  | { readonly kind: 'seal'; readonly seal: Seal; readonly end: number }
  | { readonly kind: 'short'; readonly length: number }
  | { readonly kind: 'bad' }

const SHORT: RecordRead = { kind: 'short', length: 0 }
const BAD: RecordRead = { kind: 'bad' }

export class RecordReader {
  readonly #seed: number
  readonly #fields = new Fields()

  constructor(clusterId: string) {
    this.#seed = seedOf(clusterId)
  }

  /** Reads the record or seal at `offset`. An entry is not copied: its record stays in `bytes`. */
  read(bytes: Buffer, offset: number): RecordRead {
    if (bytes[offset] === SEAL_START) return this.#readSealAt(bytes, offset)
    const entry = this.#readEntryAt(bytes, offset)
    if (entry !== null) return { kind: 'entry', entry, end: entry.end }
    const { isShort, recordBytes } = this.#fields
    return isShort ? { kind: 'short', length: recordBytes } : BAD
  }

  /** Reads all records in a message payload; null if any is corrupt or truncated. */
  readAll(bytes: Buffer): LogEntry[] | null {
    const entries: LogEntry[] = []
    for (let offset = 0; offset < bytes.length;) {
      const entry = this.#readEntryAt(bytes, offset)
      if (entry === null) return null
      entries.push(entry)
      offset = entry.end
    }
    return entries
  }

  /** @returns null if the record is invalid or incomplete (`#fields.isShort`). */
  #readEntryAt(bytes: Buffer, offset: number): LogEntry | null {
    const fields = this.#fields
    fields.begin(bytes, offset)
    const index = fields.number()
    const term = fields.number()
    const timeMs = fields.number()
    const length = fields.number()
    const crcStart = fields.at
    const crc = fields.crc()
    if (fields.isShort || fields.isBad || length > BODY_BYTES_MAX) return null
    const bodyStart = fields.at
    const end = bodyStart + length
    if (end > bytes.length) {
      fields.isShort = true
      fields.recordBytes = end - offset
      return null
    }
    const headerCrc = crc32Of(bytes, offset, crcStart, this.#seed)
    if (crc32Of(bytes, bodyStart, end, headerCrc) !== crc) return null
    const config = configIn(bytes, bodyStart, end)
    return new LogEntry(index, term, timeMs, bytes, offset, bodyStart, end, config)
  }

  #readSealAt(bytes: Buffer, offset: number): RecordRead {
    const length = bytes.subarray(offset, offset + HEADER_BYTES_MAX).indexOf(LF)
    if (length === -1) return bytes.length - offset < HEADER_BYTES_MAX ? SHORT : BAD
    const text = readCheckedLine(bytes.toString('latin1', offset, offset + length), this.#seed)
    if (!text?.startsWith('seal ')) return BAD
    const [, index, term, commitIndex, at] = text.split(' ').map(Number)
    if (!isCount(index) || !isCount(term) || !isCount(commitIndex) || !isCount(at)) return BAD
    const seal = { index, term, commitIndex, offset: at }
    return { kind: 'seal', seal, end: offset + length + 1 }
  }
}

/**
 * Parses header fields without creating strings, because startup reads millions of records. Parsing
 * stops at the first invalid field.
 */
class Fields {
  /** The offset of the next byte to read. */
  at = 0
  isBad = false
  /** The input ends inside the record. */
  isShort = false
  /** Full record size if the header is complete but the body is truncated; otherwise 0. */
  recordBytes = 0
  #bytes = NO_BYTES
  /** End of the input or of the longest possible header, whichever comes first. */
  #limit = 0

  begin(bytes: Buffer, offset: number): void {
    this.#bytes = bytes
    this.at = offset
    this.isBad = false
    this.isShort = false
    this.recordBytes = 0
    this.#limit = Math.min(bytes.length, offset + HEADER_BYTES_MAX)
  }

  /** Reads decimal digits and the space after them. */
  number(): number {
    const bytes = this.#bytes
    const limit = this.#limit
    const start = this.at
    let value = 0
    for (let at = start; at < limit; at++) {
      const byte = bytes[at] as number
      if (byte === SPACE) {
        this.at = at + 1
        if (at === start || !Number.isSafeInteger(value)) this.#fail()
        return value
      }
      if (byte < ZERO || byte > NINE) {
        this.#fail()
        return 0
      }
      value = 10 * value + (byte - ZERO)
    }
    this.#runOut()
    return 0
  }

  /** Reads eight lowercase hex digits and the newline. */
  crc(): number {
    const bytes = this.#bytes
    const end = Math.min(this.#limit, this.at + CRC_BYTES - 1)
    let value = 0
    for (let at = this.at; at < end; at++) {
      const byte = bytes[at] as number
      const digit = byte >= LOWER_A ? byte - LOWER_A + 10 : byte - ZERO
      if (digit < 0 || digit > 15 || (byte > NINE && byte < LOWER_A)) {
        this.#fail()
        return 0
      }
      value = (value << 4) | digit
    }
    if (this.at + CRC_BYTES > this.#limit) this.#runOut()
    else if (bytes[end] !== LF) this.#fail()
    this.at = end + 1
    return value >>> 0
  }

  #fail(): void {
    if (!this.isShort) this.isBad = true
    this.#limit = 0
  }

  /** A field reached `#limit`: either the input is truncated or the header is too long. */
  #runOut(): void {
    if (this.isBad || this.isShort) return
    if (this.#limit === this.#bytes.length) this.isShort = true
    else this.isBad = true
    this.#limit = 0
  }
}

function isCount(value: number | undefined): value is number {
  return value !== undefined && Number.isSafeInteger(value) && value >= 0
}

const CONFIG_PREFIX = Buffer.from('config ')

function configIn(bytes: Buffer, start: number, end: number): Config | undefined {
  for (let at = 0; at < CONFIG_PREFIX.length; at++) {
    if (bytes[start + at] !== CONFIG_PREFIX[at]) return undefined
  }
  return JSON.parse(bytes.toString('utf8', start + CONFIG_PREFIX.length, end)) as Config
}

/** Returns the entries' records, merging those that are adjacent in memory into one buffer. */
export function coalesce(entries: readonly LogEntry[]): Buffer[] {
  const buffers: Buffer[] = []
  let memory = NO_BYTES
  let start = 0
  let end = 0
  for (const entry of entries) {
    if (entry.start !== end || entry.memory !== memory) {
      if (end > start) buffers.push(memory.subarray(start, end))
      memory = entry.memory
      start = entry.start
    }
    end = entry.end
  }
  if (end > start) buffers.push(memory.subarray(start, end))
  return buffers
}

export function entryBytes(entries: readonly LogEntry[]): number {
  return entries.reduce((sum, { bytes }) => sum + bytes, 0)
}
