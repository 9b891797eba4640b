/**
 * Opens links to the voters that do not lead, so that they can confirm reads and a failover costs no
 * login.
 *
 * A server verifies one hashed password at a time, in about 0.1 s. So only one link per server is
 * being opened at a time, and the login of a new client waits behind at most one other.
 */
import type { ServerConnection } from '../client/cluster/connection.ts'
import type { Lane } from '../client/cluster/servers.ts'
import { LoginError } from '../client/login.ts'
import { addressText, type Clock } from '../io/io.ts'

/** How long a server that could not be reached is left alone. */
const UNREACHABLE_MS = 1_000
/** How long a login that a server refused is not tried there again. */
const REFUSED_MS = 60_000

/** @returns null if the link is not wanted any more. */
type Connect = (nowMs: number) => ServerConnection | null

interface ServerQueue {
  readonly wanted: Map<Lane, Connect>
  opening: { readonly lane: Lane; readonly link: ServerConnection } | null
  pausedUntilMs: number
}

export class Standby {
  readonly #clock: Clock
  /** By server address. */
  readonly #queues = new Map<string, ServerQueue>()
  readonly #refusedUntilMs = new WeakMap<Lane, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Queues a link. Call it repeatedly while the link is missing, and then `run`. */
  want(lane: Lane, connect: Connect): void {
    if (this.#clock.monotonicMs() < (this.#refusedUntilMs.get(lane) ?? 0)) return
    const server = addressText(lane.address)
    const queue = this.#queues.get(server) ?? { wanted: new Map(), opening: null, pausedUntilMs: 0 }
    this.#queues.set(server, queue)
    queue.wanted.set(lane, connect)
  }

  run(): void {
    for (const [server, queue] of this.#queues) this.#openNext(server, queue)
  }

  /**
   * Call when any link has opened or is lost.
   * @returns whether this was opening it.
   */
  settled(link: ServerConnection, error: Error | null): boolean {
    const queue = this.#queues.get(link.server)
    if (queue?.opening?.link !== link) return false
    const nowMs = this.#clock.monotonicMs()
    const isRefused = error instanceof LoginError && error.isFinal
    if (isRefused) this.#refusedUntilMs.set(queue.opening.lane, nowMs + REFUSED_MS)
    else if (error) queue.pausedUntilMs = nowMs + UNREACHABLE_MS
    queue.opening = null
    this.#openNext(link.server, queue)
    return true
  }

  #openNext(server: string, queue: ServerQueue): void {
    const nowMs = this.#clock.monotonicMs()
    if (queue.opening || nowMs < queue.pausedUntilMs) return
    for (const [lane, connect] of queue.wanted) {
      queue.wanted.delete(lane)
      const link = connect(nowMs)
      if (!link) continue
      queue.opening = { lane, link }
      return
    }
    this.#queues.delete(server)
  }
}
