/**
 * A client with private keys that sends long text or binary pipelines of all commands. It checks
 * each reply against model.ts, extended with time: an item must vanish when it expires or is
 * flushed, and not before. A key is abandoned after an unknown outcome.
 */

import { BinaryCodec } from '../codecs/binary-codec.ts'
import { describe, describeReply } from '../codecs/requests.ts'
import { type Answer, type Codec, TextCodec } from '../codecs/text-codec.ts'
import { Host } from '../environment/host.ts'
import { EMPTY, isSame, type Operation, type State, step } from '../linearizability/model.ts'
import type { HistoryEntry } from '../linearizability/search.ts'
import { type Flush, Line, type ReshardingState } from './resharding-state.ts'
import { Workload } from './workload.ts'

/** Items may expire this early: log time is that of the previous entry, in whole seconds. */
const EARLY_MS = 1_100

export interface PrivateKeysOptions {
  readonly keyCount: number
  /** Maximum requests per burst. */
  readonly burstMax: number
  readonly valueBytesMax: number
  /** Maximum pause between bursts. */
  readonly restMs: number
  /** Probability that a burst contains a `flush_all`. */
  readonly flushChance: number
}

/** A possible state of a key, and the interval in which it expires. */
interface Possible {
  readonly state: State
  readonly endMs: readonly [early: number, late: number]
}

interface Key {
  possible: readonly Possible[]
  /** The request that was answered last. */
  last: HistoryEntry | null
}

interface Request {
  readonly entries: readonly HistoryEntry[]
  readonly flush: Flush | null
}

const NEVER = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY] as const

export class PrivateKeysClient {
  readonly #shared: ReshardingState
  readonly #name: string
  readonly #options: PrivateKeysOptions
  readonly #io
  readonly #workload: Workload
  readonly #keys = new Map<string, Key>()
  /** Its own flushes, which are ordered before its later requests even while unanswered. */
  readonly #ordered = new Set<Flush>()
  #madeCount = 0
  #line: Line | null = null
  #codec: Codec = new TextCodec()
  #waiting: Request[] = []

  constructor(shared: ReshardingState, name: string, options: PrivateKeysOptions) {
    const { world, network } = shared.cluster
    this.#shared = shared
    this.#name = name
    this.#options = options
    this.#io = new Host(world, network, name).boot()
    this.#workload = new Workload(world.random, name, 'all', false)
    this.#burst()
  }

  /** The oldest request without a reply. */
  get waitsFor(): string | null {
    const [entry] = this.#waiting[0]?.entries ?? []
    return entry ? `${this.#where}: ${short(describe(entry))} of ${entry.startMs.toFixed()}` : null
  }

