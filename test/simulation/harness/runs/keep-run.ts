/**
 * A seed in which crawlers fill a small store, while an operator changes the lists and `when-full`,
 * flushes, and crashes servers. It runs on one server, with or without a volatile cache, on a cluster,
 * or on two shards.
 *
 * Each client has its own keys, so it knows their values. A key may be missing only for a reason: an
 * eviction, or a flush or a crash while the key was evictable. A delayed flush is a reason only around
 * its time, even if a server is down then. Each eviction is checked as it is applied.
 */

import { victimsIn } from '../../../../src/protocol/commands/removal-lines.ts'
import type { ItemStore } from '../../../../src/server/keystore/item-store.ts'
import { totalOf } from '../../../../src/server/keystore/merged-items.ts'
import { STANDALONE_TIMING } from '../../../../src/server/standalone.ts'
import type { Dice } from '../../../support/random.ts'
import { whyDifferent } from '../checks/convergence.ts'
import { fail } from '../checks/invariants.ts'
import { CLIENT_PORT, type ServerProcess } from '../clusters/processes.ts'
import { SmallCluster } from '../clusters/small-cluster.ts'
import { Host } from '../environment/host.ts'
import type { OnTrace, World } from '../environment/world.ts'
import { aimedFaults } from '../plans/draw-faults.ts'
import { balanced, chosen, type Drawn, type Plan, STANDALONE } from '../plans/plan.ts'
import { Driver, type SimulationResult, waitUntil } from './driver.ts'

const LIMIT_BYTES = 48_000
const VALUE_BYTES_MAX = 400
/** An eviction precedes the writes that it makes room for: at most one batch of all clients. */
const SLACK_BYTES = 4_500
const STEPS = 40
const REPLY_MS = 3_000
/** A flush whose outcome is unknown, or an election after a crash, ends within this time. */
const AFTERMATH_MS = 8_000
const FLUSH_DELAY_MS = 1_000
/** For this long after its time, a delayed flush may remove new items, and reads may find old items. */
const FLUSH_SLACK_MS = { writes: 500, reads: 2_200 } as const
/** `either:` changes its class, and is the most frequent. */
const PREFIXES = ['session:', 'page:', 'either:', 'either:', 'either:']

/** Those keys become kept by their prefix, or by their forms. */
const EITHER = {
  prefix: 'keep either:',
  forms: `keep-id ${[1, 2, 3, 4, 5, 6].map((length) => `either:{hex:${length}}`).join(' ')}`,
}

interface KeepPlan extends Plan {
  readonly crawler: { readonly pauseMs: number; readonly revisits: boolean }
}

export function drawKeepPlan(dice: Dice): Drawn<KeepPlan> {
  const topology = dice.chance(2 / 3) ? STANDALONE : dice.pick([balanced(3), balanced(6, 2)])
  const isStandalone = topology === STANDALONE
  return {
    topology,
    timing: isStandalone ? 'shipped' : 'slowed',
    features: chosen({
      eviction: true,
      'cache mode': true,
      'when-full evict': true,
      'full store': true,
      'volatile cache': isStandalone && dice.chance(0.75),
      forms: dice.chance(0.5),
    }),
    settings: { limits: { memoryBytes: LIMIT_BYTES, diskReserveBytes: 0 }, segmentBytes: 16_000 },
    clients: ['users', 'crawler', 'locks'],
    actions: ['change of the lists', 'change of when-full', 'flush'],
    faults: aimedFaults(['power loss']),
    crawler: { pauseMs: dice.pick([30, 100]), revisits: dice.chance(0.25) },
  }
}

/** What a client knows of a key. The times are those of the request that stored the item. */
interface Known {
  key: string
  value: string | null
  sentMs: number
  storedMs: number
}

export class KeepRun {
  readonly #cluster: SmallCluster
  readonly #world: World
  readonly #driver: Driver
  readonly #plan: KeepPlan
  readonly #io: ReturnType<Host['boot']>
  readonly #watched = new WeakSet<ItemStore>()
  readonly #evictedMs = new Map<string, number>()
  /** By prefix: until when its items may have been lost, and before when they certainly were flushed. */
  readonly #lostMs = new Map<string, number>()
  readonly #flushedMs = new Map<string, number>()
  readonly #locks: string[] = []
  #either: 'kept' | 'evictable' | 'changing' = 'evictable'
  /** Since when `when-full evict` certainly holds. */
  #evictsSinceMs = 0
  /** Whether a flush or a crash is in progress, and whether that flush certainly covers `either:`. */
  #isLosing = false
  #flushesEither = false
  #nextId = 0
  #isRunning = true

