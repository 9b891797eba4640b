/**
 * Caches the values read by logged gets, by command sequence number. The leader answers a forwarded
 * get with that number only, to avoid sending the value. Evicts the oldest beyond `bytesMax`.
 */
export class GetValues {
  readonly #bytesMax: number
  readonly #values = new Map<number, Buffer>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** @param sequence The command's sequence number. It must increase with each call. */
  add(sequence: number, value: Buffer): void {
    this.#values.set(sequence, value)
    this.#bytes += value.length
    for (const [oldest, { length }] of this.#values) {
      if (this.#bytes <= this.#bytesMax) return
      this.#values.delete(oldest)
      this.#bytes -= length
    }
  }

  get(sequence: number): Buffer | undefined {
    return this.#values.get(sequence)
  }

  forgetBefore(sequence: number): void {
    for (const [before, { length }] of this.#values) {
      if (before >= sequence) return
      this.#values.delete(before)
      this.#bytes -= length
    }
  }

  clear(): void {
    this.#values.clear()
    this.#bytes = 0
  }
}
