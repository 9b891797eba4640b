/**
 * Divides all keys among the files that servers of several shards have sent. Pure.
 *
 * Keys may move while the files are taken: then two files have the same keys, or none has them. Of two, the
 * one counts whose shard got them later. Where none has them, further files are needed; any will do, as all
 * were taken after the backup began.
 */
import {
  ALL_HASHES,
  type HashRange,
  without,
  withPiece,
} from '../../src/protocol/cluster/hash-ranges.ts'
import { rangesOf } from '../../src/protocol/cluster/shard-map.ts'
import type { Config } from '../../src/server/raft/types.ts'

export interface Shares {
  /** For each file the hashes whose keys count in it. */
  readonly ranges: readonly (readonly HashRange[])[]
  /** Hashes that no file has. */
  readonly missing: readonly HashRange[]
}

/** @param configs Those of the files. */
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
      for (const piece of added) {
        ranges[at] = withPiece(ranges[at] ?? [], piece)
        missing = without(missing, piece)
      }
    }
  }
  return { ranges, missing }
}
