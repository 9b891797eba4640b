/** Runs each callback once it is ready and all callbacks before it have run. */

interface Waiting {
  readonly run: (isOvertaken: boolean) => void
  readonly turn: number
  isReady: boolean
  isOvertaken: boolean
}

export class InOrder {
  readonly #waiting: Waiting[] = []

  /**
   * @param run Receives whether a callback that was added or restarted later has run before it.
   * @param turn The lowest runs first; ties run in the order in which they were added.
   * @returns `ready`, which allows `run`; and `again`, a restart that overtakes later callbacks.
   */
  add(run: Waiting['run'], turn = 0): { readonly ready: () => void; readonly again: () => void } {
    const added = { run, turn, isReady: false, isOvertaken: false }
    const at = this.#waiting.findLastIndex((other) => other.turn <= turn) + 1
    for (const other of this.#waiting.slice(at)) other.isOvertaken = true
    this.#waiting.splice(at, 0, added)
    const ready = () => {
      added.isReady = true
      while (this.#waiting[0]?.isReady) {
        const next = this.#waiting.shift()
        next?.run(next.isOvertaken)
      }
    }
    const again = () => {
      for (const other of this.#waiting.slice(this.#waiting.indexOf(added) + 1)) {
        other.isOvertaken = true
      }
    }
    return { ready, again }
  }
}
