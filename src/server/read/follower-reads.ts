/** Followers' requests for a read index that the read policy does not admit yet. */
import type { ReadIndex } from '../raft/messages.ts'
import type { Horizon, ReadPolicy } from './read-policy.ts'

/** Beyond this many, the oldest is dropped; its sender repeats it. */
const WAITING_MAX = 1_000
/** The ID of a request whose sender waits for pending fills. Its response covers all of them. */
export const AWAITING_FILLS = 0

export class FollowerReads {
  readonly #policy: ReadPolicy
  readonly #step: (request: ReadIndex) => void
  readonly #waiting: { readonly horizon: Horizon; readonly proceed: () => void }[] = []

  constructor(policy: ReadPolicy, step: (request: ReadIndex) => void) {
    this.#step = step
    this.#policy = policy
  }

  /** @returns whether the request has to wait. */
  add(request: ReadIndex): boolean {
    const pending = request.id === AWAITING_FILLS ? null : this.#policy.pendingKeys
    const proceed = (): void => this.#step(pending ? { ...request, pending } : request)
    const { horizon } = this.#policy
    if (pending || this.#policy.admitsFollower(horizon)) {
      proceed()
      return false
    }
    if (this.#waiting.push({ horizon, proceed }) > WAITING_MAX) this.#waiting.shift()
    return true
  }

  /** Call it in each turn. @returns whether any request has continued. */
  release(): boolean {
    const countBefore = this.#waiting.length
    while (this.#waiting[0] && this.#policy.admitsFollower(this.#waiting[0].horizon)) {
      this.#waiting.shift()?.proceed()
    }
    return this.#waiting.length < countBefore
  }
}
