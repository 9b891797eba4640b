/** For the releases whose data was left on the way from two shards to three. */

export const MIGRATION_MS = 90_000

/** A migrated key keeps its remaining lifetime, so its expiry may shift by a moment. */
export function roundExpiry(line: string): string {
  return line.replace(/(2099-12-31T23:59:5|2100-01-01T00:00:0)[\d.]*Z/, '2100')
}

export async function hasThreeShards(
  hport: number,
  headers: Record<string, string> = {},
): Promise<boolean> {
  const response = await fetch(`http://127.0.0.1:${hport}/v1/status`, { headers })
  const { moving, shards } = (await response.json()) as {
    moving?: unknown
    shards: { leader: string | null; ranges: unknown[] }[]
  }
  const isServing = shards.every(({ leader, ranges }) => leader && ranges.length > 0)
  return !moving && shards.length === 3 && isServing
}
