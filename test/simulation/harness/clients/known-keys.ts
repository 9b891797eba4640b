/**
 * Clients of a few hundred keys, each with at most one request in flight. Each value is the number
 * of its write, padded with dots.
 *
 * Two faults are not linearizable: a recovery may restore any earlier value, and a flush reaches the
 * shards at different times. If a reply has a result that such a fault permits, the history gets
 * the write or the removal that explains it.
 */
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import { fail } from '../checks/invariants.ts'
import { CLIENT_PORT, type ServerProcess } from '../clusters/processes.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import type { Reply } from '../linearizability/model.ts'
import { FLUSH, Recorder, setOf } from '../linearizability/recorder.ts'
import type { HistoryEntry } from '../linearizability/search.ts'
import { type ClientStats, emptyStats } from './memcached-client.ts'

/** Longer than a run, and shorter than the clock skew between shards. */
const LIFETIME_S = 1_800
const TIMEOUT_MS = 8_000

class Key {
  readonly name: string
  /** The number of the last write. */
  written = 0
  isBusy = false
  /** The start of the last request whose reply determined the value. */
  knownMs = 0
  /** When its shard was last lost. */
  lostMs = Number.NEGATIVE_INFINITY
  /** The value of each CAS unique. Not in the history, because a recovery restores old uniques. */
  readonly valuesByUnique = new Map<string, string>()

  constructor(name: string) {
    this.name = name
  }
}

export interface KeysOptions {
  readonly stats?: ClientStats
  readonly prefix?: string
  readonly valueBytesMax?: number
  /** Whether a key may be evicted. Once it was seen missing, only a new write brings it back. */
  readonly mayVanish?: ((key: string) => boolean) | undefined
  /** Called for a wrong lifetime. @returns whether a known limit explains it. */
  readonly isTimeLost?: ((errorMs: number) => boolean) | undefined
}

export class KnownKeys {
  readonly stats: ClientStats
  /** Flushes that may still reach a shard, and the end times of those with an unknown outcome. */
  #flushingCount = 0
  #unknownFlushesMs: number[] = []
  /** When `#flushingCount` was last above 0. */
  #flushedMs = Number.NEGATIVE_INFINITY
  readonly #world: World
  readonly #recorder: Recorder
  readonly #servers: readonly ServerProcess[]
  readonly #io: ReturnType<Host['boot']>
  readonly #keys: readonly Key[]
  readonly #valueBytesMax: number
  readonly #mayVanish: KeysOptions['mayVanish']
  readonly #isTimeLost: KeysOptions['isTimeLost']

