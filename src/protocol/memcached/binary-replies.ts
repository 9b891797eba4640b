/**
 * Encodes replies of memcached's binary protocol, as bytes or as latin1 strings.
 *
 * Each reply line of the text protocol maps to a status and a message. memcached has no statuses
 * for the failures of a replicated store, so these follow other servers of this protocol: 0x86
 * means that the request had no effect, 0x84 that its outcome is unknown, and 0x24 access denied.
 *
 * Source: memcached's protocol_binary.h and proto_bin.c as of 1.6.45.
 */

import { KEY_BYTES_MAX } from '../bounds.ts'
import { type CasUnique, highWordOf, lowWordOf, parseCas } from '../cas-unique.ts'
import { errorLine, type ReplyError } from './replies.ts'
import { parseStat } from './stat-lines.ts'

export const HEADER_BYTES = 24
/** The extras of a get reply: the item's flags. */
export const FLAGS_BYTES = 4

export const REPLY_MAGIC = 0x81

export const STATUS = {
  success: 0,
  notFound: 1,
  exists: 2,
  tooLarge: 3,
  invalid: 4,
  notStored: 5,
  notNumeric: 6,
  notAuthenticated: 0x20,
  denied: 0x24,
  unknownCommand: 0x81,
  outOfMemory: 0x82,
  outcomeUnknown: 0x84,
  notDone: 0x86,
} as const
type Status = (typeof STATUS)[keyof typeof STATUS]

/** Request opcodes, excluding the quiet variants. */
export const OPCODE = {
  get: 0x00,
  set: 0x01,
  add: 0x02,
  replace: 0x03,
  delete: 0x04,
  increment: 0x05,
  decrement: 0x06,
  quit: 0x07,
  flush: 0x08,
  noop: 0x0a,
  version: 0x0b,
  getKey: 0x0c,
  append: 0x0e,
  prepend: 0x0f,
  stat: 0x10,
  touch: 0x1c,
  getAndTouch: 0x1d,
  listMechanisms: 0x20,
  authenticate: 0x21,
  authenticateStep: 0x22,
  getKeyAndTouch: 0x23,
  /** ElastiCache's `config get`. */
  getConfig: 0x60,
} as const

/** The parts of a request that are needed to build its reply. */
export interface Packet {
  /** The opcode as sent, which may be a quiet variant. */
  readonly sentOpcode: number
  /** The equivalent non-quiet opcode. */
  readonly opcode: number
  /** Whether to reply only to failures or, for a get, only to hits. */
  readonly isQuiet: boolean
  /** Four bytes to echo to the client, as a signed number. */
  readonly opaque: number
  readonly key: string
}

const header = Buffer.alloc(HEADER_BYTES)

/** Writes a reply header. @param bodyBytes The total length of extras, key and value. */
export function writeHeader(
  bytes: Buffer,
  at: number,
  { sentOpcode, opaque }: Packet,
  status: Status,
  extrasBytes: number,
  keyBytes: number,
  bodyBytes: number,
  cas: CasUnique,
): void {
  bytes[at] = REPLY_MAGIC
  bytes[at + 1] = sentOpcode
  bytes[at + 2] = 0
  bytes[at + 3] = keyBytes
  bytes[at + 4] = extrasBytes
  bytes[at + 5] = 0
  bytes[at + 6] = 0
  bytes[at + 7] = status
  writeWord(bytes, at + 8, bodyBytes)
  writeWord(bytes, at + 12, opaque)
  writeWord(bytes, at + 16, highWordOf(cas))
  writeWord(bytes, at + 20, lowWordOf(cas))
}

/** The item metadata in a get reply. */
export interface Described {
  readonly flags: number
  readonly casUnique: CasUnique
}

/** Writes a get reply up to its value. @returns the offset of the value. */
export function writeValueHead(
  bytes: Buffer,
  at: number,
  packet: Packet,
  { flags, casUnique }: Described,
  valueBytes: number,
): number {
  const keyBytes = hasKey(packet) ? packet.key.length : 0
  const bodyBytes = FLAGS_BYTES + keyBytes + valueBytes
  writeHeader(bytes, at, packet, STATUS.success, FLAGS_BYTES, keyBytes, bodyBytes, casUnique)
  const keyStart = at + HEADER_BYTES + FLAGS_BYTES
  writeWord(bytes, at + HEADER_BYTES, flags)
  if (keyBytes > 0) bytes.write(packet.key, keyStart, 'latin1')
  return keyStart + keyBytes
}

const valueHead = Buffer.alloc(HEADER_BYTES + FLAGS_BYTES + KEY_BYTES_MAX)

/** A get reply up to its value. */
export function valueHeadPacket(packet: Packet, item: Described, valueBytes: number): string {
  const end = writeValueHead(valueHead, 0, packet, item, valueBytes)
  return valueHead.toString('latin1', 0, end)
}

/** Whether the reply includes the key. */
function hasKey({ opcode }: Packet): boolean {
  return opcode === OPCODE.getKey || opcode === OPCODE.getKeyAndTouch
}

