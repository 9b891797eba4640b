/**
 * Predicts which items fit into a memcached, which gives whole pages to classes of sizes. Pure.
 *
 * Source: memcached's `stats slabs`, and its doc/protocol.txt.
 */
import { MIB } from '../../protocol/bytes.ts'

const PAGE_BYTES = MIB
const CLASSES_MAX = 63
const HEADER_BYTES = 48
/** The CAS unique, and the terminators of the key and the value. */
const EXTRA_BYTES = 8 + 1 + 2
const FLAGS_BYTES = 4
const ALIGNMENT = 8
/** If optional items have to be left out, this share of the memory is left for new items. */
const SPARE_SHARE = 1 / 10

export interface SlabLayout {
  /** The chunk size of each class, in ascending order. */
  readonly chunkSizes: readonly number[]
  /** The pages that the classes share. */
  readonly pageCount: number
  /** Whether each class has another page of its own, as with a memory file. */
  readonly isPreallocated: boolean
}

export interface SizedItem {
  readonly key: string
  readonly bytes: number
}

export interface SlabPlan {
  /** A value of `-m` with which the required items fit. */
  readonly neededMib: number
  /** The optional items for which there is no room. */
  readonly omittedKeys: ReadonlySet<string>
}

/** @param settings The reply to `stats settings`. */
export function slabLayoutOf(settings: ReadonlyMap<string, string>): SlabLayout {
  const setting = (name: string): number => Number(settings.get(name))
  const [factor, largest] = [setting('growth_factor'), setting('slab_chunk_max')]
  const chunkSizes: number[] = []
  let size = HEADER_BYTES + setting('chunk_size')
  while (chunkSizes.length < CLASSES_MAX - 1 && size < largest / factor) {
    size = Math.ceil(size / ALIGNMENT) * ALIGNMENT
    chunkSizes.push(size)
    size = Math.floor(size * factor)
  }
  chunkSizes.push(largest)
  const isPreallocated = (settings.get('memory_file') ?? '').startsWith('/')
  const pageCount = setting('maxbytes') / PAGE_BYTES - (isPreallocated ? chunkSizes.length : 0)
  return { chunkSizes, pageCount, isPreallocated }
}

export function memcachedItemBytes(key: string, valueBytes: number, flags: number): number {
  return HEADER_BYTES + EXTRA_BYTES + key.length + valueBytes + (flags === 0 ? 0 : FLAGS_BYTES)
}

/** @param optional The most valuable first. */
export function planSlabs(
  layout: SlabLayout,
  required: readonly SizedItem[],
  optional: readonly SizedItem[],
): SlabPlan {
  const pages = new Pages(layout)
  for (const { bytes } of required) pages.add(bytes)
  const neededMib = Math.ceil(pages.count * (1 + SPARE_SHARE))
  const omittedKeys = new Set<string>()
  for (const { key, bytes } of optional) {
    pages.add(bytes)
    if (pages.sharedCount > (1 - SPARE_SHARE) * layout.pageCount) omittedKeys.add(key)
  }
  if (pages.sharedCount <= layout.pageCount) omittedKeys.clear()
  return { neededMib, omittedKeys }
}

class Pages {
  count = 0
  readonly #layout: SlabLayout
  /** The free chunks, by size. */
  readonly #freeCounts = new Map<number, number>()

  constructor(layout: SlabLayout) {
    this.#layout = layout
  }

  get sharedCount(): number {
    return this.count - (this.#layout.isPreallocated ? this.#freeCounts.size : 0)
  }

  /** An item that exceeds the largest chunk takes several. */
  add(bytes: number): void {
    const { chunkSizes } = this.#layout
    for (let leftBytes = bytes; leftBytes > 0;) {
      const size = chunkSizes.find((each) => each >= leftBytes) ?? (chunkSizes.at(-1) as number)
      const freeCount = this.#freeCounts.get(size)
      if (!freeCount) this.count++
      this.#freeCounts.set(size, (freeCount || Math.floor(PAGE_BYTES / size)) - 1)
      leftBytes -= size
    }
  }
}
