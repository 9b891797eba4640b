/**
 * Tracks the requests that this server has sent to peers, until their responses arrive. Pure.
 *
 * A request keeps its ID when it is sent again, so a late response to an earlier attempt counts.
 */
import type { ServerId } from '../raft/types.ts'

/** The long messages that postpone an attempt may be unrelated to it, and may never end. */
const POSTPONED_MS_MAX = 60_000

export interface PendingRequest<T> {
  readonly id: number
  readonly request: T
  /** The peer of the latest attempt; null if there was none, or if it went to whoever leads. */
  to: ServerId | null
  /** When the latest attempt counts as lost. */
  dueMs: number
  /** How far `dueMs` may be postponed. */
  limitMs: number
}

/** Random, so that a late response to an earlier process of this server does not match. */
export function firstRequestId(random: { float(): number }): number {
  return Math.floor(random.float() * 2 ** 52)
}

export class PendingRequests<T> {
  readonly #pending = new Map<number, PendingRequest<T>>()
  #nextId: number

  /** @param firstId See `firstRequestId`. */
  constructor(firstId: number) {
    this.#nextId = firstId
  }

  get isEmpty(): boolean {
    return this.#pending.size === 0
  }

  get oldest(): PendingRequest<T> | undefined {
    return this.#pending.values().next().value
  }

  /** Oldest first. Requests may be deleted during the iteration. */
  [Symbol.iterator](): Iterator<PendingRequest<T>> {
    return this.#pending.values()
  }

  /** When the next attempt counts as lost; Infinity if no request is pending. */
  get dueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY
    for (const pending of this.#pending.values()) dueMs = Math.min(dueMs, pending.dueMs)
    return dueMs
  }

  /** The caller sends the request with the returned ID, and deletes it if that fails. */
  add(request: T, to: ServerId | null, dueMs: number): PendingRequest<T> {
    const pending = { id: this.#nextId++, request, to, dueMs, limitMs: dueMs + POSTPONED_MS_MAX }
    this.#pending.set(pending.id, pending)
    return pending
  }

  /** Records another attempt, which the caller sends. */
  sendAgain(pending: PendingRequest<T>, to: ServerId, dueMs: number): void {
    pending.to = to
    pending.dueMs = dueMs
    pending.limitMs = dueMs + POSTPONED_MS_MAX
  }

  get(id: number): PendingRequest<T> | undefined {
    return this.#pending.get(id)
  }

  /** Ends a request. @returns undefined if it had already ended. */
  take(id: number): T | undefined {
    const pending = this.#pending.get(id)
    this.#pending.delete(id)
    return pending?.request
  }

  /** Ends all requests, and returns them oldest first. */
  takeAll(): T[] {
    const requests = [...this.#pending.values()].map(({ request }) => request)
    this.#pending.clear()
    return requests
  }

  /** A long message from the peer is still arriving. On a slow link, a retry would delay it. */
  postpone(peer: ServerId, untilMs: number): void {
    for (const pending of this.#pending.values()) {
      if (pending.to !== peer) continue
      pending.dueMs = Math.max(pending.dueMs, Math.min(untilMs, pending.limitMs))
    }
  }

  /** The peer will not respond, so its requests are due by `atMs`. */
  expedite(peer: ServerId, atMs: number): void {
    for (const pending of this.#pending.values()) {
      if (pending.to !== peer) continue
      pending.dueMs = Math.min(pending.dueMs, atMs)
      pending.limitMs = pending.dueMs
    }
  }
}
