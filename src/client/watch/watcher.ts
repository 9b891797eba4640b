/**
 * The watches of one client. Assigns their hash ranges to servers of the owning shards, and again
 * after a failure or a migration. All watches share one connection per server.
 */
import { type Address, addressText, asError, type Io, type Timer } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import {
  ALL_HASHES,
  type HashRange,
  intersection,
  union,
} from '../../protocol/cluster/hash-ranges.ts'
import { rangeOf } from '../../protocol/cluster/shard-map.ts'
import type { ShardStatus } from '../../protocol/cluster/status.ts'
import type { WatchTarget } from '../../protocol/memcached/follow.ts'
import { backoffMs } from '../backoff.ts'
import { type Directory, UNSHARDED } from '../cluster/directory.ts'
import { StoreError } from '../errors.ts'
import { LoginError } from '../login.ts'
import { Link } from './link.ts'
import { Watch, type WatchOwner } from './watch.ts'

/** The default time after which a watch that is out of sync reports it. */
export const WATCH_TIMEOUT_MS = 5_000
const MEMORY_BYTES = 1024 * MIB
/** A server that failed is the last choice for this long. */
const AVOID_MS = 30_000

/** The memory of the fingerprints and pending changes of a group of watches. */
export class WatchMemory {
  readonly limitBytes: number
  bytes = 0
  watchCount = 0

  constructor(limitBytes = MEMORY_BYTES) {
    this.limitBytes = limitBytes
  }

  /** Beyond the limit, only watches that exceed an equal share have to end. */
  allows(watchBytes: number): boolean {
    return this.bytes <= this.limitBytes || watchBytes <= this.limitBytes / this.watchCount
  }
}

export class Watcher {
  readonly #io: Io
  readonly #directory: Directory
  readonly #memory: WatchMemory
  readonly #watches = new Set<Watch>()
  /** The watches with unassigned ranges. */
  readonly #waiting = new Set<Watch>()
  /** By server address. */
  readonly #links = new Map<string, Link>()
  readonly #failedAtMs = new Map<string, number>()
  /** The scheduled or running attempt to assign ranges. */
  #retry: { readonly timer: Timer; readonly abort: AbortController } | null = null
  #retryCount = 0

  /** @param io Its streams log in to servers. */
  constructor(io: Io, directory: Directory, memory = new WatchMemory()) {
    this.#io = directory.withClusterCheck(io)
    this.#directory = directory
    this.#memory = memory
  }

  watch(target: WatchTarget, timeoutMs = WATCH_TIMEOUT_MS): Watch {
    const watch = new Watch(this.#io, target, timeoutMs, this.#owner)
    this.#watches.add(watch)
    this.#memory.watchCount++
    this.#assign(watch)
    return watch
  }

  /** Ends all watches. */
  close(): void {
    for (const watch of this.#watches) watch.end()
  }

  readonly #owner: WatchOwner = {
    onUnassigned: (watch) => {
      const { whyStaying } = this.#directory
      if (whyStaying !== null) watch.lastError = new StoreError('unreachable', whyStaying)
      this.#retryLater(watch)
    },
    onUseless: (server) => this.#failedAtMs.set(server, this.#io.clock.monotonicMs()),
    onProgress: () => {
      this.#retryCount = 0
    },
    onResized: (bytes, change) => {
      this.#memory.bytes += change
      return change <= 0 || this.#memory.allows(bytes)
    },
    onEnded: (watch) => {
      this.#watches.delete(watch)
      this.#waiting.delete(watch)
      this.#memory.watchCount--
      if (this.#waiting.size > 0) return
      this.#retry?.timer.cancel()
      this.#retry?.abort.abort()
      this.#retry = null
    },
  }

  #assign(watch: Watch): void {
    for (const [shard, owned] of ownersOf(this.#directory.shards)) {
      const ranges = intersection(watch.unassigned, owned)
      const link = ranges.length > 0 ? this.#linkTo(shard) : null
      if (link) watch.assign(link, ranges)
    }
    if (watch.unassigned.length > 0) this.#retryLater(watch)
  }

  /** Prefers the leader, which applies a write first; then the server that failed longest ago. */
  #linkTo(index: number): Link | null {
    const known = this.#directory.newest({ index, count: this.#directory.shardCount })
    const candidates = known ? [...(known.leader ? [known.leader] : []), ...known.servers] : []
    const failedAtMs = (address: Address) => this.#failedAtMs.get(addressText(address)) ?? -1
    const nowMs = this.#io.clock.monotonicMs()
    for (const [server, atMs] of this.#failedAtMs) {
      if (nowMs - atMs > AVOID_MS) this.#failedAtMs.delete(server)
    }
    const [address] = candidates.sort((a, b) => failedAtMs(a) - failedAtMs(b))
    if (!address) return null
    const server = addressText(address)
    const link =
      this.#links.get(server) ?? new Link(this.#io, address, () => this.#links.delete(server))
    this.#links.set(server, link)
    return link
  }

  #retryLater(watch: Watch): void {
    this.#waiting.add(watch)
    if (this.#retry) return
    const { timers, random } = this.#io
    const abort = new AbortController()
    const delayMs = backoffMs(++this.#retryCount, random)
    const timer = timers.after(delayMs, () => void this.#refreshAndAssign(abort.signal))
    this.#retry = { timer, abort }
  }

  async #refreshAndAssign(signal: AbortSignal): Promise<void> {
    // If the query fails, the cached map may suffice.
    const error = await this.#directory.refresh(UNSHARDED, signal).then(() => null, asError)
    if (signal.aborted) return
    this.#retry = null
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const watch of waiting) {
      if (error instanceof LoginError && error.isFinal) {
        watch.end(new StoreError('login', error.message))
        continue
      }
      if (error) watch.lastError ??= new StoreError('unreachable', error.message)
      this.#assign(watch)
    }
  }
}

/** The ranges to ask each shard for. Shards whose ranges are unknown come last, with a guess. */
function ownersOf(shards: readonly ShardStatus[]): [shard: number, ranges: readonly HashRange[]][] {
  const { length: count } = shards
  if (count < 2) return [[0, [ALL_HASHES]]]
  const owners: ReturnType<typeof ownersOf> = []
  for (const [index, { ranges }] of shards.entries()) {
    if (ranges) owners.unshift([index, union([], ranges)])
    else owners.push([index, [rangeOf({ index, count })]])
  }
  return owners
}
