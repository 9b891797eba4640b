/**
 * A run's requests, encoded in advance into one buffer in a seeded random order. Consecutive
 * requests are contiguous, so sending them needs no copy. Each connection starts at a different
 * position and wraps around.
 */
import type { Job, Kind } from './job.ts'

/** Target size of a script, subject to the length limits below. */
const SCRIPT_BYTES = 32 * 1024 * 1024
const LENGTH_MIN = 256
const LENGTH_MAX = 32_768
const WRITES_OF_TEN: Readonly<Record<Kind, number>> = { read: 0, mix: 1, even: 5, write: 10 }

export interface Script {
  readonly length: number
  /** Request `at` is bytes[offsets[at]] up to bytes[offsets[at + 1]]. */
  readonly bytes: Buffer
  readonly offsets: Uint32Array
  /** 1 for a write, 0 for a read. */
  readonly writes: Uint8Array
}

export interface RequestFormat {
  read(key: string): Buffer
  write(key: string, value: Buffer): Buffer
}

/** All keys have the same length, so all read replies do too. */
export function keyOf(n: number): string {
  return `key-${String(n).padStart(8, '0')}`
}

export function valueFor(n: number, valueBytes: number): Buffer {
  return Buffer.alloc(valueBytes, `${String(n).padStart(8, '0')}-value-`, 'latin1')
}

export function createScript(job: Job, format: RequestFormat): Script {
  const { keyCount, valueBytes, kind, isFill } = job
  const wanted = Math.floor(SCRIPT_BYTES / (kind === 'read' ? 32 : valueBytes + 64))
  const length = isFill ? keyCount : Math.max(LENGTH_MIN, Math.min(LENGTH_MAX, wanted))
  const dice = createRandom(job.seed)
  const writes = new Uint8Array(length)
  const offsets = new Uint32Array(length + 1)
  const requests: Buffer[] = []
  for (let at = 0; at < length; at++) {
    const n = isFill ? at : dice(keyCount)
    const isWrite = dice(10) < WRITES_OF_TEN[kind]
    writes[at] = isWrite ? 1 : 0
    const key = keyOf(n)
    const request = isWrite ? format.write(key, valueFor(n, valueBytes)) : format.read(key)
    requests.push(request)
    offsets[at + 1] = (offsets[at] ?? 0) + request.length
  }
  return { length, bytes: Buffer.concat(requests), offsets, writes }
}

/** Deterministic Lehmer generator (Park and Miller, multiplier 48271). */
export function createRandom(seed: number): (below: number) => number {
  let state = (seed % 2_147_483_646) + 1
  return (below) => {
    state = (state * 48_271) % 2_147_483_647
    return state % below
  }
}
