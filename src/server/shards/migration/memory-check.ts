/** Checks that the keys that a layout moves to existing shards will fit there. Pure. */
import { widthOf } from '../../../protocol/cluster/hash-ranges.ts'
import { movesOf } from '../../../protocol/cluster/layout.ts'
import { type Layout, rangesOf, type ShardState } from '../../../protocol/cluster/shard-map.ts'
import { sizeText } from '../../limits/capacity-rules.ts'
import type { MemoryUse } from '../../peers/peer-messages.ts'
import type { Changed } from '../../replica/admin.ts'

/** What a shard's leader last reported. A released server reports no figures. */
export interface MemoryReport extends Partial<MemoryUse> {
  readonly isRecent: boolean
}

/**
 * Assumes that each shard's bytes are spread evenly over its hashes.
 * @param states By shard; null for one that does not exist yet.
 * @returns a refusal, or a reason to wait; null if the layout fits.
 */
export function checkMemory(
  layout: Layout,
  states: readonly (ShardState | null)[],
  reportOf: (shard: number) => MemoryReport,
): Changed | null {
  const moves = states.flatMap((state, from) => {
    const ranges = state ? rangesOf(state) : []
    return movesOf(layout, from, ranges).map(({ range, to }) => {
      return { from, to, share: widthOf([range]) / widthOf(ranges) }
    })
  })
  for (const shard of new Set(moves.map(({ to }) => to))) {
    if (!states[shard]) continue
    const { keptBytes = 0, limitBytes } = reportOf(shard)
    if (limitBytes === undefined) continue
    const own = moves.filter(({ from, to }) => from === shard || to === shard)
    const involved = [...new Set([shard, ...own.map(({ from }) => from)])]
    const [silent] = involved.filter((each) => !reportOf(each).isRecent)
    if (silent !== undefined) {
      return {
        isDone: false,
        why: `waiting for the leader of shard ${silent} to report its memory use`,
      }
    }
    const neededBytes = own.reduce((sum, { from, share }) => {
      return sum + (from === shard ? -share : share) * (reportOf(from).keptBytes ?? 0)
    }, keptBytes)
    if (neededBytes <= limitBytes) continue
    const why = `shard ${shard} would hold about ${sizeText(neededBytes)} that cannot be evicted (${sizeText(keptBytes)} now), and its memory limit is ${sizeText(limitBytes)}: raise --memory-limit, delete keys, or allow eviction with store config evict`
    return { isDone: false, isRefused: true, why }
  }
  return null
}
