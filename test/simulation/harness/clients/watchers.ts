/**
 * Watches keys and a prefix through the client library, and writes keys under that prefix.
 *
 * Each key's true history is recorded as the entries are first applied. What a watch delivers must
 * be a subsequence of it, must not lag for long unless the watch has reported `stale`, and must
 * equal the store once faults and writes have stopped.
 */
import { crc32 } from 'node:zlib'
import { type Client, connect, StoreError, type WatchEvent } from '../../../../src/client/client.ts'
import { type Io, sleep } from '../../../../src/io/io.ts'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import type { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import type { Replica } from '../../../../src/server/replica/replica.ts'
import { fail } from '../checks/invariants.ts'
import { BALANCER_CLIENT_PORT, type ServerProcess, Violation } from '../clusters/processes.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import { waitUntil } from '../runs/driver.ts'
import { settlingPromises } from './library-counters.ts'
import { takeLocks } from './lock-clients.ts'

export const WATCHERS_HOST = 'watchers'
const PREFIX = 'w/'
const ABSENT = 'absent'
const WRITE_PAUSE_MS = [0, 600] as const
/** Twice the default timeout, because migrations can overlap, plus the time to notice a failure. */
const LAG_MS = 15_000
const CONVERGE_MS = 20_000

interface Version {
  readonly state: string
  readonly atMs: number
}

/** What one watch has delivered. */
interface Observed {
  readonly name: string
  /** For each key: its state, and the earliest position in the history that can explain it. */
  readonly keys: Map<string, { state: string; position: number }>
  isSynced: boolean
}

export class Watchers {
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #io: Io
  readonly #ownKeys: readonly string[]
  readonly #histories = new Map<string, Version[]>()
  readonly #recorded = new WeakSet<StateMachine>()
  /** The highest index that was applied in each group. */
  readonly #appliedIndexes = new Map<string | null, number>()
  readonly #watches: Observed[] = []
  #isWriting = true
  #pending: unknown = null

  /** @param otherKeys Keys that other clients write. They are watched too. */
  constructor(
    world: World,
    network: SimNetwork,
    servers: readonly ServerProcess[],
    balancerNames: readonly string[],
    ownKeyCount: number,
    otherKeys: readonly string[] = [],
  ) {
    this.#world = world
    this.#servers = servers
    this.#io = settlingPromises(world, new Host(world, network, WATCHERS_HOST).boot())
    this.#ownKeys = Array.from({ length: ownKeyCount }, (_, at) => `${PREFIX}${at}`)
    for (const key of [...this.#ownKeys, ...otherKeys]) {
      this.#histories.set(key, [{ state: ABSENT, atMs: 0 }])
    }
    const balancers = balancerNames.map((host) => `${host}:${BALANCER_CLIENT_PORT}`)
    this.#spawn(this.#run(balancers, [...this.#ownKeys.slice(0, 3), ...otherKeys]))
  }

  /** Call after each event. */
  check(): void {
    if (this.#pending) throw this.#pending
    for (const server of this.#servers) {
      const { replica } = server
      if (replica && !this.#recorded.has(replica.machine)) this.#record(server.group, replica)
    }
  }

  /** Call once the cluster has healed and the other clients have stopped. */
  async checkConverged(): Promise<void> {
    const world = this.#world
    this.#isWriting = false
    await waitUntil(world, () => this.#whyDiverged(), {
      timeoutMs: CONVERGE_MS,
      checker: 'a watch converges on the store',
      pass: () => world.runFor(200),
    })
  }

  #whyDiverged(): string | null {
    if (this.#watches.length === 0) return 'no watch has started'
    for (const { name, keys, isSynced } of this.#watches) {
      if (!isSynced) return `${name} is not in sync`
      for (const [key, { state }] of keys) {
        const owner = this.#servers.find(({ replica }) => {
          return replica?.raft.role === 'leader' && replica.hasHash(hashOf(key))
        })?.replica
        const stored = owner ? stateOf(owner.machine.look(key)) : 'without a leader'
        if (state !== stored) return `${name} has ${key} as ${state}, but it is ${stored}`
      }
    }
    return null
  }

  #record(group: string | null, replica: Replica): void {
    const { machine } = replica
    this.#recorded.add(machine)
    const apply = machine.apply.bind(machine)
    machine.apply = (entry, ...callbacks) => {
      const reply = apply(entry, ...callbacks)
      if (entry.index <= (this.#appliedIndexes.get(group) ?? 0)) return reply
      this.#appliedIndexes.set(group, entry.index)
      for (const [key, history] of this.#histories) {
        if (!replica.hasHash(hashOf(key))) continue
        const state = stateOf(machine.look(key))
        if (state !== history.at(-1)?.state) history.push({ state, atMs: this.#world.nowMs })
      }
      return reply
    }
  }

  #spawn(task: Promise<void>): void {
    task.catch((error) => {
      const isFailure = error instanceof StoreError
      this.#pending ??= isFailure ? new Violation('a watch never fails', error.message) : error
    })
  }

  async #run(balancers: readonly string[], keys: readonly string[]): Promise<void> {
    let client: Client | null = null
    while (!client) {
      await sleep(this.#io.timers, 500)
      client = await connect(balancers, { io: this.#io }).catch(() => null)
    }
    this.#spawn(this.#watchPrefix(client, 'the prefix watch', 0))
    this.#spawn(this.#watchPrefix(client, 'the slow prefix watch', 200))
    for (const key of keys) this.#spawn(this.#watchKey(client, key))
    if (this.#ownKeys.length > 1) {
      this.#spawn(takeLocks(this.#world, this.#io.timers, client, () => this.#isWriting))
    }
    for (let count = 0; this.#isWriting; count++) {
      void this.#write(client, `w${count}`).catch(() => {})
      await sleep(this.#io.timers, this.#world.between(...WRITE_PAUSE_MS))
      this.#checkLag()
    }
  }

  #write(client: Client, value: string): Promise<unknown> {
    const world = this.#world
    const key = world.pick(this.#ownKeys)
    const roll = world.random()
    if (roll < 0.3) return client.delete(key)
    if (roll < 0.4) return client.touch(key, world.integer(0, 3))
    return client.set(key, value, roll < 0.55 ? world.integer(1, 3) : 0)
  }

  async #watchPrefix(client: Client, name: string, pauseMsMax: number): Promise<void> {
    const observed = this.#observe(name, this.#ownKeys)
    for await (const event of client.watch({ prefix: PREFIX })) {
      this.#deliver(observed, event)
      if (pauseMsMax > 0) await sleep(this.#io.timers, this.#world.between(0, pauseMsMax))
    }
  }

  async #watchKey(client: Client, key: string): Promise<void> {
    const observed = this.#observe(`the watch of ${key}`, [key])
    const items = client.watch(key, {
      onStale: (error) => this.#deliver(observed, { type: 'stale', error }),
      onSynced: () => this.#deliver(observed, { type: 'synced' }),
    })
    for await (const item of items) {
      this.#deliver(observed, item ? { type: 'put', key, item } : { type: 'delete', key })
    }
  }

  #observe(name: string, keys: readonly string[]): Observed {
    const states = keys.map((key) => [key, { state: ABSENT, position: 0 }] as const)
    const observed = { name, keys: new Map(states), isSynced: false }
    this.#watches.push(observed)
    return observed
  }

  #deliver(observed: Observed, event: WatchEvent): void {
    const { name, keys } = observed
    if (!('key' in event)) {
      this.#world.trace(WATCHERS_HOST, () => `${name}: ${event.type}`)
      observed.isSynced = event.type === 'synced'
      return
    }
    const { key } = event
    const state = stateOf(event.type === 'put' ? event.item : undefined)
    const what = `${name} got ${key} as ${state}`
    this.#world.trace(WATCHERS_HOST, () => what)
    const seen = keys.get(key)
    const states = this.#histories.get(key)?.map((version) => version.state) ?? []
    if (!seen || !states.includes(state)) fail('a watch holds only written values', what)
    const position = states.indexOf(state, seen.position)
    if (position === -1) fail('a watch never goes backwards', `${what} after ${seen.state}`)
    keys.set(key, { state, position })
  }

  #checkLag(): void {
    const sinceMs = this.#world.nowMs - LAG_MS
    for (const { name, keys } of this.#watches.filter(({ isSynced }) => isSynced)) {
      for (const [key, { state }] of keys) {
        const history = this.#histories.get(key) ?? []
        const next = history[history.findLastIndex((version) => version.state === state) + 1]
        if (!next || next.atMs > sinceMs) continue
        const what = `${name} has ${key} as ${state}, which changed at ${next.atMs.toFixed(0)} ms`
        fail('a watch that lags says so', what)
      }
    }
  }
}

function stateOf(item?: { value: Buffer; flags: number; casUnique: number | bigint }): string {
  return item ? `${item.casUnique}/${item.flags}/${crc32(item.value)}` : ABSENT
}
