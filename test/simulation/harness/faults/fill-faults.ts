/** The faults that endanger early fills: losing one, and a second copy of it that arrives late. */
import { isOnceAt } from '../../../../src/protocol/commands/session-lines.ts'
import type { ClientGateway } from '../../../../src/server/service/client-gateway.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'

const POWER_LOSS_RATIO = 0.01
/** The same while a copy is delayed. */
const POWER_LOSS_RATIO_WITH_COPY = 0.7
const POWER_LOSSES_MAX = 6
const DELAYED_RATIO = 0.15
/** Slow syncs leave time to lose a fill after its reply has arrived. */
const SLOW_SYNC_MS = [5, 40] as const

export class FillFaults {
  isStopped = false
  powerLossCount = 0
  /** A numbered write that the network is holding back; null if there is none. */
  delayed: Buffer | null = null
  /** The key whose numbered writes may be delayed now. */
  delayableKey: string | null = null
  readonly #world: World
  readonly #network: SimNetwork
  readonly #servers: readonly ServerProcess[]
  readonly #known = new WeakSet<ClientGateway>()

  constructor(world: World, network: SimNetwork, servers: readonly ServerProcess[]) {
    this.#world = world
    this.#network = network
    this.#servers = servers
    for (const { host } of servers) {
      if (host.usualSyncDelayMs[1] < SLOW_SYNC_MS[1]) host.syncDelayMs = SLOW_SYNC_MS
    }
  }

  /** Call after each event, to intercept the writes of restarted servers. */
  check(): void {
    for (const { server } of this.#servers) {
      if (server && !this.#known.has(server.gateway)) this.#intercept(server.gateway)
    }
  }

  /** Call when a client has received the reply to a set. */
  acknowledged(): void {
    const world = this.#world
    const ratio = this.delayed ? POWER_LOSS_RATIO_WITH_COPY : POWER_LOSS_RATIO
    if (this.isStopped || this.powerLossCount === POWER_LOSSES_MAX) return
    const leader = this.#servers.find(({ replica }) => replica?.fills.lastIndex)
    if (!leader || !world.chance(ratio)) return
    this.powerLossCount++
    world.trace('!', () => 'power loss after a fill')
    for (const server of this.#servers.filter(({ group }) => group === leader.group)) {
      if (server.host.isUp)
        server.losePower({ contents: 'lose', names: 'keep' }, world.between(10, 200))
    }
  }

  #intercept(gateway: ClientGateway): void {
    this.#known.add(gateway)
    const write = gateway.write.bind(gateway)
    gateway.write = (command, waiter) => {
      const isDelayable = isOnceAt(command, 0) && command.includes(`set ${this.delayableKey} `)
      if (!isDelayable || this.delayed || !this.#world.chance(DELAYED_RATIO)) {
        return write(command, waiter)
      }
      this.#world.trace('!', () => `a write of ${this.delayableKey} is delayed`)
      this.delayed = Buffer.from(command)
      this.#world.after(0, () => {
        for (const stream of [...this.#network.streams]) {
          if (stream.host.name === LIBRARY_HOST) this.#network.breakStream(stream)
        }
      })
    }
  }
}

export const LIBRARY_HOST = 'cache-library'