  constructor(
    world: World,
    network: SimNetwork,
    servers: readonly ServerProcess[],
    history: HistoryEntry[],
    { prefix = 'k', valueBytesMax, mayVanish, isTimeLost, stats = emptyStats() }: KeysOptions = {},
  ) {
    this.stats = stats
    this.#mayVanish = mayVanish
    this.#isTimeLost = isTimeLost
    this.#world = world
    this.#servers = servers
    const host = new Host(world, network, 'client')
    this.#io = host.boot()
    this.#recorder = new Recorder(world, history, host.name)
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
    for (const key of this.#keys) if (!key.isBusy) this.#set(key)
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
    else if (world.chance(0.2)) this.#delete(key)
    else this.#set(key)
  }

  /** Allows the matching keys to revert to any earlier value. */
  lose(isLost: (hash: number) => boolean): void {
    for (const key of this.#keys) if (isLost(hashOf(key.name))) key.lostMs = this.#world.nowMs
  }

  /** @param servers One of these gets the request. */
  flush(servers = this.#servers): void {
    this.#flushingCount++
    const startMs = this.#world.nowMs
    const entry = this.#recorder.begin('*', FLUSH)
    const onReply = (reply: string) => {
      if (reply !== 'OK\r\n') {
        this.#recorder.discard(entry)
        this.#unknownFlushesMs.push(this.#world.nowMs)
        return
      }
      this.#recorder.end(entry, { status: 'OK' })
      this.#endFlushes(1)
      for (const key of this.#keys) key.knownMs = Math.max(key.knownMs, startMs)
    }
    this.#ask('flush_all\r\n', onReply, servers)
  }

  /** Declares that each flush abandoned before `beforeMs` has reached all shards or never will. */
  flushesSettled(beforeMs: number): void {
    const open = this.#unknownFlushesMs.filter((ms) => ms >= beforeMs)
    this.#endFlushes(this.#unknownFlushesMs.length - open.length)
    this.#unknownFlushesMs = open
  }

  #endFlushes(count: number): void {
    if (this.#flushingCount > 0) this.#flushedMs = this.#world.nowMs
    this.#flushingCount -= count
  }

  #set(key: Key): void {
    const world = this.#world
    const text = `${++key.written}`.padEnd(this.#valueBytesMax * world.random() ** 12, '.')
    const set = `set ${key.name} 0 ${world.pick([0, LIFETIME_S])} ${text.length}\r\n${text}\r\n`
    // Sometimes pipeline a delete ahead of the write; the two must not be reordered.
    const ahead = world.chance(0.3) ? this.#recorder.begin(key.name, { kind: 'delete' }) : undefined
    const entry = this.#recorder.begin(key.name, this.#setOf(key, key.written), ahead)
    if (ahead) this.#write(key, `delete ${key.name}\r\n${set}`, [ahead, entry])
    else this.#write(key, set, [entry])
  }

  #delete(key: Key): void {
    const entry = this.#recorder.begin(key.name, { kind: 'delete' })
    this.#write(key, `delete ${key.name}\r\n`, [entry])
  }

  #write(key: Key, requests: string, entries: readonly HistoryEntry[]): void {
    this.#askFor(key, requests, (replies, end) => {
      const lines = replies.split('\r\n')
      for (const [at, entry] of entries.entries()) {
        const status = lines[at] ?? ''
        if (/^(STORED|DELETED|NOT_FOUND)/.test(status)) {
          this.stats.storedCount++
          end(entry, { status })
        } else if (/^SERVER_ERROR (not stored|out of)/.test(status)) {
          this.stats.refusedCount++
          this.#recorder.discard(entry)
        } else this.stats.unknownCount++
      }
    })
  }

  #read(key: Key): void {
    const entry = this.#recorder.begin(key.name, { kind: 'get' })
    this.#askFor(key, `mg ${key.name} c t v\r\n`, (reply, end) => {
      if (reply.startsWith('EN')) return end(entry, { status: 'END' })
      if (!reply.startsWith('VA')) return void this.stats.refusedCount++
      const [, unique = '', leftS, value = ''] = /^VA \d+ c(\d+) t(\S+)\r\n(\d+)/.exec(reply) ?? []
      const errorMs = 1_000 * (Math.abs(Number(leftS) - LIFETIME_S) - LIFETIME_S / 2)
      if (leftS !== '-1' && errorMs > 0 && !this.#isTimeLost?.(errorMs)) {
        fail('lifetimes are the same in all shards', `${key.name} has ${leftS} s left`)
      }
      const known = key.valuesByUnique.get(unique) ?? value
      if (known !== value) {
        fail(
          'a CAS unique names one version',
          `${key.name} has ${unique} for ${known} and ${value}`,
        )
      }
      key.valuesByUnique.set(unique, value)
      end(entry, { status: 'VALUE', value })
    })
  }

  #setOf(key: Key, value: number) {
    return setOf(value, this.#mayVanish?.(key.name) ?? false)
  }

  /** @param onReplies Calls `end` for each request that has succeeded. */
  #askFor(
    key: Key,
    requests: string,
    onReplies: (replies: string, end: (entry: HistoryEntry, reply: Reply) => void) => void,
  ): void {
    const { knownMs } = key
    const startMs = this.#world.nowMs
    key.isBusy = true
    this.#ask(requests, (replies) => {
      key.isBusy = false
      onReplies(replies, (entry, reply) => {
        this.#recorder.end(entry, reply)
        this.#explainByFaults(key, entry, knownMs)
        key.knownMs = Math.max(key.knownMs, startMs)
      })
    })
  }

  /** Adds to the history what the faults since `sinceMs` may have done to cause this reply. */
  #explainByFaults(key: Key, entry: HistoryEntry, sinceMs: number): void {
    const { status, value = key.written } = entry.reply as Reply
    const isLost = key.lostMs >= sinceMs
    if (status === 'END' || status === 'NOT_FOUND') {
      const isFlushed = this.#flushingCount > 0 || this.#flushedMs >= sinceMs
      if (isLost || isFlushed) this.#recorder.addFault(isLost ? 'recovery' : 'flush', entry, FLUSH)
    } else if (isLost && status !== 'STORED' && Number(value) <= key.written) {
      this.#recorder.addFault('recovery', entry, this.#setOf(key, Number(value)))
    }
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
