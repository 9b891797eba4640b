/**
 * Assigns servers to shards. Pure. The leader of shard 0 logs the result for members, and a load
 * balancer advises new servers with it.
 *
 * A new server joins the shard with the fewest servers of its zone, and then the smallest. Servers
 * move from the largest shards to the smallest until their sizes differ by at most one. Zones decide
 * which server moves, but are no reason for a move, because each move copies a shard's data.
 */
import { compareText } from '../words.ts'

export interface PlacedServer {
  readonly id: string
  readonly zone: string
  /** A voter moves only if no other server spreads the zones as well. */
  readonly isVoter?: boolean
  /** It cannot move: it leads its shard, does not answer the leader, or there is no leader. */
  readonly isFixed?: boolean
}

export interface ShardSize {
  /** Its live members. */
  readonly servers: readonly PlacedServer[]
  /** It receives no servers once it has this many. */
  readonly sizeMax?: number | undefined
}

/** Whether the shard may receive a server. */
export function hasRoom({ servers, sizeMax = Number.POSITIVE_INFINITY }: ShardSize): boolean {
  return servers.length < sizeMax
}

/** Whether moving a server makes two shards more even, and leaves the source `sizeMin` servers. */
export function isImprovement(from: ShardSize, to: ShardSize, sizeMin: number): boolean {
  return hasRoom(to) && from.servers.length > Math.max(sizeMin, to.servers.length + 1)
}

/**
 * @param sizeMin The number of servers that a shard needs to accept writes.
 * @returns the shard of each new server, and of each member that should move.
 */
export function placementOf(
  current: readonly ShardSize[],
  newServers: readonly PlacedServer[] = [],
  sizeMin = 2,
): Map<string, number> {
  const shards = current.map((shard, index) => ({ ...shard, index, servers: [...shard.servers] }))
  const placed = new Map<string, number>()
  for (const server of [...newServers].sort(
    (a, b) => compareText(a.zone, b.zone) || compareText(a.id, b.id),
  )) {
    const to = least(shards.filter(hasRoom), (shard) => [
      countIn(shard, server),
      shard.servers.length,
    ])
    if (!to) break
    to.servers.push(server)
    placed.set(server.id, to.index)
  }
  for (;;) {
    const moves = shards.flatMap((from) => {
      const targets = shards.filter((to) => isImprovement(from, to, sizeMin))
      const movable = from.servers.filter(({ isFixed }) => !isFixed)
      return targets.flatMap((to) => movable.map((server) => ({ from, to, server })))
    })
    const move = least(moves, ({ from, to, server }) => [
      to.servers.length - from.servers.length,
      countIn(to, server) - countIn(from, server),
      Number(!placed.has(server.id)) + Number(server.isVoter === true),
    ])
    if (!move) return placed
    const { from, to, server } = move
    to.servers.push(...from.servers.splice(from.servers.indexOf(server), 1))
    placed.set(server.id, to.index)
  }
}

function countIn({ servers }: ShardSize, { zone }: PlacedServer): number {
  return servers.filter((server) => server.zone === zone).length
}

/** The first item with the lowest costs, which are compared in order. */
function least<T>(items: readonly T[], costsOf: (item: T) => number[]): T | undefined {
  let best: { item: T; costs: number[] } | undefined
  for (const item of items) {
    const costs = costsOf(item)
    const order = best && costs.map((cost, at) => cost - (best?.costs[at] ?? 0)).find(Boolean)
    if (!best || (order ?? 0) < 0) best = { item, costs }
  }
  return best?.item
}
