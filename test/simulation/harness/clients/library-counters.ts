/**
 * Uses the client library to increment one private counter per shard, with concurrent calls.
 * Despite retries, no counter may exceed the number of calls that could have been applied.
 * Between increments, it checks the order of calls on one key (ordered-calls.ts).
 */
import { type Client, connect, StoreError } from '../../../../src/client/client.ts'
import type { Io, StreamHandler } from '../../../../src/io/io.ts'
import { shardOfKey } from '../../../../src/protocol/cluster/shard-map.ts'
import { BALANCER_CLIENT_PORT } from '../clusters/processes.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import { checkOrderedCalls } from './ordered-calls.ts'

const PAUSE_MS_MAX = 1_000
const TIMEOUTS_MS = [300, 5_000, 30_000] as const
const CALLS_AT_ONCE_MAX = 4

interface Counter {
  readonly key: string
  /** Successful calls since the item was created; `openCount` is those in flight or in doubt. */
  countedCount: number
  openCount: number
  /** How many times the item was created. */
  makeCount: number
}

export class Program {
  readonly #world: World
  readonly #surprises: string[]
  readonly #io: Io
  readonly #balancers: readonly string[]
  readonly #timeoutMs: number
  readonly #counters: readonly Counter[]
  #burstCount = 0
  isStopped = false
  /** The first calls that took effect out of order. */
  disorder: string | null = null

  /** @param surprises Collects impossible counts. */
  constructor(
    world: World,
    network: SimNetwork,
    name: string,
    balancerNames: readonly string[],
    surprises: string[],
    shardCount: number,
  ) {
    this.#world = world
    this.#surprises = surprises
    this.#io = settlingPromises(world, new Host(world, network, name).boot())
    this.#balancers = balancerNames.map((host) => `${host}:${BALANCER_CLIENT_PORT}`)
    this.#timeoutMs = world.pick(TIMEOUTS_MS)
    this.#counters = Array.from({ length: shardCount }, (_, shard) => {
      return { key: keyIn(shard, shardCount), countedCount: 0, openCount: 0, makeCount: 0 }
    })
    void this.#run()
  }

  async #run(): Promise<void> {
    let client: Client | null = null
    while (!this.isStopped) {
      await this.#pause()
      client ??= await connect(this.#balancers, {
        io: this.#io,
        timeoutMs: this.#timeoutMs,
      }).catch(() => null)
      if (!client) continue
      await Promise.all(this.#counters.map((counter) => this.#countWith(client as Client, counter)))
      const key = `program-order${this.#burstCount++}`
      this.disorder ??= await checkOrderedCalls(this.#world, client, key, (ms) => this.#pause(ms))
    }
  }

  async #countWith(client: Client, counter: Counter): Promise<void> {
    const count = this.#world.integer(1, CALLS_AT_ONCE_MAX)
    const calls = Array.from({ length: count }, () => this.#count(client, counter))
    if ((await Promise.all(calls)).includes(false)) await this.#make(client, counter)
  }

  #pause(msMax = PAUSE_MS_MAX): Promise<void> {
    return new Promise((resolve) => {
      this.#io.timers.after(this.#world.between(0, msMax), resolve)
    })
  }

  /** @returns false if the counter does not exist. */
  async #count(client: Client, counter: Counter): Promise<boolean> {
    const { key, makeCount } = counter
    counter.openCount++
    try {
      const sum = await client.incr(key)
      const most = counter.countedCount + counter.openCount
      if (sum !== null && makeCount === counter.makeCount && sum > most) {
        this.#surprises.push(`incr ${key}, of which ${most} can have counted -> ${sum}`)
      }
      counter.openCount--
      if (sum !== null) counter.countedCount++
      return sum !== null
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      if (error.definite) counter.openCount--
      return true
    }
  }

  async #make(client: Client, counter: Counter): Promise<void> {
    counter.countedCount = 0
    counter.makeCount++
    await client.add(counter.key, '0').catch(() => {})
  }
}

function keyIn(shard: number, shardCount: number): string {
  for (let at = 1; ; at++) {
    const key = at === 1 ? 'program' : `program${at}`
    if (shardOfKey(key, shardCount) === shard) return key
  }
}

/** Wraps `io` so that every callback into the library sets `world.hasPromises`. */
export function settlingPromises(world: World, io: Io): Io {
  const settling =
    <T extends unknown[]>(run: (...args: T) => void) =>
    (...args: T) => {
      world.hasPromises = true
      run(...args)
    }
  const { timers, network } = io
  return {
    ...io,
    timers: {
      ...timers,
      after: (delayMs, run) => timers.after(delayMs, settling(run)),
      soon: (run) => timers.soon(settling(run)),
    },
    network: {
      ...network,
      connect: (to, { onOpen, onData, onEnd, onDrain, onClose }: StreamHandler) =>
        network.connect(to, {
          onOpen: settling(() => onOpen?.()),
          onData: settling(onData),
          onEnd: settling(onEnd),
          onDrain: settling(() => onDrain?.()),
          onClose: settling(onClose),
        }),
    },
  }
}
