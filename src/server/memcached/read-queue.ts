/**
 * Confirms the reads of one connection and executes them in order, so that none sees an older state
 * than the one before it. A read also waits for the connection's earlier writes, and is executed
 * before its later ones: see pinned-reads.ts.
 */

import type { Options } from '../../protocol/commands/commands.ts'
import type { Packet } from '../../protocol/memcached/binary-replies.ts'
import type { ItemReply } from '../../protocol/memcached/replies.ts'
import { LITTLE_BYTES } from '../limits/client-memory.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import type { Items, OverlapView, ReadView } from '../read/read-view.ts'
import { FetchedItems } from '../read/read-view.ts'
import { readerOf } from '../read/reads.ts'
import { waiterOf } from '../requests/writes.ts'
import { errorOfAll } from '../service/outcome-lines.ts'
import type { Context } from './context.ts'
import type { Keys } from './keys.ts'
import { bytesToPin, keysOf, type Pinning, WHY_SKIPPED, whyNotNow } from './pinned-reads.ts'
import { PrefetchedItems } from './prefetched-items.ts'
import { encoderOf, type Framing } from './reply-encoders.ts'
import type { Reply, Slot } from './slots.ts'
import { StreamedReply, type StreamOptions } from './streamed-reply.ts'

const NO_ITEMS = new FetchedItems()

export interface Read {
  readonly slot: Slot
  /** The first key: its value may have to wait for memory. */
  readonly key: string
  /** All keys, if there may be several. `execute` consumes them. */
  readonly keys: Keys | undefined
  readonly packet: Packet | undefined
  readonly pinning: Pinning
  /**
   * @param items Where to look up the first key.
   * @param reservedBytes Given if the read is pinned: its reply must be complete at once.
   * @returns null if the read fills its slot later, because it logs a change or is streamed.
   */
  readonly execute: (items: Items, view: ReadView, reservedBytes?: number) => Reply | null
}

/** One key of a read that may change items. */
export interface ChangingKey {
  readonly key: string
  reply: ItemReply | null
  /** The command to log; null if nothing changes. */
  readonly change: Buffer | null
  /** Whether the client's reply does not include the value. */
  readonly omitsValue: boolean
}

/**
 * How far a batch is confirmed:
 *
 * - `collecting`: the input that is being processed may add reads.
 * - `deferred`: it has no barrier, because the commit of a write may confirm it.
 * - `confirming`: it waits for its barrier.
 * - `decided`: its barrier or a write has confirmed it, or it has failed.
 * - `local`: it came with its view, and needs no barrier.
 *
 * A write, or a newer state that an earlier read has seen, can send a batch back to `deferred` or
 * `confirming`.
 */
type BatchState = 'collecting' | 'deferred' | 'confirming' | 'decided' | 'local'

/** Reads that arrived together, without a write between them, and share one barrier. */
interface Batch {
  readonly reads: Read[]
  /** Its position among the connection's batches. */
  readonly turn: number
  state: BatchState
  /** Invariant: it is set in the states `decided` and `local`, and null in the others. */
  view: ReadView | null
  failure: string | null
  executedCount: number
  /** Identifies the pending barrier. Incrementing it makes that barrier obsolete. */
  barrierId: number
  /** The client's `fetchCount` when the barrier was requested. */
  fetchCount: number
  readonly startedMs: number
  /** The number of the last write before it. */
  readonly writesBefore: number
  /** Whether that write was submitted after these reads arrived, so that its commit confirms them. */
  readonly isCovered: boolean
  /** Set if it overlaps with any write. */
  overlap: OverlapView | null
  /** The memory reserved for each of its first reads. */
  readonly pinnedBytes: number[]
}

export class ReadQueue {
  readonly context: Context
  /** null if no read waits. */
  #batches: Batch[] | null = null
  /** Collects the reads of the input that is being processed. */
  #newBatch: Batch | null = null
  /** Whether that input's reads need no barrier; null until the first read checks. */
  #canReadNow: boolean | null = null
  #lastTurn = 0
  /** All batches before this turn are pinned. */
  #unpinnedTurn = 0
  /** The view with which the read that is being added was admitted. */
  #overlap: OverlapView | null = null
  readonly #prefetched: PrefetchedItems
  /** The view of the read that is being executed. */
  #executing: ReadView | null = null
  /** A change made by a read is being logged. Each part of a streamed reply may make one. */
  isChanging = false
  streamed: StreamedReply | null = null

