/**
 * Decides how many log indexes a restore or a recovery skips. Pure.
 *
 * CAS uniques are derived from log indexes. Clients may still hold uniques of writes that the
 * restored data lacks, and reissuing them would let a `cas` replace a value its client never saw.
 * The data does not show the highest unique issued, so the log resumes at an index derived from the
 * wall clock. That index exceeds all earlier ones provided that no log grows faster than
 * `ENTRIES_PER_MS`, averaged since its last restore or recovery, and no gap skips past the clock.
 */

/** The number of indexes to skip if the clock is unusable. */
export const INDEX_GAP = 1_000_000_000
/** A correct clock gives a far higher index, so fixed gaps below this one cannot pass the clock. */
export const CLOCKLESS_INDEX_MAX = 100 * INDEX_GAP

const ENTRIES_PER_MS = 16
const CLOCK_START_MS = Date.UTC(2025, 0, 1)
/** Clock readings are capped here, which leaves 2 * 10^12 entries until uniques reach 2^53. */
const CLOCK_END_MS = Date.UTC(2090, 0, 1)

/** An upper bound on every log's index at this Unix time. */
export function clockIndex(wallMs: number): number {
  return Math.floor(Math.min(wallMs, CLOCK_END_MS) - CLOCK_START_MS) * ENTRIES_PER_MS
}

/** @param usedIndex The index up to which the data is known to have issued CAS uniques. */
export function indexGap(usedIndex: number, wallMs: number): number {
  const gap = clockIndex(wallMs) - usedIndex
  // A clock that is behind the data is wrong, or an earlier one was.
  return gap > 0 ? gap : INDEX_GAP
}
