/** Key sequences for a read-through cache. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'

const ZIPF_KEYS = 100_000
const ZIPF_EXPONENT = 0.99
const SHIFT_REQUESTS = 40_000
const TRACE_BYTES_MAX = 2 ** 30

export interface Workload {
  readonly name: string
  readonly keys: Int32Array
  /** The size of each key's value, if the sizes differ. */
  readonly valueBytesOf?: (key: number) => number
  /** Misses that are not counted, because no cache could avoid them. */
  readonly firstMissCount?: number
}

/** A repeatable sequence of numbers from 0 to 1 (Park and Miller's generator). */
export function randomSequence(): () => number {
  let state = 1
  return () => {
    state = (state * 48_271) % 2_147_483_647
    return state / 2_147_483_647
  }
}

export function zipf(count: number): Workload {
  let total = 0
  const sums = Float64Array.from({ length: ZIPF_KEYS }, (_, at) => {
    total += (at + 1) ** -ZIPF_EXPONENT
    return total
  })
  const random = randomSequence()
  const keys = Int32Array.from({ length: count }, () => {
    const wanted = random() * total
    let [low, high] = [0, ZIPF_KEYS - 1]
    while (low < high) {
      const middle = (low + high) >> 1
      if ((sums[middle] as number) < wanted) low = middle + 1
      else high = middle
    }
    return low
  })
  return { name: `Zipf ${ZIPF_EXPONENT}`, keys }
}

/** Zipf with values from 100 bytes to 100 kB, spread evenly over the orders of magnitude. */
export function mixedSizes(count: number): Workload {
  const random = randomSequence()
  const sizes = Array.from({ length: ZIPF_KEYS }, () => Math.round(100 * 1_000 ** random()))
  return { ...zipf(count), name: 'mixed sizes', valueBytesOf: (key) => sizes[key] as number }
}

/** Zipf over keys that are all replaced by new keys at regular intervals. */
export function shifting(count: number): Workload {
  const keys = zipf(count).keys.map((key, at) => key + ZIPF_KEYS * Math.floor(at / SHIFT_REQUESTS))
  return { name: 'shifting popularity', keys }
}

/** 100 pages of 100 kB that are read in turn, among values of 1 kB that are never read again. */
export function pagesAmongUnread(count: number): Workload {
  const [pageCount, every] = [100, 200]
  const keys = Int32Array.from({ length: count }, (_, at) => {
    return at % every === 0 ? (at / every) % pageCount : pageCount + at
  })
  const valueBytesOf = (key: number) => (key < pageCount ? 100_000 : 1_000)
  return { name: 'pages among unread', keys, valueBytesOf, firstMissCount: new Set(keys).size }
}

/** Reads up to `count` keys, which are big-endian 32-bit integers. The file may end in `.xz`. */
export function readTrace(path: string, count: number): Workload {
  const bytes = path.endsWith('.xz')
    ? execFileSync('xz', ['-dc', path], { maxBuffer: TRACE_BYTES_MAX })
    : readFileSync(path)
  const length = Math.min(count, Math.floor(bytes.length / 4))
  const keys = Int32Array.from({ length }, (_, at) => bytes.readInt32BE(4 * at))
  return { name: basename(path).replace(/\..*/, ''), keys }
}