  constructor(context: Context) {
    this.context = context
    this.#prefetched = new PrefetchedItems(context)
  }

  /** Whether a read is still being executed, so that all later reads wait. */
  get #isBlocked(): boolean {
    return this.isChanging || this.streamed !== null
  }

  isAnyWaiting(): boolean {
    return this.#batches !== null || this.#isBlocked
  }

  /** Whether a new read need wait neither for an earlier request nor for memory. */
  get #isClear(): boolean {
    const { context } = this
    if (this.isAnyWaiting() || context.isFastGetWaiting()) return false
    if (context.writes.inFlightCount > 0) return false
    return context.replies.hasRoom() && context.shared.replies.isAmple
  }

  /**
   * The items in which this key can be read immediately; null if the read must wait.
   * @param allKeys Given if the read may have further keys; null if some are not decoded yet.
   * @param isPlain Whether the read sets no expiry, and creates no item.
   */
  itemsNow(key: string, allKeys?: readonly string[] | null, isPlain = true): Items | null {
    if (!this.#isClear) return null
    const { store, client } = this.context
    this.#canReadNow ??= store.canReadNow(client)
    const isConfirmed =
      this.#canReadNow ||
      (allKeys !== null && store.canReadLeased(allKeys ?? [key], client, isPlain))
    return isConfirmed ? store.localView.itemsFor(key) : null
  }

  /**
   * The same for a read that will be logged, because it changes the item that this server has. Its
   * reply comes from the log, so it needs no barrier even if that item is outdated.
   */
  #itemsToTouch(key: string, touch: Options): Items | null {
    const { store } = this.context
    const items = this.#isClear ? store.localView.itemsFor(key) : null
    const item = items?.look(key)
    return item && store.preview(item, touch).after !== undefined ? items : null
  }

  /**
   * @param keys The first keys of the read.
   * @param touch The options of a read that sets the expiry of its only key.
   */
  add(read: Read, keys: readonly string[], touch: Options | null = null): void {
    const { store } = this.context
    const allKeys = read.keys?.hasMore ? null : keys
    const items =
      this.itemsNow(read.key, allKeys, read.pinning !== null) ??
      (touch && this.#itemsToTouch(read.key, touch))
    if (items) return this.#execute(read, items, store.localView)
    // A read that may take long gets its own batch, so that it delays no earlier read.
    const isAlone = store.isSharded && keys.some((key) => store.isUnavailable(key))
    if (isAlone) this.#confirmNew()
    this.#newBatch ??= this.#push(this.#batchOf([], ++this.#lastTurn, null))
    this.#newBatch.reads.push(read)
    if (isAlone) this.#confirmNew()
  }

  /** Adds a local read, which needs no barrier and waits only for earlier reads. */
  addLocal(read: Read): void {
    const { whyNoLocalReads, staleView } = this.context.store
    this.#confirmNew() // a later read that joined the earlier batch would overtake this one
    this.#push(this.#batchOf([read], ++this.#lastTurn, staleView)).failure = whyNoLocalReads
    this.resume()
  }

  /** Adds a confirmed read that precedes all others. */
  addFirst(read: Read, view: ReadView): void {
    this.#unpinnedTurn = 0
    this.#batches = [this.#batchOf([read], 0, view), ...(this.#batches ?? [])]
    this.resume()
  }

  /** Called when the available input has been processed. */
  endInput(): void {
    this.#canReadNow = null
    this.#confirmNew()
  }

  #batchOf(reads: Read[], turn: number, view: ReadView | null): Batch {
    const { writes, client, deadlines } = this.context
    const isOverlapping = writes.inFlightCount > 0
    return {
      reads,
      turn,
      state: view ? 'local' : 'collecting',
      view,
      failure: null,
      executedCount: 0,
      barrierId: 0,
      fetchCount: client.fetchCount,
      startedMs: deadlines.inputMs,
      writesBefore: writes.count,
      isCovered: isOverlapping && writes.count > writes.countAtInput,
      overlap: isOverlapping ? this.#overlap : null,
      pinnedBytes: [],
    }
  }

  #push(batch: Batch): Batch {
    if (this.#batches) this.#batches.push(batch)
    else this.#batches = [batch]
    return batch
  }

  #confirmNew(): void {
    const batch = this.#newBatch
    this.#newBatch = null
    if (!batch) return
    if (!batch.isCovered) return this.#confirm(batch)
    this.#enter(batch, 'deferred')
    this.resume()
  }

  /** Confirms the first batch again, because its view lacks the next key. */
  #confirmRest(first: Batch): void {
    const previous = this.#prefetched.handOver(first.view)
    this.#confirm(first, previous)
    previous?.prefetch?.release()
  }

  #confirm(batch: Batch, previous?: ReadView): void {
    const { store, client, writes } = this.context
    this.#enter(batch, 'confirming')
    const { barrierId } = batch
    batch.fetchCount = client.fetchCount
    const done = (failure: string | null, view = store.localView) => {
      if (batch.barrierId !== barrierId) return // a later barrier has replaced this one
      batch.state = 'decided'
      batch.view = view
      this.#prefetched.keep(view)
      batch.failure = failure
      if (view.isFromLeader) batch.fetchCount = client.fetchCount
      this.resume()
    }
    const position = () => {
      if (batch.barrierId !== barrierId) return 'obsolete'
      const isBusy = this.#isBlocked || this.context.isFastGetWaiting()
      return this.#batches?.[0] === batch && !isBusy && writes.inFlightCount === 0
        ? 'first'
        : 'later'
    }
    // Items from another server would have no known order relative to the writes in flight.
    const keys = () => (writes.inFlightCount > 0 ? [] : remainingKeys(batch))
    store.barrier(readerOf(done, client, keys, batch.turn, position, previous))
  }

  /** Changes a batch's state, and gives up its pending barrier and its previous view. */
  #enter(batch: Batch, state: BatchState, view: ReadView | null = null): void {
    batch.barrierId++
    batch.state = state
    this.#setView(batch, view)
  }

  #setView(batch: Batch, view: ReadView | null): void {
    if (batch.view !== this.streamed?.view) this.#prefetched.release(batch.view)
    batch.view = view
  }

  /** Ends the batch's wait for a barrier. */
  #decide(batch: Batch, view: ReadView, failure: string | null): void {
    this.#enter(batch, 'decided', view)
    batch.failure = failure
  }

  // ---------------------------------------------------------------- overlapping with writes

  /** Whether a read of these keys may be added although writes are in flight. */
  admits(keys: readonly string[]): boolean {
    const { store, client } = this.context
    const view = store.overlapView(client)
    this.#overlap = view
    return view !== null && keys.every((key) => view.admits(key))
  }

  /** Pins all waiting reads to the next write. @returns false if that write must wait instead. */
  pinTo(commands: Buffer, count: number): boolean {
    const { context } = this
    const { store, client, budget } = context
    const batches = this.#batches
    if (!batches || this.#isBlocked) return false
    const view = store.overlapView(client)
    if (!view?.admitsWrite(commands, count)) return false
    let at = batches.length
    while (at > 0 && (batches[at - 1] as Batch).turn >= this.#unpinnedTurn) at--
    for (; at < batches.length; at++) {
      const batch = batches[at] as Batch
      const { reads, pinnedBytes } = batch
      while (pinnedBytes.length < reads.length) {
        const isDone = pinnedBytes.length < batch.executedCount
        const bytes = isDone ? 0 : bytesToPin(context, view, reads[pinnedBytes.length] as Read)
        if (bytes === null || !budget.pin(bytes)) return false
        pinnedBytes.push(bytes)
      }
      batch.overlap ??= view
    }
    if (budget.pinnedBytes > LITTLE_BYTES) context.countMemory()
    this.#unpinnedTurn = this.#lastTurn + 1
    if (this.#newBatch) this.#enter(this.#newBatch, 'deferred')
    this.#newBatch = null
    return true
  }

  /** Executes the reads before this write, which this server is about to apply. */
  beforeApply(number: number): void {
    if (this.context.replies.isClosed) return
    for (let batch = this.#batches?.[0]; batch && batch.writesBefore < number;) {
      batch.barrierId++
      while (batch.executedCount < batch.reads.length) this.#executePinned(batch)
      batch = this.#shift()
    }
  }

  /** Called once the write is no longer counted as in flight. */
  writeEnded(number: number, { kind }: WriteOutcome): void {
    const { writes, store, deadlines } = this.context
    const batches = this.#batches
    if (!batches) return
    if (writes.reached !== number && (kind === 'applied' || kind === 'unknown')) {
      for (const batch of batches) {
        if (batch.failure !== null || batch === this.#newBatch) continue
        if (batch.writesBefore < number) {
          // From now on, any state may include the write.
          const why = deadlines.isOver(batch.startedMs) ? deadlines.whyNotRead : WHY_SKIPPED
          this.#decide(batch, store.localView, why)
        } else if (kind === 'applied') {
          // Its barrier may not include the write, and this server may not have applied it.
          this.#enter(batch, 'deferred')
        }
      }
    }
    if (writes.inFlightCount === 0) {
      for (const batch of [...batches]) if (batch.state === 'deferred') this.#askIfNeeded(batch)
    }
    this.resume()
  }

  /** Confirms a batch whose earlier writes have ended, unless the next write still may. */
  #askIfNeeded(batch: Batch): void {
    const { writes, store, deadlines } = this.context
    const { writesBefore, overlap } = batch
    if (batch.isCovered && overlap && writes.reached === writesBefore) {
      this.#decide(batch, overlap, null)
    } else if (writes.count > writesBefore && writes.doneThrough === writesBefore) return
    else if (deadlines.isOver(batch.startedMs)) {
      this.#decide(batch, store.localView, deadlines.whyNotRead)
    } else this.#confirm(batch)
  }

  /** Executes or fails the batch's next read now. Later writes are in flight. */
  #executePinned(batch: Batch): void {
    const view = batch.overlap as OverlapView
    const reservedBytes = batch.pinnedBytes[batch.executedCount] as number
    const read = this.#takeNext(batch)
    const why = batch.failure ?? whyNotNow(this.context, view, read, reservedBytes)
    if (why !== null) return this.#fail(read, why)
    const reply = read.execute(view.itemsFor(read.key) as Items, view, reservedBytes)
    if (reply !== null) this.context.replies.fill(read.slot, reply)
  }

  // ---------------------------------------------------------------- executing

  /** Executes confirmed reads, as long as there is room for their replies. */
  resume(): void {
    const { context } = this
    const { replies, budget } = context
    if (this.#batches === null || replies.isClosed || context.isFastGetWaiting()) return
    const { writes } = context
    for (let batch = this.#batches[0]; batch; batch = this.#shift()) {
      if (writes.doneThrough < batch.writesBefore) return
      if (batch.state === 'deferred') this.#askIfNeeded(batch)
      if (batch !== this.#batches?.[0]) return // its barrier has failed at once
      while (batch.executedCount < batch.reads.length) {
        const { view } = batch
        if (this.#isBlocked) return
        if (this.#isOutdated(batch)) return this.#confirmAll(batch)
        if (!view || !replies.hasRoom()) return
        const read = batch.reads[batch.executedCount] as Read
        if (writes.inFlightCount > 0) {
          if (batch.failure === null && !hasSameItems(view, batch.overlap, read)) return
          this.#executePinned(batch)
          continue
        }
        if (!budget.hasRoomForValue(view, read.key, context)) return
        const items = batch.failure ?? itemsOrFailure(view, read)
        if (items === null) return this.#confirmRest(batch)
        this.#takeNext(batch)
        if (typeof items === 'string') this.#fail(read, items)
        else this.#execute(read, items, view)
      }
      if (batch !== this.#batches?.[0]) return // a nested call has continued
    }
  }

  /** Removes the first batch. @returns the next one. */
  #shift(): Batch | undefined {
    const first = this.#batches?.[0]
    if (first?.view?.prefetch) this.#setView(first, null)
    if (this.#batches?.length === 1) this.#batches = null
    else this.#batches?.shift()
    return this.#batches?.[0]
  }

  #takeNext(batch: Batch): Read {
    const at = batch.executedCount++
    if (at < batch.pinnedBytes.length)
      this.context.budget.pinnedBytes -= batch.pinnedBytes[at] as number
    return batch.reads[at] as Read
  }

  #fail(read: Read, message: string): void {
    const { replies, deadlines } = this.context
    deadlines.noteFailure()
    const reply = encoderOf(read).failure(read, { code: 'notRead', message })
    replies.fill(read.slot, reply.repeat(read.slot.count))
  }

  /** Whether the leader has since served an earlier read, possibly from a newer state. */
  #isOutdated(batch: Batch): boolean {
    return batch.fetchCount !== this.context.client.fetchCount && reliesOnBarrier(batch)
  }

  /** Confirms the first batch again. The next ones join it, to share its request to the leader. */
  #confirmAll(first: Batch): void {
    const { store, writes, budget } = this.context
    const batches = this.#batches as Batch[]
    const mayJoin = !store.isSharded && writes.inFlightCount === 0 && budget.pinnedBytes === 0
    for (let next = batches[1]; mayJoin && next; next = batches[1]) {
      if (!reliesOnBarrier(next)) break
      next.barrierId++
      first.reads.push(...next.reads)
      batches.splice(1, 1)
      this.#unpinnedTurn = 0
    }
    // A batch that is never empty must not keep its executed reads.
    first.pinnedBytes.splice(0, first.executedCount)
    first.reads.splice(0, first.executedCount)
    first.executedCount = 0
    this.#prefetched.releaseAll()
    this.#confirm(first)
  }

  #execute(read: Read, items: Items, view: ReadView): void {
    this.#executing = view
    const reply = read.execute(items, view)
    this.#executing = null
    if (reply === null) this.context.replies.scheduleFlush()
    else this.context.replies.fill(read.slot, reply)
  }

  stream(options: StreamOptions): void {
    const { slot } = options
    const view = this.#executing?.prefetch?.isKept ? this.#executing : null
    const streamed = new StreamedReply(this.context, options, this.#prefetched, view, (end) => {
      if (streamed.view !== this.#batches?.[0]?.view) this.#prefetched.release(streamed.view)
      this.streamed = null
      this.context.replies.fill(slot, end)
      this.resume()
    })
    this.streamed = streamed
  }

  /**
   * Logs what a read changes, so that its reply can be built from the outcome.
   * @param done Gets the encoded error, if any. Must fill the read's slot or stream its reply.
   *   Called at once if nothing changes.
   */
  change(
    parts: readonly ChangingKey[],
    done: (failure: string | null) => void,
    request: Framing = {},
  ): void {
    const { store, client, replies, budget } = this.context
    const changed = parts.filter(({ change }) => change !== null)
    if (changed.length === 0) return done(null)
    const outcomes: WriteOutcome[] = []
    this.isChanging = true
    for (const { reply } of parts) budget.changingBytes += reply?.valueBytes ?? 0
    if (budget.changingBytes > LITTLE_BYTES) this.context.countMemory()
    for (const part of changed) {
      const settle = (outcome: WriteOutcome) => {
        if (outcome.kind === 'applied') part.reply = outcome.item ?? null
        if (outcomes.push(outcome) < changed.length) return
        // Waiting reads may have been confirmed before this change took effect.
        for (const batch of this.#batches ?? []) if (batch.state !== 'local') this.#confirm(batch)
        this.isChanging = false
        budget.changingBytes = 0
        const failure = errorOfAll(outcomes)
        if (failure) this.context.deadlines.noteFailure()
        done(failure && encoderOf(request).failure(request, failure))
        this.resume()
        replies.scheduleFlush()
      }
      store.write(part.change as Buffer, {
        ...waiterOf(client, settle),
        omitsValue: part.omitsValue,
      })
    }
  }
}

/** Where to look up the read's first key, or why the read fails; null if it needs a barrier. */
function itemsOrFailure(view: ReadView, read: Read): Items | string | null {
  const { key, keys } = read
  if (!keys) return view.itemsFor(key) ?? view.failureOf(key)
  // Each get of a batch fails by itself, and looks up its key in the view.
  if (keys.isBatch) return view.itemsFor(key) ?? (view.failureOf(key) === null ? null : NO_ITEMS)
  for (const each of keys.upcoming) {
    const why = view.failureOf(each)
    if (why !== null) return why
  }
  return view.itemsFor(key)
}

/** Whether a barrier's view has confirmed the very items that the later writes will change. */
function hasSameItems(view: ReadView, overlap: OverlapView | null, read: Read): boolean {
  return (
    view === overlap || keysOf(read).every((key) => view.itemsFor(key) === overlap?.itemsFor(key))
  )
}

function reliesOnBarrier({ state, failure }: Batch): boolean {
  return failure === null && (state === 'confirming' || state === 'decided')
}

function remainingKeys({ reads, executedCount }: Batch): readonly string[] {
  return reads.slice(executedCount).flatMap(({ key, keys }) => keys?.upcoming ?? key)
}
