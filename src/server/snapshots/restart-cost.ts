/**
 * Decides whether a snapshot shortens a restart, and so whether a stop waits for it. Pure.
 *
 * Costs are in units of the time that a start takes to load one byte of a snapshot.
 */
import { MIB } from '../../protocol/bytes.ts'

/** The cost of writing and syncing one byte of a snapshot. */
const WRITE_COST = 1.5
/** Writing this much takes no noticeable time. */
export const INSTANT_BYTES = 4 * MIB
/** About how fast a start loads a snapshot. */
const LOAD_BYTES_PER_MS = 256 * 1024
const WAIT_MS_MIN = 1_000

export interface SnapshotSizes {
  /** The previous snapshot and the log that the new snapshot covers. */
  readonly replacedBytes: number
  /** The new snapshot, and the part that has yet to be written. */
  readonly itemBytes: number
  readonly unwrittenBytes: number
}

/**
 * How long a stop may wait for the snapshot: the time that the next start would save. Only a slow
 * disk reaches this limit.
 * @returns 0 if the snapshot would lengthen the restart.
 */
export function stopWaitMs({ replacedBytes, itemBytes, unwrittenBytes }: SnapshotSizes): number {
  const savedBytes = replacedBytes - itemBytes
  if (unwrittenBytes > INSTANT_BYTES && savedBytes <= WRITE_COST * unwrittenBytes) return 0
  return Math.max(WAIT_MS_MIN, savedBytes / LOAD_BYTES_PER_MS)
}
