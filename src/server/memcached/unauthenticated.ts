/**
 * The connections of clients that have to log in and have not yet. They get some time for that, and
 * the oldest makes room where somebody else finds no place.
 */

/** How long a client may take to log in. */
const LOGIN_MS = 10_000

interface Guest {
  /** Becomes false once, when the client has logged in. */
  readonly isStranger: boolean
}

export class Strangers<T extends Guest> {
  /** When each has come, the oldest first; some may have logged in since. */
  readonly #sinceMs = new Map<T, number>()

  add(guest: T, nowMs: number): void {
    if (guest.isStranger) this.#sinceMs.set(guest, nowMs)
  }

  delete(guest: T): void {
    this.#sinceMs.delete(guest)
  }

  /** Takes out the one that has been here longest. @returns null if there is none. */
  takeOldest(): T | null {
    for (const guest of this.#sinceMs.keys()) {
      this.#sinceMs.delete(guest)
      if (guest.isStranger) return guest
    }
    return null
  }

  /** Takes out those that have had time enough. */
  takeLate(nowMs: number): T[] {
    const late: T[] = []
    for (const [guest, sinceMs] of this.#sinceMs) {
      const isLate = nowMs - sinceMs > LOGIN_MS
      if (isLate && guest.isStranger) late.push(guest)
      if (isLate || !guest.isStranger) this.#sinceMs.delete(guest)
    }
    return late
  }
}
