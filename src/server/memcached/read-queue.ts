/**
 * Confirms the reads of one connection and executes them in order, so that none sees an older state
 * than the one before it.
 */
import type { Packet } from '../../protocol/memcached/binary-replies.ts'
import type { ItemReply } from '../../protocol/memcached/replies.ts'
import { LITTLE_BYTES } from '../limits/client-memory.ts'
import type { WriteOutcome } from '../peers/peer-messages.ts'
import type { Items, ReadView } from '../requests/read-view.ts'
import { readerOf } from '../requests/reads.ts'
import { waiterOf } from '../requests/writes.ts'
import { failureOf } from '../service/outcome-lines.ts'
import type { Context } from './context.ts'
import type { Keys } from './keys.ts'
import { encoderOf, type Framing } from './reply-encoders.ts'
import type { Reply, Slot } from './slots.ts'
import { StreamedReply, type StreamOptions } from './streamed-reply.ts'

export interface Read {
  readonly slot: Slot
  /** The first key: its value may have to wait for memory. */
  readonly key: string
  /** All keys, if there may be several. `execute` consumes them. */
  readonly keys: Keys | undefined
  readonly packet: Packet | undefined
  /**
   * @param items Where to look up the first key.
   * @returns null if the read fills its slot later, because it logs a change or is streamed.
   */
  readonly execute: (items: Items, view: ReadView) => Reply | null
}

/** One key of a read that may change items. */
export interface Part {
  readonly key: string
  reply: ItemReply | null
  /** The command to log; null if nothing changes. */
  readonly change: Buffer | null
}

/** Reads that arrived together and share one barrier. */
interface Batch {
  readonly reads: Read[]
  /** Its position among the connection's batches. */
  readonly turn: number
  /** null until the reads are confirmed. */
  view: ReadView | null
  failure: string | null
  executedCount: number
  barrierCount: number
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
  /** A change made by a read is being logged. Later reads wait. */
  isChanging = false
  /** Later reads wait until this reply is complete. */
  streamed: StreamedReply | null = null

  constructor(context: Context) {
    this.context = context
  }

  isAnyWaiting(): boolean {
    return this.#batches !== null || this.isChanging || this.streamed !== null
  }

  /** The items in which this key can be read immediately; null if the read must wait. */
  itemsNow(key: string): Items | null {
    const { context } = this
    if (this.isAnyWaiting() || context.isFastGetWaiting()) return null
    if (!context.replies.hasRoom() || !context.shared.replies.isAmple) return null
    this.#canReadNow ??= context.store.canReadNow()
    return this.#canReadNow ? context.store.localView.itemsFor(key) : null
  }

  /** @param keys The first keys of the read. */
  add(read: Read, keys: readonly string[]): void {
    const { store } = this.context
    const items = this.itemsNow(read.key)
    if (items) return this.#execute(read, items, store.localView)
    // A read that may take long gets its own batch, so that it delays no earlier read.
    const isAlone = store.isSharded && keys.some((key) => store.isUnavailable(key))
    if (isAlone) this.#confirmNew()
    this.#newBatch ??= this.#push(newBatch([], ++this.#lastTurn, null))
    this.#newBatch.reads.push(read)
    if (isAlone) this.#confirmNew()
  }

  /** Adds a local read, which needs no barrier and waits only for earlier reads. */
  addLocal(read: Read): void {
    const { whyNoLocalReads, localView } = this.context.store
    this.#confirmNew() // a later read that joined the earlier batch would overtake this one
    this.#push(newBatch([read], ++this.#lastTurn, localView)).failure = whyNoLocalReads
    this.resume()
  }

  /** Adds a confirmed read that precedes all others. */
  addFirst(read: Read, view: ReadView): void {
    this.#batches = [newBatch([read], 0, view), ...(this.#batches ?? [])]
    this.resume()
  }

  /** Called when the available input has been processed. */
  endInput(): void {
    this.#canReadNow = null
    this.#confirmNew()
  }

  #push(batch: Batch): Batch {
    if (this.#batches) this.#batches.push(batch)
    else this.#batches = [batch]
    return batch
  }

  #confirmNew(): void {
    if (this.#newBatch) this.#confirm(this.#newBatch)
    this.#newBatch = null
  }

  #confirm(batch: Batch): void {
    const { store, client } = this.context
    const count = ++batch.barrierCount
    batch.view = null
    const done = (failure: string | null, view = store.localView) => {
      if (batch.barrierCount !== count) return // a later barrier has replaced this one
      batch.view = view
      batch.failure = failure
      this.resume()
    }
    const keys = store.isSharded ? () => remainingKeys(batch) : undefined
    store.barrier(readerOf(done, client, keys, batch.turn))
  }

  /** Executes confirmed reads, as long as there is room for their replies. */
  resume(): void {
    const { context } = this
    const { replies, budget } = context
    if (this.#batches === null || replies.isClosed || context.isFastGetWaiting()) return
    for (let batch = this.#batches[0]; batch?.view; batch = this.#batches?.[0]) {
      while (batch.executedCount < batch.reads.length) {
        const { view } = batch
        if (!view || this.isChanging || this.streamed || !replies.hasRoom()) return
        const read = batch.reads[batch.executedCount] as Read
        if (!budget.hasRoomForValue(view, read.key, context)) return
        const items = batch.failure ?? this.#failureOf(view, read) ?? view.itemsFor(read.key)
        if (items === null) return this.#confirm(batch)
        batch.executedCount++
        if (typeof items !== 'string') this.#execute(read, items, view)
        else
          replies.fill(
            read.slot,
            encoderOf(read).failure(read, { code: 'notRead', message: items }),
          )
      }
      if (this.#batches?.length === 1) this.#batches = null
      else this.#batches?.shift()
    }
  }

  #execute(read: Read, items: Items, view: ReadView): void {
    const reply = read.execute(items, view)
    if (reply === null) this.context.replies.scheduleFlush()
    else this.context.replies.fill(read.slot, reply)
  }

  #failureOf(view: ReadView, { key, keys }: Read): string | null {
    if (view === this.context.store.localView) return null // saves listing the keys
    for (const each of keys?.upcoming ?? [key]) {
      const why = view.failureOf(each)
      if (why !== null) return why
    }
    return null
  }

  stream(options: StreamOptions): void {
    const { slot } = options
    this.streamed = new StreamedReply(this.context, options, (end) => {
      this.streamed = null
      this.context.replies.fill(slot, end)
      this.resume()
    })
  }

  /**
   * Logs what a read changes, so that its reply can be built from the outcome.
   * @param done Gets the encoded error, if any. Must fill the read's slot or stream its reply.
   *   Called at once if nothing changes.
   */
  change(
    parts: readonly Part[],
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
        for (const batch of this.#batches ?? []) if (!isLocal(batch)) this.#confirm(batch)
        this.isChanging = false
        budget.changingBytes = 0
        const failure = failureOf(outcomes)
        done(failure && encoderOf(request).failure(request, failure))
        this.resume()
        replies.scheduleFlush()
      }
      store.write(part.change as Buffer, waiterOf(client, settle))
    }
  }
}

function newBatch(reads: Read[], turn: number, view: ReadView | null): Batch {
  return { reads, turn, view, failure: null, executedCount: 0, barrierCount: 0 }
}

function isLocal({ view, barrierCount }: Batch): boolean {
  return view !== null && barrierCount === 0
}

function remainingKeys({ reads, executedCount }: Batch): readonly string[] {
  return reads.slice(executedCount).flatMap(({ key, keys }) => keys?.upcoming ?? key)
}