/** Writes 32 bits. */
export function writeWord(bytes: Buffer, at: number, word: number): void {
  bytes[at] = word >>> 24
  bytes[at + 1] = word >>> 16
  bytes[at + 2] = word >>> 8
  bytes[at + 3] = word
}

function packetText(
  packet: Packet,
  status: Status,
  { key = '', value = '', cas = 0 }: { key?: string; value?: string; cas?: CasUnique } = {},
): string {
  writeHeader(header, 0, packet, status, 0, key.length, key.length + value.length, cas)
  return header.toString('latin1') + key + value
}

/** The reply to a successful request; empty if the request is quiet. */
export function successPacket(packet: Packet, value = ''): string {
  return packet.isQuiet ? '' : packetText(packet, STATUS.success, { value })
}

export function errorPacket(packet: Packet, status: Status, why: string): string {
  return packetText(packet, status, { value: why })
}

export function missPacket(packet: Packet): string {
  if (packet.isQuiet) return ''
  if (!hasKey(packet)) return failurePacket(packet, 'NOT_FOUND')
  return packetText(packet, STATUS.notFound, { key: packet.key })
}

/** The packet that terminates a `stats` reply. */
export function endPacket(packet: Packet): string {
  return packetText(packet, STATUS.success)
}

/** @param text Complete `STAT` lines of the text protocol, without the final `END`. */
export function statPackets(packet: Packet, text: string): string {
  return text
    .split('\r\n')
    .map(parseStat)
    .filter((stat) => stat !== null)
    .map(([key, value]) => packetText(packet, STATUS.success, { key, value }))
    .join('')
}

/** @param text The text protocol's whole reply to `stats`. */
export function statsPackets(packet: Packet, text: string): string {
  if (/^\w*ERROR/.test(text)) return failurePacket(packet, 'NOT_FOUND')
  const isDetail = text.startsWith('PREFIX ')
  const detail = isDetail
    ? packetText(packet, STATUS.success, { key: 'detailed', value: text })
    : ''
  return detail + statPackets(packet, text) + endPacket(packet)
}

/**
 * The replies to plain sets that were logged together.
 * @param lastUnique The CAS unique of the last set. The uniques are consecutive.
 */
export function storedPackets(packets: readonly Packet[], lastUnique: number): string {
  const bytes = packets.length === 1 ? header : Buffer.allocUnsafe(packets.length * HEADER_BYTES)
  let cas = lastUnique - packets.length
  let end = 0
  for (const packet of packets) {
    cas++
    if (packet.isQuiet) continue
    writeHeader(bytes, end, packet, STATUS.success, 0, 0, 0, cas)
    end += HEADER_BYTES
  }
  return bytes.toString('latin1', 0, end)
}

/**
 * The reply to a write.
 * @param line The state machine's reply, if that is not an error.
 * @param cas The item's CAS unique, if it was stored.
 */
export function writePacket(packet: Packet, line: string, cas: CasUnique): string {
  const isStored = line === 'STORED'
  const isNumber = /^\d/.test(line)
  if (!isStored && !isNumber && line !== 'DELETED' && line !== 'OK') {
    return failurePacket(packet, line)
  }
  if (packet.isQuiet) return ''
  const value = isNumber ? numberText(parseCas(line) ?? 0) : ''
  return packetText(packet, STATUS.success, { value, cas: isStored || isNumber ? cas : 0 })
}

/** Encodes an unsigned 64-bit number. */
function numberText(number: CasUnique): string {
  writeWord(header, 0, highWordOf(number))
  writeWord(header, 4, lowWordOf(number))
  return header.toString('latin1', 0, 8)
}

/** @param failure An error, or the reply of a command whose condition did not hold. */
export function failurePacket(packet: Packet, failure: ReplyError | string): string {
  const [status, why] =
    typeof failure === 'string' ? unmet(packet.opcode, failure) : failed(failure)
  return errorPacket(packet, status, why)
}

/** A substitute for a request that is rejected before execution. */
export function refusal(packet: Packet, error: ReplyError) {
  return { kind: 'answer', line: errorLine(error), bytes: failurePacket(packet, error) } as const
}

function unmet(opcode: number, line: string): readonly [Status, string] {
  const isUnstored = line === 'NOT_STORED'
  if (isUnstored ? opcode === OPCODE.add : line === 'EXISTS')
    return [STATUS.exists, 'Data exists for key.']
  if (isUnstored ? opcode === OPCODE.replace : line === 'NOT_FOUND')
    return [STATUS.notFound, 'Not found']
  return [STATUS.notStored, 'Not stored.']
}

/** Each error's status, and memcached's own message where that differs from the text protocol's. */
const ERRORS: Readonly<Record<ReplyError['code'], readonly [Status, string?]>> = {
  denied: [STATUS.denied],
  notNumber: [STATUS.notNumeric, 'Non-numeric server-side value for incr or decr'],
  tooLarge: [STATUS.tooLarge, 'Too large.'],
  noRoom: [STATUS.outOfMemory],
  notRead: [STATUS.notDone],
  notStored: [STATUS.notDone],
  unknown: [STATUS.outcomeUnknown],
}

function failed({ code, message }: ReplyError): readonly [Status, string] {
  const [status, why = message] = ERRORS[code]
  return [status, why]
}
