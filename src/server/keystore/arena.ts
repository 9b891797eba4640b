/**
 * Log-structured memory for all items. Each item is a record appended to a segment, which is a
 * large buffer (unrelated to the segments of the write-ahead log).
 *
 * A record is updated in place only if its size is unchanged and no open view can read it.
 * Otherwise a new record is appended and the old one becomes dead. Empty segments are reused or
 * freed gradually: freeing hundreds of MiB at once, as the garbage collector does, stalls the
 * process, and so does first touching new memory. Data read from a segment is therefore valid only
 * until the next change, unless it is copied or read through a view, which pins segments.
 *
 * The access time and the fetched bit are local to this server. No view reads them, so they are
 * always updated in place. Large values have their own buffers, freed by the garbage collector.
 *
 * A location encodes a segment and an offset in 16-byte units or, if its highest bit is set, the ID
 * of a large record. 0 means none. Record layout:
 *
 *     value bytes, u32 | flags, u32 | CAS unique, two u32, the lower first
 *     expires at, double | accessed at, u32 | marks, and 128 if it was fetched, u8
 *     key bytes, u8 | key | value | padding
 */
import { type CasUnique, casOfWords, highWordOf, lowWordOf } from '../../protocol/cas-unique.ts'
import { hashOf, hashOfBytes } from '../../protocol/key-hash.ts'
import { Copier, viewOf } from './copier.ts'
import { free } from './free.ts'
import type { ItemKey } from './item-key.ts'
import { type Allocation, OpenViews } from './open-views.ts'

/** Item state bits (`marks`): the value is stale; a client has won the right to recache it. */
export const STALE = 1
export const WON = 2
/** The item is never evicted, whatever its key. */
export const PINNED = 4
/** Mask of the state bits that a record can store. */
export const MARKS_MAX = 127

interface ItemFields {
  readonly flags: number
  /** Log time in Unix milliseconds at which the item expires; 0 for never. */
  readonly expiresAtMs: number
  /** Sequence number of the command that wrote the item, or a client-supplied value. */
  readonly casUnique: CasUnique
  /** State bits; usually 0. */
  readonly marks: number
}

export interface Item extends ItemFields {
  readonly value: Buffer
}

/** An item's metadata, including the local fields that are in no file or view. */
export interface StoredFields extends ItemFields {
  /** Whether a client has read the item since it was written. */
  readonly isFetched: boolean
  /** Time of the last client read or, if none, of the write, in Unix seconds. */
  readonly accessedS: number
}

export interface StoredItem extends StoredFields {
  readonly value: Buffer
}

/**
 * A lookup result that points into the arena. The object is reused, so it is valid only until the
 * next lookup or, outside a view, the next change.
 */
export class FoundItem {
  flags = 0
  expiresAtMs = 0
  marks = 0
  /** The two words of the CAS unique. */
  casLow = 0
  casHigh = 0
  bytes = NO_BYTES
  /** A `DataView` of `bytes`. */
  view = NO_VIEW
  valueStart = 0
  valueEnd = 0
  /** The key spans `keyStart` to `valueStart`, except for a large value: see `largeKey`. */
  keyStart = 0
  largeKey: string | null = null

  get key(): string {
    return this.largeKey ?? this.bytes.toString('latin1', this.keyStart, this.valueStart)
  }

  get casUnique(): CasUnique {
    return casOfWords(this.casLow, this.casHigh)
  }

  get valueBytes(): number {
    return this.valueEnd - this.valueStart
  }

  /** Points at an item whose value has its own buffer. */
  setAlone(key: string, { flags, expiresAtMs, marks, casUnique, value }: Item): void {
    this.flags = flags
    this.expiresAtMs = expiresAtMs
    this.marks = marks
    this.casLow = lowWordOf(casUnique)
    this.casHigh = highWordOf(casUnique)
    this.bytes = value
    this.view = viewOf(value)
    this.valueStart = 0
    this.valueEnd = value.length
    this.largeKey = key
  }
}

