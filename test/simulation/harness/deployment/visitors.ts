/**
 * The clients of a site: pages and sessions whose history is checked, users who log in, return and log out, a
 * crawler, and flushes. A kept item may be missing only after an eviction, and each eviction is checked.
 */
import type { Io } from '../../../../src/io/io.ts'
import { ItemStore } from '../../../../src/server/keystore/item-store.ts'
import { fail } from '../checks/invariants.ts'
import { ask } from '../clients/ask.ts'
import { DeepPipelines } from '../clients/deep-pipelines.ts'
import { ExpiryClient } from '../clients/expiry-client.ts'
import { SimClient } from '../clients/memcached-client.ts'
import { ReturningUsers } from '../clients/returning-users.ts'
import { SteadyReaders } from '../clients/steady-readers.ts'
import { Traffic } from '../clients/traffic.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import { encode } from '../codecs/requests.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import type { Cluster } from '../faults/context.ts'
import { FLUSH, Recorder } from '../linearizability/recorder.ts'
import type { Setup } from '../plans/plan.ts'
import type { Driver } from '../runs/driver.ts'

/** All but the first are those of the steady clients. */
export const KEPT_PREFIXES = ['session:', 'k', 'n', 'mortal', 'deep']
const REPLY_MS = 400
/** This long after a pause, a healthy site has answered the last delayed request. */
const DRAIN_MS = 3_000
/** An eviction makes room for the writes in flight. This covers all but the crawler's, and one item. */
export const SLACK_BYTES = 4_500
/** A write whose server has died may still wait for room at the leader for this long. */
const IN_FLIGHT_MS = 5_000
/** A flush is recorded for the keys of this many recent operations. */
const FLUSHED_COUNT = 60
/** A member that waits before its next flush still serves the sessions. */
const SERVED = /^STORED\r\n(EN|SERVER_ERROR .* missed writes: try again in \d+ s)\r\n$/
const DAY_S = 86_400
/** The lifetimes of a session. They differ by far more than any clock jumps. */
const LIFETIMES_S = { login: 10 * DAY_S, renewed: 29 * DAY_S }

type SessionState = 'logged in' | 'renewed' | 'logged out'

export interface VisitorPlan extends Setup {
  /** The clients' pace, and the lengths of their pipelines. */
  readonly pauseMsMax: number
  readonly depths: readonly number[]
}

export class Visitors {
  readonly returning: ReturningUsers | null
  /** The keys of the kept items that were evicted. */
  readonly evicted = new Set<string>()
  readonly limitBytes: number
  readonly #plan: VisitorPlan
  readonly #network: SimNetwork
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #driver: Driver
  readonly #io: Io
  readonly #traffic: Traffic
  /** By key: the result of the last acknowledged request. */
  readonly #sessions = new Map<string, SessionState>()
  readonly #steady: { isStopped: boolean }[] = []
  #readers: SteadyReaders | null = null
  #pipelines: DeepPipelines | null = null
  /** The crawler's writes that may still be in flight. */
  readonly #unconfirmed = new Set<{ readonly bytes: number; readonly sentMs: number }>()
  #isDrained = true
  #count = 0

