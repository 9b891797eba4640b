/**
 * A client with private keys that checks that items expire on time, neither early nor late,
 * regardless of changes to the servers' clocks.
 */

import type { ServerProcess } from '../clusters/processes.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import type { Driver } from '../runs/driver.ts'
import { ask } from './ask.ts'

const PAUSE_MS = [2_000, 10_000] as const
const LIFETIMES_S = [5, 45] as const
/** Tolerance for clock drift. */
const DRIFT = 0.12
/** Log time stalls while no disk accepts entries, and has a resolution of one second. */
const SLACK_MS = 15_000

interface Mortal {
  readonly key: string
  readonly lifeMs: number
  readonly sentMs: number
  storedMs: number | null
}

export class ExpiryClient {
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #driver: Driver
  readonly #io: ReturnType<Host['boot']>
  readonly #mayVanish: boolean
  #count = 0
  isStopped = false

  /** @param mayVanish Whether other clients may send `flush_all`. */
  constructor(
    world: World,
    network: SimNetwork,
    name: string,
    servers: readonly ServerProcess[],
    driver: Driver,
    mayVanish: boolean,
  ) {
    this.#world = world
    this.#servers = servers
    this.#driver = driver
    this.#mayVanish = mayVanish
    this.#io = new Host(world, network, name).boot()
    this.#pause()
  }

  #pause(): void {
    this.#world.after(this.#world.between(...PAUSE_MS), () => {
      if (this.isStopped) return
      this.#store()
      this.#pause()
    })
  }

  #store(): void {
    const world = this.#world
    const seconds = world.integer(...LIFETIMES_S)
    const key = `mortal${++this.#count}`
    const item: Mortal = { key, lifeMs: 1_000 * seconds, sentMs: world.nowMs, storedMs: null }
    this.#ask(`set ${key} 0 ${seconds} 1\r\nx\r\n`, (reply) => {
      if (reply !== 'STORED\r\n') return
      item.storedMs = world.nowMs
      const looksMs = [0.5 * item.lifeMs, 0.8 * item.lifeMs, (1 + DRIFT) * item.lifeMs + SLACK_MS]
      for (const afterMs of looksMs) world.after(afterMs, () => this.#look(item))
    })
  }

  #look({ key, lifeMs, sentMs, storedMs }: Mortal): void {
    if (this.isStopped) return
    const askedMs = this.#world.nowMs
    this.#ask(`get ${key}\r\n`, (reply) => {
      const atMostMs = this.#world.nowMs - sentMs
      const atLeastMs = askedMs - (storedMs ?? askedMs)
      const isThere = reply.startsWith('VALUE ')
      if (!isThere && (reply !== 'END\r\n' || this.#mayVanish)) return
      const errorMs = isThere
        ? atLeastMs - (lifeMs * (1 + DRIFT) + SLACK_MS)
        : lifeMs * (1 - DRIFT) - 1_000 - atMostMs
      if (errorMs <= 0 || this.#driver.isTimeLost(errorMs)) return
      const ageMs = Math.round(isThere ? atLeastMs : atMostMs)
      this.#driver.stats.surprises.push(
        `${key}, which lives ${lifeMs} ms, after ${ageMs} ms -> ${reply}`,
      )
    })
  }

  #ask(request: string, onReply: (reply: string) => void): void {
    ask(this.#world, this.#io, this.#world.pick(this.#servers).host, request, onReply)
  }
}
