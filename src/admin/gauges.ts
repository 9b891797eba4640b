/** How near a server is to its limits. Pure. */
import type { Gauge } from '../page/snapshot.ts'
import { ITEM_SIZE_MAX } from '../protocol/bounds.ts'
import { countText, sizeText } from './format.ts'
import type { Sample } from './observation.ts'
import type { Figures, MemberOverview } from './overview.ts'

const NEAR = 0.9

export function memoryOf({ itemBytes, memoryLimitBytes }: Figures): Gauge | null {
  return gaugeOf(itemBytes, memoryLimitBytes, sizeText)
}

/** Items never quite reach the limit: the write that would pass it is refused. */
export function isMemoryFull(figures: Figures): boolean {
  const leftBytes = (figures.memoryLimitBytes ?? 0) - (figures.itemBytes ?? 0)
  return memoryOf(figures)?.isNear === true && leftBytes < ITEM_SIZE_MAX
}

export function connectionsOf({ connections }: Figures, sample: Sample | undefined): Gauge | null {
  return gaugeOf(connections, Number(sample?.stats.get('max_connections')), countText)
}

/** Full when no more is free than is kept, and near that where `store status` calls the disk low. */
export function diskOf({
  diskFreeBytes: free,
  diskKeptBytes: kept,
  logBytes,
  keystoreBytes,
}: Figures): Gauge | null {
  if (logBytes === null || keystoreBytes === null) return null
  const used = logBytes + keystoreBytes
  if (free === null || kept === null) return { text: sizeText(used), share: null, isNear: false }
  const share = rounded((used + kept) / Math.max(1, used + free))
  return { text: `${sizeText(used)}, ${sizeText(free)} free`, share, isNear: free < 2 * kept }
}

/** Whether it does not count for writes. Its note needs no login, and holds until it takes them again. */
export function isDiskFull({
  diskFreeBytes: free,
  diskKeptBytes: kept,
  note,
}: MemberOverview): boolean {
  return (free !== null && kept !== null && free < kept) || /out of disk space/.test(note ?? '')
}

/** Whether its disk may be so full that it does not even follow a leader. */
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
