/**
 * Decides which shard each new server joins. Pure.
 *
 * In: the new servers, and where the members of each shard are. Out: a shard for each new server. So
 * that one failure takes as few members of a shard as possible, servers of the same zone are spread
 * over all shards; then the smallest shard comes first. It is asked again until a server has joined:
 * nothing is lost by another answer.
 */
export interface NewServer {
  readonly id: string
  readonly zone: string
  /**
   * It has left a shard that had too many. So it joins one that has too few, whatever the zones are: else it
   * might come back, and be let go again.
   */
  readonly isReleased?: boolean
}

/** @param shards For each shard, the zones of its members. */
export function placementOf(
  servers: readonly NewServer[],
  shards: readonly (readonly string[])[],
): Map<string, number> {
  const zonesOf = shards.map((zones) => [...zones])
  const placed = new Map<string, number>()
  const inOrder = [...servers].sort((a, b) => compare(a.zone, b.zone) || compare(a.id, b.id))
  for (const { id, zone, isReleased } of inOrder) {
    const sameCount = (zones: readonly string[]) => zones.filter((other) => other === zone).length
    const sizeMax = isReleased ? tooFew(zonesOf) : Number.POSITIVE_INFINITY
    const open = [...zonesOf.entries()].filter(([, zones]) => zones.length <= sizeMax)
    open.sort(([, a], [, b]) => sameCount(a) - sameCount(b) || a.length - b.length)
    const best = open[0]?.[0] ?? 0
    zonesOf[best]?.push(zone)
    placed.set(id, best)
  }
  return placed
}

/** Up to this size a shard lacks servers, when one more comes; the smallest one always does. */
function tooFew(shards: readonly (readonly string[])[]): number {
  const sizes = shards.map(({ length }) => length)
  const fair = Math.floor(sizes.reduce((sum, size) => sum + size, 1) / sizes.length)
  return Math.max(fair - 1, Math.min(...sizes))
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}
