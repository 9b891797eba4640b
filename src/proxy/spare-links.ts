/**
 * Gives a client with nothing in flight a write link of its own to the leader. Replies keep their
 * order, so on a shared link a fill or an unchanged write would wait for another client's sync.
 *
 * With many writers, one link is cheaper for the proxy and the server, so they share the main link.
 */
import type { ServerConnection } from '../client/cluster/connection.ts'
import type { Lane, Servers } from '../client/cluster/servers.ts'

/** The number of links besides the main one. */
const SPARES_MAX = 7
/** The spare links rest for this long after the main link had this many clients. */
const CROWD = { count: 8, ms: 100 } as const

export class SpareLinks {
  readonly #servers: Servers
  readonly #open: (lane: Lane) => void
  #crowdedUntilMs = 0
  /** How many clients have joined others on the main link since a client last had a link alone. */
  #sharingCount = 0

  /** @param open Opens a lane in the background. */
  constructor(servers: Servers, open: (lane: Lane) => void) {
    this.#servers = servers
    this.#open = open
  }

  /** Whether a client may go on using its link, now that the route has chosen the main one. */
  mayContinue(link: ServerConnection | null, main: ServerConnection): boolean {
    if (link === main) return true
    const spares = this.#servers.sparesBeside(main)
    return spares?.some(({ connection }) => connection === link && link?.acceptsRequests()) === true
  }

  /** @param main The open link that the route has chosen. */
  choose(main: ServerConnection, nowMs: number): ServerConnection {
    if (nowMs < this.#crowdedUntilMs) return this.#share(main, nowMs)
    const spares = this.#servers.sparesBeside(main)
    if (!spares) return main
    const idle = [main, ...spares.map(({ connection }) => connection)].filter(isIdle)
    // The next link is opened before a client needs it, because a login can take long.
    if (idle.length <= 1) this.#openNext(spares, nowMs)
    if (!idle[0]) return this.#share(main, nowMs)
    this.#sharingCount = 0
    return idle[0]
  }

  #share(main: ServerConnection, nowMs: number): ServerConnection {
    this.#sharingCount = main.pendingCount === 0 ? 0 : this.#sharingCount + 1
    if (Math.min(this.#sharingCount, main.pendingCount) >= CROWD.count)
      this.#crowdedUntilMs = nowMs + CROWD.ms
    return main
  }

  #openNext(spares: readonly Lane[], nowMs: number): void {
    if (spares.some(({ connection }) => connection?.isOpen === false)) return
    const closed = spares.find(({ connection }) => !connection)
    const lane = closed ?? (spares.length < SPARES_MAX ? this.#servers.addSpare() : null)
    if (lane && lane.retryAtMs <= nowMs) this.#open(lane)
  }
}

function isIdle(link: ServerConnection | null): link is ServerConnection {
  return link?.isOpen === true && link.pendingCount === 0
}
