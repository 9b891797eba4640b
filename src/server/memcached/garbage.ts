/**
 * Tells when memory is to be freed that clients have held: once much of it is not used any more, and
 * that has been so for a while. Node frees it late, and not at all while little happens.
 */

/** Less than that is not worth it. */
const WORTH_BYTES = 32 * 1024 * 1024
/** Much is free if clients hold no more than this part of what they held. */
const LEFT_PART = 1 / 8
const CALM_COUNT = 3

export class Garbage {
  /** The most that clients have held since memory was freed last. */
  #mostBytes = 0
  /** How often they have held little since then. */
  #calmCount = 0

  /** Whether there is or may come to be anything to free. */
  get isAny(): boolean {
    return this.#mostBytes > WORTH_BYTES
  }

  /**
   * To be called now and then.
   * @returns whether memory is to be freed now.
   */
  check(heldBytes: number): boolean {
    this.#mostBytes = Math.max(this.#mostBytes, heldBytes)
    const isCalm = this.isAny && heldBytes <= this.#mostBytes * LEFT_PART
    this.#calmCount = isCalm ? this.#calmCount + 1 : 0
    if (this.#calmCount < CALM_COUNT) return false
    this.#mostBytes = heldBytes
    this.#calmCount = 0
    return true
  }
}
