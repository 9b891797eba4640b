/** Requests for a read index that wait for an entry of the log. */

/** Beyond this many, the oldest is dropped; its sender repeats it. */
const WAITING_MAX = 1_000

export class DelayedRequests {
  #waiting: { readonly index: number; readonly proceed: () => void }[] = []

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  add(index: number, proceed: () => void): void {
    if (this.#waiting.push({ index, proceed }) > WAITING_MAX) this.#waiting.shift()
  }

  /** Continues the requests that wait for this index or less. @returns whether there were any. */
  release(reachedIndex: number): boolean {
    const released = this.#waiting.filter(({ index }) => index <= reachedIndex)
    this.#waiting = this.#waiting.filter(({ index }) => index > reachedIndex)
    for (const { proceed } of released) proceed()
    return released.length > 0
  }
}
