/**
 * Knows which shard has a key.
 *
 * In: what this server's own configuration says, and what is known of the others. Out: for each hash the
 * shard that has it; null while it is on its way. Of two shards that name the same hash, the one with the
 * higher epoch counts. An answer may be out of date: the shard that is asked then says so.
 */
import {
  ALL_HASHES,
  difference,
  type HashRange,
  isIn,
} from '../../../protocol/cluster/hash-ranges.ts'
import { rangeOf, rangesOf, type ShardState } from '../../../protocol/cluster/shard-map.ts'

/** So many changes are remembered; for older ones any key may have another shard. */
const CHANGES_MAX = 200

interface Claim {
  readonly shard: number
  readonly epoch: number
  readonly ranges: readonly HashRange[]
}

export class Routes {
  /** Grows with each change. */
  version = 1
  /** Those with the highest epoch come first. */
  #claims: readonly Claim[] = []
  /** For each version after `#forgotten`, the hashes whose shard changed with it. */
  readonly #changes: (readonly HashRange[])[] = []
  #forgotten = 1

  /**
   * @param states For each shard what it says of itself; null if that is not known.
   * @returns whether anything has changed.
   */
  update(states: readonly (ShardState | null)[]): boolean {
    // As long as no keys were moved, each shard has the part with which it was founded.
    const isAsFounded = states.every((state) => state?.moves === undefined)
    const claims = states.map((state, index): Claim => {
      const founded = isAsFounded ? [rangeOf(state ?? { index, count: states.length })] : []
      const ranges = state ? rangesOf(state) : founded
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
    this.#claims = claims.sort((a, b) => b.epoch - a.epoch || a.shard - b.shard)
    if (changed.length === 0) return false
    this.#note(changed)
    return true
  }

  /** From now on requests for any key may be sent elsewhere than before. */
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

  /** The shard that has this hash; null if none is known to have it. */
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

  /** Whether the hash may have had another shard at that version. */
  hasChanged(hash: number, sinceVersion: number): boolean {
    if (sinceVersion === this.version) return false
    if (sinceVersion < this.#forgotten) return true
    return this.#changes
      .slice(sinceVersion - this.#forgotten)
      .some((changed) => changed.some((range) => isIn(range, hash)))
  }

  /** From this hash on, the next range that one shard has. */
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
