/**
 * Streaming decoder for memcached's binary protocol.
 *
 * A request is a 24-byte header followed by extras, key and value. The header holds:
 *
 *     magic 0x80, opcode, key length (2), extras length, data type, reserved (2),
 *     body length (4), opaque (4), CAS unique (8)
 *
 * It yields the same requests as text.ts, each with the packet needed for its reply, and gives the
 * same guarantees about bad input, memory and buffer lifetimes. After an invalid header it replies
 * with an error and closes the connection, because the start of the next request is unknown.
 *
 * Source: memcached's protocol_binary.h and proto_bin.c as of 1.6.45.
 */

import { LINE_END, MIB } from '../bytes.ts'
import { type CasUnique, casOfWords } from '../cas-unique.ts'
import {
  canonicalLine,
  fitsCommand,
  KEY_BYTES_MAX,
  keyCommand,
  type Options,
} from '../commands/commands.ts'
import { REFUSALS, type RefusalName } from '../commands/refused-sets.ts'
import type { StoreVerb, Verb } from '../commands/table.ts'
import {
  errorPacket,
  FLAGS_BYTES,
  HEADER_BYTES,
  OPCODE,
  type Packet,
  refusal,
  STATUS,
  successPacket,
} from './binary-replies.ts'
import { Decoder } from './decoder.ts'
import { PROTOCOL_VERSION, type Request, refusedSetRequest } from './requests.ts'
import { SetsText } from './sets-text.ts'
import type { DecoderLimits } from './text.ts'

export const REQUEST_MAGIC = 0x80
const STORE_EXTRAS_BYTES = 8
const ARITHMETIC_EXTRAS_BYTES = 20
const EXPTIME_BYTES = 4
/** An `incr` with this exptime does not create a missing item. */
const NO_INITIAL = 0xffff_ffff
/** A longer request closes the connection instead of being skipped. */
const BODY_BYTES_MAX = 1024 * MIB
const LOGIN_BYTES_MAX = 16_384
/** A longer incomplete request counts toward the client memory limit. */
const LONG_BYTES = 16 * 1024
const MECHANISM = 'PLAIN'

/** Maps quiet opcodes to their non-quiet equivalents. */
const NON_QUIET = new Map<number, number>([
  [0x09, OPCODE.get],
  [0x0d, OPCODE.getKey],
  [0x11, OPCODE.set],
  [0x12, OPCODE.add],
  [0x13, OPCODE.replace],
  [0x14, OPCODE.delete],
  [0x15, OPCODE.increment],
  [0x16, OPCODE.decrement],
  [0x17, OPCODE.quit],
  [0x18, OPCODE.flush],
  [0x19, OPCODE.append],
  [0x1a, OPCODE.prepend],
  [0x1e, OPCODE.getAndTouch],
  [0x24, OPCODE.getKeyAndTouch],
])

const STORE_VERBS: Readonly<Record<number, StoreVerb>> = {
  [OPCODE.set]: 'set',
  [OPCODE.add]: 'add',
  [OPCODE.replace]: 'replace',
  [OPCODE.append]: 'append',
  [OPCODE.prepend]: 'prepend',
}

const QUIET_SET = 0x11
const OPAQUE_AT = 12
/** Shared by all connections. Its contents are valid only until the request is consumed. */
const sets = new SetsText()

/** A request whose header, extras and key have arrived. Its value may be incomplete. */
interface Head {
  readonly packet: Packet
  readonly extrasBytes: number
  readonly valueBytes: number
  readonly cas: CasUnique
  /** The offset of the extras. */
  readonly at: number
}

export interface BinaryLimits extends DecoderLimits {
  /** Whether clients must authenticate. */
  readonly needsAuth: boolean
}

export class BinaryDecoder extends Decoder {
  /** Whether to close the connection after the last returned request. */
  #isLast = false
  /** Whether the incomplete request is to be rejected for lack of memory. */
  #isRefused = false
  readonly #limits: BinaryLimits
  /** Whether the client must authenticate before its requests are accepted. */
  needsAuth: boolean
  /** The length of the last request without its value. */
  lineBytes = 0

  constructor(limits: BinaryLimits) {
    super()
    this.#limits = limits
    this.needsAuth = limits.needsAuth
  }

  /** See `RequestDecoder.missingBytes`. */
  get missingBytes(): number {
    if (this.discard) return this.discard.left
    return this.heldBytes === 0 ? 0 : Math.max(1, this.unfinishedBytes - this.heldBytes)
  }

