/**
 * How an item has been used, and which kept items have been used least. Pure.
 *
 * Kept items are mostly sessions. Their size says nothing about their worth, but a second visit
 * does: a crawler never returns. So an item is on probation until it is reused, as in segmented LRU.
 */
import type { CasUnique } from '../../protocol/cas-unique.ts'

/** The log time of an item's last use, times `USE_COUNTS`, plus its count of reads up to `REUSED`. */
export type ItemUse = number

const USE_COUNTS = 4
/** One read proves nothing, because Django reads a session while it creates it. */
const REUSED = 2
/** A use after this pause belongs to another page, and makes the item reused. */
const PAUSE_MS = 1_000
/** Items on probation go first while they are at least this share of the bytes, which gives a new user time to return. */
const PROBATION_SHARE = 1 / 2
/** How many times longer than other evictable items a reused one may be idle. */
const REUSED_WEIGHT = 8

export function itemUse(usedMs: number, count: number): ItemUse {
  return usedMs * USE_COUNTS + count
}

export function usedMsOf(use: ItemUse): number {
  return Math.floor(use / USE_COUNTS)
}

export function useCountOf(use: ItemUse): number {
  return use - usedMsOf(use) * USE_COUNTS
}

export function isReused(use: ItemUse): boolean {
  return useCountOf(use) >= REUSED
}

/** @param readCount 1 for a read or a touch, and 0 for a write. */
export function afterUse(use: ItemUse, nowMs: number, readCount: 0 | 1): ItemUse {
  const usedMs = usedMsOf(use)
  const count = nowMs - usedMs >= PAUSE_MS ? REUSED : useCountOf(use) + readCount
  return itemUse(Math.max(usedMs, nowMs), Math.min(REUSED, count))
}

/**
 * Combines this server's record of an item with that of another member.
 *
 * A snapshot gives its own time to all its items. That time is only an upper bound, and must not
 * spread, whereas the time of a reused item is always that of a real use. A single read is not
 * adopted, because its access hint may still arrive, and would count as a second read.
 * @param snapshotMs The log time of the snapshot that this server has loaded.
 */
export function mergedUse(own: ItemUse, other: ItemUse, snapshotMs: number): ItemUse {
  const [ownMs, otherMs] = [usedMsOf(own), usedMsOf(other)]
  const isUpperBound = !isReused(own) && ownMs <= snapshotMs
  if (isReused(other)) return itemUse(isUpperBound ? otherMs : Math.max(ownMs, otherMs), REUSED)
  return isUpperBound ? itemUse(Math.min(ownMs, otherMs), useCountOf(own)) : own
}

/** Like `mergedUse`, for the record that this server has saved. No hint repeats its single read. */
export function restoredUse(own: ItemUse, saved: ItemUse, snapshotMs: number): ItemUse {
  if (isReused(own) || useCountOf(saved) !== 1) return mergedUse(own, saved, snapshotMs)
  const replayedMs = usedMsOf(own) > snapshotMs ? usedMsOf(own) : 0
  return itemUse(Math.max(replayedMs, usedMsOf(saved)), 1)
}

/** Compares evictable items of different stores. The item with the higher score is evicted first. */
export function idleScoreOf(use: ItemUse, bytes: number, nowMs: number): number {
  return (Math.max(0, nowMs - usedMsOf(use)) * bytes) / (isReused(use) ? REUSED_WEIGHT : 1)
}

export interface EvictionCandidate {
  readonly hash: number
  readonly use: ItemUse
  readonly bytes: number
  readonly expiresAtMs: number
  readonly casUnique: CasUnique
}

/** The items to evict first, in that order: `share` of the bytes of those that are eligible. */
export function leastUsed(
  sample: readonly EvictionCandidate[],
  share: number,
): EvictionCandidate[] {
  const onProbation = sample.filter(({ use }) => !isReused(use))
  const eligible =
    sizeOfAll(onProbation) >= PROBATION_SHARE * sizeOfAll(sample) ? onProbation : sample
  const victims: EvictionCandidate[] = []
  let leftBytes = share * sizeOfAll(eligible)
  for (const candidate of eligible.toSorted(byLastUse)) {
    if (leftBytes <= 0) break
    victims.push(candidate)
    leftBytes -= candidate.bytes
  }
  return victims
}

export function sizeOfAll(items: readonly { readonly bytes: number }[]): number {
  return items.reduce((sum, { bytes }) => sum + bytes, 0)
}

/**
 * All items of a snapshot have the same time of use. The expiry then tells which was last written or
 * touched, and without an expiry the CAS unique does.
 */
function byLastUse(a: EvictionCandidate, b: EvictionCandidate): number {
  const endOf = ({ expiresAtMs }: EvictionCandidate) => expiresAtMs || Number.MAX_SAFE_INTEGER
  return a.use - b.use || endOf(a) - endOf(b) || Number(a.casUnique) - Number(b.casUnique)
}
