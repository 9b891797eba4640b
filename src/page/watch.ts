/** Polls the cluster, one request at a time, and accumulates the history. */
import { hasNewcomer, merged } from './history.ts'
import type { PageSnapshot } from './snapshot.ts'
import type { Sources } from './sources.ts'

const PAUSE_MS = 1_000
/** A hidden tab keeps polling, because its title shows the cluster's health. */
const HIDDEN_PAUSE_MS = 5_000
/** A snapshot covers ten seconds, so the full history is fetched after a longer gap. */
const INCREMENT_MS = 8_000
/** The data is marked stale when a poll takes longer than this. */
const OVERDUE_MS = 8_000

export class ClusterPoller {
  /** The latest snapshot, merged with the history of earlier ones. */
  snapshot: PageSnapshot | null = null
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

  /** On the cluster's clock, because the browser's clock may be wrong. */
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
        // Polling pauses until the user logs in.
        if (this.state !== 'login')
          setTimeout(resolve, document.hidden ? HIDDEN_PAUSE_MS : PAUSE_MS)
      })
    }
  }

  /** Polls again immediately. */
  wake(): void {
    this.#isWoken = true
    this.#endPause()
  }

  async #look(): Promise<void> {
    const { authorization } = this.#sources
    const isAll = this.#wantsHistory || Date.now() - this.#heardMs > INCREMENT_MS
    const overdue = setTimeout(() => this.#become('lost'), OVERDUE_MS)
    const look = await this.#sources.look(isAll)
    clearTimeout(overdue)
    if (authorization !== this.#sources.authorization) return // the reply is for the old login
    if (look === null || look === 'login') return this.#become(look ?? 'lost')
    this.#wantsHistory = !isAll && this.snapshot !== null && hasNewcomer(this.snapshot, look)
    this.snapshot = merged(this.snapshot, look, Date.now() - this.#heardMs)
    this.#heardMs = Date.now()
    this.#become('live')
  }

  #become(state: ClusterPoller['state']): void {
    this.state = state
    this.#onChange()
  }
}