  /** The full size of the incomplete request if it is long; otherwise 0. */
  get awaitedBytes(): number {
    const bytes = this.unfinishedBytes
    return bytes > LONG_BYTES ? bytes : 0
  }

  /** A request is not kept if it is being discarded, is too large, or comes from an unauthenticated client. */
  protected get unfinishedBytes(): number {
    const isKept = !this.discard && !this.#isRefused && !this.isClosed && !this.needsAuth
    if (!isKept || this.heldBytes < HEADER_BYTES) return 0
    const bodyBytes = this.buffer.readUInt32BE(this.start + 8)
    const bodyBytesMax = STORE_EXTRAS_BYTES + KEY_BYTES_MAX + this.#limits.itemSizeMax
    return bodyBytes <= bodyBytesMax ? HEADER_BYTES + bodyBytes : 0
  }

  /** Rejects the incomplete request for lack of memory: discards it, then replies with an error. */
  refuse(): void {
    if (this.unfinishedBytes === 0) return
    this.#isRefused = true // the key may not have arrived yet
    this.next() // discards the buffered bytes
  }

  /**
   * @returns the next request, or null if more bytes are needed. Nothing follows a `quit`.
   * @param setsMax The maximum number of complete plain sets to return as one request.
   */
  next(setsMax = 1): Request | null {
    while (!this.isClosed) {
      if (this.#isLast) return this.close()
      if (this.discard) return this.continueDiscard(this.discard)
      if (this.heldBytes === 0) return this.idle()
      const sets = this.needsAuth || this.#isRefused ? null : this.#takeSets(setsMax)
      if (sets) return sets
      const head = this.#readHead()
      if (!head || 'kind' in head) return head
      return this.#isRefused ? this.#refuseValue(head, 'no_memory') : this.#take(head)
    }
    return null
  }

  /** @returns the head, a request that rejects an invalid head, or null if it is incomplete. */
  #readHead(): Head | Request | null {
    const buffer = this.buffer
    const start = this.start
    if (buffer[start] !== REQUEST_MAGIC) return this.close()
    if (this.heldBytes < HEADER_BYTES) return null
    const keyBytes = buffer.readUInt16BE(start + 2)
    const extrasBytes = buffer[start + 4] as number
    const bodyBytes = buffer.readUInt32BE(start + 8)
    const valueBytes = bodyBytes - extrasBytes - keyBytes
    const cas = casOfWords(buffer.readUInt32BE(start + 20), buffer.readUInt32BE(start + 16))
    const at = start + HEADER_BYTES
    const isKeyHere = keyBytes <= KEY_BYTES_MAX && at + extrasBytes + keyBytes <= this.end
    const keyStart = at + extrasBytes
    const packet = this.#packet(
      isKeyHere ? buffer.toString('latin1', keyStart, keyStart + keyBytes) : '',
    )
    if (valueBytes < 0) return this.#endWith(packet, STATUS.unknownCommand, 'Unknown command')
    if (bodyBytes > BODY_BYTES_MAX || keyBytes > KEY_BYTES_MAX) return this.#invalid(packet)
    if (!isKeyHere) return null
    this.lineBytes = HEADER_BYTES + extrasBytes + keyBytes
    return { packet, extrasBytes, valueBytes, cas, at }
  }

  /** Builds the packet from the header at `start`. */
  #packet(key: string): Packet {
    const sentOpcode = this.buffer[this.start + 1] as number
    const nonQuiet = NON_QUIET.get(sentOpcode)
    return {
      sentOpcode,
      opcode: nonQuiet ?? sentOpcode,
      isQuiet: nonQuiet !== undefined,
      opaque: this.buffer.readInt32BE(this.start + OPAQUE_AT),
      key,
    }
  }

  /** Replies with an error, then closes the connection. */
  #endWith(packet: Packet, status: Parameters<typeof errorPacket>[1], why: string): Request {
    this.#isLast = true
    return reply(errorPacket(packet, status, why))
  }

  #invalid(packet: Packet): Request {
    return this.#endWith(packet, STATUS.invalid, 'Invalid arguments')
  }

  /** Discards a request as it arrives, to stay in sync with the stream, then yields `request`. */
  #drop({ valueBytes }: Head, request: Request): Request | null {
    this.discard = { left: this.lineBytes + valueBytes, request }
    return this.next()
  }

  #refuseValue(head: Head, reason: RefusalName): Request | null {
    const { packet, cas } = head
    this.#isRefused = false
    const isSet = packet.opcode === OPCODE.set && cas === 0 && packet.key !== ''
    const refused = isSet ? refusedSetRequest(packet.key, reason, { noreply: false, packet }) : null
    return this.#drop(head, refused ?? refusal(packet, REFUSALS[reason]))
  }

  /** Rejects a write whose key, in base64, is too long for the log and snapshot formats. */
  #dropKey(head: Head): Request | null {
    const why = 'Key too long: at most 186 bytes if it has a space or line feed'
    return this.#drop(head, reply(errorPacket(head.packet, STATUS.invalid, why)))
  }

  // ---------------------------------------------------------------- requests

  /** @returns null while the value is incomplete. */
  #take(head: Head): Request | null {
    const { packet, extrasBytes, valueBytes } = head
    const { opcode, key } = packet
    const isAuth = opcode >= OPCODE.listMechanisms && opcode <= OPCODE.authenticateStep
    if (this.needsAuth && !isAuth && opcode !== OPCODE.version) {
      return this.#endWith(packet, STATUS.notAuthenticated, 'Auth failure.')
    }
    const isBare = extrasBytes === 0 && valueBytes === 0
    switch (opcode) {
      case OPCODE.get:
      case OPCODE.getKey:
        if (key === '' || !isBare) return this.#invalid(packet)
        return this.#done(head, { kind: 'packetGet', packet })
      case OPCODE.set:
      case OPCODE.add:
      case OPCODE.replace:
        if (key === '' || extrasBytes !== STORE_EXTRAS_BYTES) return this.#invalid(packet)
        return this.#takeStore(head)
      case OPCODE.append:
      case OPCODE.prepend:
        if (key === '' || extrasBytes !== 0) return this.#invalid(packet)
        return this.#takeStore(head)
      case OPCODE.delete: {
        if (key === '' || !isBare) return this.#invalid(packet)
        return this.#line(head, 'delete', [], comparing(head))
      }
      case OPCODE.increment:
      case OPCODE.decrement: {
        const isValid = extrasBytes === ARITHMETIC_EXTRAS_BYTES && valueBytes === 0
        return key === '' || !isValid ? this.#invalid(packet) : this.#arithmetic(head)
      }
      case OPCODE.touch:
      case OPCODE.getAndTouch:
      case OPCODE.getKeyAndTouch: {
        if (key === '' || extrasBytes !== EXPTIME_BYTES || valueBytes !== 0) {
          return this.#invalid(packet)
        }
        const options: Options = new Map([['exptime', Number(this.#exptime(head.at))]])
        return this.#done(head, { kind: 'packetTouch', packet, options })
      }
      case OPCODE.flush: {
        const isDelayed = extrasBytes === EXPTIME_BYTES
        if (key !== '' || valueBytes !== 0 || !(isDelayed || extrasBytes === 0)) {
          return this.#invalid(packet)
        }
        const command = canonicalLine('flush_all', isDelayed ? this.#exptime(head.at) : '0')
        return this.#done(head, { kind: 'write', command, noreply: false, packet })
      }
      case OPCODE.stat:
        if (!isBare) return this.#invalid(packet)
        return this.#done(head, { kind: 'stats', words: wordsOf(key), packet })
      case OPCODE.getConfig:
        if (key !== 'cluster' || !isBare) break
        return this.#done(head, { kind: 'discovery', packet })
      case OPCODE.listMechanisms:
      case OPCODE.authenticate:
      case OPCODE.authenticateStep:
        return this.#takeLogin(head)
    }
    return this.#takeOther(head)
  }

  #done({ valueBytes }: Head, request: Request): Request {
    this.start += this.lineBytes + valueBytes
    return request
  }

  #takeOther(head: Head): Request | null {
    const { packet, extrasBytes, valueBytes } = head
    const isBare = extrasBytes === 0 && valueBytes === 0 && packet.key === ''
    switch (packet.opcode) {
      case OPCODE.noop:
      case OPCODE.version:
      case OPCODE.quit: {
        if (!isBare) return this.#invalid(packet)
        this.#isLast = packet.opcode === OPCODE.quit
        const value = packet.opcode === OPCODE.version ? PROTOCOL_VERSION : ''
        return this.#done(head, reply(successPacket(packet, value)))
      }
    }
    return this.#drop(head, reply(errorPacket(packet, STATUS.unknownCommand, 'Unknown command')))
  }

  /** The exptime is unsigned: as in memcached, 0xffffffff is a Unix time. */
  #exptime(at: number): string {
    return String(this.buffer.readUInt32BE(at))
  }

  #line(
    head: Head,
    verb: Verb,
    operands: readonly string[],
    options: readonly string[],
  ): Request | null {
    const { packet } = head
    if (!fitsCommand(packet.key)) return this.#dropKey(head)
    const command = keyCommand(verb, packet.key, [...operands, ...options])
    return this.#done(head, { kind: 'write', command, noreply: false, packet })
  }

  #arithmetic(head: Head): Request | null {
    const { packet, at } = head
    const number = (offset: number) => String(this.buffer.readBigUInt64BE(at + offset))
    const mayCreate = this.buffer.readUInt32BE(at + 16) !== NO_INITIAL
    const creation = mayCreate ? [`vivify=${this.#exptime(at + 16)}`, `initial=${number(8)}`] : []
    const verb = packet.opcode === OPCODE.increment ? 'incr' : 'decr'
    return this.#line(head, verb, [number(0)], [...comparing(head), ...creation])
  }

  #takeStore(head: Head): Request | null {
    const { packet, extrasBytes, valueBytes, cas, at } = head
    if (valueBytes > this.#limits.itemSizeMax) return this.#refuseValue(head, 'too_large')
    if (!fitsCommand(packet.key)) return this.#dropKey(head)
    const valueStart = this.start + this.lineBytes
    if (valueStart + valueBytes > this.end) return null
    const isJoin = extrasBytes === 0
    const verb = !isJoin && cas !== 0 ? 'cas' : (STORE_VERBS[packet.opcode] as StoreVerb)
    const words = isJoin
      ? [0, 0, valueBytes, ...comparing(head)]
      : [this.buffer.readUInt32BE(at), this.#exptime(at + FLAGS_BYTES), valueBytes]
    const value = this.buffer.subarray(valueStart, valueStart + valueBytes)
    const line = keyCommand(verb, packet.key, verb === 'cas' ? [...words, cas] : words)
    const command = this.memory.join([line, value, LINE_END])
    return this.#done(head, { kind: 'write', command, noreply: false, packet })
  }

  /** SASL PLAIN is the only supported mechanism. */
  #takeLogin(head: Head): Request | null {
    const { packet, extrasBytes, valueBytes } = head
    const { opcode, key } = packet
    if (!this.#limits.needsAuth) return this.#takeOther(head)
    if (opcode === OPCODE.listMechanisms) {
      if (key !== '' || extrasBytes + valueBytes !== 0) return this.#invalid(packet)
      return this.#done(head, reply(successPacket(packet, MECHANISM)))
    }
    if (key === '' || extrasBytes !== 0 || valueBytes > LOGIN_BYTES_MAX)
      return this.#invalid(packet)
    const start = this.start + this.lineBytes
    if (start + valueBytes > this.end) return null
    const [, user = '', password] = this.buffer
      .toString('latin1', start, start + valueBytes)
      .split('\0')
    const isPlain = opcode === OPCODE.authenticate && key === MECHANISM && password !== undefined
    return this.#done(head, {
      kind: 'auth',
      user: isPlain ? user : '',
      password: isPlain ? password : '',
      packet,
    })
  }

  /**
   * Fast path: batches consecutive complete sets that have no CAS unique.
   * @returns null, consuming nothing, for any other request.
   */
  #takeSets(max: number): Request | null {
    const buffer = this.buffer
    if (!isSet(buffer, this.start)) return null
    const packets: Packet[] = []
    sets.clear()
    while (packets.length < max && isSet(buffer, this.start)) {
      const end = sets.add(buffer, this.start, this.end, this.#limits.itemSizeMax)
      if (end === 0) break
      const sentOpcode = buffer[this.start + 1] as number
      packets.push({
        sentOpcode,
        opcode: OPCODE.set,
        isQuiet: sentOpcode !== OPCODE.set,
        opaque: buffer.readInt32BE(this.start + OPAQUE_AT),
        key: '',
      })
      this.start = end
    }
    if (packets.length === 0) return null
    this.lineBytes = 0
    return { kind: 'sets', commands: sets.text, count: packets.length, packets }
  }
}

/** Checks only the opcode; `sets.add` validates the rest of the packet. */
function isSet(buffer: Buffer, start: number): boolean {
  const opcode = buffer[start + 1]
  return opcode === OPCODE.set || opcode === QUIET_SET
}

/** The key of a `stat` request holds its arguments, such as `detail on`. */
function wordsOf(key: string): string[] {
  return key.split(' ').filter((word) => word !== '')
}

/** The `compare` option, if the request has a CAS unique. */
function comparing({ cas }: Head): string[] {
  return cas === 0 ? [] : [`compare=${cas}`]
}

function reply(bytes: string): Request {
  return { kind: 'answer', line: '', bytes }
}
