/**
 * The routing table: maps each hash to the shard that owns it. If two shards claim a hash, the
 * higher epoch wins. A route may be stale, in which case the shard rejects the request.
 */
import {
  ALL_HASHES,
  difference,
  type HashRange,
  isIn,
} from '../../../protocol/cluster/hash-ranges.ts'
import { rangeOf, rangesOf } from '../../../protocol/cluster/shard-map.ts'
import type { ShardState } from '../../../protocol/cluster/shard-state.ts'

/** Length of the change history. Since an older version, any key may have changed its owner. */
const CHANGES_MAX = 200

interface Claim {
  readonly shard: number
  readonly epoch: number
  readonly ranges: readonly HashRange[]
}

export class Routes {
  /** Incremented by each change. */
  version = 1
  /** Sorted by descending epoch. */
  #claims: readonly Claim[] = []
  /** For each version after `#forgotten`, the hashes whose shard changed with it. */
  readonly #changes: (readonly HashRange[])[] = []
  #forgotten = 1

  /** Takes each shard's reported state (null if unknown). Returns whether any route changed. */
  update(states: readonly (ShardState | null)[]): boolean {
    // Until the first migration, each shard owns the range that it was bootstrapped with.
    const isInitial = states.every((state) => state?.moves === undefined)
    const claims = states.map((state, index): Claim => {
      const initial = isInitial ? [rangeOf(state ?? { index, count: states.length })] : []
      const ranges = state ? rangesOf(state) : initial
      return { shard: index, epoch: state?.moves?.epoch ?? 0, ranges }
    })
    const changed = claims.flatMap((claim) => {
      const before = this.#claims.find(({ shard }) => shard === claim.shard)
      if (!before || before.ranges === claim.ranges) return before ? [] : claim.ranges
      return [
        ...difference(before.ranges, claim.ranges),
        ...difference(claim.ranges, before.ranges),
      ]
    })
    // A shard may be retired before its last report arrives.
    for (const { shard, ranges } of this.#claims)
      if (shard >= states.length) changed.push(...ranges)
    this.#claims = claims.sort((a, b) => b.epoch - a.epoch || a.shard - b.shard)
    if (changed.length === 0) return false
    this.#note(changed)
    return true
  }

  /** Records that the destination of any key may have changed. */
  allChanged(): void {
    this.#note([ALL_HASHES])
  }

  #note(changed: readonly HashRange[]): void {
    this.version++
    this.#changes.push(changed)
    if (this.#changes.length > CHANGES_MAX) {
      this.#changes.shift()
      this.#forgotten++
    }
  }

  /** The shard that owns a hash; null if it is migrating or its owner is unknown. */
  shardOf(hash: number): number | null {
    for (const { shard, ranges } of this.#claims) {
      for (const range of ranges) if (isIn(range, hash)) return shard
    }
    return null
  }

  hasAny(shard: number): boolean {
    return this.#claims.some((claim) => claim.shard === shard && claim.ranges.length > 0)
  }

  epochOf(shard: number): number {
    return this.#claims.find((claim) => claim.shard === shard)?.epoch ?? 0
  }

  /** Whether the hash may have had another owner since that version. */
  hasChanged(hash: number, sinceVersion: number): boolean {
    if (sinceVersion === this.version) return false
    if (sinceVersion < this.#forgotten) return true
    return this.#changes
      .slice(sinceVersion - this.#forgotten)
      .some((changed) => changed.some((range) => isIn(range, hash)))
  }

  /** The owner of `hash`, and the last hash of the contiguous range with that owner. */
  rangeFrom(hash: number): { readonly shard: number | null; readonly last: number } {
    const shard = this.shardOf(hash)
    let last = 2 ** 32 - 1
    for (const claim of this.#claims) {
      for (const range of claim.ranges) {
        if (claim.shard === shard && isIn(range, hash)) last = Math.min(last, range[1])
        else if (range[0] > hash && claim.shard !== shard) last = Math.min(last, range[0] - 1)
      }
    }
    return { shard, last }
  }
}
