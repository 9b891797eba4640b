interface Waiting {
  readonly run: (isOvertaken: boolean) => void
  readonly turn: number
  isReady: boolean
  isOvertaken: boolean
}

/** Runs what is added, each once it is ready and all before it have run. */
export class InOrder {
  readonly #waiting: Waiting[] = []

  /**
   * @param run Is told whether something was added later that had its turn before.
   * @param turn The lowest comes first; of those with the same, the one that was added first.
   * @returns what is to be told when `run` may be called, or when it begins anew: then all behind it were
   * overtaken.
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
