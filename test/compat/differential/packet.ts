/** A binary protocol request as latin1 text, with the placeholders of stress/fuzz/request.ts. */
import {
  EARLIER_UNIQUE,
  KEY_BYTES_MAX,
  NEWEST_UNIQUE,
  render,
  SAMPLE,
  type Values,
} from '../../stress/fuzz/request.ts'
import { ALL_KEYS } from '../../stress/fuzz/words.ts'

export const HEADER_BYTES = 24
const REQUEST_MAGIC = 0x80
export const REPLY_MAGIC = 0x81

/** The opcodes that memcached supports. */
export const OPCODES = {
  get: 0x00,
  set: 0x01,
  add: 0x02,
  replace: 0x03,
  delete: 0x04,
  increment: 0x05,
  decrement: 0x06,
  quit: 0x07,
  flush: 0x08,
  getq: 0x09,
  noop: 0x0a,
  version: 0x0b,
  getk: 0x0c,
  getkq: 0x0d,
  append: 0x0e,
  prepend: 0x0f,
  stat: 0x10,
  setq: 0x11,
  addq: 0x12,
  replaceq: 0x13,
  deleteq: 0x14,
  incrementq: 0x15,
  decrementq: 0x16,
  quitq: 0x17,
  flushq: 0x18,
  appendq: 0x19,
  prependq: 0x1a,
  touch: 0x1c,
  gat: 0x1d,
  gatq: 0x1e,
  saslList: 0x20,
  saslAuth: 0x21,
  saslStep: 0x22,
  gatk: 0x23,
  gatkq: 0x24,
} as const

export type OpcodeName = keyof typeof OPCODES

const NAMES = new Map<number, string>(
  Object.entries(OPCODES).map(([name, opcode]) => [opcode, name]),
)

export function nameOf(opcode: number): string {
  return NAMES.get(opcode) ?? `0x${opcode.toString(16).padStart(2, '0')}`
}

/** Overrides that make a header invalid. */
export interface HeaderOverrides {
  readonly magic?: number
  readonly bodyBytes?: number
}

export interface Packet {
  readonly opcode: number
  readonly extras: string
  readonly key: string
  readonly value: string
  /** A number, or the placeholder for an observed CAS unique. */
  readonly unique: string
  readonly opaque: number
  /** Header bytes that are unused in a request. */
  readonly unused: number
  readonly lies: HeaderOverrides
  /** Whether a quiet delete of its key follows. */
  readonly isCleanedUp: boolean
  /** `closes`: later requests get no reply. */
  readonly framing: 'tight' | 'closes'
}

export const NOTHING: Packet = {
  opcode: OPCODES.noop,
  extras: '',
  key: '',
  value: '',
  unique: '0',
  opaque: 0,
  unused: 0,
  lies: {},
  isCleanedUp: false,
  framing: 'tight',
}

export function packet(name: OpcodeName, parts: Partial<Packet> = {}): Packet {
  return { ...NOTHING, opcode: OPCODES[name], ...parts }
}

export function is({ opcode }: Packet, ...names: readonly OpcodeName[]): boolean {
  return names.some((name) => OPCODES[name] === opcode)
}

export function keyBytesOf({ key }: Packet): number {
  return render(key, SAMPLE).length
}

/** The value length according to the header. */
export function valueBytesOf(request: Packet): number {
  const { extras, value, lies } = request
  const { bodyBytes } = lies
  return bodyBytes === undefined ? value.length : bodyBytes - extras.length - keyBytesOf(request)
}

export function hasLongKey(request: Packet): boolean {
  return keyBytesOf(request) > KEY_BYTES_MAX
}

/** The bytes of a packet, as latin1. */
export function renderPacket(request: Packet, values: Values): string {
  const { extras, value, lies, isCleanedUp } = request
  const key = render(request.key, values)
  const header = Buffer.alloc(HEADER_BYTES)
  header[0] = lies.magic ?? REQUEST_MAGIC
  header[1] = request.opcode
  header.writeUInt16BE(key.length, 2)
  header[4] = extras.length
  header[5] = request.unused & 0xff
  header.writeUInt16BE(request.unused, 6)
  header.writeUInt32BE(lies.bodyBytes ?? extras.length + key.length + value.length, 8)
  header.writeUInt32BE(request.opaque, 12)
  header.writeBigUInt64BE(uniqueOf(request.unique, values), 16)
  const cleanUp = isCleanedUp ? removal(request.key, values) : ''
  // The first byte of a connection decides which protocol it speaks.
  const first = lies.magic === undefined ? '' : renderPacket(NOTHING, values)
  return first + header.toString('latin1') + extras + key + value + cleanUp
}

function uniqueOf(text: string, { newestUnique, earlierUnique }: Values): bigint {
  if (text === NEWEST_UNIQUE) return newestUnique
  return text === EARLIER_UNIQUE ? earlierUnique : BigInt(text)
}

/** A deleteq of a missing key gets a reply, so set the key first. */
function removal(key: string, values: Values): string {
  const set = packet('setq', { key, extras: '\0'.repeat(8) })
  return renderPacket(set, values) + renderPacket(packet('deleteq', { key }), values)
}

/** The binary equivalent of `REMOVE_ALL_KEYS`. */
export function removeAllKeys(values: Values): string {
  return ALL_KEYS.map((key) => removal(key, values)).join('')
}

/** A sentinel request and its unique reply. */
export function lastPacket(number: number): { question: string; answer: string } {
  const question = renderPacket(packet('noop', { opaque: 0xff000000 + number }), SAMPLE)
  return { question, answer: String.fromCharCode(REPLY_MAGIC) + question.slice(1) }
}

export function describePacket(request: Packet): string {
  const { opcode, extras, key, value, unique, opaque, unused, lies, isCleanedUp } = request
  const parts = [
    extras === '' ? '' : `extras=${Buffer.from(extras, 'latin1').toString('hex')}`,
    key === '' ? '' : `key=${key}`,
    value === '' ? '' : `value=${value}`,
    unique === '0' ? '' : `cas=${unique}`,
    opaque === 0 ? '' : `opaque=${opaque}`,
    unused === 0 ? '' : `unused=${unused}`,
    ...Object.entries(lies).map(([name, number]) => `${name}=${number}`),
    isCleanedUp ? '(and its key is removed)' : '',
  ]
  return [nameOf(opcode), ...parts.filter((part) => part !== '')].join(' ')
}
