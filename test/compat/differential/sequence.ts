/**
 * A seeded random sequence of one client's requests, in batches.
 *
 * Each batch is pipelined and fragmented at random. The next batch waits for the replies, so that
 * it can use their CAS uniques. After a batch that `ends`, the connection is closed.
 */
import { hasLongWord, hasUnique, isLong, type Request, wordsOf } from '../../stress/fuzz/request.ts'
import { randomRequest } from '../../stress/fuzz/requests.ts'
import type { Features } from '../../stress/fuzz/words.ts'
import { Dice } from '../../support/random.ts'
import { isPacket, type Message } from './message.ts'
import { is, type Packet } from './packet.ts'
import { randomPacket } from './packets.ts'

const REQUESTS_MIN = 5
const REQUESTS_MAX = 30
const BATCH_MAX = 10
/** Every nth sequence is a deep pipeline of well-formed requests. */
const DEEP_EVERY = 10
const DEEP_REQUESTS = { min: 60, max: 200 } as const
const DEEP_BATCH_MAX = 100
/** Probability of switching protocols before a request. */
const SWITCH_CHANCE = 0.3

export interface Batch {
  /** All in the same protocol. */
  readonly requests: readonly Message[]
  /** Fragment boundaries, as fractions of the batch's length. */
  readonly cuts: readonly number[]
  readonly ends: boolean
}

export interface Sequence {
  readonly batches: readonly Batch[]
  /** The sequence flushes the server, so no other may run concurrently. */
  readonly isAlone: boolean
}

/** Whether to exclude a request because, after `before`, it shows a known difference. */
export type IsExcused = (request: Message, before: readonly Message[]) => boolean

/** `binary`: half of the sequences also use a connection that speaks text, for the same keys. */
export type Protocol = 'text' | 'binary'

export function randomSequence(
  seed: number,
  isExcused: IsExcused,
  protocol: Protocol = 'text',
): Sequence {
  const dice = new Dice(seed)
  const isDeep = seed % DEEP_EVERY === 0
  // Arithmetic may not follow a read in one batch, and a flush would make the sequence run alone.
  const deep = { arithmetic: false, big: false, flush: false, malformedPercent: 0 }
  const taste = { ...randomTaste(dice), ...(isDeep && deep) }
  const requests: Message[] = []
  const count = isDeep
    ? dice.integer(DEEP_REQUESTS.min, DEEP_REQUESTS.max)
    : dice.integer(REQUESTS_MIN, REQUESTS_MAX)
  const isMixed = protocol === 'binary' && !isDeep && dice.chance(0.5)
  let speaks = protocol
  while (requests.length < count) {
    if (isMixed && dice.chance(SWITCH_CHANCE)) speaks = speaks === 'text' ? 'binary' : 'text'
    const request = speaks === 'text' ? randomRequest(dice, taste) : randomPacket(dice, taste)
    if (isDeep && !isOverlapping(request, dice)) continue
    if (!isExcused(request, requests) && !isAmbiguousFlush(request)) requests.push(request)
  }
  return { batches: inBatches(requests, dice, isDeep), isAlone: taste.flush }
}

/**
 * Arithmetic and item state bits never share a sequence: whether memcached's incr keeps the bits
 * depends on whether earlier replies are still being sent.
 */
function randomTaste(dice: Dice): Features {
  const arithmetic = dice.chance(0.5)
  return {
    arithmetic,
    marks: !arithmetic,
    big: dice.chance(0.005),
    flush: dice.chance(0.02),
    malformedPercent: dice.pick([0, 5, 15, 40]),
  }
}

function inBatches(requests: readonly Message[], dice: Dice, isDeep: boolean): Batch[] {
  const batches: Batch[] = []
  let batch: Message[] = []
  let wanted = 0
  const finish = () => {
    if (batch.length > 0) batches.push(toBatch(batch, dice))
    batch = []
    wanted = dice.integer(1, isDeep ? DEEP_BATCH_MAX : dice.pick([1, 3, BATCH_MAX]))
  }
  for (const request of requests) {
    if (batch.length >= wanted || !mayFollow(batch, request)) finish()
    batch.push(request)
    if (request.framing === 'closes') finish()
  }
  finish()
  return batches
}

/** Prefers the requests that a server overlaps: writes, and reads that change nothing. */
function isOverlapping(request: Message, dice: Dice): boolean {
  if (request.framing !== 'tight') return false
  const isUsual = isPacket(request)
    ? is(request, 'get', 'getk', 'getq', 'getkq', 'set', 'setq', 'add', 'append', 'delete')
    : /^(?:gets?|set|add|cas|append|delete|ms|md|mg(?!.* [TNR])) /s.test(request.line)
  return isUsual || dice.chance(0.1)
}

/** It must be clear whether a flush_all is executed; see `REMOVE_ALL_KEYS`. */
function isAmbiguousFlush(request: Message): boolean {
  return !isPacket(request) && isFlush(request) && request.framing !== 'tight'
}

const isFlush = (request: Request) => wordsOf(request)[0] === 'flush_all'
const isLoose = ({ framing }: Request) => framing === 'loose'
const isArithmetic = (request: Request) => /^(?:incr|decr|ma) /.test(request.line)
const isRead = (request: Request) => /^(?:gets?|gats?|mg) /.test(request.line)
const isPacketArithmetic = (request: Packet) =>
  is(request, 'increment', 'decrement', 'incrementq', 'decrementq')
const isPacketRead = (request: Packet) =>
  is(request, 'get', 'getk', 'getq', 'getkq', 'touch', 'gat', 'gatk', 'gatq', 'gatkq')

/**
 * Rules for sharing a batch:
 * - A request that closes the connection is sent alone, so that it arrives complete.
 * - A loose request may consume later bytes, so those must not matter.
 * - memcached pads a shortened incr result, unless a reply with the old value is being sent.
 * - On a get of an overlong key, memcached drops earlier unsent replies.
 * - After an ms with a bad block, memcached gives the next item an older CAS unique.
 */
function mayFollow(batch: readonly Message[], request: Message): boolean {
  const packets = batch.filter(isPacket)
  const lines = batch.filter((one): one is Request => !isPacket(one))
  if (!isPacket(request)) return packets.length === 0 && mayLineFollow(lines, request)
  if (lines.length > 0) return false
  if (request.framing === 'closes') return batch.length === 0
  return !(isPacketArithmetic(request) && packets.some(isPacketRead))
}

function mayLineFollow(batch: readonly Request[], request: Request): boolean {
  if (request.framing === 'closes' || hasLongWord(request)) return batch.length === 0
  if (batch.some((one) => isLoose(one) && one.line.startsWith('ms'))) return false
  const together = [...batch, request]
  const isDelicate = (one: Request) => hasUnique(one) || isFlush(one) || isLong(one)
  if (together.some(isLoose) && together.some(isDelicate)) return false
  return !(isArithmetic(request) && batch.some(isRead))
}

export function toBatch(requests: readonly Message[], dice: Dice | null): Batch {
  const closes = requests.some(({ framing }) => framing === 'closes')
  const count = closes || !dice ? 0 : dice.pick([0, 0, 1, 3])
  const cuts = Array.from({ length: count }, () => (dice?.integer(1, 999) ?? 0) / 1_000)
  return {
    requests,
    cuts: cuts.sort((a, b) => a - b),
    ends: requests.some(({ framing }) => framing !== 'tight'),
  }
}
