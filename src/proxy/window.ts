/**
 * Divides a link among the clients that share it. A link delivers in order, so whatever one client
 * has in flight delays every other.
 *
 * - A client with nothing in flight sends a small request at once.
 * - With a large request, it waits for its turn.
 * - Requests that follow others of the same client are limited to an equal share of the window.
 *   Such a client continues when it gets a reply, so it needs no turn.
 */
import type { Clock, Io, Timers } from '../io/io.ts'
import { MIB } from '../protocol/bytes.ts'
import { LITTLE_BYTES } from '../server/limits/client-memory.ts'

/** The limit of the large requests in flight, and the total of all shares. */
export const WINDOW_BYTES = 4 * MIB
/** Shares shrink only as replies arrive, so for a moment they can exceed the window. */
const FOLLOWING_BYTES_MAX = 2 * WINDOW_BYTES

/** How long after congestion new clients are expected to read large values too. */
const GUESS_MS = 5_000

/** What one client has in flight to one shard. */
export class Share {
  count = 0
  followingBytes = 0
  /** Called when its turn has come. */
  readonly onTurn: () => void

  constructor(onTurn: () => void) {
    this.onTurn = onTurn
  }
}

/** What one request in flight takes from the window. */
export interface Charge {
  chargedBytes: number
  /** The keys that it reads, if its client has not read any value yet. */
  readonly blindKeyCount: number
  /** Its charge as a large or as a following request. A small request on its own is neither. */
  largeBytes: number
  followingBytes: number
}

export class Window {
  /** The total of the requests in flight. */
  blindKeyCount = 0
  readonly #timers: Timers
  readonly #clock: Clock
  #guess: { readonly bytes: number; readonly untilMs: number } | null = null
  #largeBytes = 0
  #followingBytes = 0
  /** The number of shares with following requests. */
  #followerCount = 0
  /** The clients with a large request, in order of arrival. */
  readonly #waiting = new Set<Share>()
  #turn: Share | null = null

  constructor({ timers, clock }: Io) {
    this.#timers = timers
    this.#clock = clock
  }

  /** The size of value to expect for a client that has not read any. */
  get guessBytes(): number {
    if (this.#guess && this.#clock.monotonicMs() > this.#guess.untilMs) this.#guess = null
    return this.#guess?.bytes ?? 0
  }

  /** Call when values of this size have congested the link. */
  guess(bytes: number): void {
    this.#guess = { bytes, untilMs: this.#clock.monotonicMs() + GUESS_MS }
  }

  /** Whether a client may send a request. @param bytes With those expected in its reply. */
  admits(share: Share, bytes: number): boolean {
    if (share.count > 0) {
      const shareBytes = WINDOW_BYTES / (this.#followerCount + (share.followingBytes > 0 ? 0 : 1))
      return (
        share.followingBytes + bytes <= shareBytes && this.#followingBytes < FOLLOWING_BYTES_MAX
      )
    }
    if (bytes <= LITTLE_BYTES || this.#turn === share) return true
    if (this.#waiting.size === 0 && this.#largeBytes < WINDOW_BYTES) return true
    this.#waiting.add(share)
    return false
  }

  take(share: Share, bytes: number, charge: Charge): void {
    const isFollowing = share.count++ > 0
    charge.chargedBytes = bytes
    this.blindKeyCount += charge.blindKeyCount
    charge.followingBytes = isFollowing ? bytes : 0
    charge.largeBytes = isFollowing || bytes <= LITTLE_BYTES ? 0 : bytes
    if (isFollowing && share.followingBytes === 0) this.#followerCount++
    share.followingBytes += charge.followingBytes
    this.#followingBytes += charge.followingBytes
    this.#largeBytes += charge.largeBytes
  }

  release(share: Share, { largeBytes, followingBytes, blindKeyCount }: Charge): void {
    this.blindKeyCount -= blindKeyCount
    share.count--
    share.followingBytes -= followingBytes
    if (followingBytes > 0 && share.followingBytes === 0) this.#followerCount--
    this.#followingBytes -= followingBytes
    this.#largeBytes -= largeBytes
    if (largeBytes > 0 && this.#waiting.size > 0) this.#timers.soon(this.#grantTurns)
  }

  readonly #grantTurns = (): void => {
    for (const share of this.#waiting) {
      if (this.#largeBytes >= WINDOW_BYTES) break
      this.#waiting.delete(share)
      this.#turn = share
      share.onTurn()
    }
    this.#turn = null
  }
}
