/**
 * Turns the states that servers report into the changes that a consumer has not seen yet. Pure.
 *
 * It keeps a fingerprint of every known item, so a scan after a reconnect yields only differences,
 * deletes included. At most one change per key waits for the consumer: a newer one replaces it.
 */
import { type HashRange, isIn } from '../../protocol/cluster/hash-ranges.ts'
import { crc32Of } from '../../protocol/crc32.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { changeBytes } from '../../protocol/memcached/follow.ts'
import type { WatchEvent, WatchedItem } from '../api.ts'
import type { StoreError } from '../errors.ts'

/** Servers convert expiry times with their own clocks, and a migration shifts them slightly. */
const EXPIRY_TOLERANCE_MS = 1_000
/** Approximate memory per known key, besides the key itself. */
const KNOWN_KEY_BYTES = 160
/** The queue position of `synced` and `stale`. No key is empty. */
const STATUS = ''

/** A CAS unique alone does not identify a state: clients can choose it, and `touch` keeps it. */
interface Fingerprint {
  readonly casUnique: bigint
  readonly flags: number
  readonly checksum: number
  readonly expiresAtMs: number
}

interface Pending {
  readonly event: WatchEvent
  readonly bytes: number
  /** The state that the consumer has seen; undefined for none. */
  readonly delivered: Fingerprint | undefined
}

/** Keys are latin1, here and in the events. */
export class View {
  /** The newest reported state, whether delivered or pending. */
  readonly #known = new Map<string, Fingerprint>()
  readonly #pending = new Map<string, Pending>()
  /** Kept between calls, because a new iterator would skip all deleted entries again. */
  #cursor: Iterator<[string, Pending]> | null = null
  #deliveredStatus: 'synced' | 'stale' | null = null
  #knownBytes = 0
  /** The size of the changes that wait for the consumer. */
  pendingBytes = 0

  /** Approximate memory use. */
  get bytes(): number {
    return this.#knownBytes + this.pendingBytes
  }

  /** The known keys whose hashes are in these ranges. */
  keysIn(ranges: readonly HashRange[]): Set<string> {
    const keys = new Set<string>()
    for (const key of this.#known.keys()) {
      const hash = hashOf(key)
      if (ranges.some((range) => isIn(range, hash))) keys.add(key)
    }
    return keys
  }

  /** Records the current state of a key. */
  report(key: string, item: WatchedItem | null): void {
    const known = this.#known.get(key)
    const next = item ? fingerprintOf(item) : undefined
    if (isSame(known, next)) return
    if (next) this.#known.set(key, next)
    else this.#known.delete(key)
    if (!known || !next) this.#knownBytes += (next ? 1 : -1) * (key.length + KNOWN_KEY_BYTES)
    const replaced = this.#pending.get(key)
    const delivered = replaced ? replaced.delivered : known
    if (isSame(delivered, next)) return this.#cancel(key)
    const event: WatchEvent = item ? { type: 'put', key, item } : { type: 'delete', key }
    const bytes = changeBytes(key, item?.value.length)
    this.pendingBytes += bytes - (replaced?.bytes ?? 0)
    this.#pending.set(key, { event, bytes, delivered })
  }

  /** Queues `synced`, or `stale` for an error, unless that is what the consumer last saw. */
  reportStatus(error: StoreError | null): void {
    const event: WatchEvent = error ? { type: 'stale', error } : { type: 'synced' }
    if (this.#pending.get(STATUS)?.event.type === event.type) return
    this.#cancel(STATUS)
    if (event.type === this.#deliveredStatus) return
    this.#pending.set(STATUS, { event, bytes: 0, delivered: undefined })
  }

  /** Removes the oldest pending event; null if there is none. */
  take(): WatchEvent | null {
    if (this.#pending.size === 0) return null
    this.#cursor ??= this.#pending.entries()
    const [key, { event, bytes }] = this.#cursor.next().value as [string, Pending]
    this.#pending.delete(key)
    this.pendingBytes -= bytes
    if (event.type === 'synced' || event.type === 'stale') this.#deliveredStatus = event.type
    return event
  }

  #cancel(key: string): void {
    const pending = this.#pending.get(key)
    if (!pending) return
    this.#pending.delete(key)
    this.pendingBytes -= pending.bytes
    this.#cursor = null // an idle iterator retains every table that the map has since replaced
  }
}

function fingerprintOf({ value, flags, casUnique, expiresAtMs }: WatchedItem): Fingerprint {
  const checksum = crc32Of(value, 0, value.length)
  return { casUnique, flags, checksum, expiresAtMs: expiresAtMs ?? 0 }
}

function isSame(a: Fingerprint | undefined, b: Fingerprint | undefined): boolean {
  if (!a || !b) return a === b
  return (
    a.casUnique === b.casUnique &&
    a.flags === b.flags &&
    a.checksum === b.checksum &&
    Math.abs(a.expiresAtMs - b.expiresAtMs) < EXPIRY_TOLERANCE_MS
  )
}
