/**
 * Keeps the items that were fetched from other shards until the connection's reads have used them.
 * A reply is built in small parts, so without this most of each fetch would be dropped and repeated.
 *
 * A kept view may serve only reads that arrived before its barrier. Once an earlier read of the
 * connection fetches again, the view may be older than what that read returns, and must be released.
 */

import { MIB } from '../../protocol/bytes.ts'
import { LITTLE_BYTES } from '../limits/client-memory.ts'
import type { ReadView } from '../read/read-view.ts'
import type { Context } from './context.ts'

/** The most that one connection keeps: one full response from each shard. */
const KEPT_BYTES_MAX = 16 * MIB

export class PrefetchedItems {
  readonly #context: Context
  /** The kept views and their sizes. */
  readonly #views = new Map<ReadView, number>()

  constructor(context: Context) {
    this.#context = context
  }

  has(view: ReadView): boolean {
    return this.#views.has(view)
  }

  /** Call it during the barrier's `done`. The view is kept only if there is memory for it. */
  keep(view: ReadView): void {
    const { prefetch } = view
    const { budget, shared } = this.#context
    if (!prefetch) return
    const total = budget.prefetchedBytes + prefetch.bytes
    // At most half of what is ample, so that slow readers do not cause others to be throttled.
    const hasRoom = shared.replies.staysAmple(shared.replies.bytes + 2 * prefetch.bytes)
    if (total > KEPT_BYTES_MAX || !hasRoom) return
    prefetch.isKept = true
    this.#views.set(view, prefetch.bytes)
    budget.prefetchedBytes = total
    if (total > LITTLE_BYTES) this.#context.countMemory()
  }

  release(view: ReadView | null): void {
    if (view && this.#forget(view)) view.prefetch?.release()
  }

  releaseAll(): void {
    for (const view of this.#views.keys()) this.release(view)
  }

  /**
   * Call it when the connection's oldest read needs another barrier. Releases all other views.
   * @returns `view` if it was kept. The caller passes it to the barrier, and then releases it.
   */
  handOver(view: ReadView | null): ReadView | undefined {
    const wasKept = view !== null && this.#forget(view)
    this.releaseAll()
    return wasKept ? view : undefined
  }

  #forget(view: ReadView): boolean {
    const bytes = this.#views.get(view)
    if (bytes === undefined) return false
    const { budget } = this.#context
    this.#views.delete(view)
    budget.prefetchedBytes -= bytes
    if (budget.isAnyCounted) this.#context.countMemory()
    return true
  }
}
