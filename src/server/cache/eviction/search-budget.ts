/**
 * Limits the search for expired items in a full store, so that a write costs the same at any size. Pure.
 *
 * A search examines whole buckets (expiry-bounds.ts), which grow with the store. So a search that finds many
 * expired items pays for itself, whereas any other search has to wait for a number of evictions.
 * The expired items that remain meanwhile are a small share of the store, and the periodic sweep removes them.
 */

/** How many examined items are worthwhile for each expired item, and for each evicted item. */
const EXAMINED_PER_EXPIRED = 64
const EXAMINED_PER_EVICTED = 8
const SAVED_MAX = 32_768

export class SearchBudget {
  /** How many items may be examined. */
  #count = SAVED_MAX

  get isLeft(): boolean {
    return this.#count > 0
  }

  searched(examinedCount: number, expiredCount: number): void {
    this.#add(EXAMINED_PER_EXPIRED * expiredCount - examinedCount)
  }

  evicted(count: number): void {
    this.#add(EXAMINED_PER_EVICTED * count)
  }

  #add(count: number): void {
    this.#count = Math.min(SAVED_MAX, this.#count + count)
  }
}
