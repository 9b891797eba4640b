/** A server's resource usage relative to its limits. Pure. */
import type { Gauge } from '../page/snapshot.ts'
import { ITEM_SIZE_MAX } from '../protocol/bounds.ts'
import { shortCountText, shortSizeText } from './format.ts'
import type { MemberStats } from './member-stats.ts'
import type { Sample } from './observation.ts'
import type { MemberOverview } from './observed-shard.ts'

const NEAR = 0.9

/** A full cache is healthy: only kept items bring a server near its limit. */
export function memoryOf(stats: MemberStats): Gauge | null {
  const { itemBytes, unevictableBytes, evictions, memoryLimitBytes } = stats
  const all = gaugeOf(itemBytes, memoryLimitBytes, shortSizeText)
  const kept = gaugeOf(unevictableBytes, memoryLimitBytes, shortSizeText)
  if (!all || !kept || evictions === null) return all
  const text = `${all.text}, ${shortSizeText(unevictableBytes ?? 0)} kept`
  return { ...all, text, isNear: kept.isNear, note: `${shortCountText(evictions)} evicted` }
}

/** Items never quite reach the limit: the write that would pass it is refused. */
export function isMemoryFull(stats: MemberStats): boolean {
  const leftBytes = (stats.memoryLimitBytes ?? 0) - (stats.unevictableBytes ?? 0)
  return memoryOf(stats)?.isNear === true && leftBytes < ITEM_SIZE_MAX
}

export function connectionsOf(
  { connections }: MemberStats,
  sample: Sample | undefined,
): Gauge | null {
  return gaugeOf(connections, Number(sample?.stats.get('max_connections')), shortCountText)
}

/** The log counts as free space: it grows into whatever is spare, and each snapshot compacts it. */
export function isDiskLow(stats: MemberStats): boolean {
  const { diskFreeBytes: free, diskWarningBytes: warningBytes, logBytes } = stats
  if (free === null || warningBytes === null) return false
  return free < warningBytes / 2 || free + (logBytes ?? 0) < warningBytes
}

/** The gauge is full when only the reserved space is free. */
export function diskOf(stats: MemberStats): Gauge | null {
  const { diskFreeBytes: free, diskKeptBytes: kept, logBytes, keystoreBytes } = stats
  if (logBytes === null || keystoreBytes === null) return null
  const used = logBytes + keystoreBytes
  if (free === null || kept === null)
    return { text: shortSizeText(used), share: null, isNear: false }
  const share = rounded((used + kept) / Math.max(1, used + free))
  return {
    text: `${shortSizeText(used)}, ${shortSizeText(free)} free`,
    share,
    isNear: isDiskLow(stats),
  }
}

/** Whether a member is too full to count for writes. The condition is visible without a login. */
export function isDiskFull({
  diskFreeBytes: free,
  diskKeptBytes: kept,
  conditions,
}: MemberOverview): boolean {
  const isReported = conditions?.some(({ code }) => code === 'diskFull') === true
  return isReported || (free !== null && kept !== null && free < kept)
}

/** Whether a member's disk may be too full even to follow a leader. */
export function mayBeStuck(member: MemberOverview): boolean {
  const { diskFreeBytes: free, diskKeptBytes: kept } = member
  return isDiskFull(member) && (free === null || kept === null || free < kept / 2)
}

function gaugeOf(
  used: number | null,
  limit: number | null,
  text: (count: number) => string,
): Gauge | null {
  if (used === null) return null
  if (!limit) return { text: `${text(used)}, no limit`, share: null, isNear: false }
  const share = rounded(used / limit)
  return { text: `${text(used)} of ${text(limit)}`, share, isNear: share >= NEAR }
}

function rounded(share: number): number {
  return Math.min(1, Math.floor(1_000 * share) / 1_000)
}
