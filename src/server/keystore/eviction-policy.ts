/**
 * Ranks the evictable items, by key hash. This is advice and is not replicated: every server keeps
 * its own table, so that any of them can choose victims as the leader.
 *
 * The victim is the item with the least use per byte: its idle time, multiplied by its size and
 * divided by a weight that grows with each use. So any item goes once it has been idle for long
 * enough, and a new one is not evicted before it could be read. A removed item leaves a ghost entry
 * for a while; if its key returns, it keeps its use count. But size never outweighs a read: an item
 * that was asked for within a turnover stays while an older one never was. The victim is chosen among the next
 * entries under a clock hand. Kept items have no entries, so their number does not affect the cost.
 *
 * Time is counted in turnovers: one passes while as many bytes are added as the items have. That
 * suits any request rate and does not depend on a server's clock. The constants were tuned on the
 * workloads of `npm run bench -- cache`.
 */
import { free, mappedBuffer } from '../../protocol/mapped-memory.ts'

/** Clock ticks per turnover. */
const TURNOVER = 1024
/** Uses within this time of the last count as one. This also limits the access hints. */
const BURST = TURNOVER / 32
/** Idle time begins this long after a use, so that even the largest item can be read again. */
const GRACE = TURNOVER / 16
/** How long a new item may wait for its first read at the expense of an item in use. */
const FIRST_READ = { least: TURNOVER / 8, most: TURNOVER / 4 } as const
/** By use count: how many times longer an item may be idle than an unused item of its size. */
const WEIGHTS = [1, 6, 10, 14, 18, 22, 26, 30]
/** The use count with which a reused item enters a new ranking. */
const USES_OF_REUSED = 3
const GHOST_LIFETIME = 2 * TURNOVER
/**
 * How many entries are compared. The search continues until one is nearly as idle as recent victims,
 * because a few large items can hide among many small ones.
 */
const SAMPLE_SIZE = { least: 16, most: 256 } as const
const NEARLY_AS_IDLE = 0.7
/** Further hints are dropped until the collected ones have been taken. */
export const HINTS_MAX = 4096

/** The table is split by the upper hash bits, so that resizing a part takes little time. */
const PART_BITS = 8
/** Scatters neighbouring hashes. Snapshots and migrations add them in order, and would form runs. */
const FIBONACCI = 0x9e3779b1
const SLOTS_MIN = 8
const LOAD_AFTER_RESIZE = 0.6
const LOAD_MAX = 0.8
/** A part shrinks once it has this many slots per live entry. */
const SPARSE = 16
/** Larger parts are mapped, so that a large table returns its memory when it shrinks. */
const UNMAPPED_BYTES_MAX = 64 * 1024

/** A slot is a hash and a word: time of last use or removal | size class | uses | flags; 0 if empty. */
const LIVE = 1
const GHOST = 2
const FETCHED = 4
/** A command other than `set` has asked for the key, whichever value it had or lacked. */
const WANTED = 8
const USES_SHIFT = 4
const USES_MAX = 7
const SIZE_SHIFT = 7
const SIZE_MASK = 31
const TIME_SHIFT = 12
const TIME_MASK = 2 ** (32 - TIME_SHIFT) - 1

/** Three size classes span a factor of four, from 32 bytes on. */
const SIZE_MIN = 32
const CLASSES_PER_DOUBLING = 1.5
const CLASS_SIZES = Array.from({ length: SIZE_MASK + 1 }, (_, sizeClass) => {
  return SIZE_MIN * 2 ** (sizeClass / CLASSES_PER_DOUBLING)
})

/** What its record says about an item (item-use.ts). */
export interface PastUse {
  /** The share of the items that were used later. */
  readonly idleRank: number
  readonly isReused: boolean
}

interface Part {
  slots: Uint32Array
  liveCount: number
  /** Live and ghost entries. */
  usedCount: number
}

