/**
 * A DNS cache that keeps slow name servers from blocking the process.
 *
 * `getaddrinfo` can wait a minute for an unresponsive name server, and occupies one of the few
 * threads that also write and sync files. So a name that was resolved once is answered from the
 * cache immediately and refreshed in the background; a failed refresh keeps the old addresses. At
 * most two lookups run at a time, and only one per name. Callers wait, with a timeout, only for
 * names that were never resolved.
 */
import type { Timer } from './io.ts'

/** How long a result is fresh. Short, so that a changed address is noticed quickly. */
const FRESH_MS = 5_000
/** How often the address of a host that is not in use is refreshed. */
const UNUSED_FRESH_MS = 60_000
const CONCURRENT_MAX = 2
/** Timeout of a first lookup: enough for the system to skip several name servers that are down. */
const TIMEOUT_MS = 30_000
const NAMES_MAX = 1_000
const WAITING_MAX = 1_000

export interface HostAddress {
  readonly address: string
  /** The version of IP: 4 or 6. */
  readonly family: number
}

/** Called once, either with an error or with at least one address. */
export type OnFound = (error: Error | null, found: readonly HostAddress[]) => void

export interface HostAddressesOptions {
  readonly monotonicMs: () => number
  readonly after: (delayMs: number, fn: () => void) => Timer
  readonly lookUp: (host: string, onFound: OnFound) => void
}

interface Name {
  /** The last resolved addresses; empty if the name was never resolved. */
  found: readonly HostAddress[]
  /** After this time, the next request for the name triggers a refresh. */
  dueMs: number
  /** Whether a lookup is running or queued. */
  isPending: boolean
  /** Callbacks that wait for the first result, and their timeout. */
  waiting: OnFound[]
  timeout: Timer | null
}

export class HostAddresses {
  readonly #options: HostAddressesOptions
  /** The cache, least recently used first. */
  readonly #names = new Map<string, Name>()
  /** Names that wait for a lookup slot. */
  readonly #queue: string[] = []
  #inFlightCount = 0
  #waitingCount = 0

  constructor(options: HostAddressesOptions) {
    this.#options = options
  }

  /** Finds the addresses of a host. If they are known, `onFound` is called before this returns. */
  find(host: string, onFound: OnFound): void {
    const name = this.#use(host)
    if (!name || (name.found.length === 0 && this.#waitingCount >= WAITING_MAX)) {
      onFound(failure(host, 'too many names are being looked up'), [])
      return
    }
    if (!name.isPending && this.#options.monotonicMs() >= name.dueMs) this.#enqueue(host, name)
    if (name.found.length > 0) onFound(null, name.found)
    else this.#wait(host, name, onFound)
  }

  /** Looks a host up before it is needed. Cheap enough to repeat whenever the host is named. */
  resolveAhead(host: string): void {
    const name = this.#use(host)
    if (!name || name.isPending) return
    const isFresh = this.#options.monotonicMs() < name.dueMs + UNUSED_FRESH_MS
    if (name.found.length === 0 || !isFresh) this.#enqueue(host, name)
  }

  /**
   * Returns a name's entry and marks it as most recently used.
   * @returns null if the cache is full and every entry has a lookup pending.
   */
  #use(host: string): Name | null {
    const known = this.#names.get(host)
    if (known) this.#names.delete(host)
    else if (this.#names.size >= NAMES_MAX && !this.#evictOne()) return null
    const name = known ?? { found: [], dueMs: 0, isPending: false, waiting: [], timeout: null }
    this.#names.set(host, name)
    return name
  }

  #evictOne(): boolean {
    for (const [host, { isPending }] of this.#names) {
      if (!isPending) return this.#names.delete(host)
    }
    return false
  }

  #wait(host: string, name: Name, onFound: OnFound): void {
    name.waiting.push(onFound)
    this.#waitingCount++
    name.timeout ??= this.#options.after(TIMEOUT_MS, () => {
      this.#answer(name, failure(host, `no answer within ${TIMEOUT_MS / 1_000} s`))
    })
  }

  #answer(name: Name, error: Error | null): void {
    const { waiting } = name
    name.waiting = []
    name.timeout?.cancel()
    name.timeout = null
    this.#waitingCount -= waiting.length
    for (const onFound of waiting) onFound(error, name.found)
  }

  #enqueue(host: string, name: Name): void {
    name.isPending = true
    this.#queue.push(host)
    this.#lookUpNext()
  }

  #lookUpNext(): void {
    if (this.#inFlightCount >= CONCURRENT_MAX) return
    // Names that callers wait for go first.
    const awaited = this.#queue.findIndex((host) => this.#names.get(host)?.timeout)
    const [host] = this.#queue.splice(Math.max(0, awaited), 1)
    const name = host === undefined ? undefined : this.#names.get(host)
    if (host === undefined || !name) return
    this.#inFlightCount++
    this.#options.lookUp(host, (error, found) => {
      this.#inFlightCount--
      name.isPending = false
      name.dueMs = this.#options.monotonicMs() + FRESH_MS
      // Keep the old addresses if a refresh fails: name servers can be down temporarily.
      if (!error && found.length > 0) name.found = found
      if (name.found.length === 0) this.#names.delete(host)
      this.#answer(name, name.found.length > 0 ? null : (error ?? failure(host, 'no address')))
      this.#lookUpNext()
    })
  }
}

function failure(host: string, why: string): Error {
  return Object.assign(new Error(`${host} can't be looked up in DNS: ${why}`), {
    code: 'EAI_AGAIN',
  })
}
