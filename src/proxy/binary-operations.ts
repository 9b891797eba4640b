/**
 * The operations for requests of the binary protocol. They are translated to the text and meta
 * protocols, so that they can be numbered and share links with all other clients.
 */
import { parseCas } from '../protocol/cas-unique.ts'
import {
  type Command,
  keyWord,
  needsBase64,
  type Options,
  parseCommand,
} from '../protocol/commands/commands.ts'
import { hashOf } from '../protocol/key-hash.ts'
import {
  failurePacket,
  missPacket,
  OPCODE,
  type Packet,
  valueHeadPacket,
  writePacket,
} from '../protocol/memcached/binary-replies.ts'
import { type ErrorKind, errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { type MetaGet, parseMetaGet } from '../protocol/memcached/meta.ts'
import type { ReplyError } from '../protocol/memcached/replies.ts'
import { UNSIGNED_MINUS_ONE } from '../protocol/numbers.ts'
import type { Reply } from '../server/memcached/slots.ts'
import { type Data, Operation, type ProxyFragment } from './operation.ts'
import { asLoggedRead, blockOf, MetaRead, withBytes } from './text-operations.ts'

const MODES: Readonly<Record<string, string>> = {
  add: 'ME',
  replace: 'MR',
  append: 'MA',
  prepend: 'MP',
  decr: 'MD',
}
const CLASSIC_REPLIES: Readonly<Record<string, string>> = {
  NS: 'NOT_STORED',
  EX: 'EXISTS',
  NF: 'NOT_FOUND',
  OK: 'OK',
}
/** Longer than any key with the numbers around it. */
const VALUE_LINE_BYTES_MAX = 512

const CODES: Partial<Record<ErrorKind, ReplyError['code']>> = {
  denied: 'denied',
  tooLarge: 'tooLarge',
  noMemory: 'noRoom',
  noDisk: 'noRoom',
  replyTooLarge: 'noRoom',
  exhausted: 'noRoom',
  unknown: 'unknown',
  sessionOver: 'unknown',
}

/** @returns null if the line is not an error. */
export function errorOfLine(line: string): ReplyError | null {
  const reply = errorReplyOf(line)
  if (!reply || reply.kind === 'unknownCommand') return null
  const { kind, message, isClientError } = reply
  return { code: CODES[kind] ?? (isClientError ? 'notNumber' : 'notStored'), message }
}

/** In the text protocol this number means -1, so the second before it stands in for it. */
function exptimeOf(seconds: number | bigint | undefined): number {
  return Math.min(Number(seconds), UNSIGNED_MINUS_ONE - 1)
}

function flagOf(line: string, letter: string): string {
  const word = line.split(' ').find((flag) => flag.startsWith(letter))
  return word?.slice(1) ?? '0'
}

// ---------------------------------------------------------------- reads

class Get extends Operation {
  readonly #packet: Packet

  constructor(packet: Packet, verb: string) {
    super(`${verb} ${packet.key}\r\n`, hashOf(packet.key), 'read')
    this.#packet = packet
  }

  override encode(line: string): Reply {
    const { data } = this
    if (line !== 'END') return failurePacket(this.#packet, errorOfLine(line) ?? line)
    if (data === '') return missPacket(this.#packet)
    const first = typeof data === 'string' ? data : (data[0] as ProxyFragment)
    const head =
      typeof first === 'string' ? first : first.toString('latin1', 0, VALUE_LINE_BYTES_MAX)
    const valueStart = head.indexOf('\n') + 1
    const [, , flags = '', bytes = '', cas = ''] = head.slice(0, valueStart - 2).split(' ')
    return valueReply(this.#packet, flags, cas, sliced(data, valueStart, Number(bytes)))
  }
}

/** Only the meta protocol can express a key with whitespace. */
class EncodedKeyGet extends MetaRead {
  readonly #packet: Packet

  constructor(packet: Packet, get: MetaGet) {
    super(get)
    this.#packet = packet
  }

  override encode(line: string): Reply {
    if (line === 'EN') return missPacket(this.#packet)
    if (!line.startsWith('VA ')) return failurePacket(this.#packet, errorOfLine(line) ?? line)
    const value = sliced(this.data, 0, Number(line.split(' ')[1]))
    return valueReply(this.#packet, flagOf(line, 'f'), flagOf(line, 'c'), value)
  }
}

/**
 * A get or, with options, a touch.
 * @returns null if no item can have this key, because it is too long in base64.
 */
export function packetRead(packet: Packet, options?: Options): Operation | null {
  const exptime = options && exptimeOf(options.get('exptime'))
  if (!needsBase64(packet.key)) {
    return options ? asLoggedRead(new Get(packet, `gats ${exptime}`)) : new Get(packet, 'gets')
  }
  const touch = options ? [`T${exptime}`] : []
  const get = parseMetaGet(['mg', keyWord(packet.key)[0], 'b', 'v', 'f', 'c', ...touch])
  return 'error' in get ? null : new EncodedKeyGet(packet, get)
}

function valueReply(packet: Packet, flags: string, cas: string, value: ProxyFragment[]): Reply {
  const item = { flags: Number(flags), casUnique: parseCas(cas) ?? 0 }
  if (packet.opcode === OPCODE.touch) return valueHeadPacket(packet, item, 0)
  const bytes = value.reduce((sum, { length }) => sum + length, 0)
  const head = valueHeadPacket(packet, item, bytes)
  return value.length === 1 && typeof value[0] === 'string' ? head + value[0] : [head, ...value]
}

function sliced(data: Data, start: number, length: number): ProxyFragment[] {
  const fragments: ProxyFragment[] = []
  let offset = 0
  for (const fragment of typeof data === 'string' ? [data] : data) {
    const [from, to] = [Math.max(0, start - offset), Math.max(0, start + length - offset)]
    offset += fragment.length
    fragments.push(
      typeof fragment === 'string' ? fragment.slice(from, to) : fragment.subarray(from, to),
    )
  }
  return fragments
}

// ---------------------------------------------------------------- writes

class Write extends Operation {
  readonly #packet: Packet

  constructor(packet: Packet, command: Command) {
    super(`${lineOf(command)}\r\n`, command.key === '' ? null : hashOf(command.key), 'write')
    this.#packet = packet
  }

  override encode(line: string): Reply {
    const packet = this.#packet
    const error = errorOfLine(line)
    if (error) return failurePacket(packet, error)
    const code = line.slice(0, 2)
    const done = packet.opcode === OPCODE.delete ? 'DELETED' : 'STORED'
    const number = code === 'VA' ? String(this.data).trimEnd() : null
    const classic = number ?? (code === 'HD' ? done : (CLASSIC_REPLIES[code] ?? line))
    return writePacket(packet, classic, parseCas(flagOf(line, 'c')) ?? 0)
  }
}

/** @param command The canonical command that the packet was decoded to. */
export function packetWrite(packet: Packet, command: Buffer): Operation {
  return withBytes(new Write(packet, parseCommand(command)), blockOf(command))
}

function lineOf({ verb, key, flags, exptime, casUnique, delta, options, value }: Command): string {
  if (verb === 'flush_all') return `flush_all ${exptimeOf(exptime)}`
  const [word, isEncoded] = keyWord(key)
  const compare = verb === 'cas' ? casUnique : options.get('compare')
  const common = [MODES[verb], compare && `C${compare}`, isEncoded && 'b'].filter(Boolean)
  if (verb === 'delete') return ['md', word, ...common].join(' ')
  if (verb !== 'incr' && verb !== 'decr') {
    return ['ms', word, value.length, `F${flags}`, `T${exptimeOf(exptime)}`, 'c', ...common].join(
      ' ',
    )
  }
  const creation = options.has('vivify')
    ? [`N${exptimeOf(options.get('vivify'))}`, `J${options.get('initial')}`]
    : []
  return ['ma', word, `D${delta}`, 'v', 'c', ...common, ...creation].join(' ')
}