/** The index: it determines which records are live and must be notified when one moves. */
export interface Owner {
  holds(hash: number, location: number): boolean
  move(hash: number, from: number, to: number): void
  /** Frees some of the index's unused memory. */
  giveBack(): void
}

const NO_BYTES: Buffer = Buffer.alloc(0)
const NO_VIEW = viewOf(NO_BYTES)
const UNIT_BYTES = 16
const UNIT_WORDS = UNIT_BYTES / 4
const UNIT_DOUBLES = UNIT_BYTES / 8
const OFFSET_BITS = 18
const OFFSET_MASK = 2 ** OFFSET_BITS - 1
const LARGE = 2 ** 31
/** Segments start small; each new one is as large as all earlier ones combined. */
const SEGMENT_BYTES_MIN = 16 * 1024
const SEGMENT_BYTES_MAX = UNIT_BYTES * 2 ** OFFSET_BITS
/** The most that a location can address: 32 GiB in total. */
const SEGMENTS_MAX = 2 ** (31 - OFFSET_BITS)
/** Larger values get their own buffers. */
const SMALL_VALUE_BYTES_MAX = 64 * 1024
const ACCESSED_WORD = 6
const MARKS_OFFSET = 28
const KEY_LENGTH_OFFSET = 29
const KEY_OFFSET = KEY_LENGTH_OFFSET + 1
const KEY_LENGTH_MAX = 255
const FETCHED = MARKS_MAX + 1
/** Compaction runs while more than this share of the segment bytes is dead. */
const DEAD_SHARE = 1 / 4
/** Limit on live bytes in segments. Leaves headroom for dead records and pinned memory. */
export const SMALL_BYTES_MAX = (SEGMENTS_MAX * SEGMENT_BYTES_MAX * (1 - DEAD_SHARE) * 5) / 6
/** Minimum bytes of compaction work per byte written or released. */
const CLEAN_FACTOR_MIN = 4
/** Additional work factor, multiplied by the dead share in excess of `DEAD_SHARE`. */
const CLEAN_FACTOR_GROWTH = 24
/** Work limit per change, on top of the bytes changed. 1 MB takes a few milliseconds. */
const CLEAN_WORK_MAX = 256 * 1024
/** Cost of a liveness check, in equivalent bytes copied. */
const LIVENESS_CHECK_WORK = 128
/** Up to this size a loop over words copies faster than a call does. */
const LOOP_COPY_BYTES = 512
/** Empty segments kept for reuse: this count plus this share of the segments in use. */
const SPARE_COUNT = 2
const SPARE_SHARE = 1 / 16
/** A snapshot usually follows once the size of the last one, or this much, has been written. */
const SNAPSHOT_INTERVAL_BYTES_MIN = 16 * 1024 * 1024
/** Until then, spare segments are kept within this multiple of the live bytes plus this constant. */
const KEPT_RATIO = 1.5
const KEPT_BYTES = 20 * 1024 * 1024
/** A larger store keeps none: its snapshots are rare, and it would keep too much. */
const KEEPING_STORE_BYTES_MAX = 64 * 1024 * 1024
/** Bytes of unused memory that may be freed per byte written or released. */
const GIVE_BACK_FACTOR = 2
/** Additional bytes that may be freed per change, regardless of its size. */
const GIVE_BACK_BYTES = 2048

interface Segment extends Allocation {
  afterView: number
  readonly bytes: Buffer
  /** The same memory as `bytes`, as are `doubles` and `view`. */
  readonly words: Uint32Array
  readonly doubles: Float64Array
  readonly view: DataView
  usedBytes: number
  /** Used bytes that belong to dead records. */
  deadBytes: number
}

interface Large extends Allocation {
  readonly key: string
  readonly item: Item
  isFetched: boolean
  accessedS: number
}

/** The segment being compacted, and the offset reached. */
interface Victim {
  readonly id: number
  offset: number
}

export function recordBytes(keyLength: number, valueLength: number): number {
  return (KEY_OFFSET + keyLength + valueLength + UNIT_BYTES - 1) & -UNIT_BYTES
}

