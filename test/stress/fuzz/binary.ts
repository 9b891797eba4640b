/**
 * Fuzzes the binary protocol decoder in process. For each input:
 * - Nothing throws, and every command is canonical.
 * - Fragmentation and set batching change neither the requests nor their expected count.
 * - The decoder holds or awaits no more than one request's bytes.
 * - After a complete input, the next request is recognised, even if one was refused midway.
 */
import { isDeepStrictEqual } from 'node:util'
import { commandsIn, isCanonical, KEY_BYTES_MAX } from '../../../src/protocol/commands/commands.ts'
import { BinaryDecoder, type BinaryLimits } from '../../../src/protocol/memcached/binary.ts'
import type { Packet } from '../../../src/protocol/memcached/binary-replies.ts'
import type { Request } from '../../../src/protocol/memcached/requests.ts'
import { longWord, requestPacket, word } from '../../support/protocol/packets.ts'
import { Dice } from '../../support/random.ts'
import { fuzzEndlessStreams, randomChunks, shrink } from './decoder.ts'
import type { Input } from './inputs.ts'
import { mutate, rawBytes } from './mutate.ts'

const REQUESTS_MAX = 6
const SETS_MAX = 64
const HEADER_BYTES = 24
/** Maximum size of a set's extras and key. */
const WORDS_BYTES_MAX = 8 + KEY_BYTES_MAX
const NOOP = requestPacket(0x0a)
const LOGIN = requestPacket(0x21, { key: 'PLAIN', value: '\0anna\0secret' })

/** @throws Error with the failing input. */
export function fuzzBinaryDecoder(
  firstSeed: number,
  count: number,
  onProgress: (done: number) => void = () => {},
): void {
  for (let done = 0; done < count; done++) {
    const seed = firstSeed + done
    const dice = new Dice(seed)
    const limits = {
      itemSizeMax: dice.pick([1_024, 1024 * 1024]),
      needsAuth: dice.chance(0.1),
    }
    const input = randomPackets(dice, limits)
    const fault = findFault(input, limits, new Dice(seed))
    if (fault !== null) {
      const isFaulty = (text: string) => findFault({ text, count: null }, limits, new Dice(seed))
      const smaller = shrink(input, isFaulty)
      throw new Error(
        `binary decoder, seed ${seed}: ${fault}\n${JSON.stringify(limits)}\n${JSON.stringify(smaller)}`,
      )
    }
    if ((done + 1) % 1_000_000 === 0) onProgress(done + 1)
  }
}

/** Endless streams: a prefix, and the text that repeats after it. */
const ENDLESS: readonly (readonly [string, string])[] = [
  ['', NOOP],
  // a set, an unknown opcode and an append, each of 1 GiB
  [withBody(requestPacket(0x01, { extras: word(0) + word(0), key: 'a' }), 2 ** 30), 'x'],
  [withBody(requestPacket(0x55), 2 ** 30), 'x'],
  [withBody(requestPacket(0x0e, { key: 'a' }), 2 ** 30), 'x'],
  ['', requestPacket(0x01, { extras: word(0) + word(0), key: 'a', value: 'x'.repeat(10_000) })],
]

/** @returns the decoder's peak memory on endless streams. @throws if it exceeds the limit. */
export function fuzzEndlessPackets(bytes: number): number {
  const limits = { itemSizeMax: 1024 * 1024, needsAuth: false }
  return fuzzEndlessStreams(bytes, ENDLESS, () => new BinaryDecoder(limits))
}

/** The packet with another length in its header. */
function withBody(packet: string, bodyBytes: number): string {
  return packet.slice(0, 8) + word(bodyBytes) + packet.slice(12)
}

