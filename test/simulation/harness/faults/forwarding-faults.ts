/**
 * Occasionally delays, duplicates and reorders forwarded writes, beyond what streams do. Each batch
 * has a sequence number, and must still be applied exactly once and in order.
 */

import type { Forward, PeerMessage } from '../../../../src/server/peers/peer-messages.ts'
import type { Replica } from '../../../../src/server/replica/replica.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import type { World } from '../environment/world.ts'

const LATE_RATIO = 0.03
const TWICE_RATIO = 0.03
const LATE_MS = [0.1, 300] as const

export class ForwardingFaults {
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #known = new WeakSet<Replica>()
  isStopped = false

  constructor(world: World, servers: readonly ServerProcess[]) {
    this.#world = world
    this.#servers = servers
  }

  /** Call after each event, to intercept the replicas of restarted servers. */
  check(): void {
    for (const server of this.#servers) {
      if (server.replica && !this.#known.has(server.replica)) this.#takeOver(server, server.replica)
    }
  }

  #takeOver(server: ServerProcess, replica: Replica): void {
    const world = this.#world
    this.#known.add(replica)
    const receive = replica.receive.bind(replica)
    const comeLate = (message: PeerMessage) =>
      world.after(world.between(...LATE_MS), () => {
        if (server.replica === replica && server.host.isUp) receive(message)
      })
    replica.receive = (message) => {
      if (message.type !== 'forward' || !message.session || this.isStopped) return receive(message)
      if (world.chance(LATE_RATIO)) return comeLate(withOwnBytes(message))
      // Only the original should get a reply, so the duplicate has an unknown sender.
      if (world.chance(TWICE_RATIO)) comeLate({ ...withOwnBytes(message), from: 'nobody' })
      receive(message)
    }
  }
}

/** Holds back the batches that are forwarded to a server. @returns a function that delivers them. */
export function holdBatches(server: ServerProcess): () => void {
  const { replica } = server
  if (!replica) return () => {}
  const receive = replica.receive.bind(replica)
  const held: Forward[] = []
  replica.receive = (message) => {
    if (message.type === 'forward' && message.session) held.push(withOwnBytes(message))
    else receive(message)
  }
  return () => {
    replica.receive = receive
    if (server.replica === replica) for (const message of held) receive(message)
  }
}

/** Copies the commands, because receive buffers are reused. */
function withOwnBytes(message: Forward): Forward {
  const requests = message.requests.map(({ id, command }) => ({
    id,
    command: Buffer.from(command),
  }))
  return { ...message, requests }
}
