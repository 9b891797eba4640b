/**
 * Lets large request bodies take turns. A body that waits stays in the kernel and at its client, whereas a
 * body that has been read takes several times its size until its request is answered.
 */
import type { Timer, Timers } from '../io/io.ts'

/** Shorter bodies need no turn. */
export const TURN_BYTES_MIN = 64 * 1024
/** No further turn starts while the current turns have this many bytes. */
const ACTIVE_BYTES_MAX = 4 * 2 ** 20
/** A turn ends if its body has not arrived within this time, so that slow clients delay nobody. */
const SENDING_MS = 250
/** After this wait, a body is read anyway, within the memory budget. */
const WAIT_MS_MAX = 5_000

export interface Turn {
  /** The whole body has arrived. */
  received(): void
  /** The request has been answered, or its client is gone. */
  end(): void
}

export class BodyTurns {
  readonly #timers: Pick<Timers, 'after'>
  /** Oldest first. */
  readonly #waiting = new Set<() => void>()
  #activeBytes = 0

  constructor(timers: Pick<Timers, 'after'>) {
    this.#timers = timers
  }

  /** @param read Starts to read the body. It may be called at once. */
  take(bytes: number, read: () => void): Turn {
    let heldBytes = 0
    const start = (): void => {
      this.#waiting.delete(start)
      heldBytes = bytes
      this.#activeBytes += bytes
      timer.cancel()
      timer = this.#timers.after(SENDING_MS, end)
      read()
    }
    const end = (): void => {
      timer.cancel()
      this.#waiting.delete(start)
      this.#activeBytes -= heldBytes
      heldBytes = 0
      this.#startNext()
    }
    let timer: Timer = this.#timers.after(WAIT_MS_MAX, start)
    this.#waiting.add(start)
    this.#startNext()
    return { received: () => timer.cancel(), end }
  }

  #startNext(): void {
    for (const start of this.#waiting) {
      if (this.#activeBytes >= ACTIVE_BYTES_MAX) return
      start()
    }
  }
}