/** @returns a description of the failure, or null. */
function findFault({ text, count }: Input, limits: BinaryLimits, dice: Dice): string | null {
  try {
    const bytes = Buffer.from(text, 'latin1')
    const whole = new Decoding(limits, 1)
    whole.push(bytes)
    const cut = new Decoding(limits, dice.pick([1, 2, SETS_MAX]))
    for (const chunk of randomChunks(bytes, dice)) cut.push(chunk)
    if (!isDeepStrictEqual(whole.requests, cut.requests)) {
      return `fragmented input gives ${JSON.stringify(cut.requests)}, whole ${JSON.stringify(whole.requests)}`
    }
    if (count === null) return null
    if (whole.requests.length !== count) {
      return `${count} requests became ${JSON.stringify(whole.requests)}`
    }
    const refusing = new Decoding(limits, SETS_MAX)
    for (const chunk of randomChunks(bytes, dice)) {
      refusing.push(chunk)
      if (dice.chance(0.5)) refusing.refuse()
    }
    if (refusing.requests.length !== count) {
      return `with some refused, ${count} requests became ${JSON.stringify(refusing.requests)}`
    }
    return [whole, cut, refusing].every((one) => one.isInStep())
      ? null
      : 'the next request is not recognised'
  } catch (error) {
    return error instanceof Error ? (error.stack ?? error.message) : String(error)
  }
}

/** A decoder and its output, with batched sets expanded. */
class Decoding {
  readonly requests: unknown[] = []
  readonly #decoder: BinaryDecoder
  readonly #setsMax: number
  readonly #heldMax: number

  constructor(limits: BinaryLimits, setsMax: number) {
    this.#decoder = new BinaryDecoder(limits)
    this.#setsMax = setsMax
    this.#heldMax = HEADER_BYTES + WORDS_BYTES_MAX + Math.max(limits.itemSizeMax, 16 * 1024)
  }

  push(chunk: Buffer): void {
    const decoder = this.#decoder
    decoder.push(chunk)
    for (let next = decoder.next(this.#setsMax); next; next = decoder.next(this.#setsMax)) {
      this.#take(next)
    }
    const { heldBytes, awaitedBytes } = decoder
    if (Math.max(heldBytes, awaitedBytes) > this.#heldMax && !this.#isClosed) {
      throw new Error(`holds ${heldBytes} bytes and awaits ${awaitedBytes}`)
    }
    decoder.settle()
  }

  refuse(): void {
    if (this.#decoder.heldBytes > 0) this.#decoder.refuse()
  }

  /** Whether the next request is recognised. */
  isInStep(): boolean {
    const count = this.requests.length
    this.push(Buffer.from(NOOP, 'latin1'))
    return this.requests.length === count + 1 && !this.#isClosed
  }

  get #isClosed(): boolean {
    return (this.requests.at(-1) as Request | undefined)?.kind === 'quit'
  }

  #take(request: Request): void {
    if (request.kind === 'sets') {
      const commands = commandsIn(request.commands)
      if (commands.length !== request.count)
        throw new Error(`${commands.length} sets, not ${request.count}`)
      for (const [at, command] of commands.entries()) {
        this.#add(command, request.packets?.[at])
      }
    } else if (request.kind === 'write') this.#add(request.command, request.packet)
    else {
      if (request.kind === 'auth') this.#decoder.needsAuth = false
      this.requests.push(request)
    }
  }

  #add(command: Buffer, packet: Packet | undefined): void {
    if (!isCanonical(command)) {
      throw new Error(`not canonical: ${JSON.stringify(command.toString('latin1'))}`)
    }
    this.requests.push({ command: command.toString('latin1'), packet: { ...packet, key: '' } })
  }
}

/** Valid requests, mutated requests or raw bytes. */
export function randomPackets(dice: Dice, { needsAuth, itemSizeMax }: BinaryLimits): Input {
  if (dice.chance(0.02)) return { text: rawBytes(dice), count: null }
  const count = dice.integer(1, REQUESTS_MAX)
  const requests = Array.from({ length: count }, () => randomPacket(dice, itemSizeMax))
  if (needsAuth && dice.chance(0.9)) requests.unshift(LOGIN)
  const text = requests.join('')
  if (dice.chance(0.3)) return { text: mutate(text, dice), count: null }
  if (dice.chance(0.4)) return { text: withWrongField(text, requests, dice), count: null }
  const isInStep = !needsAuth || requests[0] === LOGIN
  return { text, count: isInStep ? requests.length : null }
}

