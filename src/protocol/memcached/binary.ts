/**
 * Finds requests in the bytes of a client's connection that speaks memcached's binary protocol.
 *
 * A request is a header of 24 bytes, and behind it extras, key and value, whose lengths the header has:
 *
 *     magic 0x80, opcode, key length (2), extras length, data type, reserved (2), length of all
 *     three (4), opaque (4), CAS unique (8)
 *
 * In: chunks as they arrive, split anywhere. Out: the same requests as from text (memcached.ts), each
 * with the packet that its reply is made from (binary-replies.ts). What this decoder promises about
 * bad input, memory and the bytes of commands is what the other one promises. Where a header makes no
 * sense the connection ends after an error, as nobody can tell where the next request begins.
 *
 * Source: memcached's protocol_binary.h and proto_bin.c as of 1.6.45.
 */

import { type CasUnique, casOfWords } from '../cas-unique.ts'
import {
  canonicalLine,
  fitsCommand,
  KEY_BYTES_MAX,
  keyCommand,
  type Options,
} from '../commands/commands.ts'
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
import { NO_MEMORY, TOO_LARGE } from './replies.ts'
import { PROTOCOL_VERSION, type Request } from './requests.ts'
import { SetsText } from './sets-text.ts'
import type { DecoderLimits } from './text.ts'

export const REQUEST_MAGIC = 0x80
const STORE_EXTRAS_BYTES = 8
const ARITHMETIC_EXTRAS_BYTES = 20
const EXPTIME_BYTES = 4
/** An `incr` with this exptime makes no item. */
const NO_INITIAL = 0xffff_ffff
/** A longer request is not even skipped. */
const BODY_BYTES_MAX = 1024 * 1024 * 1024
const LOGIN_BYTES_MAX = 16_384
/** A longer request that is not complete counts in the memory of all clients. */
const LONG_BYTES = 16 * 1024
const MECHANISM = 'PLAIN'

