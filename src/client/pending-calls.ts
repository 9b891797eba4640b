/** The calls that have not settled. A linked list, because a Set would rehash continually. */
import type { Call } from './call.ts'

export class PendingCalls {
  size = 0
  bytes = 0
  #oldest: Call | null = null
  #newest: Call | null = null

  add(call: Call): void {
    call.older = this.#newest
    if (this.#newest) this.#newest.newer = call
    else this.#oldest = call
    this.#newest = call
    this.size++
    this.bytes += call.bytes
  }

  /** @param call It must be in the list. */
  delete(call: Call): void {
    const { older, newer } = call
    if (older) older.newer = newer
    else this.#oldest = newer
    if (newer) newer.older = older
    else this.#newest = older
    call.older = call.newer = null
    this.size--
    this.bytes -= call.bytes
  }

  /** In call order. The list must not change meanwhile. */
  *[Symbol.iterator](): Generator<Call, void> {
    for (let call = this.#oldest; call; call = call.newer) yield call
  }
}