  constructor(plan: KeepPlan, onTrace: OnTrace) {
    const options = {
      evicts: true,
      keep: ['session:'],
      isCacheMode: true,
      whenFull: 'evict',
      isVolatile: plan.features.includes('volatile cache'),
    } as const
    this.#cluster = SmallCluster.of(plan, onTrace)
    const { world, network, servers } = this.#cluster
    for (const server of servers) {
      server.overrides =
        plan.topology.kind === 'standalone'
          ? { standalone: options, balancers: [], timing: STANDALONE_TIMING }
          : { startOptions: options }
    }
    this.#plan = plan
    this.#world = world
    this.#driver = new Driver(plan, this.#cluster)
    this.#io = new Host(world, network, 'site').boot()
  }

  async run(): Promise<SimulationResult> {
    const result = await this.#driver.run(
      () => this.#run(),
      () => this.#observe(),
    )
    return { ...result, evictedCount: this.#evictedMs.size }
  }

  async #run(): Promise<void> {
    const world = this.#world
    if (this.#cluster.servers.length > 1) await this.#cluster.settle()
    await world.runFor(2_000)
    const users = Array.from({ length: 4 }, () => this.#browse())
    await this.#finish(Promise.all([...users, this.#crawl(), this.#configure(), this.#disturb()]))
    await world.runFor(AFTERMATH_MS)
    await this.#finish(this.#checkLocks())
    await waitUntil(world, () => this.#whyUnsettled(), { timeoutMs: 10_000 })
  }

  async #finish(work: Promise<unknown>): Promise<void> {
    let why: string | null = 'a client or the operator still waits'
    work.then(
      () => {
        why = null
      },
      (error) => this.#driver.defer(error),
    )
    await waitUntil(this.#world, () => why, { timeoutMs: 300_000 })
  }

  // ---------------------------------------------------------------- clients

  #sleep(msMax: number, msMin = 0): Promise<void> {
    return new Promise((resolve) => this.#world.after(this.#world.between(msMin, msMax), resolve))
  }

  /** @returns the lines of the replies; null if they are incomplete. */
  #ask(requests: string, server: ServerProcess | null = null): Promise<string[] | null> {
    const { host } = server ?? this.#world.pick(this.#cluster.servers)
    const sentMs = this.#world.nowMs
    this.#driver.stats.operationCount++
    return new Promise((resolve) => {
      let text = ''
      const onData = (chunk: Buffer): void => {
        text += chunk.toString('latin1')
        if (!text.endsWith('MN\r\n')) return
        this.#world.trace('site', () => JSON.stringify([requests, text]).replaceAll(/\.{3,}/g, ''))
        if (text.includes('out of memory') && this.#evictsSinceMs <= sentMs) {
          this.#driver.failLater('when-full evict refuses no write', requests.slice(0, 40))
        }
        resolve(text.split('\r\n').slice(0, -2))
        stream.destroy()
      }
      const address = { host: host.name, port: CLIENT_PORT }
      const stream = this.#io.network.connect(address, {
        onData,
        onEnd: () => {},
        onClose: () => resolve(null),
      })
      stream.write(`${requests}mn\r\n`)
      this.#world.after(REPLY_MS, () => resolve(null))
    })
  }

  #newValue(): string {
    return `v${this.#nextId++}`.padEnd(this.#world.integer(1, VALUE_BYTES_MAX), '.')
  }

  #newKey(prefix = this.#world.pick(PREFIXES)): Known {
    return { key: `${prefix}${this.#nextId++}`, value: null, sentMs: 0, storedMs: 0 }
  }

  async #crawl(): Promise<void> {
    const world = this.#world
    const { pauseMs, revisits } = this.#plan.crawler
    for (; this.#isRunning; await this.#sleep(pauseMs)) {
      const sets = Array.from({ length: world.integer(1, 4) }, () => {
        const { key } = this.#newKey(world.pick(['session:', 'session:', 'either:', 'page:']))
        // An old session may be a victim whose eviction is in flight.
        const old = `session:old${this.#nextId % 200}`
        return storeRequest('set', revisits ? old : key, this.#newValue())
      })
      await this.#ask(sets.join(''))
    }
  }

  async #browse(): Promise<void> {
    const keys = Array.from({ length: 4 }, () => this.#newKey())
    // The clients are busiest while items change their class.
    for (; this.#isRunning; await this.#sleep(this.#either === 'changing' ? 3 : 60)) {
      const known = this.#world.pick(keys)
      // After an unknown outcome, the key is abandoned.
      if (!(await this.#use(known))) Object.assign(known, this.#newKey())
    }
  }

  /** Reads a key, and may write it in the same pipeline. @returns whether its value is still known. */
  async #use(known: Known): Promise<boolean> {
    const { key } = known
    const sentMs = this.#world.nowMs
    const flushedMs = this.#flushedMs.get(prefixOf(key)) ?? 0
    const verb = this.#world.pick(['get', 'get', 'set', 'set', 'add', 'append', 'delete'])
    const value = verb === 'append' ? '+' : this.#newValue()
    const write = verb === 'delete' ? `delete ${key}\r\n` : storeRequest(verb, key, value)
    const lines = await this.#ask(`mg ${key} v\r\n${verb === 'get' ? '' : write}`)
    if (!lines || lines.some((line) => line.startsWith('SERVER_ERROR'))) return verb === 'get'
    if (lines[0] === 'EN') this.#sawMissing(known)
    else if (lines[1] !== known.value)
      fail('no old value returns', `${key} is ${lines[1]}, not ${known.value}`)
    else if (known.storedMs < flushedMs) fail('a flush removes the evictable items', key)
    if (verb === 'get') return true
    const isDone = lines.at(-1) === 'STORED' || lines.at(-1) === 'DELETED'
    if (verb !== 'set') {
      if (isDone === (verb === 'add')) this.#sawMissing(known)
      else if (known.value === null) fail('no old value returns', `${verb} has found ${key}`)
    }
    if (!isDone) return true
    const after = verb === 'delete' ? null : verb === 'append' ? known.value + value : value
    Object.assign(known, { value: after, sentMs, storedMs: this.#world.nowMs })
    return true
  }

  #sawMissing(known: Known): void {
    const { key, value, sentMs } = known
    const removedMs = Math.max(this.#evictedMs.get(key) ?? 0, this.#lostMs.get(prefixOf(key)) ?? 0)
    if (value !== null && removedMs < sentMs) fail('no item is lost without a reason', key)
    known.value = null
  }

  // ---------------------------------------------------------------- the operator

  async #configure(): Promise<void> {
    for (; this.#isRunning; await this.#sleep(600)) {
      await (this.#world.chance(0.8) ? this.#changeLists() : this.#changeWhenFull())
    }
  }

  /** Repeats a request until a shard's leader has committed it. @returns the reply's last word. */
  async #change(request: string, shard: number): Promise<string> {
    for (; ; await this.#sleep(30, 5)) {
      const leader = this.#cluster.leaderOf(shard)
      const [line = ''] = (leader && (await this.#ask(`${request}\r\n`, leader))) ?? []
      if (line.startsWith('done ')) return line.slice(5)
    }
  }

  async #changeLists(): Promise<void> {
    const isAdded = this.#either === 'evictable'
    this.#driver.faults.count('change of the lists')
    this.#either = 'changing'
    this.#flushesEither = false
    const list = this.#plan.features.includes('forms') ? EITHER.forms : EITHER.prefix
    const version = await this.#change(`eviction ${isAdded ? 'add' : 'remove'} ${list}`, 0)
    for (const shard of this.#cluster.shards.keys())
      await this.#change(`eviction version ${version}`, shard)
    this.#either = isAdded ? 'kept' : 'evictable'
  }

  async #changeWhenFull(): Promise<void> {
    const word = this.#world.chance(0.7) ? 'evict' : 'refuse'
    this.#driver.faults.count('change of when-full')
    this.#evictsSinceMs = Number.POSITIVE_INFINITY
    for (const shard of this.#cluster.shards.keys()) await this.#change(`when-full ${word}`, shard)
    if (word === 'evict') this.#evictsSinceMs = this.#world.nowMs + 100
  }

  async #disturb(): Promise<void> {
    const world = this.#world
    for (let step = 0; step < STEPS; step++) {
      for (const { host } of this.#cluster.servers) host.syncDelayMs = [0, world.pick([1, 10, 40])]
      await this.#sleep(1_000)
      if (world.chance(0.5)) while (this.#either !== 'changing') await this.#sleep(5, 1)
      const fault = world.pick(['lock', 'lock', 'flush', 'crash'])
      if (fault === 'lock') await this.#takeLock()
      else await this.#losing(() => (fault === 'flush' ? this.#flush() : this.#crash()))
    }
    this.#isRunning = false
  }

  /** Runs a fault that may remove evictable items. */
  async #losing(fault: () => Promise<void>): Promise<void> {
    this.#isLosing = true
    await fault()
    this.#isLosing = false
  }

  async #flush(): Promise<void> {
    const world = this.#world
    const sentMs = world.nowMs
    // With shards, a delayed flush takes steps, which only begin at its time.
    const isDelayed = this.#cluster.shards.length === 1 && world.chance(0.5)
    this.#driver.faults.count('flush')
    this.#flushesEither = this.#either === 'evictable'
    const request = `flush_all ${isDelayed ? FLUSH_DELAY_MS / 1_000 : 0}\r\n`
    if ((await this.#ask(request))?.[0] !== 'OK') return this.#sleep(AFTERMATH_MS, AFTERMATH_MS)
    const noteFlushed = (): void => {
      this.#flushedMs.set('page:', sentMs)
      if (this.#flushesEither) this.#flushedMs.set('either:', sentMs)
    }
    if (!isDelayed) return noteFlushed()
    const afterDue = (ms: number) => this.#sleep(FLUSH_DELAY_MS + ms, FLUSH_DELAY_MS + ms)
    const hidden = afterDue(FLUSH_SLACK_MS.reads).then(noteFlushed)
    const downMs = FLUSH_DELAY_MS + FLUSH_SLACK_MS.reads
    await Promise.all([afterDue(FLUSH_SLACK_MS.writes), world.chance(0.5) && this.#crash(downMs)])
    this.#isLosing = false
    await hidden
  }

  async #crash(downMs = this.#world.between(10, 200)): Promise<void> {
    const world = this.#world
    const server = world.pick(this.#cluster.servers)
    // The restart applies the evictions in flight before they can be observed.
    const { raft, machine } = server.replica ?? {}
    for (const { body } of raft?.log.slice(
      (machine?.appliedIndex ?? 0) + 1,
      raft.log.lastIndex,
      Infinity,
    ) ?? []) {
      const lines = body.toString('latin1').match(/^evict .*\r\n/gm) ?? []
      for (const { key } of lines.flatMap((line) => victimsIn(Buffer.from(line))))
        this.#evictedMs.set(key, world.nowMs)
    }
    const { faults } = this.#driver
    const isKept = this.#either === 'kept'
    const changeCount = faults.counts.get('change of the lists')
    faults.inject('power loss', { target: server, lastsMs: downMs })
    do await this.#sleep(20, 10)
    while (!server.server?.replica?.raft.leaderId)
    if (this.#cluster.servers.length > 1) return this.#sleep(1_000, 1_000)
    const isUnchanged = faults.counts.get('change of the lists') === changeCount
    if (isKept && isUnchanged && server.replica?.machine.items.isEvictableKey('either:0')) {
      fail('a restart keeps the lists', 'either: has become evictable')
    }
  }

  async #takeLock(): Promise<void> {
    const { key } = this.#newKey()
    if ((await this.#ask(`ms ${key} 4 ME H\r\nheld\r\n`))?.[0] === 'HD') this.#locks.push(key)
  }

  // ---------------------------------------------------------------- checks

  async #checkLocks(): Promise<void> {
    for (const key of this.#locks) {
      const lines = await this.#ask(`mg ${key} v\r\n`)
      if (lines?.[1] !== 'held') fail('a lock is never evicted', `${key}: ${lines}`)
    }
  }

  #observe(): void {
    const { nowMs } = this.#world
    if (this.#isLosing) this.#lostMs.set('page:', nowMs)
    if (this.#isLosing && this.#either !== 'kept') this.#lostMs.set('either:', nowMs)
    for (const { replica } of this.#cluster.servers) {
      for (const items of replica?.allItems.stores ?? [])
        if (!this.#watched.has(items)) this.#watch(items)
    }
  }

  #watch(items: ItemStore): void {
    this.#watched.add(items)
    const evict = items.evict.bind(items)
    items.evict = (victim, ...rest) => {
      const {
        keptBytes,
        removals: { evictedKept },
      } = items
      evict(victim, ...rest)
      this.#evictedMs.set(victim.key, this.#world.nowMs)
      if (
        items.removals.evictedKept > evictedKept &&
        keptBytes < (7 / 8) * LIMIT_BYTES - SLACK_BYTES
      ) {
        this.#driver.failLater(
          'no kept item is evicted while there is room',
          `${victim.key}, with ${keptBytes} bytes kept`,
        )
      }
    }
  }

  #whyUnsettled(): string | null {
    for (const servers of this.#cluster.shards) {
      const replicas = servers.flatMap(({ replica }) => replica ?? [])
      const difference = whyDifferent(servers)
      if (difference) return difference
      const bytes = Math.max(...replicas.map(({ allItems }) => totalOf(allItems, 'bytes')))
      if (bytes > LIMIT_BYTES + SLACK_BYTES) return `the items take ${bytes} bytes`
    }
    return null
  }
}

function storeRequest(verb: string, key: string, value: string): string {
  return `${verb} ${key} 0 0 ${value.length}\r\n${value}\r\n`
}

function prefixOf(key: string): string {
  return key.slice(0, key.indexOf(':') + 1)
}
