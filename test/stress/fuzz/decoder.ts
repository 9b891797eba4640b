/**
 * Fuzzes the text protocol decoder in process. For each input:
 * - Nothing throws, and fragmentation changes neither the requests nor their expected count.
 * - The next request is recognised, unless the connection closes or a data block is pending.
 * Endless streams use no more memory than one request may.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Request } from '../../../src/protocol/memcached/requests.ts'
import { RequestDecoder } from '../../../src/protocol/memcached/text.ts'
import { Dice } from '../../support/random.ts'
import { type Input, randomInput } from './inputs.ts'
import { LINE_BYTES_MAX } from './request.ts'

const SENTINEL = 'version\r\n'
/** The longest block that a three-digit length can announce. */
const PENDING_BYTES_MAX = 999 + 2

/** @throws Error with the failing input. */
export function fuzzDecoder(
  firstSeed: number,
  count: number,
  onProgress: (done: number) => void = () => {},
): void {
  for (let done = 0; done < count; done++) {
    const seed = firstSeed + done
    const dice = new Dice(seed)
    const input = randomInput(dice)
    const fault = findFault(input, dice)
    if (fault !== null) {
      const smaller = shrink(input, (text) => findFault({ text, count: null }, new Dice(seed)))
      throw new Error(`decoder, seed ${seed}: ${fault}\n${JSON.stringify(smaller)}`)
    }
    if ((done + 1) % 1_000_000 === 0) onProgress(done + 1)
  }
}

/** @returns a description of the failure, or null. */
export function findFault({ text, count }: Input, dice: Dice): string | null {
  try {
    const whole = new Decoding()
    whole.push(Buffer.from(text, 'latin1'))
    const cut = new Decoding()
    for (const chunk of randomChunks(Buffer.from(text, 'latin1'), dice)) cut.push(chunk)
    // The line limit applies only to incomplete lines, so fragmentation matters for long ones.
    const mustEqual = count !== null || !hasLongLine(text)
    if (mustEqual && !isDeepStrictEqual(whole.requests, cut.requests)) {
      return `fragmented input gives ${JSON.stringify(cut.requests)}, whole ${JSON.stringify(whole.requests)}`
    }
    if (count !== null && whole.requests.length !== count) {
      return `${count} requests became ${JSON.stringify(whole.requests)}`
    }
    return whole.isInStepAfter(text, count !== null) ? null : 'the next request is not recognised'
  } catch (error) {
    return error instanceof Error ? (error.stack ?? error.message) : String(error)
  }
}

function hasLongLine(text: string): boolean {
  if (text.length < LINE_BYTES_MAX) return false
  return text.split('\n').some((line) => line.length >= LINE_BYTES_MAX)
}

class Decoding {
  readonly requests: Request[] = []
  readonly #decoder = new RequestDecoder()

  push(chunk: Buffer): void {
    this.#decoder.push(chunk)
    for (let next = this.#decoder.next(); next; next = this.#decoder.next()) {
      // Input that starts with the binary magic byte belongs to the other decoder (binary.ts).
      this.requests.push(next.kind === 'binary' ? { kind: 'quit' } : next)
    }
  }

  isInStepAfter(text: string, isSure: boolean): boolean {
    const count = this.requests.length
    this.push(Buffer.from(isSure ? SENTINEL : `\r\n${SENTINEL}`))
    const isRecognised = this.requests.length > count && isVersion(this.requests.at(-1))
    if (isRecognised || isSure) return isRecognised
    const isClosed = this.requests.at(-1)?.kind === 'quit'
    if (isClosed || /\d{4}/.test(text)) return true
    this.push(Buffer.from(SENTINEL.repeat(PENDING_BYTES_MAX / 8)))
    const last = this.requests.at(-1)
    return isVersion(last) || last?.kind === 'quit'
  }
}

function isVersion(request: Request | undefined): boolean {
  return request?.kind === 'answer' && request.line.startsWith('VERSION ')
}

export function randomChunks(bytes: Buffer, dice: Dice): Buffer[] {
  if (bytes.length <= 200 && dice.chance(0.1)) return [...bytes].map((byte) => Buffer.of(byte))
  const count = dice.integer(1, 4)
  const cuts = Array.from({ length: count }, () => dice.integer(0, bytes.length))
  const offsets = [0, ...cuts.sort((a, b) => a - b), bytes.length]
  return offsets.slice(1).map((end, at) => Buffer.from(bytes.subarray(offsets[at], end)))
}

/** The shortest text found that still fails. */
export function shrink({ text }: Input, find: (text: string) => string | null): string {
  let best = text
  for (let size = best.length >> 1; size >= 1; size >>= 1) {
    for (let at = 0; at < best.length;) {
      const smaller = best.slice(0, at) + best.slice(at + size)
      if (find(smaller) !== null) best = smaller
      else at += size
    }
  }
  return best
}

const CHUNK_BYTES = 64 * 1024
/** A maximum get line and a maximum value, plus headroom for buffer growth. */
const HELD_BYTES_MAX = 32 * 1024 * 1024

/** Endless streams: a prefix, and the text that repeats after it. */
const ENDLESS: readonly (readonly [string, string])[] = [
  ['', 'x'],
  ['', ' '],
  ['', 'get a\r\n'],
  ['get', ' a'],
  ['get ', ' '],
  ['mg a', ' v'],
  ['set a 0 0 2147483645\r\n', 'x'],
  ['ms a 2147483645\r\n', 'x'],
  ['', 'set a 0 0 100000\r\n'],
]

/** @returns the decoder's peak memory on endless streams. @throws if it exceeds the limit. */
export function fuzzEndlessStreams(
  bytes: number,
  streams = ENDLESS,
  createDecoder: () => Pick<RequestDecoder, 'push' | 'next'> = () => new RequestDecoder(),
): number {
  let most = 0
  for (const [begin, more] of streams) {
    const before = process.memoryUsage().arrayBuffers
    const decoder = createDecoder()
    decoder.push(Buffer.from(begin, 'latin1'))
    const chunk = Buffer.from(more.repeat(CHUNK_BYTES / more.length), 'latin1')
    for (let sent = 0; sent < bytes; sent += chunk.length) {
      decoder.push(Buffer.from(chunk))
      while (decoder.next());
      if ((sent / chunk.length) % 16 !== 0) continue
      globalThis.gc?.()
      const held = process.memoryUsage().arrayBuffers - before
      most = Math.max(most, held)
      if (held > HELD_BYTES_MAX) throw new Error(`${held} bytes held of: ${begin}${more}...`)
    }
  }
  return most
}
