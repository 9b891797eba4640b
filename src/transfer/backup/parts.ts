/**
 * Decides which shard snapshot supplies each hash range of a backup. Pure.
 *
 * A range that migrates during the backup may be in two snapshots or in none. Of two, the shard
 * that received it later wins. A missing range needs more snapshots; any of them is valid, because
 * all were taken after the backup began.
 */
import {
  ALL_HASHES,
  type HashRange,
  without,
  withRange,
} from '../../protocol/cluster/hash-ranges.ts'
import { rangesOf } from '../../protocol/cluster/shard-map.ts'
import type { Config } from '../../server/raft/types.ts'

export interface Shares {
  /** For each snapshot, the hash ranges to take from it. */
  readonly ranges: readonly (readonly HashRange[])[]
  /** Hash ranges that no snapshot contains. */
  readonly missing: readonly HashRange[]
}

/** @param configs The configuration in each snapshot. */
export function sharesOf(configs: readonly Pick<Config, 'shard'>[]): Shares {
  const ranges: HashRange[][] = configs.map(() => [])
  let missing: HashRange[] = [ALL_HASHES]
  const epochOf = (at: number) => configs[at]?.shard?.moves?.epoch ?? 0
  const newestFirst = [...configs.keys()].sort((a, b) => epochOf(b) - epochOf(a))
  for (const at of newestFirst) {
    const { shard } = configs[at] ?? {}
    for (const range of shard ? rangesOf(shard) : [ALL_HASHES]) {
      let added: HashRange[] = [range]
      for (const others of ranges) for (const other of others) added = without(added, other)
      for (const part of added) {
        ranges[at] = withRange(ranges[at] ?? [], part)
        missing = without(missing, part)
      }
    }
  }
  return { ranges, missing }
}