  constructor(plan: VisitorPlan, cluster: Cluster, driver: Driver) {
    const { world, network, servers } = cluster
    this.#plan = plan
    this.#network = network
    this.#world = world
    this.#servers = servers
    this.#driver = driver
    this.#io = new Host(world, network, 'visitors').boot()
    this.limitBytes = plan.settings.limits?.memoryBytes ?? Number.POSITIVE_INFINITY
    // A delayed request may become due during a restore, while the site lists no machine.
    const pickHost = () => (servers.length > 0 ? world.pick(servers).host.name : null)
    this.#traffic = new Traffic(cluster, driver, {
      prefixes: [
        'page:',
        plan.features.includes('persistent sessions') ? 'page:sid:' : 'page:',
        'session:',
      ],
      depths: plan.depths,
      pauseMsMax: plan.pauseMsMax,
      numberedPauseMsMax: 4 * plan.pauseMsMax,
      updatesItems: true,
      pickHost,
      pickServer: () => servers.find(({ isLeader }) => isLeader)?.host.name ?? pickHost(),
    })
    this.#traffic.isPaused = true
    driver.faults.clientHosts.push('traffic')
    const hasReturning = plan.clients.includes('returning users')
    this.returning = hasReturning ? new ReturningUsers(world, this.#io, servers) : null
    this.#repeat(400, () => this.#logIn(world.pick(servers)))
    this.#repeat(1_000, () => this.#renew())
    this.#repeat(1_000, () => this.#logOut())
    if (plan.clients.includes('crawler')) this.#repeat(300, () => this.crawl(world.integer(1, 4)))
    if (plan.actions.includes('flush')) this.#repeat(2_000, () => this.#flush())
  }

  /** These clients remember their keys across the steps, so only plans that lose no write have them. */
  startSteadyClients(): void {
    const [world, network, servers] = [this.#world, this.#network, this.#servers]
    const { history, stats, faults } = this.#driver
    const { clients } = this.#plan
    const keys = ['k1', 'k2', 'k3', 'n1']
    for (const name of clients.includes('memcached') ? ['reader', 'c1', 'c2'] : []) {
      const isReader = name === 'reader'
      this.#steady.push(
        new SimClient(
          world,
          network,
          name,
          servers,
          [],
          keys,
          history,
          stats,
          1_500,
          'items',
          isReader,
          () => faults.lastMs,
        ),
      )
    }
    if (clients.includes('steady readers')) {
      this.#readers = new SteadyReaders({ world, network, servers, balancers: [] }, this.#driver)
      this.#steady.push(this.#readers)
    }
    if (clients.includes('expiry'))
      this.#steady.push(new ExpiryClient(world, network, 'expiry', servers, this.#driver, false))
    if (!clients.includes('deep pipelines')) return
    const options = { pauseMs: [500, 4_000], isSharded: false, mayVanish: false } as const
    this.#pipelines = new DeepPipelines(world, network, servers, options)
    this.#steady.push(this.#pipelines)
  }

  stopSteadyClients(): void {
    for (const client of this.#steady) client.isStopped = true
  }

  resume(): void {
    this.#traffic.isPaused = false
    if (this.#readers) this.#readers.isPaused = false
    this.#isDrained = false
  }

  pause(): void {
    if (this.#readers) this.#readers.isPaused = true
    this.#traffic.isPaused = true
  }

  /** Ends the histories of the keys in use. Call before a step that may lose writes. */
  async drain(): Promise<void> {
    if (!this.#isDrained) await this.#world.runFor(DRAIN_MS)
    this.#isDrained = true
    this.#traffic.forgetKeys()
  }

  /** Accepts the loss of the logins and logouts that this server lacks; without a server, of all. */
  acceptLosses(survivor?: ServerProcess): void {
    for (const [key, state] of this.#sessions)
      if (!survivor || stateAt(survivor, key) !== state) this.#sessions.delete(key)
  }

  #repeat(pauseMsMax: number, act: () => void): void {
    this.#world.after(this.#world.between(0, pauseMsMax), () => {
      if (!this.#traffic.isPaused) act()
      this.#repeat(pauseMsMax, act)
    })
  }

  #ask(requests: string, onReply: (reply: string) => void, via?: ServerProcess): void {
    const { host } = via ?? this.#world.pick(this.#servers)
    const check = (reply: string): void => {
      if (reply.includes('SERVER_ERROR out of memory'))
        this.#driver.failLater('when-full evict refuses no write', `${host.name}: ${reply}`)
      onReply(reply)
    }
    ask(this.#world, this.#io, host, requests, check, REPLY_MS)
  }

  #logIn(via: ServerProcess, onFailure: (reply: string) => void = () => {}): void {
    const key = `session:login-${this.#count++}`
    const onReply = (reply: string): void => {
      if (reply.startsWith('STORED\r\n')) this.#sessions.set(key, 'logged in')
      if (!SERVED.test(reply)) onFailure(reply)
    }
    this.#ask(`set ${key} 0 ${LIFETIMES_S.login} 1\r\nv\r\nmg page:absent\r\n`, onReply, via)
  }

  /** As PHP does, a page connects, extends the lifetime of its session, and quits. */
  #renew(): void {
    if (this.#sessions.size === 0) return
    const key = this.#world.pick([...this.#sessions.keys()])
    const kind = this.#world.pick(['touch', 'touch', 'gat', 'mg'] as const)
    const request = encode([key], { kind, exptime: LIFETIMES_S.renewed })
    this.#ask(`version\r\n${request}quit\r\n`, (reply) => {
      if (/^(TOUCHED|VA)/m.test(reply) && this.#sessions.get(key) === 'logged in')
        this.#sessions.set(key, 'renewed')
    })
  }

  #logOut(): void {
    if (this.#sessions.size === 0) return
    const key = this.#world.pick([...this.#sessions.keys()])
    this.#sessions.delete(key)
    this.#ask(`delete ${key}\r\n`, (reply) => {
      if (/^(DELETED|NOT_FOUND)/.test(reply)) this.#sessions.set(key, 'logged out')
    })
  }

  crawl(count: number): void {
    const sets = Array.from({ length: count }, () => {
      const key = `${this.#world.pick(['session:', 'session:', 'page:'])}unread-${this.#count++}`
      const size = this.#world.integer(100, 700)
      return `set ${key} 0 0 ${size}\r\n${'.'.repeat(size)}\r\n`
    })
    const requests = sets.join('')
    const writes = { bytes: requests.length, sentMs: this.#world.nowMs }
    this.#unconfirmed.add(writes)
    this.#ask(requests, (reply) => {
      if (reply === 'STORED\r\n'.repeat(count)) this.#unconfirmed.delete(writes)
    })
  }

  #flush(): void {
    const { history, faults } = this.#driver
    faults.count('flush')
    const recorder = new Recorder(this.#world, history, `flush/${this.#count++}`)
    const keys = new Set(history.slice(-FLUSHED_COUNT).map(({ key }) => key))
    const pages = [...keys].filter((key) => key.startsWith('page:'))
    const entries = pages.map((key) => recorder.begin(key, FLUSH))
    this.#ask('flush_all\r\n', (reply) => {
      for (const entry of entries) {
        if (reply === 'OK\r\n') recorder.end(entry, { status: 'OK' })
        else recorder.discard(entry) // a page may vanish anyway
      }
    })
  }

  // ---------------------------------------------------------------- checks

  /** Tries one login and one read at each server. @returns null if all succeed. */
  async whyNotServed(servers: readonly ServerProcess[]): Promise<string | null> {
    const failures: string[] = []
    for (const server of servers)
      this.#logIn(server, (reply) => failures.push(`${server.host.name}: ${JSON.stringify(reply)}`))
    await this.#world.runFor(REPLY_MS + 1)
    return failures[0] ?? null
  }

  /** Call when the servers have just served, so that one of them has applied every acknowledged write. */
  checkSessions(): void {
    for (const writes of this.#unconfirmed)
      if (writes.sentMs < this.#world.nowMs - IN_FLIGHT_MS) this.#unconfirmed.delete(writes)
    const appliedOf = ({ replica }: ServerProcess): number => replica?.machine.appliedIndex ?? 0
    const newest = this.#servers.reduce((a, b) => (appliedOf(a) >= appliedOf(b) ? a : b))
    for (const [key, state] of this.#sessions) {
      const stored = stateAt(newest, key)
      if (stored === state) continue
      if (state === 'logged out') fail('no logout is undone', key)
      // A renewal may take effect without an acknowledgement.
      const isLost = stored === 'logged out' ? !this.evicted.has(key) : state === 'renewed'
      if (isLost) fail('no acknowledged write is lost', `${key} was ${state}, but is ${stored}`)
    }
  }

  checkHistory(): void {
    const disorder = this.#pipelines?.violation()
    if (disorder) fail('pipelined requests take effect in order', disorder)
    this.#traffic.checkHistory()
  }

  /**
   * Enters each eviction of a kept item into the history as a delete. A start applies evictions before its
   * store can be seen, so this patches the class. @returns a function that undoes the patch.
   */
  watchEvictions(): () => void {
    const { evict } = ItemStore.prototype
    const seen = new Set<string>()
    // As in docs/guarantees.md. Only these plans write possible sessions.
    const keptShare = this.#plan.features.includes('persistent sessions') ? 3 / 4 : 7 / 8
    const onEvicted = (key: string, version: string, keptBytes: number): void => {
      if (seen.has(version)) return
      seen.add(version)
      this.evicted.add(key)
      new Recorder(this.#world, this.#driver.history, version).begin(key, { kind: 'delete' })
      const unconfirmedBytes = this.#unconfirmed.values().reduce((sum, { bytes }) => sum + bytes, 0)
      if (keptBytes >= keptShare * this.limitBytes - SLACK_BYTES - unconfirmedBytes) return
      const what = `${key}, with ${keptBytes} bytes kept`
      this.#driver.failLater('no kept item is evicted while there is room', what)
    }
    ItemStore.prototype.evict = function (victim, ...rest) {
      const [{ keptBytes }, { evictedKept }] = [this, this.removals]
      evict.call(this, victim, ...rest)
      if (this.removals.evictedKept > evictedKept)
        onEvicted(victim.key, `${victim.key} ${victim.casUnique}`, keptBytes)
    }
    return () => {
      ItemStore.prototype.evict = evict
    }
  }
}

/** Unlike a read, this does not count as a use of the item. */
function stateAt({ replica }: ServerProcess, key: string): SessionState {
  const item = replica?.machine.look(key)
  if (!replica || !item) return 'logged out'
  const leftS = (item.expiresAtMs - replica.machine.timeMs) / 1_000
  return leftS > 2 * LIFETIMES_S.login ? 'renewed' : 'logged in'
}