/** Quiet requests, and what they are without that. */
const LOUD = new Map<number, number>([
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
/** Where a header has its opaque. */
const OPAQUE_AT = 12
const EMPTY = Buffer.alloc(0)
/** All connections write their sets here, each only until the request is taken. */
const sets = new SetsText()

/** A request whose header, extras and key are here; its value may still be coming in. */
interface Head {
  readonly packet: Packet
  readonly extrasBytes: number
  readonly valueBytes: number
  readonly cas: CasUnique
  /** The offset of the extras. */
  readonly at: number
}

export interface BinaryLimits extends DecoderLimits {
  /** Whether clients have to say who they are. */
  readonly needsAuth: boolean
}

export class BinaryDecoder {
  #buffer: Buffer = EMPTY
  #start = 0
  #end = 0
  /** Whether `#buffer` is the decoder's own memory, which it may write to, and not a chunk. */
  #owned = false
  /** How many bytes are still to be dropped, and what to answer after that. */
  #swallow: { left: number; readonly request: Request } | null = null
  /** Whether the connection ends behind what was returned last. */
  #isLast = false
  #closed = false
  readonly #limits: BinaryLimits
  /** Whether the client has to log in before its requests are taken. */
  needsAuth: boolean
  /** The length of the last request without its value. */
  lineBytes = 0

  constructor(limits: BinaryLimits) {
    this.#limits = limits
    this.needsAuth = limits.needsAuth
  }

  push(chunk: Buffer): void {
    if (this.#closed) return
    const left = this.#end - this.#start
    if (left === 0) {
      this.#buffer = chunk
      this.#start = 0
      this.#end = chunk.length
      this.#owned = false
      return
    }
    if (!this.#owned || this.#end + chunk.length > this.#buffer.length) {
      this.#moveTo(Buffer.allocUnsafe(Math.max(2 * (left + chunk.length), this.#unfinishedBytes)))
    }
    chunk.copy(this.#buffer, this.#end)
    this.#end += chunk.length
  }

  /**
   * Ends the use of the last chunk; copies what is left of it.
   * @param hasRoom Whether there may be memory now for the whole unfinished request.
   */
  settle(hasRoom = true): void {
    const left = this.#end - this.#start
    if (this.#owned || left === 0) return
    this.#moveTo(Buffer.allocUnsafe(Math.max(left, hasRoom ? this.#unfinishedBytes : 0)))
  }

  #moveTo(buffer: Buffer): void {
    this.#buffer.copy(buffer, 0, this.#start, this.#end)
    this.#buffer = buffer
    this.#owned = true
    this.#end -= this.#start
    this.#start = 0
  }

  /** How many bytes of the unfinished request are here. */
  get heldBytes(): number {
    return this.#end - this.#start
  }

  /** How long the unfinished request gets if it is a long one; otherwise 0. */
  get awaitedBytes(): number {
    const bytes = this.#unfinishedBytes
    return bytes > LONG_BYTES ? bytes : 0
  }

  /**
   * How long the unfinished request gets; 0 if its header is not here, or it will not be kept: it is
   * being dropped, is longer than any that is taken, or comes from a client that has not logged in.
   */
  get #unfinishedBytes(): number {
    const isKept = !this.#swallow && !this.#closed && !this.needsAuth
    if (!isKept || this.heldBytes < HEADER_BYTES) return 0
    const bodyBytes = this.#buffer.readUInt32BE(this.#start + 8)
    const bodyBytesMax = STORE_EXTRAS_BYTES + KEY_BYTES_MAX + this.#limits.itemSizeMax
    return bodyBytes <= bodyBytesMax ? HEADER_BYTES + bodyBytes : 0
  }

  /**
   * Gives up the unfinished request, for which there is no memory. Its rest is dropped as it comes,
   * and then an error is answered.
   */
  refuse(): void {
    const left = this.#unfinishedBytes
    if (left === 0) return
    // its key may not be here, and the reply does not need it
    this.#swallow = { left, request: refusal(this.#packet(''), NO_MEMORY) }
    this.next() // drops what is here
  }

  /**
   * @returns the next request, or null until more bytes come. Nothing follows a `quit`.
   * @param setsMax Up to this many plain sets that have arrived completely are returned as one
   * request.
   */
  next(setsMax = 1): Request | null {
    while (!this.#closed) {
      if (this.#isLast) return this.close()
      if (this.#swallow) {
        const dropped = Math.min(this.#swallow.left, this.heldBytes)
        this.#start += dropped
        this.#swallow.left -= dropped
        if (this.#swallow.left > 0) return null
        const { request } = this.#swallow
        this.#swallow = null
        return request
      }
      if (this.#start === this.#end) {
        // otherwise an idle connection would keep the memory of its largest value
        this.#buffer = EMPTY
        this.#start = this.#end = 0
        return null
      }
      const sets = this.needsAuth ? null : this.#takeSets(setsMax)
      if (sets) return sets
      const head = this.#readHead()
      if (!head || 'kind' in head) return head
      return this.#take(head)
    }
    return null
  }

  /** Ends the input here. @returns the last request. */
  close(): Request {
    this.#closed = true
    return { kind: 'quit' }
  }

  /** @returns what can't be read, or null if it has not arrived. */
  #readHead(): Head | Request | null {
    const buffer = this.#buffer
    const start = this.#start
    if (buffer[start] !== REQUEST_MAGIC) return this.close()
    if (this.heldBytes < HEADER_BYTES) return null
    const keyBytes = buffer.readUInt16BE(start + 2)
    const extrasBytes = buffer[start + 4] as number
    const bodyBytes = buffer.readUInt32BE(start + 8)
    const valueBytes = bodyBytes - extrasBytes - keyBytes
    const cas = casOfWords(buffer.readUInt32BE(start + 20), buffer.readUInt32BE(start + 16))
    const at = start + HEADER_BYTES
    const isKeyHere = keyBytes <= KEY_BYTES_MAX && at + extrasBytes + keyBytes <= this.#end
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

  /** What the header that is next says about the reply. */
  #packet(key: string): Packet {
    const sentOpcode = this.#buffer[this.#start + 1] as number
    const loud = LOUD.get(sentOpcode)
    return {
      sentOpcode,
      opcode: loud ?? sentOpcode,
      isQuiet: loud !== undefined,
      opaque: this.#buffer.readInt32BE(this.#start + OPAQUE_AT),
      key,
    }
  }

  /** Answers an error, and then ends the connection. */
  #endWith(packet: Packet, status: Parameters<typeof errorPacket>[1], why: string): Request {
    this.#isLast = true
    return reply(errorPacket(packet, status, why))
  }

  #invalid(packet: Packet): Request {
    return this.#endWith(packet, STATUS.invalid, 'Invalid arguments')
  }

  /** Drops a request as it comes in and then answers this, so that the next request is found. */
  #drop({ valueBytes }: Head, request: Request): Request | null {
    this.#swallow = { left: this.lineBytes + valueBytes, request }
    return this.next()
  }

  /** Refuses to write a key that is too long in base64: log and keystore file have no room for it. */
  #dropKey(head: Head): Request | null {
    const why = 'Key too long for one with blanks or line ends'
    return this.#drop(head, reply(errorPacket(head.packet, STATUS.invalid, why)))
  }

  // ---------------------------------------------------------------- requests

  /** @returns null while the value is awaited. */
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
      case OPCODE.listMechanisms:
      case OPCODE.authenticate:
      case OPCODE.authenticateStep:
        return this.#takeLogin(head)
    }
    return this.#takeOther(head)
  }

  #done({ valueBytes }: Head, request: Request): Request {
    this.#start += this.lineBytes + valueBytes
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

  /** The exptime at this offset. It has no sign: all bits set are a Unix time, as in memcached. */
  #exptime(at: number): string {
    return String(this.#buffer.readUInt32BE(at))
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
    const number = (offset: number) => String(this.#buffer.readBigUInt64BE(at + offset))
    const isMaking = this.#buffer.readUInt32BE(at + 16) !== NO_INITIAL
    const making = isMaking ? [`vivify=${this.#exptime(at + 16)}`, `initial=${number(8)}`] : []
    const verb = packet.opcode === OPCODE.increment ? 'incr' : 'decr'
    return this.#line(head, verb, [number(0)], [...comparing(head), ...making])
  }

  #takeStore(head: Head): Request | null {
    const { packet, extrasBytes, valueBytes, cas, at } = head
    if (valueBytes > this.#limits.itemSizeMax) return this.#drop(head, refusal(packet, TOO_LARGE))
    if (!fitsCommand(packet.key)) return this.#dropKey(head)
    const valueStart = this.#start + this.lineBytes
    if (valueStart + valueBytes > this.#end) return null
    const isJoin = extrasBytes === 0
    const verb = !isJoin && cas !== 0 ? 'cas' : (STORE_VERBS[packet.opcode] as StoreVerb)
    const words = isJoin
      ? [0, 0, valueBytes, ...comparing(head)]
      : [this.#buffer.readUInt32BE(at), this.#exptime(at + FLAGS_BYTES), valueBytes]
    const value = this.#buffer.subarray(valueStart, valueStart + valueBytes)
    const command = keyCommand(verb, packet.key, verb === 'cas' ? [...words, cas] : words, value)
    return this.#done(head, { kind: 'write', command, noreply: false, packet })
  }

  /** The only way to log in is to name user and password in one message: SASL's PLAIN. */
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
    const start = this.#start + this.lineBytes
    if (start + valueBytes > this.#end) return null
    const [, user = '', password] = this.#buffer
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
   * Takes the most frequent writes together: sets that have arrived completely and compare no CAS
   * unique.
   * @returns null for any other request; then nothing was taken.
   */
  #takeSets(max: number): Request | null {
    const buffer = this.#buffer
    if (!isSet(buffer, this.#start)) return null
    const packets: Packet[] = []
    sets.clear()
    while (packets.length < max && isSet(buffer, this.#start)) {
      const end = sets.add(buffer, this.#start, this.#end, this.#limits.itemSizeMax)
      if (end === 0) break
      const sentOpcode = buffer[this.#start + 1] as number
      packets.push({
        sentOpcode,
        opcode: OPCODE.set,
        isQuiet: sentOpcode !== OPCODE.set,
        opaque: buffer.readInt32BE(this.#start + OPAQUE_AT),
        key: '',
      })
      this.#start = end
    }
    if (packets.length === 0) return null
    this.lineBytes = 0
    return { kind: 'sets', commands: sets.text, count: packets.length, packets }
  }
}

/** The set's own length is a part of its bytes: `sets.add` checks all of them. */
function isSet(buffer: Buffer, start: number): boolean {
  const opcode = buffer[start + 1]
  return opcode === OPCODE.set || opcode === QUIET_SET
}

/** How a key with several words asks for a kind of statistics: `detail on`. */
function wordsOf(key: string): string[] {
  return key.split(' ').filter((word) => word !== '')
}

/** The option of a command that does nothing if the item has another CAS unique. */
function comparing({ cas }: Head): string[] {
  return cas === 0 ? [] : [`compare=${cas}`]
}

function reply(bytes: string): Request {
  return { kind: 'answer', line: '', bytes }
}
