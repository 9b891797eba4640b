/**
 * Encodes the use of items (item-use.ts), for the file `use` and for other members. Pure.
 *
 * A block is: the length of the entries, u32 | their CRC-32, u32 | entries. An entry is a key's
 * hash, u32 | its use, double. All numbers are little-endian.
 */
import { HASHES } from '../../protocol/cluster/hash-ranges.ts'
import { isCount } from '../../protocol/cluster/shape.ts'
import { crc32Of } from '../../protocol/crc32.ts'
import { viewOf } from './copier.ts'
import type { ItemStore } from './item-store.ts'
import type { ItemUse } from './item-use.ts'
import { hashSteps, type UseTracker } from './use-tracker.ts'

const HEADER_BYTES = 8
export const USE_ENTRY_BYTES = 12
/** A block is filled in steps, because the items of a shard are crowded into a part of the hashes. */
const STEPS_PER_BLOCK = 8
const PREFETCHED_AT_ONCE = 128

export interface UseBlock {
  readonly block: Buffer
  /** The last hash that the block covers. */
  readonly last: number
}

/** Encodes the use of about `itemCount` items from the hash `first` on, or of all that remain. */
export function encodeUses(items: ItemStore, first: number, itemCount: number): UseBlock {
  const { uses, indexedCount } = items
  const numbers: number[] = []
  let last = first
  for (const range of hashSteps(indexedCount, itemCount / STEPS_PER_BLOCK, first)) {
    uses.collect(range, numbers)
    last = range[1]
    if (last === HASHES - 1 || numbers.length / 2 >= itemCount) break
  }
  const block = Buffer.alloc(HEADER_BYTES + (USE_ENTRY_BYTES * numbers.length) / 2)
  const view = viewOf(block)
  for (let at = 0, offset = HEADER_BYTES; at < numbers.length; at += 2) {
    view.setUint32(offset, numbers[at] as number, true)
    view.setFloat64(offset + 4, numbers[at + 1] as number, true)
    offset += USE_ENTRY_BYTES
  }
  block.writeUInt32LE(block.length - HEADER_BYTES, 0)
  block.writeUInt32LE(crc32Of(block, HEADER_BYTES, block.length) >>> 0, 4)
  return { block, last }
}

/**
 * Visits the entries of consecutive blocks, up to the first corrupt block.
 * @param target The tracker whose items `visit` looks up, so that they can be prefetched.
 * @returns false if a block is corrupt.
 */
export function decodeUses(
  bytes: Buffer,
  visit: (hash: number, use: ItemUse) => void,
  target?: UseTracker,
): boolean {
  const view = viewOf(bytes)
  const hashes = new Uint32Array(PREFETCHED_AT_ONCE)
  const visitBatch = (start: number, end: number): void => {
    const count = Math.min(hashes.length, Math.floor((end - start) / USE_ENTRY_BYTES))
    for (let at = 0; at < count; at++)
      hashes[at] = view.getUint32(start + at * USE_ENTRY_BYTES, true)
    target?.prefetch(hashes, count)
    for (let at = start; at < start + count * USE_ENTRY_BYTES; at += USE_ENTRY_BYTES) {
      const use = view.getFloat64(at + 4, true)
      if (isCount(use)) visit(view.getUint32(at, true), use)
    }
  }
  for (let offset = 0; offset + HEADER_BYTES <= bytes.length;) {
    const start = offset + HEADER_BYTES
    const end = endOfBlock(bytes, offset)
    if (end > bytes.length || crc32Of(bytes, start, end) >>> 0 !== bytes.readUInt32LE(offset + 4))
      return false
    for (let at = start; at < end; at += hashes.length * USE_ENTRY_BYTES) visitBatch(at, end)
    offset = end
  }
  return true
}

/** Splits consecutive blocks, without checking them. */
export function* blocksIn(bytes: Buffer): Generator<Buffer> {
  for (let offset = 0; offset + HEADER_BYTES <= bytes.length; offset = endOfBlock(bytes, offset))
    yield bytes.subarray(offset, endOfBlock(bytes, offset))
}

function endOfBlock(bytes: Buffer, offset: number): number {
  return offset + HEADER_BYTES + bytes.readUInt32LE(offset)
}
