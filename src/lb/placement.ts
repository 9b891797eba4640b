/**
 * Decides which shard each new server joins. Pure.
 *
 * Servers of one zone are spread across shards, so that a zone failure costs each shard as few
 * members as possible. Ties go to the smallest shard. A placement may safely change until the
 * server has joined.
 */
export interface NewServer {
  readonly id: string
  readonly zone: string
  /** Whether rebalancing moved it. It then joins a short shard in any zone, to avoid flapping. */
  readonly isRebalanced?: boolean
}

/** @param shards For each shard, the zones of its members. */
export function placementOf(
  servers: readonly NewServer[],
  shards: readonly (readonly string[])[],
): Map<string, number> {
  const zonesOf = shards.map((zones) => [...zones])
  const placed = new Map<string, number>()
  const inOrder = [...servers].sort((a, b) => compare(a.zone, b.zone) || compare(a.id, b.id))
  for (const { id, zone, isRebalanced } of inOrder) {
    const sameCount = (zones: readonly string[]) => zones.filter((other) => other === zone).length
    const sizeMax = isRebalanced ? tooFew(zonesOf) : Number.POSITIVE_INFINITY
    const open = [...zonesOf.entries()].filter(([, zones]) => zones.length <= sizeMax)
    open.sort(([, a], [, b]) => sameCount(a) - sameCount(b) || a.length - b.length)
    const best = open[0]?.[0] ?? 0
    zonesOf[best]?.push(zone)
    placed.set(id, best)
  }
  return placed
}

/** The largest size at which a shard is short of servers, counting the new one. */
function tooFew(shards: readonly (readonly string[])[]): number {
  const sizes = shards.map(({ length }) => length)
  const fair = Math.floor(sizes.reduce((sum, size) => sum + size, 1) / sizes.length)
  return Math.max(fair - 1, Math.min(...sizes))
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}
