/** Checks that the keys that a layout moves to existing shards will fit there. Pure. */
import { widthOf } from '../../../protocol/cluster/hash-ranges.ts'
import { movesOf } from '../../../protocol/cluster/layout.ts'
import type { Changed } from '../../../protocol/cluster/settings.ts'
import { rangesOf } from '../../../protocol/cluster/shard-map.ts'
import type { Layout, ShardState } from '../../../protocol/cluster/shard-state.ts'
import { sizeText } from '../../../protocol/words.ts'
import type { DiskFacts } from '../../limits/disk-watch.ts'
import type { KeptMemory } from '../../peers/peer-messages.ts'

/** A disk with less space than this many times the data rejects writes during snapshots. */
const DISK_PER_DATA = 3.5

/** What a shard's leader last reported. */
export interface MemoryReport extends Partial<KeptMemory> {
  readonly isRecent: boolean
}

/** By shard; null for a shard that does not exist yet. */
type States = readonly (ShardState | null)[]

/** A part of shard `from`'s hashes that must migrate to shard `to`. */
interface Transfer {
  readonly from: number
  readonly to: number
  readonly share: number
}

/** The size of the items that a server can hold, in memory and on disk; undefined if unlimited. */
export function capacityOf(
  memoryLimitBytes: number,
  { freeBytes, keptBytes, logBytes, keystoreBytes }: DiskFacts,
  itemBytes: number,
): number | undefined {
  // The reserved space includes room for a snapshot of the items, which the factor covers.
  const reserveBytes = Math.max(0, keptBytes - itemBytes)
  const diskBytes = (freeBytes ?? Infinity) + logBytes + keystoreBytes - reserveBytes
  const bytes = Math.min(memoryLimitBytes, Math.max(0, Math.floor(diskBytes / DISK_PER_DATA)))
  return Number.isSafeInteger(bytes) ? bytes : undefined
}

/** @returns a refusal, or a reason to wait; null if the layout fits. */
export function checkMemory(
  layout: Layout,
  states: States,
  reportOf: (shard: number) => MemoryReport,
): Changed | null {
  const transfers = transfersOf(layout, states)
  for (const shard of new Set(transfers.map(({ to }) => to))) {
    if (!states[shard] || reportOf(shard).limitBytes === undefined) continue
    const sources = transfers.filter(({ to }) => to === shard).map(({ from }) => from)
    const silent = [shard, ...sources].find((each) => !reportOf(each).isRecent)
    if (silent !== undefined) {
      return {
        isDone: false,
        why: `waiting for the leader of shard ${silent} to report its memory use`,
      }
    }
    const why = whyUnfit(shard, layout, states, reportOf)
    if (why !== null) return { isDone: false, isRefused: true, why }
  }
  return null
}

/**
 * Why a shard cannot hold its part of a layout; null unless recent reports show that it cannot.
 * Assumes that each shard's bytes are spread evenly over its hashes.
 */
export function whyUnfit(
  shard: number,
  layout: Layout,
  states: States,
  reportOf: (shard: number) => MemoryReport,
): string | null {
  const transfers = transfersOf(layout, states)
  if (!transfers.some(({ to }) => to === shard)) return null
  const recentOf = (each: number): Partial<KeptMemory> => {
    const report = reportOf(each)
    return report.isRecent ? report : {}
  }
  const { keptBytes = 0, limitBytes = Number.POSITIVE_INFINITY } = recentOf(shard)
  let neededBytes = keptBytes
  for (const { from, to, share } of transfers) {
    if (from === shard) neededBytes -= share * keptBytes
    else if (to === shard) neededBytes += share * (recentOf(from).keptBytes ?? 0)
  }
  if (neededBytes <= limitBytes) return null
  return `shard ${shard} would hold about ${sizeText(neededBytes)} that cannot be evicted (${sizeText(keptBytes)} now), and the most that its memory limit and disk allow is ${sizeText(limitBytes)}: raise --memory-limit, free disk space, delete keys, or make more keys evictable with raftcached config evict and keep; a migration evicts no kept item`
}

function transfersOf(layout: Layout, states: States): Transfer[] {
  return states.flatMap((state, from) => {
    const ranges = state ? rangesOf(state) : []
    return movesOf(layout, from, ranges).map(({ range, to }) => {
      return { from, to, share: widthOf([range]) / widthOf(ranges) }
    })
  })
}