  get #where(): string {
    return `${this.#name} at ${this.#line?.server}, ${this.#codec.name}`
  }

  readAll(): void {
    this.#send(() => [...this.#keys.keys()].map((key) => this.#ask([key], { kind: 'gets' })))
  }

  close(): void {
    this.#line?.close()
    this.#line = null
  }

  #rest(): void {
    const { world } = this.#shared.cluster
    world.after(world.between(0, this.#options.restMs), () => this.#burst())
  }

  #burst(): void {
    const { cluster, isStopped } = this.#shared
    if (isStopped) return
    const { world } = cluster
    const { keyCount, burstMax, flushChance } = this.#options
    while (this.#keys.size < keyCount) {
      const key = `${world.chance(0.3) ? 'n' : 'k'}-${this.#name}-${this.#madeCount++}`
      this.#keys.set(key, { possible: [{ state: EMPTY, endMs: NEVER }], last: null })
    }
    if (world.chance(0.02)) this.close()
    const keys = [...this.#keys.keys()]
    const count = world.integer(1, burstMax)
    const flushAt = world.chance(flushChance) ? world.integer(0, count - 1) : -1
    this.#send(() => {
      return Array.from({ length: count }, (_, at) => {
        if (at !== flushAt) return this.#askAny(keys)
        return this.#ask(['*'], { kind: 'flush_all', delay: world.pick([0, 0, 2, 5]) })
      })
    })
  }

  #send(requests: () => readonly string[]): void {
    const { world } = this.#shared.cluster
    this.#line ??= this.#connect()
    const { stream } = this.#line
    stream.write(requests().join('') + this.#codec.end())
    if (!world.chance(0.1)) return
    stream.pause()
    world.after(world.between(0, 500), () => stream.resume())
  }

  #connect(): Line {
    const shared = this.#shared
    const { world } = shared.cluster
    const isBinary = world.chance(0.3)
    const codec = isBinary
      ? new BinaryCodec(world.random, (what) => shared.say(what))
      : new TextCodec()
    this.#codec = codec
    const onData = (chunk: Buffer) => {
      codec.push(chunk)
      for (let answer = codec.next(); answer; answer = codec.next()) this.#take(answer)
    }
    return new Line(shared.cluster, this.#io, onData, () => {
      shared.failed(`${this.#where}: the connection is lost`)
      this.#line = null
      if (this.#waiting.length > 0) this.#rest()
      for (const request of this.#waiting.splice(0)) this.#giveUp(request)
    })
  }

  #askAny(keys: readonly string[]): string {
    const { world } = this.#shared.cluster
    const key = world.pick(keys)
    const operation = this.#workload.draw(key)
    if (operation.kind === 'flush_all' || !this.#codec.has(operation)) return this.#askAny(keys)
    if (operation.kind === 'set' && key.startsWith('k')) {
      const value = operation.value.padEnd(this.#options.valueBytesMax * world.random() ** 8, '.')
      return this.#ask([key], { ...operation, value })
    }
    const takesMany = this.#codec.takesMany && /^(get|gat)s?$/.test(operation.kind)
    const count = takesMany && world.chance(0.1) ? world.integer(1, 30) : 0
    const more = Array.from({ length: count }, () => world.pick(keys))
    return this.#ask([...new Set([key, ...more])], operation)
  }

  #ask(keys: readonly string[], operation: Operation): string {
    const { nowMs: startMs } = this.#shared.cluster.world
    const [client, endMs] = [this.#name, Number.POSITIVE_INFINITY]
    const entries = keys.map((key) => ({
      key,
      client,
      operation,
      reply: undefined,
      startMs,
      endMs,
    }))
    const flush = operation.kind === 'flush_all' ? this.#beginFlush(operation.delay) : null
    this.#waiting.push({ entries, flush })
    return this.#codec.ask(keys, operation)
  }

  #beginFlush(delayS: number): Flush {
    const { flushes, cluster } = this.#shared
    const { nowMs } = cluster.world
    const fromMs = nowMs + Math.max(0, 1_000 * delayS - EARLY_MS)
    const flush = { fromMs, untilMs: Number.POSITIVE_INFINITY, isCertain: false }
    for (const other of flushes) if (other.untilMs >= nowMs) other.isCertain = false
    flushes.push(flush)
    if (delayS === 0) this.#ordered.add(flush)
    return flush
  }

  #take(answer: Answer): void {
    const shared = this.#shared
    const request = this.#waiting.shift()
    const [first] = request?.entries ?? []
    if (!request || !first) return shared.say(`${this.#where}: not asked: ${short(answer.heard)}`)
    const { world } = shared.cluster
    const outcome = answer.settle(request.entries, world.nowMs)
    const told = () => `${this.#where}: ${short(describe(first))} -> ${short(answer.heard)}`
    world.trace(this.#name, told)
    shared.replyCount++
    if (outcome === 'surprise') shared.say(told())
    else if (outcome !== 'answered') shared.failed(told())
    else if (request.flush) this.#flushed(request.flush, first)
    else for (const entry of request.entries) this.#judge(entry)
    if (outcome === 'unknown') this.#giveUp(request)
    if (outcome === 'refused' && request.flush) request.flush.untilMs = 0
    if (this.#waiting.length === 0) this.#rest()
  }

  #giveUp({ entries, flush }: Request): void {
    for (const { key, operation } of entries) {
      if (!operation.kind.startsWith('get')) this.#keys.delete(key)
    }
    if (flush) this.#ordered.delete(flush)
  }

  #flushed(flush: Flush, { operation, endMs }: HistoryEntry): void {
    const { flushes, lateMs } = this.#shared
    const delayS = operation.kind === 'flush_all' ? operation.delay : 0
    flush.untilMs = delayS === 0 ? endMs : endMs + 1_000 * delayS + lateMs
    const isAlone = flushes.every(
      (other) => other === flush || other.untilMs < flush.fromMs - 5_000,
    )
    flush.isCertain = delayS === 0 || isAlone
    if (delayS > 0) return
    for (const key of this.#keys.values()) key.possible = key.possible.map(gone)
  }

  #judge(entry: HistoryEntry): void {
    const key = this.#keys.get(entry.key)
    if (!key) return
    const before = this.#possibleAt(entry, key)
    key.possible = distinct(before.flatMap((each) => this.#after(each, entry) ?? []))
    if (entry.reply?.unique) this.#workload.saw(entry.key, entry.reply.unique)
    if (key.possible.length === 0) {
      const had = before.map(({ state, endMs }) => `${JSON.stringify(state)} until ${endMs}`)
      const last = key.last && `${told(key.last)} at ${key.last.endMs.toFixed()}`
      const flushes = JSON.stringify(this.#shared.flushesSince(key.last?.startMs ?? 0))
      this.#shared.say(
        `${this.#where}: ${told(entry)}; it had ${had.map(short).join(' or ')}, after ${last}; flushes: ${flushes}`,
      )
      this.#keys.delete(entry.key)
    }
    key.last = entry
  }

  /** The key's possible states when this request takes effect. */
  #possibleAt({ startMs, endMs }: HistoryEntry, { possible, last }: Key): Possible[] {
    const flushes = this.#shared
      .flushesSince(last?.startMs ?? 0)
      .filter((flush) => !this.#ordered.has(flush))
    const isFlushed = flushes.some(({ isCertain, fromMs, untilMs }) => {
      return isCertain && fromMs > (last?.endMs ?? 0) && untilMs < startMs
    })
    return possible.flatMap((each) => {
      const [earlyMs, lateMs] = each.endMs
      if (isFlushed || lateMs < startMs) return [gone(each)]
      return flushes.length > 0 || earlyMs <= endMs ? [each, gone(each)] : [each]
    })
  }

  /** @returns null if the reply is impossible in that state. */
  #after(before: Possible, { operation, reply, startMs, endMs }: HistoryEntry): Possible | null {
    const state = step(before.state, operation, reply)
    if (!state?.item?.isMortal) return state ? { state, endMs: NEVER } : null
    // To see whether the operation sets an expiry, apply it to an item without one.
    const { item } = before.state
    const lasting = { ...before.state, item: item && { ...item, isMortal: false } }
    if (!step(lasting, operation, undefined)?.item?.isMortal) return { ...before, state }
    const { exptime, vivify } = operation as { exptime?: number; vivify?: number }
    const ms = 1_000 * (exptime ?? vivify ?? 0)
    return { state, endMs: [startMs + ms - EARLY_MS, endMs + ms + this.#shared.lateMs] }
  }
}

function gone({ state }: Possible): Possible {
  return { state: { ...state, item: null }, endMs: NEVER }
}

function distinct(all: readonly Possible[]): Possible[] {
  return all.filter(({ state, endMs }, at) => {
    return all.findIndex((other) => isSame(other.state, state) && other.endMs === endMs) === at
  })
}

function told(entry: HistoryEntry): string {
  const reply = short(describeReply(entry.reply))
  return `${short(describe(entry))} of ${entry.startMs.toFixed()} -> ${reply}`
}

function short(text: string): string {
  return text.replace(/\.{4,}/g, '…').slice(0, 200)
}
