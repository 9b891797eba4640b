/** Remembers who led from when to when, as this server saw it by its monotonic clock. Pure. */
import { REIGNS_MAX, type SeenReign } from '../../protocol/cluster/recent.ts'

interface Reign {
  readonly term: number
  readonly leader: string
  readonly firstMs: number
  lastMs: number
}

export class Reigns {
  readonly #all: Reign[] = []
  #newest: Reign | null = null

  /** The leader of this term was known to lead at that time. A term has one leader at most. */
  see(term: number, leader: string, atMs: number): void {
    if (!Number.isFinite(atMs)) return
    if (this.#newest?.term === term) {
      this.#newest.lastMs = atMs
      return
    }
    this.#newest = { term, leader, firstMs: atMs, lastMs: atMs }
    if (this.#all.push(this.#newest) > REIGNS_MAX) this.#all.shift()
  }

  /** The oldest first. Times are ages, which mean the same on a machine with another clock. */
  asOf(nowMs: number): SeenReign[] {
    const age = (ms: number) => Math.max(0, Math.floor(nowMs) - Math.floor(ms))
    return this.#all.map(({ term, leader, firstMs, lastMs }) => {
      return { term, leader, firstMsAgo: age(firstMs), lastMsAgo: age(lastMs) }
    })
  }
}
