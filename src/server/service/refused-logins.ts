/**
 * Logs the sources of failed logins, rate-limited so that clients cannot flood the log. The first
 * failure is logged immediately, and those of the next ten seconds are summarized in one line.
 */
import { type Address, addressText, type Timers } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'

const PAUSE_S = 10

export class RefusedLogins {
  readonly #timers: Timers
  readonly #logger: Logger
  #isPause = false
  /** Failures not logged yet. */
  #count = 0
  #last = ''

  constructor(timers: Timers, logger: Logger) {
    this.#timers = timers
    this.#logger = logger
  }

  add(from: Address): void {
    this.#count++
    this.#last = addressText(from)
    if (!this.#isPause) this.#log()
  }

  #log(): void {
    const others = this.#count > 1 ? `, and ${this.#count - 1} more in the last ${PAUSE_S} s` : ''
    this.#logger.warn({}, `wrong password from ${this.#last}${others}`)
    this.#count = 0
    this.#isPause = true
    this.#timers.after(PAUSE_S * 1_000, () => {
      this.#isPause = false
      if (this.#count > 0) this.#log()
    })
  }
}
