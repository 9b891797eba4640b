/**
 * One watch of one client, within the hash ranges that this server's shard owns.
 *
 * A subscription buffers no values. It remembers which keys have changed, and sends their current
 * state when the client can take it. If too many have changed, it forgets them and scans again.
 */
import {
  difference,
  type HashRange,
  intersection,
  isIn,
  union,
} from '../../protocol/cluster/hash-ranges.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import {
  changeBytes,
  encodeKey,
  FOLLOW_WINDOW_BYTES,
  formatRanges,
  LINE_RANGES_MAX,
  rangeWords,
} from '../../protocol/memcached/follow.ts'
import type { KeystoreItem } from '../keystore/item.ts'
import type { ItemsPart } from '../keystore/state-machine.ts'
import type { Topic } from './topics.ts'

/** The client connection of a subscription. */
export interface Subscriber {
  /** Whether the subscription may send this much now. If not, it is woken when it may. */
  hasRoom(subscription: Subscription, bytes: number): boolean
  /** @param message Latin1 text. */
  send(message: string): void
  /** Ends a subscription that exceeds a limit of the server. */
  refuse(subscription: Subscription, why: string): void
  /** The server has confirmed that it is current. */
  heartbeat(): void
  /** The server cannot confirm that it is current. The subscriber must end all subscriptions. */
  interrupt(why: string): void
}

/** The applied state of this server. */
export interface WatchedItems {
  look(key: string): KeystoreItem | undefined
  /** How far log time is ahead of Unix time. */
  readonly logTimeAheadMs: number
}

/** Where a scan continues: in this range, after this key. */
export interface Cursor {
  readonly range: HashRange
  readonly after: string | null
}

type Ranges = readonly HashRange[]

const EMPTY_ITEM: KeystoreItem = {
  value: Buffer.alloc(0),
  flags: 0,
  casUnique: 0,
  expiresAtMs: 0,
  marks: 0,
}

export class Subscription {
  readonly id: number
  readonly topic: Topic<Subscription>
  readonly subscriber: Subscriber
  /** Requested ranges that wait for the next read barrier. */
  requested: Ranges = []
  isClosed = false
  /** The ranges that have passed a barrier, and that the shard owns. */
  #ranges: Ranges = []
  /** The ranges whose scan has not started. */
  #unscanned: Ranges = []
  /** What remains of the scan in progress. `after` is a key in the first range, or null. */
  #scan: { left: Ranges; after: string | null } | null = null
  readonly #changed = new Set<string>()
  #unacknowledgedBytes = 0

  constructor(id: number, topic: Topic<Subscription>, subscriber: Subscriber) {
    this.id = id
    this.topic = topic
    this.subscriber = subscriber
  }

  get rangeCount(): number {
    return this.#ranges.length + this.requested.length
  }

  /** Adds ranges that have passed a read barrier. Those that the shard does not own are refused. */
  activate(ranges: Ranges, owned: Ranges): void {
    const added = intersection(ranges, owned)
    this.#sendMoved(difference(ranges, owned))
    this.#ranges = union(this.#ranges, added)
    this.#unscanned = union(this.#unscanned, added)
  }

