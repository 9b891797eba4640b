/**
 * Tracks the memory that open views can read, so that it is neither modified nor reused.
 *
 * Views are numbered from 1 in opening order. Each allocation records the last view opened before
 * it, and only later views can read it. Released memory is pinned by the newest open view. When
 * that view closes, the memory passes to the next older view if that can read it, or is freed.
 */

/** Memory that views may read. */
export interface Allocation {
  /** The number of the last view opened before this memory was allocated; 0 for none. */
  readonly afterView: number
}

interface OpenView<T> {
  readonly number: number
  readonly pinned: T[]
}

export class OpenViews<T extends Allocation> {
  /** Oldest first. */
  readonly #open: OpenView<T>[] = []
  readonly #recycle: (memory: T[]) => void
  /** The number of the newest view that is open; 0 for none. */
  #newest = 0
  #last = 0

  /** @param recycle Called with pinned memory that no view needs any longer. */
  constructor(recycle: (memory: T[]) => void) {
    this.#recycle = recycle
  }

  /** The number of the last view that was opened, even if it is closed; 0 for none. */
  get last(): number {
    return this.#last
  }

  open(number: number): void {
    this.#open.push({ number, pinned: [] })
    this.#last = number
    this.#newest = number
  }

  close(number: number): void {
    const at = this.#open.findIndex((view) => view.number === number)
    const [closed] = this.#open.splice(at, 1)
    this.#newest = this.#open.at(-1)?.number ?? 0
    const older = this.#open[at - 1]
    let unneeded = closed?.pinned ?? []
    if (older) {
      const isNeeded = ({ afterView }: T) => afterView < older.number
      for (const memory of unneeded) if (isNeeded(memory)) older.pinned.push(memory)
      unneeded = unneeded.filter((memory) => !isNeeded(memory))
    }
    this.#recycle(unneeded)
  }

  /** Whether an open view can read memory allocated after view `afterView` was opened. */
  mayRead(afterView: number): boolean {
    return afterView < this.#newest
  }

  /** Pins released memory for the open views that can read it. @returns false if there are none. */
  pin(memory: T): boolean {
    if (!this.mayRead(memory.afterView)) return false
    this.#open.at(-1)?.pinned.push(memory)
    return true
  }
}
