/** The writes to a volatile cache that wait for logged writes of their connections. Pure. */
import type { Once } from '../../protocol/commands/session-lines.ts'

export class DeferredWrites {
  readonly #countsByKey = new Map<string, number>()
  /** For each numbered write, the nearest predecessor that is not deferred; 0 if there is none. */
  readonly #predecessors = new Map<string, number>()

  get isEmpty(): boolean {
    return this.#countsByKey.size === 0
  }

  has(key: string): boolean {
    return !this.isEmpty && this.#countsByKey.has(key)
  }

  add(key: string, once: Once | null): void {
    this.#countsByKey.set(key, (this.#countsByKey.get(key) ?? 0) + 1)
    if (once) this.#predecessors.set(`${once.session} ${once.number}`, this.predecessorOf(once))
  }

  delete(key: string, once: Once | null): void {
    const count = this.#countsByKey.get(key) ?? 0
    if (count > 1) this.#countsByKey.set(key, count - 1)
    else this.#countsByKey.delete(key)
    if (once) this.#predecessors.delete(`${once.session} ${once.number}`)
  }

  /** Follows `after` past the deferred writes. */
  predecessorOf({ session, after = 0 }: Once): number {
    return this.#predecessors.get(`${session} ${after}`) ?? after
  }
}
