/**
 * Clients of a few hundred keys, each with at most one request in flight. Reads are checked with
 * register.ts, allowing for flushes and for writes lost in a recovery. Values are padded with dots.
 */
import { hashOf } from '../../../src/protocol/key-hash.ts'
import { fail } from '../checkers.ts'
import { type ClientStats, emptyStats } from '../clients.ts'
import { CLIENT_PORT, type ServerProcess } from '../cluster.ts'
import { Host } from '../host.ts'
import type { SimNetwork } from '../network.ts'
import { MISSING, Register } from '../register.ts'
import type { World } from '../world.ts'

/** Longer than a run, and shorter than the clock skew between shards. */
const LIFETIME_S = 1_800
const TIMEOUT_MS = 8_000

class Key extends Register {
  /** Counts flushes and data losses, to detect one during a request. */
  upsets = 0
  isBusy = false
}

export interface KeysOptions {
  readonly stats?: ClientStats
  readonly prefix?: string
  readonly valueBytesMax?: number
  /** Whether a key may be evicted. Once it was seen missing, only a new write brings it back. */
  readonly mayVanish?: ((key: string) => boolean) | undefined
}

export class KnownKeys {
  readonly stats: ClientStats
  /** Flushes that may still reach a shard, and the end times of those with an unknown outcome. */
  #flushingCount = 0
  #unknownFlushesMs: number[] = []
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #io: ReturnType<Host['boot']>
  readonly #keys: readonly Key[]
  readonly #valueBytesMax: number
  readonly #mayVanish: KeysOptions['mayVanish']

