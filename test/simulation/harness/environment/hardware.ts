/** A run's disks and links: usually fast, but sometimes as poor as the documentation allows. */
import type { Dice } from '../../../support/random.ts'
import type { Host } from './host.ts'
import type { SimNetwork } from './network.ts'

const GOOD_SYNC_MS = [0.2, 3] as const
const SLOW_RATIO = 0.1
const SLOWEST_SYNC_MS = [80, 2_000] as const
const THIN_RATIO = 0.1
/** From 1 Mbit/s to 10. */
const THIN_BYTES_PER_MS = [125, 1_250] as const
/** Maximum transfer time of one value, which bounds the value size on slow links. */
const VALUE_MS = 2_000
const VALUE_BYTES_MAX = 1_000_000
const SMALL_RATIO = 0.06
/** The data set for small disks, which dwarfs all other data. */
export const DATA_KEYS = 100
export const DATA_VALUE_BYTES = 8_000
const DATA_BYTES = DATA_KEYS * DATA_VALUE_BYTES
/** How large small disks are, as a multiple of the data. */
const SMALL_DISKS = [2.5, 6] as const
/** Maximum size of a log segment. */
export const SEGMENT_BYTES_MAX = 1_000_000
/** Guarantees progress: four times the data, two segments and the reserve (docs/guides/maintain.md#disk). */
const ENOUGH_BYTES = 4 * DATA_BYTES + 2 * SEGMENT_BYTES_MAX + (SMALL_DISKS[1] * DATA_BYTES) / 8

export interface Hardware {
  readonly syncDelayMs: readonly [number, number]
  /** Link bandwidth; Infinity for unlimited. */
  readonly bytesPerMs: number
  readonly valueBytesMax: number
  /** Disk capacity; Infinity for unlimited. */
  readonly diskBytes: number
  /** Extra time that a request and a recovery are allowed on this hardware. */
  readonly moreRequestMs: number
  readonly moreHealMs: number
}

export const GOOD_HARDWARE: Hardware = {
  syncDelayMs: GOOD_SYNC_MS,
  bytesPerMs: Number.POSITIVE_INFINITY,
  valueBytesMax: VALUE_BYTES_MAX,
  diskBytes: Number.POSITIVE_INFINITY,
  moreRequestMs: 0,
  moreHealMs: 0,
}

export function drawHardware(dice: Dice): Hardware {
  const isSlow = dice.chance(SLOW_RATIO)
  const isThin = dice.chance(THIN_RATIO)
  const isSmall = dice.chance(SMALL_RATIO)
  const slowestMs = isSlow ? dice.between(...SLOWEST_SYNC_MS) : GOOD_SYNC_MS[1]
  const bytesPerMs = isThin ? dice.between(...THIN_BYTES_PER_MS) : Number.POSITIVE_INFINITY
  // A returning server needs a full snapshot, in addition to ongoing writes.
  const copyMs = isSmall ? (5 * DATA_BYTES) / bytesPerMs : 0
  return {
    syncDelayMs: isSlow ? [slowestMs / 2, slowestMs] : GOOD_SYNC_MS,
    bytesPerMs,
    valueBytesMax: Math.floor(Math.min(VALUE_BYTES_MAX, VALUE_MS * bytesPerMs)),
    diskBytes: isSmall
      ? Math.floor(dice.between(...SMALL_DISKS) * DATA_BYTES)
      : Number.POSITIVE_INFINITY,
    // A write waits for the previous sync, and possibly for the first entry of a term.
    moreRequestMs: (isSlow ? 5 * slowestMs : 0) + (isThin ? 2 * VALUE_MS : 0),
    moreHealMs: (isSlow ? 100 * slowestMs : 0) + (isThin ? 10 * VALUE_MS : 0) + copyMs,
  }
}

/** Enlarges the disks enough that no write is refused. */
export function withEnoughSpace(hardware: Hardware): Hardware {
  return { ...hardware, diskBytes: Math.max(hardware.diskBytes, ENOUGH_BYTES) }
}

export function equip(host: Host, network: SimNetwork, hardware: Hardware): void {
  host.usualSyncDelayMs = hardware.syncDelayMs
  host.syncDelayMs = hardware.syncDelayMs
  host.disk.diskBytes = hardware.diskBytes
  if (hardware.bytesPerMs === Number.POSITIVE_INFINITY) network.thinTo.delete(host.name)
  else network.thinTo.set(host.name, hardware.bytesPerMs)
}