  /** Gives up ranges that the shard no longer owns. @returns whether any were subscribed. */
  lose(ranges: Ranges): boolean {
    const lost = intersection(this.#ranges, ranges)
    if (lost.length === 0) return false
    this.#ranges = difference(this.#ranges, lost)
    const scan = this.#scan
    if (scan) {
      // The client drops the lost ranges from the scan, too.
      const scanned: Ranges = scan.after === null ? [] : [[0, hashOf(scan.after) - 1]]
      scan.left = difference(scan.left, [...lost, ...scanned])
      if (scan.after !== null && !this.#covers(scan.after)) scan.after = null
    }
    this.#unscanned = difference(this.#unscanned, lost)
    this.#sendMoved(lost)
    return true
  }

  #sendMoved(ranges: Ranges): void {
    for (const word of rangeWords(ranges)) this.subscriber.send(`MOVED ${this.id} ${word}\r\n`)
  }

  /** @param countMax The number of changed keys beyond which a scan replaces them. */
  markChanged(key: string, countMax: number): void {
    if (this.#unscanned === this.#ranges) return // a scan of everything is yet to start
    this.#changed.add(key)
    if (this.#changed.size > countMax) this.markAllChanged()
  }

  /** A scan in progress still runs to its end, or a slow client might never be in sync. */
  markAllChanged(): void {
    this.#changed.clear()
    this.#unscanned = this.#ranges
  }

  acknowledge(bytes: number): void {
    this.#unacknowledgedBytes = Math.max(0, this.#unacknowledgedBytes - bytes)
  }

  /**
   * Ends and starts scans as needed, and sends the changed keys.
   * @returns false if the client has to catch up first.
   */
  flush(items: WatchedItems): boolean {
    if (this.#scan?.left.length === 0) this.#endScan()
    if (!this.#scan && this.#unscanned.length > 0 && !this.#startScan(items)) return false
    for (const key of this.#changed) {
      // Leave half of the window to a scan, or constant writes could keep it from ending.
      if (this.#scan && this.#unacknowledgedBytes >= FOLLOW_WINDOW_BYTES / 2) break
      if (this.#covers(key) && !this.#sendState(key, items.look(key), items)) return false
      this.#changed.delete(key)
    }
    return true
  }

  /** @returns false, with no effect, if the client has to catch up first. */
  #startScan(items: WatchedItems): boolean {
    const { key, isPrefix } = this.topic
    const item = isPrefix ? undefined : items.look(key)
    if (!this.#hasRoom(changeBytes(key, item?.value.length))) return false
    const ranges = this.#unscanned.slice(0, LINE_RANGES_MAX)
    this.#unscanned = this.#unscanned.slice(LINE_RANGES_MAX)
    this.#scan = { left: ranges, after: null }
    this.subscriber.send(`RESET ${this.id} ${formatRanges(ranges)}\r\n`)
    if (isPrefix) return true
    this.#send(key, item, items)
    this.#endScan()
    return true
  }

  /** The position of the scan in progress; null if there is none. */
  get cursor(): Cursor | null {
    const range = this.#scan?.left[0]
    return range ? { range, after: this.#scan?.after ?? null } : null
  }

  /**
   * Sends the matching items of the page at `cursor`.
   * @returns false if the client has to catch up first.
   */
  scan(page: ItemsPart, items: WatchedItems): boolean {
    const scan = this.#scan
    if (!scan) return true
    for (const [key, item] of page.items) {
      if (!this.topic.matches(key)) continue
      if (!this.#sendState(key, item, items)) return false
      scan.after = key
    }
    scan.after = page.last
    if (page.last === null) scan.left = scan.left.slice(1)
    return true
  }

  #endScan(): void {
    this.#scan = null
    this.subscriber.send(`SYNCED ${this.id}\r\n`)
  }

  #covers(key: string): boolean {
    const hash = hashOf(key)
    return this.#ranges.some((range) => isIn(range, hash))
  }

  #hasRoom(bytes: number): boolean {
    return this.#unacknowledgedBytes < FOLLOW_WINDOW_BYTES && this.subscriber.hasRoom(this, bytes)
  }

  /** @returns false, with no effect, if the client has to catch up first. */
  #sendState(key: string, stored: KeystoreItem | undefined, items: WatchedItems): boolean {
    const item = stored && this.topic.isKeysOnly ? EMPTY_ITEM : stored
    if (!this.#hasRoom(changeBytes(key, item?.value.length))) return false
    this.#send(key, item, items)
    return true
  }

  #send(key: string, item: KeystoreItem | undefined, { logTimeAheadMs }: WatchedItems): void {
    this.#unacknowledgedBytes += changeBytes(key, item?.value.length)
    this.topic.setExpiry(key, item?.expiresAtMs ?? 0)
    if (!item) return this.subscriber.send(`DELETE ${this.id} ${encodeKey(key)}\r\n`)
    const { value, flags, casUnique, expiresAtMs } = item
    const unixMs = expiresAtMs === 0 ? 0 : Math.max(1, Math.round(expiresAtMs - logTimeAheadMs))
    const head = `VALUE ${encodeKey(key)} ${flags} ${value.length} ${casUnique}`
    this.subscriber.send(`${head}\r\n${value.toString('latin1')}\r\nPUT ${this.id} ${unixMs}\r\n`)
  }
}
