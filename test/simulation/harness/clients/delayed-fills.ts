/** Holds back a numbered fill of the library, so that cache-clients.ts can deliver the copy late. */
import { isOnceAt } from '../../../../src/protocol/commands/session-lines.ts'
import type { ClientGateway } from '../../../../src/server/service/client-gateway.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'

const DELAYED_RATIO = 0.15

export class DelayedFills {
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
  }

  /** Call after each event, to intercept the writes of restarted servers. */
  check(): void {
    for (const { server } of this.#servers) {
      if (server && !this.#known.has(server.gateway)) this.#intercept(server.gateway)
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