export class EvictionPolicy {
  readonly #parts = Array.from({ length: 2 ** PART_BITS }, emptyPart)
  #liveCount = 0
  /** The size of the items, as of the last addition. */
  #totalBytes = 1
  /** The score of recent victims. */
  #usualScore = 0
  #clock = 0
  /** `#clock` as stored in a word. */
  #now = 0
  #handPart = 0
  #handSlot = 0
  #hints: number[] = []

  /**
   * Adds an item. Items with the same hash have one entry each.
   * @param totalBytes The size of all items, with this one.
   */
  add(hash: number, bytes: number, totalBytes: number): void {
    this.#clock = (this.#clock + (TURNOVER * bytes) / totalBytes) % (TIME_MASK + 1)
    this.#now = Math.floor(this.#clock)
    const part = this.#partOf(hash)
    const slot = this.#claim(part, hash, totalBytes)
    const ghost = part.slots[slot + 1] as number
    const isRemembered = ghost !== 0 && this.#ageOf(ghost) < GHOST_LIFETIME
    part.slots[slot + 1] = isRemembered
      ? this.#word(classOfSize(bytes), usesOf(ghost) + 1, LIVE | (ghost & WANTED))
      : this.#word(classOfSize(bytes), 0, LIVE)
  }

  /** Like `add`, for an item that was stored before this ranking began. */
  addStored(hash: number, bytes: number, totalBytes: number, past: PastUse): void {
    const part = this.#partOf(hash)
    const slot = this.#claim(part, hash, totalBytes)
    const word = past.isReused
      ? this.#word(classOfSize(bytes), USES_OF_REUSED, LIVE | WANTED)
      : this.#word(classOfSize(bytes), 0, LIVE)
    part.slots[slot + 1] = word - (Math.floor(TURNOVER * past.idleRank) << TIME_SHIFT)
  }

