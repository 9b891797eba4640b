/** A connection's share of the client memory limit. A failed check schedules a later resume. */
import { STALLED_MS } from '../../io/end-stream.ts'
import { MIB } from '../../protocol/bytes.ts'
import { HOLD_UP_MS, Holding, LITTLE_BYTES } from '../limits/client-memory.ts'
import type { ReadView } from '../read/read-view.ts'
import { PART_BYTES } from './get-reply.ts'
import type { ReplyQueue } from './reply-queue.ts'
import type { Shared } from './shared.ts'

/** The limit of unanswered requests. A batch of plain sets may exceed it. */
const IN_FLIGHT_MAX = 1_024
const IN_FLIGHT_BYTES_MAX = 8 * MIB
/** The limit of unsent replies together with the memory reserved for pinned reads. */
const PINNED_BYTES_MAX = 2 * MIB

export class MemoryBudget {
  /** Whether the connection holds more than `LITTLE_BYTES` in either pool. */
  isAnyCounted = false
  /** Reserved for a long request that is still arriving. */
  awaitedBytes = 0
  /** Reserved for the reply to a read whose change is being logged. */
  changingBytes = 0
  /** Reserved for the replies to pinned reads. */
  pinnedBytes = 0
  /** Items of other shards that wait for their turn in a reply. */
  prefetchedBytes = 0
  readonly #queue: ReplyQueue
  readonly #requests: Holding
  readonly #replies: Holding
  readonly #received: Holding
  readonly #promptReplyBytes: number
  /** The size of the last value that did not fit, and the size admitted for its retry. */
  #refusedBytes = 0
  #promisedBytes = 0
  /** The reply bytes sent as of the last progress, and the time of that progress. */
  #sentBytes = 0
  #sentAtMs: number

  constructor(
    shared: Shared,
    queue: ReplyQueue,
    nowMs: number,
    onRequestRoom: () => void,
    onReplyRoom: () => void,
  ) {
    this.#queue = queue
    this.#requests = new Holding(shared.requests, onRequestRoom)
    this.#replies = new Holding(shared.replies, onReplyRoom)
    this.#received = new Holding(shared.received, onRequestRoom)
    this.#promptReplyBytes = shared.promptReplyBytes
    this.#sentAtMs = nowMs
  }

  /** The arguments are the sizes of the incomplete request and of the request awaiting its turn. */
  count(partialBytes: number, heldBytes: number): void {
    const received = this.#received
    const isApart = this.awaitedBytes === 0 && (received.isAny || !received.pool.isFull)
    received.set(isApart ? partialBytes : 0)
    const inputBytes = (isApart ? 0 : Math.max(this.awaitedBytes, partialBytes)) + heldBytes
    this.#requests.set(this.#queue.requestBytes() + inputBytes)
    const reservedBytes = this.changingBytes + this.pinnedBytes + this.prefetchedBytes
    this.#replies.set(this.#queue.unsentBytes() + reservedBytes)
    this.isAnyCounted = this.#requests.isAny || this.#replies.isAny || received.isAny
  }

  hasRoomForRequest(): boolean {
    const queue = this.#queue
    const requestBytes = queue.requestBytes()
    return (
      queue.count < IN_FLIGHT_MAX &&
      queue.bytes < IN_FLIGHT_BYTES_MAX &&
      (requestBytes <= LITTLE_BYTES || this.#requests.mayHold(requestBytes)) &&
      queue.hasRoom() &&
      (queue.unsentBytes() <= LITTLE_BYTES || this.hasRoomForReply(0))
    )
  }

  /** Reserves memory for the incoming request, or rejects it. @returns false if it must wait. */
  reserve(decoder: { readonly awaitedBytes: number; refuse(): void }): boolean {
    if (this.#isRejecting) decoder.refuse()
    else if (!this.#requests.mayHold(this.#queue.requestBytes() + decoder.awaitedBytes)) {
      // Connections that kept a smaller reservation while they wait would block each other.
      this.awaitedBytes = 0
      return false
    }
    this.awaitedBytes = decoder.awaitedBytes
    return true
  }

  /** Whether there is no memory for the input of further connections that wait. */
  get #isRejecting(): boolean {
    return this.#requests.pool.isNearlyFull && this.#received.pool.isFull
  }

  hasRoomForReply(bytes: number): boolean {
    const unsentBytes = this.#queue.unsentBytes()
    const isPrompt = unsentBytes <= LITTLE_BYTES && !this.#replies.isAny
    // Clients that have stopped reading can hold all of a small budget.
    if (isPrompt && this.#replies.pool.bytes + bytes < this.#promptReplyBytes) return true
    return this.#replies.mayHold(unsentBytes + bytes)
  }

  /** Reserves memory for a pinned read, unless memory is scarce. */
  pin(bytes: number): boolean {
    const total = this.#queue.unsentBytes() + this.pinnedBytes + bytes
    if (total > LITTLE_BYTES && (total > PINNED_BYTES_MAX || !this.#replies.pool.staysAmple(total)))
      return false
    this.pinnedBytes += bytes
    return true
  }

  /** Whether a pinned read may use more memory than it has reserved. */
  hasRoomToGrow(bytes: number): boolean {
    const { pool } = this.#replies
    const total = this.#queue.unsentBytes() + this.pinnedBytes + bytes
    return pool.staysAmple(bytes) || total <= pool.shareBytes
  }

  hasRoomForValue(view: ReadView, key: string | undefined, context: { nowS(): number }): boolean {
    if (this.#replies.pool.isAmple || key === undefined) return this.#replies.mayHold(0)
    const items = view.itemsFor(key)
    if (!items) {
      // A prefetched value that did not fit is fetched again only once it would.
      if (!this.hasRoomForReply(this.#refusedBytes)) return false
      this.#promisedBytes = this.#refusedBytes
      return true
    }
    const bytes = items.find(key, context.nowS())?.valueBytes ?? 0
    const hasRoom = bytes <= this.#promisedBytes || this.hasRoomForReply(bytes)
    this.#promisedBytes = 0
    this.#refusedBytes = hasRoom ? 0 : bytes
    return hasRoom
  }

  /** The maximum size of the next part of a streamed reply. */
  partBytes(): number {
    return Math.min(PART_BYTES, this.#replies.pool.partBytes)
  }

  /**
   * Whether the client has stopped reading replies, or sending a request, for too long. It has less
   * time if others wait for the memory that it holds.
   * @param isSending Whether replies wait for the client.
   */
  isStalled(nowMs: number, activeMs: number, isSending: boolean): boolean {
    const sentBytes = this.#queue.sentBytes()
    if (sentBytes > this.#sentBytes || !isSending) {
      this.#sentBytes = sentBytes
      this.#sentAtMs = nowMs
    }
    const isWanted = this.#replies.isAny && this.#replies.pool.isAnyoneWaiting
    if (nowMs - this.#sentAtMs > (isWanted ? HOLD_UP_MS : STALLED_MS)) return true
    const { pool } = this.#requests
    // A nearly full pool rejects other clients instead of letting them wait.
    const isBlocking = this.awaitedBytes > 0 && (pool.isAnyoneWaiting || pool.isNearlyFull)
    return isBlocking && nowMs - activeMs > HOLD_UP_MS
  }

  check(): void {
    this.#requests.check()
    this.#replies.check()
  }

  close(): void {
    this.#requests.close()
    this.#replies.close()
    this.#received.close()
  }
}
