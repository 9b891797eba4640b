/**
 * Uses a cluster in cache mode: fills, overwrites, deletes, reads and flushes evictable keys at any
 * server, through a proxy and with the library. The other clients of the run use the kept keys.
 * Each value is the number of its write.
 */

import { type Client, connect, StoreError } from '../../../../src/client/client.ts'
import type { Io } from '../../../../src/io/io.ts'
import { BALANCER_CLIENT_PORT, CLIENT_PORT, type ServerProcess } from '../clusters/processes.ts'
import { ProxyProcess } from '../clusters/proxy-process.ts'
import { ReplyReader, type WireReply } from '../codecs/replies.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import { EVENTS } from '../faults/events.ts'
import type { FaultScheduler } from '../faults/scheduler.ts'
import type { Reply } from '../linearizability/model.ts'
import { FLUSH, Recorder, setOf } from '../linearizability/recorder.ts'
import type { HistoryEntry } from '../linearizability/search.ts'
import type { Driver } from '../runs/driver.ts'
import { DelayedFills, LIBRARY_HOST } from './delayed-fills.ts'
import { settlingPromises } from './library-counters.ts'

const KEY_COUNT = 4
/** Keys that are only filled and flushed. Many are needed to have some in a migrating batch. */
const PAGE_COUNT = 40
const PAUSE_MS = 80
const FLUSH_PAUSE_MS = 3_000
const REREAD_MS = 1_500
const TIMEOUT_MS = 2_500
/** How long a delayed copy waits for a newer value to replace. */
const DELAY_MS_MAX = 6_000

/** `failed`: it certainly had no effect. */
type Outcome = 'done' | 'failed' | 'unknown'

/** An evictable key. It may be missing at any time, but a value that is gone never returns. */
interface CachedKey {
  readonly name: string
  /** The value of the last write. */
  written: number
  /** The value of the last acknowledged write. */
  acknowledged: number
  /** Whether a write is in flight. After an unknown outcome it stays so, and the key is given up. */
  isWriting: boolean
}

export class CacheClients {
  readonly #faults: FaultScheduler
  readonly #copies: DelayedFills
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #apps: Io
  readonly #recorder: Recorder
  readonly #keys: CachedKey[]
  readonly #pages: CachedKey[]
  #keyCount = 0
  #library: Client | null = null
  /** The library writes one key at a time, because later writes would disable a delayed copy. */
  #isLibraryWriting = false
  #isStopped = false

  /** @param hasProxy Whether the run has a proxy already. */
  constructor(
    world: World,
    network: SimNetwork,
    servers: readonly ServerProcess[],
    balancerNames: readonly string[],
    { history, faults }: Driver,
    hasProxy: boolean,
  ) {
    const balancers = balancerNames.map((host) => ({ host, port: BALANCER_CLIENT_PORT }))
    this.#world = world
    this.#servers = servers
    this.#faults = faults
    faults.cues.beforeRenewal = (leader, leftMs) => this.#fillInTurn(leader, leftMs)
    this.#copies = new DelayedFills(world, network, servers)
    this.#apps = new Host(world, network, 'cache-apps').boot()
    this.#recorder = new Recorder(world, history, 'cache-apps')
    this.#keys = Array.from({ length: KEY_COUNT }, () => this.#newKey())
    this.#pages = Array.from({ length: PAGE_COUNT }, () => this.#newKey())
    if (!hasProxy) new ProxyProcess({ world, network }, { balancers })
    const io = settlingPromises(world, new Host(world, network, LIBRARY_HOST).boot())
    void this.#connectLibrary(io, balancers)
    this.#every(1_000, () => this.#turnOn())
    this.#every(PAUSE_MS, () => this.#useAnyKey())
    this.#every(PAUSE_MS, () => this.#setAtBothLeaders())
    this.#every(FLUSH_PAUSE_MS, () => this.#fillPagesAndFlush())
  }

  /** Call after each event. */
  check(): void {
    this.#copies.check()
  }