  /** @returns the slot for a new entry. Its word is still that of the key's ghost, or 0. */
  #claim(part: Part, hash: number, totalBytes: number): number {
    this.#liveCount++
    this.#totalBytes = totalBytes
    if (part.usedCount + 1 > (LOAD_MAX * part.slots.length) / 2) this.#resize(part)
    const slot = find(part.slots, hash, GHOST)
    part.slots[slot] = hash
    part.liveCount++
    if (part.slots[slot + 1] === 0) part.usedCount++
    return slot
  }

  /** The number of items. */
  get count(): number {
    return this.#liveCount
  }

  /** Removes all items, and their ghosts. */
  clear(): void {
    for (const part of this.#parts) {
      if (part.slots.byteLength > UNMAPPED_BYTES_MAX) free(part.slots.buffer as ArrayBuffer)
      Object.assign(part, emptyPart())
    }
    this.#liveCount = 0
    this.#handSlot = 0
  }

  /** Removes an item that was added. @returns whether it was read at any server. */
  remove(hash: number): boolean {
    const part = this.#partOf(hash)
    const { slots } = part
    const slot = find(slots, hash, LIVE)
    const word = slots[slot + 1] as number
    slots[slot + 1] = this.#word(0, usesOf(word), GHOST | (word & WANTED))
    this.#liveCount--
    if (SPARSE * (--part.liveCount + 1) < slots.length / 2) this.#resize(part)
    return (word & FETCHED) !== 0
  }

  /** Records that an item which was added has been changed, and now has this size. */
  written(hash: number, bytes: number): void {
    const { slots } = this.#partOf(hash)
    const slot = find(slots, hash, LIVE)
    const word = slots[slot + 1] as number
    const sizeClass = classOfSize(bytes)
    // The next read counts again, but at most once per burst.
    if (this.#ageOf(word) >= BURST)
      slots[slot + 1] = this.#word(sizeClass, usesOf(word) + 1, LIVE | (word & WANTED))
    else slots[slot + 1] = (word & ~(SIZE_MASK << SIZE_SHIFT)) | (sizeClass << SIZE_SHIFT)
  }

  /** Records a logged command other than `set`, for any key. It is a use even if it changes nothing. */
  used(hash: number): void {
    const { slots } = this.#partOf(hash)
    const slot = find(slots, hash, LIVE)
    const word = slots[slot + 1] as number
    if (word === 0) return
    const isCounted = this.#ageOf(word) >= BURST
    slots[slot + 1] =
      WANTED | (isCounted ? this.#word(classOf(word), usesOf(word) + 1, LIVE) : word)
  }

  /** Records a read at this server, hit or miss. If it counts, it becomes a hint for the others. */
  read(hash: number): void {
    if (this.readElsewhere(hash) && this.#hints.length < HINTS_MAX) this.#hints.push(hash)
  }

  /** Records a read of any key. @returns whether that changed a rank. */
  readElsewhere(hash: number): boolean {
    const { slots } = this.#partOf(hash)
    const slot = find(slots, hash, LIVE)
    const word = slots[slot + 1] as number
    if (word === 0) return markWanted(slots, find(slots, hash, GHOST))
    if ((word & FETCHED) !== 0 && this.#ageOf(word) < BURST) return false
    slots[slot + 1] = this.#word(classOf(word), usesOf(word) + 1, LIVE | FETCHED | WANTED)
    return true
  }

  /** For how many turnovers an item which was added has not been used. */
  idleTurnovers(hash: number): number {
    const { slots } = this.#partOf(hash)
    return this.#ageOf(slots[find(slots, hash, LIVE) + 1] as number) / TURNOVER
  }

  get heldBytes(): number {
    return this.#parts.reduce((sum, { slots }) => sum + slots.byteLength, 0)
  }

  get hintCount(): number {
    return this.#hints.length
  }

  /** Returns the hashes of the reads that counted since the last call. */
  takeHints(): number[] {
    const hints = this.#hints
    this.#hints = []
    return hints
  }

  /**
   * Returns the hash of the next item to evict; null if there is none.
   * @param chosen Hashes to skip, because their removal has been proposed. They are signed, as in
   *   `hash | 0`, which V8 stores without allocating.
   */
  chooseVictim(chosen: ReadonlySet<number>): number | null {
    let victim: number | null = null
    let victimWord = 0
    let highest = Number.NEGATIVE_INFINITY
    /** The oldest candidate that was never asked for. */
    let unwanted: number | null = null
    let unwantedAge = 0
    if (chosen.size >= this.#liveCount) return null
    const enough = NEARLY_AS_IDLE * this.#usualScore
    for (let seen = 0; seen < this.#liveCount;) {
      const sampleSize = highest >= enough ? SAMPLE_SIZE.least : SAMPLE_SIZE.most
      if (victim !== null && seen >= sampleSize) break
      const { slots, liveCount } = this.#parts[this.#handPart] as Part
      if (liveCount === 0 || this.#handSlot >= slots.length) {
        this.#handPart = (this.#handPart + 1) % this.#parts.length
        this.#handSlot = 0
        continue
      }
      const slot = this.#handSlot
      const word = slots[slot + 1] as number
      this.#handSlot += 2
      if ((word & LIVE) === 0) continue
      seen++
      const score = this.#scoreOf(word)
      const isUnwanted = (word & WANTED) === 0 && this.#ageOf(word) > unwantedAge
      if ((score <= highest && !isUnwanted) || chosen.has((slots[slot] as number) | 0)) continue
      if (isUnwanted) {
        unwanted = slots[slot] as number
        unwantedAge = this.#ageOf(word)
      }
      if (score <= highest) continue
      highest = score
      victim = slots[slot] as number
      victimWord = word
    }
    if (unwanted !== null && this.#outlasts(victimWord, unwantedAge)) return unwanted
    if (victim !== null) this.#noteVictim(victimWord, highest)
    return victim
  }

  /** Whether an item outlasts one of this age that was never asked for. */
  #outlasts(word: number, unwantedAge: number): boolean {
    const age = this.#ageOf(word)
    const neededAge = Math.min(Math.max(age, FIRST_READ.least), FIRST_READ.most)
    return (word & WANTED) !== 0 && age < TURNOVER && unwantedAge >= neededAge
  }

  /** The item with the highest score is evicted first. */
  #scoreOf(word: number): number {
    const idle = this.#ageOf(word) - GRACE
    return idle <= 0 ? idle : (idle * sizeOf(word)) / (WEIGHTS[usesOf(word)] as number)
  }

  /** Averages the scores of the bytes that were evicted in about the last burst. */
  #noteVictim(word: number, score: number): void {
    const share = Math.min(1, (sizeOf(word) / this.#totalBytes) * (TURNOVER / BURST))
    this.#usualScore += share * (Math.max(0, score) - this.#usualScore)
  }

  #partOf(hash: number): Part {
    return this.#parts[hash >>> (32 - PART_BITS)] as Part
  }

  #word(sizeClass: number, uses: number, flags: number): number {
    const counted = Math.min(uses, USES_MAX) << USES_SHIFT
    return (this.#now << TIME_SHIFT) | (sizeClass << SIZE_SHIFT) | counted | flags
  }

  #ageOf(word: number): number {
    return (this.#now - (word >>> TIME_SHIFT)) & TIME_MASK
  }

  /** Rehashes a part. It keeps recent ghosts, but few more than it has live entries. */
  #resize(part: Part): void {
    const { slots, liveCount } = part
    let ghostCount = 0
    for (let slot = 1; slot < slots.length; slot += 2) {
      const word = slots[slot] as number
      if ((word & GHOST) === 0) continue
      if (ghostCount <= liveCount + 2 && this.#ageOf(word) < GHOST_LIFETIME) ghostCount++
      else slots[slot] = 0
    }
    part.usedCount = liveCount + ghostCount
    const slotCount = Math.max(SLOTS_MIN, Math.ceil((part.usedCount + 1) / LOAD_AFTER_RESIZE))
    part.slots = createSlots(2 * slotCount)
    for (let slot = 0; slot < slots.length; slot += 2) {
      if (slots[slot + 1] === 0) continue
      const empty = find(part.slots, slots[slot] as number, 0)
      part.slots[empty] = slots[slot] as number
      part.slots[empty + 1] = slots[slot + 1] as number
    }
    if (slots.byteLength > UNMAPPED_BYTES_MAX) free(slots.buffer as ArrayBuffer)
  }
}

function emptyPart(): Part {
  return { slots: new Uint32Array(2 * SLOTS_MIN), liveCount: 0, usedCount: 0 }
}

function createSlots(length: number): Uint32Array {
  const bytes = length * Uint32Array.BYTES_PER_ELEMENT
  if (bytes <= UNMAPPED_BYTES_MAX) return new Uint32Array(length)
  return new Uint32Array(mappedBuffer(bytes), 0, length)
}

/** @returns whether the slot has an entry that was not marked yet. */
function markWanted(slots: Uint32Array, slot: number): boolean {
  const word = slots[slot + 1] as number
  if (word === 0 || (word & WANTED) !== 0) return false
  slots[slot + 1] = word | WANTED
  return true
}

function usesOf(word: number): number {
  return (word >>> USES_SHIFT) & USES_MAX
}

function classOf(word: number): number {
  return (word >>> SIZE_SHIFT) & SIZE_MASK
}

function sizeOf(word: number): number {
  return CLASS_SIZES[classOf(word)] as number
}

function classOfSize(bytes: number): number {
  const sizeClass = Math.round(CLASSES_PER_DOUBLING * Math.log2(bytes / SIZE_MIN))
  return Math.min(SIZE_MASK, Math.max(0, sizeClass))
}

/** The offset of the first slot with this hash and flag, or else of the empty slot for the hash. */
function find(slots: Uint32Array, hash: number, flag: number): number {
  const { length } = slots
  let slot = 2 * Math.floor(((Math.imul(hash, FIBONACCI) >>> 2) / 2 ** 30) * (length / 2))
  for (;;) {
    const word = slots[slot + 1] as number
    if (word === 0 || (slots[slot] === hash && (word & flag) !== 0)) return slot
    slot = slot + 2 === length ? 0 : slot + 2
  }
}