  constructor(
    world: World,
    network: SimNetwork,
    servers: readonly ServerProcess[],
    { prefix = 'k', valueBytesMax, mayVanish, stats = emptyStats() }: KeysOptions = {},
  ) {
    this.stats = stats
    this.#mayVanish = mayVanish
    this.#world = world
    this.#servers = servers
    const host = new Host(world, network, 'client')
    this.#io = host.boot()
    this.#valueBytesMax = valueBytesMax ?? world.pick([10, 10, 40_000])
    this.#keys = Array.from(
      { length: world.pick([20, 60, 200]) },
      (_, at) => new Key(`${prefix}${at}`),
    )
  }

  get isIdle(): boolean {
    return this.#keys.every(({ isBusy }) => !isBusy)
  }

  writeAll(): void {
    for (const key of this.#keys) if (!key.isBusy) this.#write(key, key.beginWrite())
  }

  readAll(): void {
    for (const key of this.#keys) if (!key.isBusy) this.#read(key)
  }

  /** Sends one request for an idle key whose hash matches. */
  askAny(isWanted = (_hash: number) => true): void {
    const world = this.#world
    const free = this.#keys.filter(({ name, isBusy }) => !isBusy && isWanted(hashOf(name)))
    if (free.length === 0) return
    const key = world.pick(free)
    if (world.chance(0.5)) this.#read(key)
    else this.#write(key, world.chance(0.2) ? MISSING : key.beginWrite())
  }

  /** Allows the matching keys to revert to any earlier value. */
  lose(isLost: (hash: number) => boolean): void {
    for (const key of this.#keys.filter(({ name }) => isLost(hashOf(name)))) {
      key.upsets++
      key.allowAll()
    }
  }

  /** @param servers One of these gets the request. */
  flush(servers = this.#servers): void {
    this.#flushingCount++
    const before = this.#keys.map((key) => {
      key.allow(MISSING)
      return { key, upsets: ++key.upsets, count: key.isBusy ? key.written - 1 : key.written }
    })
    const onReply = (reply: string) => {
      if (reply !== 'OK\r\n') return void this.#unknownFlushesMs.push(this.#world.nowMs)
      this.#flushingCount--
      for (const { key, count, upsets } of before) {
        if (key.upsets === upsets) key.excludeThrough(count)
      }
    }
    this.#ask('flush_all\r\n', onReply, servers)
  }

  /** Declares that each flush abandoned before `beforeMs` has reached all shards or never will. */
  flushesSettled(beforeMs: number): void {
    const open = this.#unknownFlushesMs.filter((ms) => ms >= beforeMs)
    this.#flushingCount -= this.#unknownFlushesMs.length - open.length
    this.#unknownFlushesMs = open
  }

  #write(key: Key, value: number): void {
    const world = this.#world
    const text = `${value}`.padEnd(this.#valueBytesMax * world.random() ** 12, '.')
    const set = `set ${key.name} 0 ${world.pick([0, LIFETIME_S])} ${text.length}\r\n${text}\r\n`
    // Sometimes pipeline a delete ahead of the write; the two must not be reordered.
    const ahead = value !== MISSING && world.chance(0.3) ? `delete ${key.name}\r\n` : ''
    this.#askFor(key, value === MISSING ? `delete ${key.name}\r\n` : ahead + set, (replies) => {
      if (ahead && /^(DELETED|NOT_FOUND)/.test(replies)) key.allow(MISSING)
      else if (ahead) key.allowLate(MISSING)
      const reply = replies.split('\r\n').at(-2) ?? ''
      if (/^(STORED|DELETED|NOT_FOUND)/.test(reply)) {
        this.stats.storedCount++
        return value
      }
      if (/^SERVER_ERROR (not stored|out of)/.test(reply)) {
        this.stats.refusedCount++
        if (value !== MISSING) key.exclude(value)
      } else {
        this.stats.unknownCount++
        key.allowLate(value)
      }
      return null
    })
  }

  #read(key: Key): void {
    const check = key.beginRead()
    this.#askFor(key, `mg ${key.name} c t v\r\n`, (reply) => {
      if (!/^(VA|EN)/.test(reply)) {
        this.stats.refusedCount++
        return null
      }
      const [, unique, leftS = -1, text = MISSING] =
        /^VA \d+ c(\d+) t(\S+)\r\n(\d+)/.exec(reply) ?? []
      if (Number(leftS) !== -1 && Math.abs(Number(leftS) - LIFETIME_S) > LIFETIME_S / 2) {
        fail('lifetimes are the same in all shards', `${key.name} has ${leftS} s left`)
      }
      const value = Number(text)
      const isEvicted = value === MISSING && this.#mayVanish?.(key.name)
      const wrong = isEvicted ? null : check(value)
      if (wrong) fail('a key has what was written last', `${wrong} (hash ${hashOf(key.name)})`)
      const reused = key.checkUnique(value, unique)
      if (reused) fail('a CAS unique names one version', reused)
      return value
    })
  }

  /** @param judge Returns the key's value if the reply determines it. */
  #askFor(key: Key, request: string, judge: (reply: string) => number | null): void {
    const { upsets } = key
    const wasFlushing = this.#flushingCount > 0
    key.isBusy = true
    this.#ask(request, (reply) => {
      key.isBusy = false
      const value = judge(reply)
      if (value === null) return
      if (key.upsets !== upsets) return key.allow(value)
      key.holds(value)
      if (wasFlushing) key.allow(MISSING)
    })
  }

  /** @param onReply Receives an empty string if there is no reply. */
  #ask(request: string, onReply: (reply: string) => void, servers = this.#servers): void {
    const world = this.#world
    const running = servers.filter(({ server }) => server)
    const { name } = world.pick(running.length > 0 ? running : servers).host
    const startMs = world.nowMs
    let [text, isOver] = ['', false]
    const end = (reply: string) => {
      if (isOver) return
      isOver = true
      stream.destroy()
      this.stats.operationCount++
      world.trace('c', () => {
        const talk = JSON.stringify([request.slice(0, 30), reply.slice(0, 90)])
        return `asked ${name} at ${startMs.toFixed(1)}: ${talk}`
      })
      onReply(reply)
    }
    const onData = (chunk: Buffer) => {
      text += chunk.toString('latin1')
      if (text.endsWith('MN\r\n')) end(text.slice(0, -4))
    }
    const handlers = { onData, onEnd: () => end(''), onClose: () => end('') }
    const stream = this.#io.network.connect({ host: name, port: CLIENT_PORT }, handlers)
    stream.write(`${request}mn\r\n`)
    world.after(TIMEOUT_MS, () => end(''))
  }
}
