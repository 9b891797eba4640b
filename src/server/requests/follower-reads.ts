/** Followers' requests for a read index that the read policy does not admit yet. */
import type { Horizon, ReadPolicy } from './read-policy.ts'

/** Beyond this many, the oldest is dropped; its sender repeats it. */
const WAITING_MAX = 1_000

export class FollowerReads {
  readonly #policy: ReadPolicy
  readonly #waiting: { readonly horizon: Horizon; readonly proceed: () => void }[] = []

  constructor(policy: ReadPolicy) {
    this.#policy = policy
  }

  /** @returns whether the request has to wait. */
  add(proceed: () => void): boolean {
    const { horizon } = this.#policy
    if (this.#policy.admitsFollower(horizon)) {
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