function sizeOf({ key, item }: Large): number {
  return recordBytes(key.length, item.value.length)
}

/** Whether a value of this length gets its own immutable buffer. */
export function isLarge(length: number): boolean {
  return length > SMALL_VALUE_BYTES_MAX
}

/** Reads the records of the arena or of a view. */
export class Records {
  protected readonly segments: (Segment | undefined)[]
  protected readonly larges: (Large | undefined)[]

  constructor(segments: (Segment | undefined)[], larges: (Large | undefined)[]) {
    this.segments = segments
    this.larges = larges
  }

  key(location: number): string {
    if (location >= LARGE) return this.large(location).key
    const { bytes } = this.segment(location)
    const start = (location & OFFSET_MASK) * UNIT_BYTES + KEY_OFFSET
    return bytes.toString('latin1', start, start + (bytes[start - 1] as number))
  }

  /** The value is not copied, so it is valid only until the segment is reused. */
  item(location: number): Item {
    if (location >= LARGE) return this.large(location).item
    const { bytes, words, doubles } = this.segment(location)
    const unit = location & OFFSET_MASK
    const keyStart = unit * UNIT_BYTES + KEY_OFFSET
    const start = keyStart + (bytes[keyStart - 1] as number)
    return {
      flags: words[UNIT_WORDS * unit + 1] as number,
      expiresAtMs: doubles[UNIT_DOUBLES * unit + 2] as number,
      casUnique: casOfWords(
        words[UNIT_WORDS * unit + 2] as number,
        words[UNIT_WORDS * unit + 3] as number,
      ),
      marks: (bytes[unit * UNIT_BYTES + MARKS_OFFSET] as number) & MARKS_MAX,
      value: bytes.subarray(start, start + (words[UNIT_WORDS * unit] as number)),
    }
  }

  /** Reads the key and item into `found` without allocating. */
  find(location: number, found: FoundItem): void {
    if (location >= LARGE) {
      const { key, item } = this.large(location)
      found.setAlone(key, item)
      return
    }
    const { bytes, words, doubles, view } = this.segment(location)
    const unit = location & OFFSET_MASK
    const keyStart = unit * UNIT_BYTES + KEY_OFFSET
    const valueStart = keyStart + (bytes[keyStart - 1] as number)
    found.flags = words[UNIT_WORDS * unit + 1] as number
    found.expiresAtMs = doubles[UNIT_DOUBLES * unit + 2] as number
    found.marks = (bytes[unit * UNIT_BYTES + MARKS_OFFSET] as number) & MARKS_MAX
    found.casLow = words[UNIT_WORDS * unit + 2] as number
    found.casHigh = words[UNIT_WORDS * unit + 3] as number
    found.bytes = bytes
    found.view = view
    found.keyStart = keyStart
    found.valueStart = valueStart
    found.valueEnd = valueStart + (words[UNIT_WORDS * unit] as number)
    found.largeKey = null
  }

  protected segment(location: number): Segment {
    return this.segments[location >>> OFFSET_BITS] as Segment
  }

  protected large(location: number): Large {
    return this.larges[location - LARGE] as Large
  }
}

