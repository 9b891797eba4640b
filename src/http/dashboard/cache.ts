/** Computes the hit rate, evictions and latencies of the last few seconds. Pure. */
import type { CacheFigures } from '../../page/snapshot.ts'
import { CACHE_COUNTS, type CacheCounts } from '../../protocol/cluster/recent.ts'
import { growth } from './seconds.ts'

const WINDOW_S = 10

type Totals = Omit<CacheCounts, 'spanMs'>

/** One server's counts. */
export class CacheWindow {
  readonly #seconds: CacheCounts[] = []
  #last: { readonly atMs: number; readonly totals: Totals } | null = null

  /** Call once per second. @param totals Since startup or the last reset. */
  count(atMs: number, totals: Totals): void {
    const last = this.#last
    this.#last = { atMs, totals }
    if (!last) return
    const second = countsBy((name) =>
      name === 'spanMs' ? atMs - last.atMs : growth(last.totals[name], totals[name]),
    )
    if (this.#seconds.push(second) > WINDOW_S) this.#seconds.shift()
  }

  get counts(): CacheCounts {
    return sumOf(this.#seconds)
  }
}

/** @param shards The counts of each shard's servers. */
export function cacheFiguresOf(shards: readonly (readonly CacheCounts[])[]): CacheFigures | null {
  if (shards.flat().length === 0) return null
  const { hits, misses, reads, readUs, writes, writeUs } = sumOf(shards.flat())
  // All servers of a shard evict the same items.
  const evictionRates = shards.map((servers) =>
    Math.max(0, ...servers.map(({ evictions, spanMs }) => ratio(1_000 * evictions, spanMs) ?? 0)),
  )
  return {
    hitRate: ratio(hits, hits + misses),
    evictionsPerSecond: evictionRates.reduce((sum, rate) => sum + rate, 0),
    readMs: ratio(readUs / 1_000, reads),
    writeMs: ratio(writeUs / 1_000, writes),
  }
}

function ratio(part: number, whole: number): number | null {
  return whole === 0 ? null : part / whole
}

function sumOf(all: readonly CacheCounts[]): CacheCounts {
  return countsBy((name) => all.reduce((sum, counts) => sum + counts[name], 0))
}

function countsBy(count: (name: keyof CacheCounts) => number): CacheCounts {
  const entries = CACHE_COUNTS.map((name) => [name, Math.round(count(name))])
  return Object.fromEntries(entries) as CacheCounts
}
