/**
 * Learns from `watch mutations` which keys a memcached stores, so that a pass need not list its cache.
 *
 * memcached reports no deletes, touches or increments there, so a pass still inspects every known key.
 * Under load it also loses lines, in two places: a worker counts them in `log_worker_dropped`, and the
 * logger sends a line `skipped=N`. Either loss makes the next pass list all keys.
 *
 * Source: memcached's doc/protocol.txt and logger.c.
 */
import { type Io, sleep } from '../../io/io.ts'
import { unescapeKey } from '../../protocol/escaped-key.ts'
import type { MemcachedLink } from './link.ts'

/**
 * A marker is a `replace` of a key that does not exist, which is reported like any write. Frequent
 * markers also keep the logger awake: when idle it sleeps for up to a second, and a burst overflows.
 */
const MARKER = { everyMs: 10, waitMsMax: 5_000 } as const
const KEYS_MAX = 100_000
const STORED_KEY = / type=item_store key=(\S+)/

/** The cost of a pass with a watch, in listed items: for each inspected key, and for the markers. */
const COST = { perKey: 8, fixed: 20_000 } as const

/** How long a pass takes with a watch, as a share of the time of a listing. */
export function watchedShare(copiedCount: number, itemCount: number): number {
  return (COST.fixed + COST.perKey * copiedCount) / itemCount
}

export interface WriteWatchOptions {
  readonly io: Io
  readonly connect: () => Promise<MemcachedLink>
  readonly includes: (key: string) => boolean
  /** Asks for `log_worker_dropped`. */
  readonly countDropped: () => Promise<number>
}

export class WriteWatch {
  readonly #options: WriteWatchOptions
  readonly #links: MemcachedLink[] = []
  readonly #markerPrefix: string
  #sentMarker = 0
  #seenMarker = 0
  /** null if some may be missing. */
  #keys: Set<string> | null = null
  #droppedCount = 0
  #isOpen = true

  private constructor(options: WriteWatchOptions) {
    this.#options = options
    this.#markerPrefix = `raftcached-marker-${options.io.random.hex(8)}-`
  }

  /** @returns null if memcached cannot be watched, as with `-W`. */
  static async open(options: WriteWatchOptions): Promise<WriteWatch | null> {
    const watch = new WriteWatch(options)
    if (await watch.#start().catch(() => false)) return watch
    watch.close()
    return null
  }

  /**
   * @returns the included keys that were stored between the previous call and this one, and perhaps
   * others; null at the first call, and if some may be missing.
   */
  async takeKeys(): Promise<ReadonlySet<string> | null> {
    // The logger visits the workers in turn, so only a second marker proves that it has seen all.
    await this.#awaitMarker()
    await this.#awaitMarker()
    const [keys, droppedCount] = [this.#keys, this.#droppedCount]
    this.#keys = new Set()
    this.#droppedCount = await this.#options.countDropped()
    return this.#isOpen && this.#droppedCount === droppedCount ? keys : null
  }

  close(): void {
    this.#isOpen = false
    for (const link of this.#links) link.close()
  }

  async #start(): Promise<boolean> {
    const reports = await this.#connect()
    reports.send(['watch mutations\r\n'])
    if ((await reports.line()) !== 'OK') return false
    const markers = await this.#connect()
    Promise.all([this.#read(reports), this.#sendMarkers(markers)]).catch(() => this.close())
    return true
  }

  async #connect(): Promise<MemcachedLink> {
    const link = await this.#options.connect()
    this.#links.push(link)
    return link
  }

  async #read(link: MemcachedLink): Promise<void> {
    while (this.#isOpen) {
      const lines = await link.lines()
      for (const line of lines.toString('latin1', 0, lines.length - 1).split('\n')) this.#note(line)
    }
  }

  #note(line: string): void {
    const key = unescapeKey(STORED_KEY.exec(line)?.[1] ?? '')
    if (key.startsWith(this.#markerPrefix))
      this.#seenMarker = Number(key.slice(this.#markerPrefix.length))
    else if (key === '' || this.#keys?.size === KEYS_MAX) this.#keys = null
    // A slice would retain all the lines.
    else if (this.#options.includes(key))
      this.#keys?.add(Buffer.from(key, 'latin1').toString('latin1'))
  }

  async #sendMarkers(link: MemcachedLink): Promise<void> {
    while (this.#isOpen) {
      link.send([`replace ${this.#markerPrefix}${++this.#sentMarker} 0 0 0\r\n\r\n`])
      await link.line()
      await sleep(this.#options.io.timers, MARKER.everyMs)
    }
  }

  /** Waits for the report of a marker that has not been sent yet. */
  async #awaitMarker(): Promise<void> {
    const { clock, timers } = this.#options.io
    const [marker, untilMs] = [this.#sentMarker + 1, clock.monotonicMs() + MARKER.waitMsMax]
    while (this.#isOpen && this.#seenMarker < marker) {
      if (clock.monotonicMs() > untilMs) this.close()
      else await sleep(timers, MARKER.everyMs / 2)
    }
  }
}