/** Changes one byte of one header: most faults are there. */
function withWrongField(text: string, requests: readonly string[], dice: Dice): string {
  const before = requests.slice(0, dice.integer(0, requests.length - 1)).join('').length
  const at = before + dice.integer(0, HEADER_BYTES - 1)
  const byte = dice.pick([0, 1, 2, 4, 8, 20, 0x7f, 0x80, 0xff, dice.integer(0, 255)])
  return text.slice(0, at) + String.fromCharCode(byte) + text.slice(at + 1)
}

const OPCODES = {
  bare: [0x0a, 0x0b],
  key: [0x00, 0x09, 0x0c, 0x0d, 0x04, 0x14],
  store: [0x01, 0x01, 0x11, 0x11, 0x11, 0x02, 0x12, 0x03, 0x13],
  join: [0x0e, 0x0f, 0x19, 0x1a],
  sum: [0x05, 0x06, 0x15, 0x16],
  touch: [0x1c, 0x1d, 0x1e, 0x23, 0x24],
} as const

/** A complete request that does not close the connection. */
function randomPacket(dice: Dice, itemSizeMax: number): string {
  const kind = dice.weighted([
    [6, 'store'],
    [3, 'key'],
    [2, 'join'],
    [2, 'sum'],
    [2, 'touch'],
    [1, 'bare'],
    [1, 'flush'],
    [1, 'stat'],
    [1, 'unknown'],
  ] as const)
  const number = () => dice.pick([0, 0, 1, 60, 2 ** 31, 2 ** 32 - 1, dice.integer(0, 2 ** 32 - 1)])
  const long = () => (BigInt(number()) << 32n) | BigInt(number())
  const fields = {
    key: randomKey(dice),
    opaque: number(),
    cas: dice.chance(0.2) ? long() : 0,
  }
  switch (kind) {
    case 'store': {
      const value = randomValue(dice, itemSizeMax)
      const extras = word(number()) + word(number())
      return requestPacket(dice.pick(OPCODES.store), { ...fields, extras, value })
    }
    case 'join':
      return requestPacket(dice.pick(OPCODES.join), {
        ...fields,
        value: randomValue(dice, itemSizeMax),
      })
    case 'sum': {
      const extras = longWord(long()) + longWord(long()) + word(number())
      return requestPacket(dice.pick(OPCODES.sum), { ...fields, extras })
    }
    case 'touch':
      return requestPacket(dice.pick(OPCODES.touch), { ...fields, extras: word(number()) })
    case 'key':
      return requestPacket(dice.pick(OPCODES.key), fields)
    case 'flush':
      return requestPacket(dice.pick([0x08, 0x18]), { extras: dice.pick(['', word(number())]) })
    case 'stat':
      return requestPacket(0x10, { key: dice.pick(['', 'settings', 'detail on', ' ']) })
    case 'unknown':
      return requestPacket(dice.pick([0x1b, 0x1f, 0x30, 0x55, 0xff]), {
        ...fields,
        extras: 'x'.repeat(dice.integer(0, 30)),
        value: randomValue(dice, itemSizeMax),
      })
    case 'bare':
      return requestPacket(dice.pick(OPCODES.bare), { opaque: fields.opaque })
  }
}

/** Includes bytes that the text protocol forbids, and maximum-length keys. */
function randomKey(dice: Dice): string {
  const length = dice.pick([1, 1, 2, 5, 20, 185, 186, 187, KEY_BYTES_MAX])
  const key = 'k'.repeat(length - 1)
  const odd = dice.pick(['a', 'b', 'c', ' ', '\n', '\r', '\0', '\x80', '\xff'])
  return dice.chance(0.5) ? odd + key : key + odd
}

function randomValue(dice: Dice, itemSizeMax: number): string {
  if (dice.chance(0.7)) return dice.pick(['', 'x', '17', '\r\n', NOOP, 'set a 0 0 1\r\nx\r\n'])
  if (dice.chance(0.001)) return 'x'.repeat(itemSizeMax + dice.integer(-1, 1))
  const length = dice.pick([127, 128, 129, 1_023, 1_024, 1_025, 1_500])
  return 'x'.repeat(length)
}
