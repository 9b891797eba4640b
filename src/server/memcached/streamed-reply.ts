/** A long reply that is built and written in parts, each after the previous one was sent. */

import type { ReadView } from '../read/read-view.ts'
import { readerOf } from '../read/reads.ts'
import type { Context } from './context.ts'
import type { Keys } from './keys.ts'
import type { PrefetchedItems } from './prefetched-items.ts'
import type { Reply, Slot } from './slots.ts'

export interface StreamOptions {
  readonly slot: Slot
  /** The keys that remain to be read; absent if the request is not a read. */
  readonly keys?: Keys
  readonly firstPart: Reply
  /** Builds the next part, now or later, and passes it to `reply.send`. */
  readonly buildPart: (reply: StreamedReply, view: ReadView) => void
}

export class StreamedReply {
  readonly #context: Context
  readonly #options: Omit<StreamOptions, 'firstPart'>
  readonly #onEnd: (end: string) => void
  #part: Reply | null
  #end: string | null = null
  readonly #prefetched: PrefetchedItems
  /** The view of the last barrier, which may have the next values or know their sizes. */
  view: ReadView | null
  #isBuilding = false

  constructor(
    context: Context,
    { firstPart, ...options }: StreamOptions,
    prefetched: PrefetchedItems,
    view: ReadView | null,
    onEnd: (end: string) => void,
  ) {
    this.#prefetched = prefetched
    this.view = view
    this.#context = context
    this.#options = options
    this.#part = firstPart
    this.#onEnd = onEnd
  }

  /** @param end The terminator if this is the last part; otherwise null. */
  send(part: Reply, end: string | null): void {
    this.#isBuilding = false
    this.#part = part
    this.#end = end
    this.resume()
  }

  /** Writes the next part, if all earlier replies are written and there is buffer space. */
  resume(): void {
    const { store, replies, budget } = this.#context
    const { slot, keys } = this.#options
    if (this.#isBuilding || replies.isClosed || replies.first !== slot || !replies.hasRoom()) return
    const part = this.#part
    this.#part = null
    if (part !== null) replies.writePart(part)
    if (this.#end !== null) return this.#onEnd(this.#end)
    const view = this.view ?? this.#ownView
    if (!replies.hasRoom() || !budget.hasRoomForValue(view, keys?.next, this.#context)) return
    this.#isBuilding = true
    if (this.#prefetched.has(view)) return this.#context.shared.makeSoon(() => this.#build(view))
    this.view = null
    // In a sharded cluster, the previous part's barrier may not have covered this server's shard.
    // If the leader has served that part, this server's items may be older.
    const needsBarrier = store.isSharded || this.#context.client.fetchCount > 0
    if (keys && !keys.isLocal && needsBarrier) this.#confirm(keys)
    else this.#context.shared.makeSoon(() => this.#build(this.#ownView))
  }

  get #ownView(): ReadView {
    const { store } = this.#context
    return this.#options.keys?.isLocal ? store.staleView : store.localView
  }

  #confirm(keys: Keys): void {
    const { store, client, replies } = this.#context
    const done = (why: string | null, view = store.localView) => {
      if (replies.isClosed) return
      this.view = view
      this.#prefetched.keep(view)
      const failures = keys.isBatch ? [] : keys.upcoming.map((key) => view.failureOf(key))
      const failure = why ?? failures.find(Boolean)
      if (!failure) return this.#build(view)
      this.#context.deadlines.noteFailure()
      this.send([], `SERVER_ERROR ${failure}\r\n`.repeat(keys.isBatch ? keys.upcoming.length : 1))
    }
    const previous = this.#prefetched.handOver(this.view)
    // Turn 0 comes before all later requests.
    store.barrier(readerOf(done, client, () => keys.upcoming, 0, undefined, previous))
    previous?.prefetch?.release()
  }

  #build(view: ReadView): void {
    if (this.#context.replies.isClosed) return
    const { keys, buildPart } = this.#options
    if (keys?.next === undefined || view.itemsFor(keys.next)) buildPart(this, view)
    else if (keys.isBatch && view.failureOf(keys.next) !== null) buildPart(this, view)
    else this.#confirm(keys)
  }
}
