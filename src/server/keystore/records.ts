/**
 * The layout of an item in a segment of the arena. Records begin at multiples of 16 bytes (units):
 *
 *     value bytes, use and `DEAD`, u32 | flags, u32 | CAS unique, two u32, the lower first
 *     expires at, double | accessed at, u32 | marks, and 128 if it was fetched, u8
 *     key bytes, u8 | key | value | padding
 *
 * The use (item-use.ts) consists of the access time in seconds, its milliseconds and a count. It and
 * the fetched bit are local to this server. No snapshot has them, so they are always updated in
 * place. In a dead record, the access time is replaced by the number of the view that still has to
 * read the record, or by 0.
 */
import { viewOf } from './copier.ts'
import { type FoundItem, type KeystoreItem, MARKS_MAX } from './item.ts'
import { type ItemUse, itemUse, useCountOf, usedMsOf } from './item-use.ts'

export const UNIT_BYTES = 16
export const UNIT_WORDS = UNIT_BYTES / 4
export const UNIT_DOUBLES = UNIT_BYTES / 8
const ACCESSED_WORD = 6
export const MARKS_OFFSET = 28
export const KEY_LENGTH_OFFSET = 29
export const KEY_OFFSET = KEY_LENGTH_OFFSET + 1
export const FETCHED = MARKS_MAX + 1
/** The fields of the first word. */
const MILLISECONDS_SHIFT = 18
const MILLISECONDS_MASK = 1_023
const COUNT_SHIFT = 28
const DEAD = 2 ** 30
export const LENGTH_MASK = 2 ** MILLISECONDS_SHIFT - 1

export interface ArenaSegment {
  /** Segments and large records are numbered together, from 1, in the order of their creation. */
  readonly serial: number
  readonly bytes: Buffer
  /** The same memory as `bytes`, as are `doubles` and `view`. */
  readonly words: Uint32Array
  readonly doubles: Float64Array
  readonly view: DataView
  usedBytes: number
  /** Used bytes that belong to dead records. */
  deadBytes: number
  /** The open view still has to read this many bytes from the start; 0 if it needs none. */
  pinnedBytes: number
  /** The pinned bytes that have died since the view was opened. */
  retainedBytes: number
  /** Whether only the view still needs the segment. */
  isReleased: boolean
}

/** A record whose value has its own buffer. */
export interface Large {
  readonly serial: number
  readonly key: string
  readonly item: KeystoreItem
  isFetched: boolean
  use: ItemUse
}

export function emptySegment(serial: number, words: Uint32Array): ArenaSegment {
  const { buffer, byteOffset, byteLength } = words
  const bytes = Buffer.from(buffer, byteOffset, byteLength)
  return {
    serial,
    bytes,
    words,
    doubles: new Float64Array(buffer, byteOffset, words.length / 2),
    view: viewOf(bytes),
    usedBytes: 0,
    deadBytes: 0,
    pinnedBytes: 0,
    retainedBytes: 0,
    isReleased: false,
  }
}

export function recordBytes(keyLength: number, valueLength: number): number {
  return (KEY_OFFSET + keyLength + valueLength + UNIT_BYTES - 1) & -UNIT_BYTES
}

export function sizeOfRecord({ bytes, words }: ArenaSegment, unit: number): number {
  const keyLength = bytes[unit * UNIT_BYTES + KEY_LENGTH_OFFSET] as number
  return recordBytes(keyLength, (words[UNIT_WORDS * unit] as number) & LENGTH_MASK)
}

export function sizeOfLarge({ key, item }: Large): number {
  return recordBytes(key.length, item.value.length)
}

export function isDead({ words }: ArenaSegment, unit: number): boolean {
  return (words[UNIT_WORDS * unit] as number) >= DEAD
}

/** Only for a live record, as is `writeUse`. */
export function readUse({ words }: ArenaSegment, unit: number): ItemUse {
  const first = words[UNIT_WORDS * unit] as number
  const seconds = words[UNIT_WORDS * unit + ACCESSED_WORD] as number
  const milliseconds = (first >>> MILLISECONDS_SHIFT) & MILLISECONDS_MASK
  return itemUse(1_000 * seconds + milliseconds, first >>> COUNT_SHIFT)
}

export function writeUse({ words }: ArenaSegment, unit: number, use: ItemUse): void {
  const usedMs = usedMsOf(use)
  const seconds = Math.floor(usedMs / 1_000)
  const length = (words[UNIT_WORDS * unit] as number) & LENGTH_MASK
  words[UNIT_WORDS * unit] =
    length | ((usedMs - 1_000 * seconds) << MILLISECONDS_SHIFT) | (useCountOf(use) << COUNT_SHIFT)
  words[UNIT_WORDS * unit + ACCESSED_WORD] = seconds
}

/** @param viewNumber The view that still has to read the record; 0 for none. */
export function markDead({ words }: ArenaSegment, unit: number, viewNumber: number): void {
  words[UNIT_WORDS * unit] = (words[UNIT_WORDS * unit] as number) | DEAD
  words[UNIT_WORDS * unit + ACCESSED_WORD] = viewNumber
}

/** Whether a pinned record was live when this view was opened. */
export function isInView(segment: ArenaSegment, unit: number, viewNumber: number): boolean {
  return !isDead(segment, unit) || segment.words[UNIT_WORDS * unit + ACCESSED_WORD] === viewNumber
}

/** Reads the key and item into `found` without allocating. */
export function readRecord(segment: ArenaSegment, unit: number, found: FoundItem): void {
  const { bytes, words, doubles, view } = segment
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
  found.valueEnd = valueStart + ((words[UNIT_WORDS * unit] as number) & LENGTH_MASK)
  found.largeKey = null
}
