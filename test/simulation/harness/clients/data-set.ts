/**
 * A constant data set for migrations to move. One client stores it, again after each `flush_all`.
 * Others list all keys or get many at once, and may take seconds to read the reply.
 */

import { ReplyReader } from '../codecs/replies.ts'
import { Host } from '../environment/host.ts'
import { Line, type ReshardingState } from './resharding-state.ts'

const STORED_AT_ONCE_BYTES = 100_000
/** A listing reflects each server's applied state, which may lag by this much. */
const APPLIED_MS = 2_000

export interface DataSetOptions {
  readonly keyCount: number
  readonly valueBytesMax: number
}

/** A client with one request in flight at a time. */
class Asker {
  readonly #shared: ReshardingState
  readonly #name: string
  readonly #io
  #line: Line | null = null
  #chunks: string[] = []
  #asked: { readonly text: string; readonly done: (reply: string | null) => void } | null = null

  constructor(shared: ReshardingState, name: string) {
    const { world, network } = shared.cluster
    this.#shared = shared
    this.#name = name
    this.#io = new Host(world, network, name).boot()
  }

  get where(): string {
    return `${this.#name} at ${this.#line?.server}`
  }

  get waitsFor(): string | null {
    return this.#asked && `${this.where}: ${this.#asked.text.slice(0, 50)}`
  }

  /** @param done Gets null if the connection is lost. */
  ask(text: string, done: (reply: string | null) => void, idleMs = 0): void {
    const { cluster } = this.#shared
    const onData = (chunk: Buffer) => {
      this.#chunks.push(chunk.toString('latin1'))
      const isWhole = this.#chunks.slice(-4).join('').endsWith('MN\r\n')
      if (isWhole) this.#end(this.#chunks.join('').slice(0, -4))
    }
    this.#line ??= new Line(cluster, this.#io, onData, () => {
      this.#shared.failed(`${this.where}: the connection is lost`)
      this.#line = null
      this.#end(null)
    })
    const { stream } = this.#line
    this.#asked = { text, done }
    stream.write(`${text}mn\r\n`)
    if (idleMs === 0) return
    stream.pause()
    cluster.world.after(idleMs, () => stream.resume())
  }

  #end(reply: string | null): void {
    const asked = this.#asked
    this.#asked = null
    this.#chunks = []
    const error = reply && /SERVER_ERROR.*/.exec(reply)
    if (error) this.#shared.failed(`${this.where}: ${asked?.text.slice(0, 20)} -> ${error}`)
    asked?.done(error ? null : reply)
  }

  close(): void {
    this.#line?.close()
    this.#line = null
  }
}

export class DataSet {
  readonly #shared: ReshardingState
  readonly #areRestarts: boolean
  readonly #values = new Map<string, string>()
  readonly #keys: readonly string[]
  readonly #askers: readonly Asker[]
  /** When the first key was sent and the last was stored. */
  #storedMs: readonly [from: number, until: number] | null = null

  constructor(
    shared: ReshardingState,
    { keyCount, valueBytesMax }: DataSetOptions,
    areRestarts: boolean,
  ) {
    const { world } = shared.cluster
    this.#shared = shared
    this.#areRestarts = areRestarts
    for (let at = 0; at < keyCount; at++) {
      // Long keys make the listing overflow the connection's buffer.
      const key = `stock-${at}-`.padEnd(240, 'k')
      this.#values.set(key, `${at}`.padEnd(valueBytesMax * world.random() ** 2, '.'))
    }
    this.#keys = [...this.#values.keys()]
    const [storer, lister, getter] = ['store', 'list', 'get'].map((name) => new Asker(shared, name))
    this.#askers = [storer, lister, getter] as Asker[]
    this.#store(storer as Asker, 0, world.nowMs)
    this.#repeat(lister as Asker, (...all) => this.#list(...all))
    this.#repeat(getter as Asker, (...all) => this.#get(...all))
  }

  get isStored(): boolean {
    return this.#isThereSince(this.#shared.cluster.world.nowMs)
  }

