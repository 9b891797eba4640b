/**
 * A point-in-time view of all items, which is read once, to write a snapshot.
 *
 * The view pins the memory that it has not read yet, so items that are replaced or removed meanwhile
 * are retained. It reads the arena segment by segment, and unpins each as soon as it has been read.
 * The segments of a slab that is being drained come first, and then those that retain the most.
 */
import { FoundItem } from './item.ts'
import {
  type ArenaSegment,
  isInView,
  type Large,
  readRecord,
  sizeOfLarge,
  sizeOfRecord,
  UNIT_BYTES,
} from './records.ts'

/** The arena that is viewed. */
export interface Viewed {
  /** Whether the arena can return no memory until this segment is unpinned. */
  isDraining(segment: ArenaSegment): boolean
  /** Called when the view needs this memory no longer. */
  onUnpinned(memory: ArenaSegment | Large): void
  onClosed(): void
}

export class ItemsView implements Iterable<FoundItem> {
  /** Differs from that of every earlier view, and from 0. */
  readonly number: number
  readonly count: number
  /** The memory that only this view needs. */
  retainedBytes = 0
  /** Called when the view has read some memory, and when it is closed. */
  onProgress = (): void => {}
  readonly #arena: Viewed
  readonly #segments: Set<ArenaSegment>
  readonly #liveLarges: Set<Large>
  readonly #nextLarges: Iterator<Large, undefined>
  readonly #releasedLarges: Large[] = []
  #isRead = false
  #isClosed = false

  constructor(
    arena: Viewed,
    number: number,
    count: number,
    segments: ArenaSegment[],
    larges: Large[],
  ) {
    this.#arena = arena
    this.number = number
    this.count = count
    this.#segments = new Set(segments)
    this.#liveLarges = new Set(larges)
    this.#nextLarges = this.#liveLarges.values()
    for (const segment of segments) segment.pinnedBytes = segment.usedBytes
  }

  /** Records that pinned bytes of this segment have died. */
  retain(segment: ArenaSegment, bytes: number): void {
    segment.retainedBytes += bytes
    this.retainedBytes += bytes
  }

  /** Takes over a large record that has died. @returns false if the view does not need it. */
  retainLarge(large: Large): boolean {
    if (!this.#liveLarges.delete(large)) return false
    this.#releasedLarges.push(large)
    this.retainedBytes += sizeOfLarge(large)
    return true
  }

  /**
   * Yields one reused object, so each item is valid only until the next.
   * @throws Error if the view is closed, or if the arena is corrupt.
   */
  *[Symbol.iterator](): Generator<FoundItem> {
    if (this.#isRead && !this.#isClosed) throw new Error('this view of the items has been read')
    this.#isRead = true
    const found = new FoundItem()
    let count = 0
    for (let next = this.#next(); next; next = this.#next()) {
      if ('key' in next) {
        found.setAlone(next.key, next.item)
        count++
        yield found
        continue
      }
      for (let at = 0; at < next.pinnedBytes; at += sizeOfRecord(next, at / UNIT_BYTES)) {
        if (!isInView(next, at / UNIT_BYTES, this.number)) continue
        readRecord(next, at / UNIT_BYTES, found)
        count++
        yield found
        if (this.#isClosed) break
      }
      this.#unpin(next)
      this.onProgress()
    }
    if (this.#isClosed) throw new Error('this view of the items is closed')
    if (count !== this.count) throw new Error(`a view of ${this.count} items has ${count}`)
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#liveLarges.clear()
    for (const segment of this.#segments) this.#unpin(segment)
    for (const large of this.#releasedLarges.splice(0)) this.#arena.onUnpinned(large)
    this.retainedBytes = 0
    this.#arena.onClosed()
    this.onProgress()
  }

  /** Chooses what to read next. A large value is immutable, so it needs no pin while it is read. */
  #next(): ArenaSegment | Large | undefined {
    const released = this.#releasedLarges.pop()
    if (released) {
      this.retainedBytes -= sizeOfLarge(released)
      this.#arena.onUnpinned(released)
      this.onProgress()
      return released
    }
    let best: ArenaSegment | undefined
    for (const segment of this.#segments) {
      if (this.#arena.isDraining(segment)) return segment
      if (!best || segment.retainedBytes > best.retainedBytes) best = segment
    }
    if (best) return best
    const large = this.#nextLarges.next().value
    if (large) this.#liveLarges.delete(large)
    return large
  }

  #unpin(segment: ArenaSegment): void {
    if (!this.#segments.delete(segment)) return
    this.#arena.onUnpinned(segment)
    this.retainedBytes -= segment.retainedBytes
    segment.retainedBytes = 0
    segment.pinnedBytes = 0
  }
}