export class Arena extends Records {
  /** Free slots in `segments` and `larges`. */
  readonly #vacant: number[] = []
  readonly #vacantLarges: number[] = []
  /** The segment that is appended to. */
  #active: Segment | undefined
  #activeId = 0
  /** The used and the dead bytes of all segments but the active one. */
  #sealedBytes = 0
  #sealedDeadBytes = 0
  #heldBytes = 0
  #largeBytes = 0
  #victim: Victim | undefined
  /** Empty segments of the maximum size, kept for reuse. */
  readonly #spare: Segment[] = []
  readonly #views = new OpenViews<Segment | Large>((unneeded) => {
    for (const memory of unneeded) this.#recycle(memory)
  })
  /** Buffers of large values. They are immutable, so storing one again (`touch`) needs no copy. */
  readonly #ownValues = new WeakSet<Buffer>()
  /** Large records released in bulk, dropped gradually to avoid a garbage collection stall. */
  readonly #dropping: Large[] = []
  /** Current budget of bytes that may be freed. */
  #giveBackBytes = 0
  /** The live bytes when the last view was opened, and the bytes written since it was closed. */
  #viewBytes = 0
  #bytesSinceView = SNAPSHOT_INTERVAL_BYTES_MIN
  readonly #copier = new Copier()

  constructor() {
    super([undefined], [])
  }

  /** Total size of the live large records. */
  get largeBytes(): number {
    return this.#largeBytes
  }

  /** All memory held for records, in use or not. */
  get heldBytes(): number {
    return this.#heldBytes
  }

  /** Appends a record with the bytes of `value` from `start` to `end`. @returns its location. */
  append(key: ItemKey, fields: StoredFields, value: Buffer, start: number, end: number): number {
    const { length } = key
    if (length > KEY_LENGTH_MAX) throw new RangeError(`a key of ${length} bytes`)
    if (isLarge(end - start)) return this.#appendLarge(key, fields, value, start, end)
    const location = this.#take(recordBytes(length, end - start))
    const { bytes, view } = this.segment(location)
    const keyStart = (location & OFFSET_MASK) * UNIT_BYTES + KEY_OFFSET
    bytes[keyStart - 1] = length
    this.#copier.copy(key.bytes, key.start, key.start + length, bytes, view, keyStart)
    this.rewrite(location, fields, value, start, end)
    return location
  }

  /** Whether a record can be updated in place with the same key and a value of this length. */
  mayRewrite(location: number, keyLength: number, valueLength: number): boolean {
    if (location >= LARGE || isLarge(valueLength)) return false
    if (this.#views.mayRead(this.segment(location).afterView)) return false
    return this.sizeAt(location) === recordBytes(keyLength, valueLength)
  }

  /** Writes all of a record except its key. */
  rewrite(location: number, fields: StoredFields, value: Buffer, start: number, end: number): void {
    const { bytes, words, doubles, view } = this.segment(location)
    const unit = location & OFFSET_MASK
    const { casUnique } = fields
    words[UNIT_WORDS * unit] = end - start
    words[UNIT_WORDS * unit + 1] = fields.flags
    words[UNIT_WORDS * unit + 2] = lowWordOf(casUnique)
    words[UNIT_WORDS * unit + 3] = highWordOf(casUnique)
    doubles[UNIT_DOUBLES * unit + 2] = fields.expiresAtMs
    words[UNIT_WORDS * unit + ACCESSED_WORD] = fields.accessedS
    const offset = unit * UNIT_BYTES
    bytes[offset + MARKS_OFFSET] = fields.isFetched ? fields.marks | FETCHED : fields.marks
    const valueStart = offset + KEY_OFFSET + (bytes[offset + KEY_LENGTH_OFFSET] as number)
    this.#copier.copy(value, start, end, bytes, view, valueStart)
  }

  /** Marks a record as dead. @returns its size. */
  release(location: number): number {
    const size = this.sizeAt(location)
    if (location >= LARGE) {
      const large = this.large(location)
      this.larges[location - LARGE] = undefined
      this.#vacantLarges.push(location - LARGE)
      this.#largeBytes -= size
      if (!this.#views.pin(large)) this.#heldBytes -= size
      return size
    }
    const segment = this.segment(location)
    segment.deadBytes += size
    if (segment !== this.#active) {
      this.#sealedDeadBytes += size
      this.#releaseIfEmpty(location >>> OFFSET_BITS, segment)
    }
    return size
  }

  /** Marks all records as dead. Large values are dropped during subsequent changes. */
  releaseAll(): void {
    for (const segment of this.segments) if (segment) this.#release(segment)
    this.segments.length = 1
    this.#vacant.length = 0
    this.#active = undefined
    this.#victim = undefined
    this.#sealedBytes = 0
    this.#sealedDeadBytes = 0
    for (const large of this.larges) if (large) this.#release(large)
    this.#largeBytes = 0
    this.larges.length = 0
    this.#vacantLarges.length = 0
    this.#giveBackBytes = 0
  }

  /** Loads a record, if any, into the CPU cache. @returns a byte read from it. */
  prefetch(location: number): number {
    if (location === 0 || location >= LARGE) return 0
    const offset = (location & OFFSET_MASK) * UNIT_BYTES
    return this.segment(location).bytes[offset + KEY_LENGTH_OFFSET] as number
  }

  isKeyAt(location: number, key: ItemKey): boolean {
    if (location >= LARGE) return key.equals(this.large(location).key)
    const { bytes } = this.segment(location)
    const offset = (location & OFFSET_MASK) * UNIT_BYTES + KEY_OFFSET
    const { bytes: wanted, start, length } = key
    if (bytes[offset - 1] !== length) return false
    for (let at = 0; at < length; at++) if (bytes[offset + at] !== wanted[start + at]) return false
    return true
  }

  /** Like `item`, but includes the local access fields. */
  stored(location: number): StoredItem {
    const { flags, expiresAtMs, casUnique, marks, value } = this.item(location)
    if (location >= LARGE) {
      const { isFetched, accessedS } = this.large(location)
      return { flags, expiresAtMs, casUnique, marks, value, isFetched, accessedS }
    }
    const { bytes, words } = this.segment(location)
    const unit = location & OFFSET_MASK
    const isFetched = (bytes[unit * UNIT_BYTES + MARKS_OFFSET] as number) >= FETCHED
    const accessedS = words[UNIT_WORDS * unit + ACCESSED_WORD] as number
    return { flags, expiresAtMs, casUnique, marks, value, isFetched, accessedS }
  }

  /** Records a client read at `nowS`. */
  noteAccess(location: number, nowS: number): void {
    if (location >= LARGE) {
      const large = this.large(location)
      large.isFetched = true
      large.accessedS = nowS
      return
    }
    const { bytes, words } = this.segment(location)
    const unit = location & OFFSET_MASK
    const marksOffset = unit * UNIT_BYTES + MARKS_OFFSET
    bytes[marksOffset] = (bytes[marksOffset] as number) | FETCHED
    words[UNIT_WORDS * unit + ACCESSED_WORD] = nowS
  }

  marks(location: number): number {
    if (location >= LARGE) return this.large(location).item.marks
    const offset = (location & OFFSET_MASK) * UNIT_BYTES + MARKS_OFFSET
    return (this.segment(location).bytes[offset] as number) & MARKS_MAX
  }

  expiresAtMs(location: number): number {
    if (location >= LARGE) return this.large(location).item.expiresAtMs
    const { doubles } = this.segment(location)
    return doubles[UNIT_DOUBLES * (location & OFFSET_MASK) + 2] as number
  }

  // ---------------------------------------------------------------- views

  /** Returns the current records, which stay unchanged until view `number` is closed. */
  openView(number: number): Records {
    this.#views.open(number)
    this.#viewBytes = this.#sealedBytes - this.#sealedDeadBytes
    this.#bytesSinceView = 0
    return new Records(this.segments.slice(), this.larges.slice())
  }

  closeView(number: number): void {
    this.#views.close(number)
  }

  // ---------------------------------------------------------------- cleaning

  /**
   * Runs one compaction step; call after each change. While over a quarter of the bytes in full
   * segments is dead, moves live records out of the segment with the highest dead share.
   * @param bytes Bytes written or released. The work done is a multiple of this: enough to hold the
   *   dead share at a quarter, and more if the share is higher.
   */
  clean(bytes: number, owner: Owner): void {
    this.#giveBackBytes += GIVE_BACK_FACTOR * bytes + GIVE_BACK_BYTES
    if (!this.#views.mayRead(0)) this.#bytesSinceView += bytes
    if (this.#dropping.length > 0) this.#dropSome()
    if (this.#giveBackBytes >= SEGMENT_BYTES_MAX) {
      this.#giveBackSegments()
      owner.giveBack()
    }
    const excess = this.#sealedDeadBytes / this.#sealedBytes - DEAD_SHARE
    if (!(excess > 0)) return
    const factor = CLEAN_FACTOR_MIN + CLEAN_FACTOR_GROWTH * excess
    for (let left = Math.min(factor * bytes, CLEAN_WORK_MAX + bytes); left > 0; ) {
      const victim = this.#victim ?? this.#chooseVictim()
      if (!victim) return
      const location = this.#location(victim.id, victim.offset)
      const size = this.sizeAt(location)
      victim.offset += size
      left -= LIVENESS_CHECK_WORK
      const hash = this.#hashAt(location)
      if (!owner.holds(hash, location)) continue
      owner.move(hash, location, this.#copy(location, size))
      this.release(location)
      left -= size
    }
  }

  #chooseVictim(): Victim | undefined {
    // If the overall dead share exceeds the threshold, so does that of at least one segment.
    if (this.#sealedDeadBytes <= DEAD_SHARE * this.#sealedBytes) return undefined
    let share = 0
    for (const [id, segment] of this.segments.entries()) {
      if (!segment || segment === this.#active) continue
      const deadShare = segment.deadBytes / segment.usedBytes
      if (deadShare <= share) continue
      share = deadShare
      this.#victim = { id, offset: 0 }
    }
    return this.#victim
  }

  /** Copies a record to the active segment. @returns its new location. */
  #copy(location: number, size: number): number {
    const from = this.segment(location)
    const fromWord = UNIT_WORDS * (location & OFFSET_MASK)
    const copied = this.#take(size)
    const to = this.segment(copied)
    const toWord = UNIT_WORDS * (copied & OFFSET_MASK)
    const count = size / 4
    if (size > LOOP_COPY_BYTES) {
      to.words.set(from.words.subarray(fromWord, fromWord + count), toWord)
    } else {
      for (let at = 0; at < count; at++) to.words[toWord + at] = from.words[fromWord + at] as number
    }
    return copied
  }

  /**
   * Writes during a snapshot need extra segments, and allocating them for each snapshot would cause
   * a full garbage collection. @returns how much memory may stay allocated for the next one.
   */
  #keptForSnapshot(): number {
    if (this.#viewBytes > KEEPING_STORE_BYTES_MAX) return 0
    if (this.#bytesSinceView >= Math.max(this.#viewBytes, SNAPSHOT_INTERVAL_BYTES_MIN)) return 0
    const liveBytes = this.#sealedBytes - this.#sealedDeadBytes
    return KEPT_RATIO * liveBytes + KEPT_BYTES + Math.max(0, this.#viewBytes - this.#bytesSinceView)
  }

  #giveBackSegments(): void {
    const kept = SPARE_COUNT + SPARE_SHARE * (this.segments.length - this.#vacant.length)
    const keptBytes = this.#keptForSnapshot()
    for (; this.#giveBackBytes >= SEGMENT_BYTES_MAX; this.#giveBackBytes -= SEGMENT_BYTES_MAX) {
      if (this.#spare.length <= kept || this.#heldBytes <= keptBytes) continue
      free((this.#spare.pop() as Segment).bytes.buffer as ArrayBuffer)
      this.#heldBytes -= SEGMENT_BYTES_MAX
    }
  }

  /** Drops references to large records, within the budget, so that they can be collected. */
  #dropSome(): void {
    for (;;) {
      const large = this.#dropping.at(-1)
      const size = large ? sizeOf(large) : 0
      if (!large || size > this.#giveBackBytes) return
      this.#dropping.pop()
      this.#giveBackBytes -= size
      this.#heldBytes -= size
    }
  }

  // ---------------------------------------------------------------- inside

  sizeAt(location: number): number {
    if (location >= LARGE) return sizeOf(this.large(location))
    const { bytes, words } = this.segment(location)
    const unit = location & OFFSET_MASK
    const keyLength = bytes[unit * UNIT_BYTES + KEY_LENGTH_OFFSET] as number
    return recordBytes(keyLength, words[UNIT_WORDS * unit] as number)
  }

  #hashAt(location: number): number {
    if (location >= LARGE) return hashOf(this.large(location).key)
    const { bytes } = this.segment(location)
    const start = (location & OFFSET_MASK) * UNIT_BYTES + KEY_OFFSET
    return hashOfBytes(bytes, start, start + (bytes[start - 1] as number))
  }

  #location(id: number, offset: number): number {
    return (id << OFFSET_BITS) | (offset / UNIT_BYTES)
  }

  #appendLarge(
    key: ItemKey,
    fields: StoredFields,
    given: Buffer,
    start: number,
    end: number,
  ): number {
    const { flags, expiresAtMs, casUnique, marks, isFetched, accessedS } = fields
    let value = given
    if (!this.#ownValues.has(given)) {
      value = Buffer.allocUnsafeSlow(end - start)
      given.copy(value, 0, start, end)
      this.#ownValues.add(value)
    }
    const id = this.#vacantLarges.pop() ?? this.larges.length
    const item = { flags, expiresAtMs, casUnique, marks, value }
    const afterView = this.#views.last
    this.larges[id] = { key: key.toString(), item, isFetched, accessedS, afterView }
    const size = recordBytes(key.length, value.length)
    this.#heldBytes += size
    this.#largeBytes += size
    return LARGE + id
  }

  /** Allocates a record in the active segment. @returns its location. */
  #take(size: number): number {
    let active = this.#active
    if (!active || active.usedBytes + size > active.bytes.length) active = this.#begin(size)
    const location = this.#location(this.#activeId, active.usedBytes)
    active.usedBytes += size
    return location
  }

  /** Activates a new or spare segment. */
  #begin(size: number): Segment {
    const full = this.#active
    this.#active = undefined
    if (full) {
      this.#sealedBytes += full.usedBytes
      this.#sealedDeadBytes += full.deadBytes
      this.#releaseIfEmpty(this.#activeId, full)
    }
    const id = this.#vacant.pop() ?? this.segments.length
    if (id >= SEGMENTS_MAX) throw new Error(`more than ${SEGMENTS_MAX} segments of items`)
    let capacity = SEGMENT_BYTES_MIN
    const wanted = Math.min(SEGMENT_BYTES_MAX, Math.max(this.#sealedBytes, size))
    while (capacity < wanted) capacity *= 2
    const spare = capacity === SEGMENT_BYTES_MAX ? this.#spare.pop() : undefined
    const segment = spare ?? this.#create(capacity)
    segment.usedBytes = 0
    segment.deadBytes = 0
    segment.afterView = this.#views.last
    this.segments[id] = segment
    this.#active = segment
    this.#activeId = id
    return segment
  }

  #create(capacity: number): Segment {
    this.#heldBytes += capacity
    const bytes = Buffer.allocUnsafeSlow(capacity)
    const words = new Uint32Array(bytes.buffer)
    const doubles = new Float64Array(bytes.buffer)
    const view = viewOf(bytes)
    return { bytes, words, doubles, view, usedBytes: 0, deadBytes: 0, afterView: 0 }
  }

  /** Releases a segment if it has no live records. */
  #releaseIfEmpty(id: number, segment: Segment): void {
    if (segment.deadBytes < segment.usedBytes) return
    if (this.#victim?.id === id) this.#victim = undefined
    this.#sealedBytes -= segment.usedBytes
    this.#sealedDeadBytes -= segment.usedBytes
    this.segments[id] = undefined
    this.#vacant.push(id)
    this.#release(segment)
  }

  /** Releases memory that no item needs; open views may still pin it. */
  #release(memory: Segment | Large): void {
    if (!this.#views.pin(memory)) this.#recycle(memory)
  }

  /** Recycles memory that neither an item nor a view needs. */
  #recycle(memory: Segment | Large): void {
    if (!('bytes' in memory)) this.#dropping.push(memory)
    else if (memory.bytes.length === SEGMENT_BYTES_MAX) this.#spare.push(memory)
    else this.#heldBytes -= memory.bytes.length
  }
}