  get waitsFor(): string | null {
    return this.#askers.find(({ waitsFor }) => waitsFor)?.waitsFor ?? null
  }

  /** The items that must exist. */
  get items(): ReadonlyMap<string, string> {
    return this.isStored ? this.#values : new Map()
  }

  close(): void {
    for (const asker of this.#askers) asker.close()
  }

  #isThereSince(sinceMs: number): boolean {
    if (!this.#storedMs) return false
    const [fromMs, untilMs] = this.#storedMs
    return untilMs <= sinceMs && this.#shared.flushesSince(fromMs).length === 0
  }

  #store(asker: Asker, start: number, fromMs: number): void {
    const shared = this.#shared
    const { world } = shared.cluster
    if (shared.isStopped) return
    let [end, sets] = [start, '']
    for (; end < this.#keys.length && sets.length < STORED_AT_ONCE_BYTES; end++) {
      const key = this.#keys[end] as string
      const value = this.#values.get(key) as string
      sets += `set ${key} 0 0 ${value.length}\r\n${value}\r\n`
    }
    if (sets !== '') {
      return asker.ask(sets, (reply) => {
        const [next, ms] = reply === null ? [start, 1_000] : [end, 0]
        world.after(ms, () => this.#store(asker, next, fromMs))
      })
    }
    this.#storedMs = [fromMs, world.nowMs]
    const look = () => {
      const isDue = !this.isStored && shared.flushesSince(world.nowMs).length === 0
      if (isDue) this.#store(asker, 0, world.nowMs)
      else if (!shared.isStopped) world.after(1_000, look)
    }
    look()
  }

  #repeat(asker: Asker, ask: (asker: Asker, idleMs: number, done: () => void) => void): void {
    const { world } = this.#shared.cluster
    world.after(world.between(0, 2_000), () => {
      if (this.#shared.isStopped) return
      if (world.chance(0.3)) asker.close()
      const idleMs = world.chance(0.5) ? world.between(0, 6_000) : 0
      ask(asker, idleMs, () => this.#repeat(asker, ask))
    })
  }

  #list(asker: Asker, idleMs: number, done: () => void): void {
    const shared = this.#shared
    const { nowMs: startMs } = shared.cluster.world
    const judge = (reply: string | null) => {
      done()
      if (reply === null) return
      const say = (what: string) => shared.say(`${asker.where}, of ${startMs.toFixed()}: ${what}`)
      const listed = reply.match(/(?<=^key=)\S+/gm) ?? []
      const keys = new Set(listed)
      if (keys.size < listed.length) say(`${listed.length - keys.size} keys are listed twice`)
      if (!this.#isThereSince(startMs - APPLIED_MS)) return
      const { length } = this.#keys.filter((key) => !keys.has(key))
      if (length > 0) say(`${length} of ${this.#keys.length} keys are not listed`)
    }
    // A restarted server may have applied nothing yet, unless it has answered a read.
    const read = this.#areRestarts ? `get ${this.#keys.slice(0, 20).join(' ')}\r\n` : ''
    asker.ask(`${read}lru_crawler metadump all\r\n`, judge, idleMs)
  }

  #get(asker: Asker, idleMs: number, done: () => void): void {
    const shared = this.#shared
    const { world } = shared.cluster
    const { nowMs: startMs } = world
    const keys = Array.from({ length: world.integer(1, 300) }, () => world.pick(this.#keys))
    const judge = (reply: string | null) => {
      done()
      if (reply === null) return
      const say = (what: string) => shared.say(`${asker.where}, of ${startMs.toFixed()}: ${what}`)
      const reader = new ReplyReader()
      reader.push(Buffer.from(reply, 'latin1'))
      const { hits = [] } = reader.next() ?? {}
      if (hits.some(({ key, value }) => this.#values.get(key) !== value)) say('a wrong value')
      const isAll = `${hits.map(({ key }) => key)}` === `${keys}`
      if (!isAll && this.#isThereSince(startMs)) say(`${hits.length} of ${keys.length} keys`)
    }
    asker.ask(`get ${keys.join(' ')}\r\n`, judge, idleMs)
  }
}
