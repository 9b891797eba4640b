/** Looks at the cluster again and again, one look at a time, and keeps what it has seen. */
import { hasNewcomer, merged } from './history.ts'
import type { Snapshot } from './snapshot.ts'
import type { Sources } from './sources.ts'

const PAUSE_MS = 1_000
/** A tab that nobody sees still tells in its title how the cluster is. */
const HIDDEN_PAUSE_MS = 5_000
/** A snapshot has the last ten seconds: after a longer silence all history is asked for. */
const NEWS_MS = 8_000
/** What is older is no longer shown as the present, also while a look is still under way. */
const OVERDUE_MS = 8_000

export class Watch {
  /** The newest one, with the history of those before it. */
  snapshot: Snapshot | null = null
  state: 'live' | 'lost' | 'login' = 'lost'
  readonly #sources: Sources
  readonly #onChange: () => void
  #heardMs = 0
  #wantsHistory = true
  #isWoken = false
  #endPause = () => {}

  constructor(sources: Sources, onChange: () => void) {
    this.#sources = sources
    this.#onChange = onChange
  }

  /** By the cluster's clock: the browser's may be wrong. */
  get nowMs(): number {
    return (this.snapshot?.atMs ?? 0) + Date.now() - this.#heardMs
  }

  async run(): Promise<never> {
    for (;;) {
      this.#isWoken = false
      await this.#look().catch(reportError)
      if (this.#isWoken) continue
      await new Promise<void>((resolve) => {
        this.#endPause = resolve
        // Nothing changes before somebody logs in.
        if (this.state !== 'login')
          setTimeout(resolve, document.hidden ? HIDDEN_PAUSE_MS : PAUSE_MS)
      })
    }
  }

  /** Looks again at once. */
  wake(): void {
    this.#isWoken = true
    this.#endPause()
  }

  async #look(): Promise<void> {
    const { authorization } = this.#sources
    const isAll = this.#wantsHistory || Date.now() - this.#heardMs > NEWS_MS
    const overdue = setTimeout(() => this.#become('lost'), OVERDUE_MS)
    const look = await this.#sources.look(isAll)
    clearTimeout(overdue)
    if (authorization !== this.#sources.authorization) return // it says nothing about the new login
    if (look === null || look === 'login') return this.#become(look ?? 'lost')
    this.#wantsHistory = !isAll && this.snapshot !== null && hasNewcomer(this.snapshot, look)
    this.snapshot = merged(this.snapshot, look, Date.now() - this.#heardMs)
    this.#heardMs = Date.now()
    this.#become('live')
  }

  #become(state: Watch['state']): void {
    this.state = state
    this.#onChange()
  }
}
