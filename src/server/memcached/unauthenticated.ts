/**
 * Tracks connections that have not logged in yet. They have a time limit, and the oldest is evicted
 * when a new connection would exceed the connection limit.
 */

/** How long a client may take to log in. */
const LOGIN_MS = 10_000

interface Authenticating {
  /** Becomes false when the client logs in, and stays false. */
  readonly isUnauthenticated: boolean
}

export class PendingLogins<T extends Authenticating> {
  /** Connection times, oldest first. Some of these clients may have logged in since. */
  readonly #sinceMs = new Map<T, number>()

  add(connection: T, nowMs: number): void {
    if (connection.isUnauthenticated) this.#sinceMs.set(connection, nowMs)
  }

  delete(connection: T): void {
    this.#sinceMs.delete(connection)
  }

  /** Removes and returns the oldest unauthenticated connection, if any. */
  takeOldest(): T | null {
    for (const connection of this.#sinceMs.keys()) {
      this.#sinceMs.delete(connection)
      if (connection.isUnauthenticated) return connection
    }
    return null
  }

  /** Removes and returns the connections whose login has timed out. */
  takeLate(nowMs: number): T[] {
    const late: T[] = []
    for (const [connection, sinceMs] of this.#sinceMs) {
      const isLate = nowMs - sinceMs > LOGIN_MS
      if (isLate && connection.isUnauthenticated) late.push(connection)
      if (isLate || !connection.isUnauthenticated) this.#sinceMs.delete(connection)
    }
    return late
  }
}