  stop(): void {
    this.#isStopped = true
  }

  #every(pauseMsMax: number, run: () => void): void {
    this.#world.after(this.#world.between(0, pauseMsMax), () => {
      if (this.#isStopped) return
      run()
      this.#every(pauseMsMax, run)
    })
  }

  #newKey(): CachedKey {
    return { name: `c:fill${++this.#keyCount}`, written: 0, acknowledged: 0, isWriting: false }
  }

  async #connectLibrary(io: Io, balancers: Parameters<typeof connect>[0]): Promise<void> {
    while (!this.#library && !this.#isStopped) {
      await new Promise<void>((resolve) => io.timers.after(500, resolve))
      this.#library = await connect(balancers, { io, timeoutMs: TIMEOUT_MS }).catch(() => null)
    }
  }

  #turnOn(): void {
    for (const { server, replica } of this.#leaders) {
      if (!replica?.raft.config.cacheMode)
        server?.admin.run({ kind: 'setting', name: 'cache-mode', word: 'on' })
    }
  }

  get #leaders(): ServerProcess[] {
    return this.#servers.filter(({ replica }) => replica?.raft.role === 'leader')
  }

  /** Mostly a server that takes itself for a leader, rightly or not. */
  #pickHost(): string {
    const world = this.#world
    const leaders = this.#leaders
    if (world.chance(0.2)) return 'proxy'
    return world.pick(leaders.length > 0 && world.chance(0.7) ? leaders : this.#servers).host.name
  }

  /** Calls back for each request: with null if its reply does not come in time. */
  #ask(
    requests: readonly string[],
    onReply: (reply: WireReply | null, at: number, isSent: boolean) => void,
    host = this.#pickHost(),
  ): void {
    const replies = new ReplyReader()
    let [count, isSent] = [0, false]
    const end = () => {
      while (count < requests.length) onReply(null, count++, isSent)
      stream.destroy()
    }
    const stream = this.#apps.network.connect(
      { host, port: CLIENT_PORT },
      {
        onOpen: () => {
          isSent = true
          stream.write(requests.join(''))
        },
        onData: (chunk) => {
          replies.push(chunk)
          for (let reply = replies.next(); reply; reply = replies.next()) {
            if (count < requests.length) onReply(reply, count++, true)
          }
          if (count === requests.length) stream.destroy()
        },
        onEnd: end,
        onClose: end,
      },
    )
    this.#world.after(TIMEOUT_MS, end)
  }

  #useAnyKey(): void {
    const world = this.#world
    const key = world.pick(this.#keys)
    const roll = world.random()
    if (key.isWriting || roll < 0.3) this.#read([key])
    else if (roll < 0.55) this.#delete(key)
    else if (roll < 0.7 && this.#library && !this.#isLibraryWriting)
      this.#setByLibrary(key, this.#library)
    else this.#set([key])
  }

  // ---------------------------------------------------------------- reads

  #read(keys: readonly CachedKey[], host?: string): void {
    const names = keys.map(({ name }) => name)
    const entries = names.map((name) => this.#recorder.begin(name, { kind: 'gets' }))
    const endAll = (who: string, hitOf: (name: string) => Omit<Reply, 'status'> | undefined) => {
      for (const entry of entries) {
        const hit = hitOf(entry.key)
        this.#world.trace(who, () => `${entry.key} is ${hit?.value ?? 'missing'}`)
        this.#recorder.end(entry, { status: hit ? 'VALUE' : 'END', ...hit })
      }
    }
    if (this.#library && !host && this.#world.chance(0.2)) {
      this.#library.get(names).then((values) => {
        endAll(LIBRARY_HOST, (name) =>
          values.get(name) ? { value: `${values.get(name)}` } : undefined,
        )
      }, outcomeOfError)
      return
    }
    const onReply = (reply: WireReply | null) => {
      if (reply?.line !== 'END') return
      endAll('cache-apps', (name) => {
        const hit = reply.hits.find(({ key }) => key === name)
        return hit && { value: hit.value, unique: hit.unique as string }
      })
    }
    this.#ask([`gets ${names.join(' ')}\r\n`], onReply, host)
  }

  // ---------------------------------------------------------------- writes

  /** Sets the keys in one pipeline. */
  #set(keys: readonly CachedKey[], onEnd = () => {}, host?: string): void {
    const isMeta = this.#world.chance(0.5)
    // A read before the sets is pinned to them.
    const before = this.#world.chance(0.2) ? ['get c:absent\r\n'] : []
    const entries = keys.map((key) => this.#beginSet(key))
    const requests = keys.map((key) => {
      const value = String(key.written)
      const line = isMeta
        ? `ms ${key.name} ${value.length} c`
        : `set ${key.name} 0 0 ${value.length}`
      return `${line}\r\n${value}\r\n`
    })
    const onReply = (reply: WireReply | null, position: number, isSent: boolean) => {
      const at = position - before.length
      const [key, entry] = [keys[at], entries[at]]
      if (!key || !entry) return
      const outcome = outcomeOf(reply, isSent)
      if (outcome === 'done') this.#stored(key, entry, /^HD c(\d+)/.exec(reply?.line ?? '')?.[1])
      this.#endWrite(key, entry, outcome)
      if (at === keys.length - 1) onEnd()
    }
    this.#ask([...before, ...requests], onReply, host)
  }

  /** If a group has two leaders, sets a key at the newer leader, and then at the older. */
  #setAtBothLeaders(): void {
    const termOf = ({ replica }: ServerProcess) => replica?.raft.term ?? 0
    const [older, ...others] = this.#leaders.sort((a, b) => termOf(a) - termOf(b))
    const newer = others.find(({ group }) => group === older?.group)
    if (!older || !newer) return
    const key = this.#newKey()
    const setAgain = () => {
      if (!key.isWriting)
        this.#set([key], () => this.#read([key], newer.host.name), older.host.name)
    }
    this.#set([key], setAgain, newer.host.name)
  }

  /** Fills new keys at a leader within `spanMs`. A follower reads each at once, and again later. */
  #fillInTurn(leader: ServerProcess, spanMs: number): void {
    const world = this.#world
    const followers = this.#servers.filter((each) => each !== leader && each.group === leader.group)
    if (followers.length === 0) return
    for (const delayMs of [0, spanMs / 2]) {
      const key = this.#newKey()
      const read = () => this.#read([key], world.pick(followers).host.name)
      const readTwice = () => {
        read()
        world.after(REREAD_MS, read)
      }
      world.after(delayMs, () => this.#set([key], readTwice, leader.host.name))
    }
  }

  #beginSet(key: CachedKey): HistoryEntry {
    key.isWriting = true
    return this.#recorder.begin(key.name, setOf(++key.written, true))
  }

  #stored(key: CachedKey, entry: HistoryEntry, unique?: string): void {
    this.#world.trace('cache-apps', () => `${key.name} is set to ${key.written}`)
    key.acknowledged = key.written
    this.#recorder.end(entry, unique ? { status: 'STORED', unique } : { status: 'STORED' })
    if (!this.#keys.includes(key)) return
    if (this.#world.chance(0.5)) this.#read([key])
    if (this.#copies.delayed && !this.#isStopped && this.#world.chance(0.7)) this.#loseFill()
  }

  /** A delayed copy is most dangerous if the log loses the fill that was sent in its place. */
  #loseFill(): void {
    const target = this.#leaders.find(({ replica }) => replica?.fills.lastIndex)
    const count = this.#faults.counts.get('power loss after a fill') ?? 0
    if (target && count < EVENTS.fill.countMax)
      this.#faults.inject('power loss after a fill', { target })
  }

  #endWrite(key: CachedKey, entry: HistoryEntry, outcome: Outcome): void {
    if (outcome === 'failed') this.#recorder.discard(entry)
    if (outcome !== 'unknown') key.isWriting = false
    for (const list of outcome === 'unknown' ? [this.#keys, this.#pages] : []) {
      if (list.includes(key)) list[list.indexOf(key)] = this.#newKey()
    }
  }

  #delete(key: CachedKey): void {
    const entry = this.#recorder.begin(key.name, { kind: 'delete' })
    key.isWriting = true
    this.#ask([`delete ${key.name}\r\n`], (reply, _, isSent) => {
      const outcome = outcomeOf(reply, isSent)
      if (reply && outcome === 'done') this.#recorder.end(entry, { status: reply.line })
      this.#endWrite(key, entry, outcome)
    })
  }

  #setByLibrary(key: CachedKey, library: Client): void {
    const entry = this.#beginSet(key)
    this.#isLibraryWriting = true
    this.#copies.delayableKey = key.name
    const end = (outcome: Outcome) => {
      this.#copies.delayableKey = null
      if (outcome === 'done') this.#stored(key, entry)
      this.#endWrite(key, entry, outcome)
      this.#deliverDelayed(key, key.written, this.#world.nowMs + DELAY_MS_MAX)
    }
    library.set(key.name, String(key.written)).then(
      () => end('done'),
      (error) => end(outcomeOfError(error)),
    )
  }

  /** Delivers the delayed copy of a write, if there is one, once a newer value is stored. */
  #deliverDelayed(key: CachedKey, value: number, untilMs: number): void {
    const { delayed } = this.#copies
    if (!delayed) this.#isLibraryWriting = false
    else if (key.acknowledged <= value && this.#world.nowMs < untilMs && !this.#isStopped) {
      this.#world.after(20, () => this.#deliverDelayed(key, value, untilMs))
    } else {
      this.#copies.delayed = null
      this.#ask([delayed.toString('latin1')], () => {
        this.#isLibraryWriting = false
        this.#read([key])
      })
    }
  }

  #fillPagesAndFlush(): void {
    const pages = this.#pages.filter(({ isWriting }) => !isWriting)
    if (pages.length > 0)
      this.#set(pages, () => this.#flushDuringMigration(this.#world.nowMs + 1_000))
  }

  #flushDuringMigration(untilMs: number): void {
    const shards = this.#leaders.flatMap(({ replica }) => replica?.machine.config.shard ?? [])
    const mayWait = shards.length > 0 && this.#world.nowMs < untilMs
    if (!mayWait || shards.some(({ moves }) => moves?.gift)) this.#flush()
    else this.#world.after(10, () => this.#flushDuringMigration(untilMs))
  }

  /** Without cache mode in shard 0, a flush would remove the keys of the other clients. */
  #flush(): void {
    const isOn = this.#servers.some(
      ({ shard, replica }) => shard === 0 && replica?.machine.config.cacheMode,
    )
    if (!isOn || this.#isStopped) return
    const keys = [...this.#keys, ...this.#pages]
    // Not recorded for '*': in cache mode a flush removes only evictable keys.
    const entries = keys.map(({ name }) => this.#recorder.begin(name, FLUSH))
    this.#ask(['flush_all\r\n'], (reply) => {
      // Whatever a failed flush has removed could also have been evicted.
      for (const entry of entries) {
        if (reply?.line === 'OK') this.#recorder.end(entry, { status: 'OK' })
        else this.#recorder.discard(entry)
      }
      if (reply?.line !== 'OK') return
      this.#world.trace('cache-apps', () => 'flushed')
      this.#read(keys)
    })
  }
}

function outcomeOf(reply: WireReply | null, isSent: boolean): Outcome {
  if (!reply) return isSent ? 'unknown' : 'failed'
  if (!reply.line.startsWith('SERVER_ERROR')) return 'done'
  return reply.line.startsWith('SERVER_ERROR outcome unknown') ? 'unknown' : 'failed'
}

/** A refused write may have a delayed copy, so no failure of the library counts as definite. */
function outcomeOfError(error: unknown): Outcome {
  if (!(error instanceof StoreError)) throw error
  return 'unknown'
}
