/** Applies the entries that a start finds in the log, once they are known to be committed. */
import type { StateMachine } from '../keystore/state-machine.ts'
import type { LogEntry } from '../log/record.ts'

export class Replay {
  /** Total size of the applied entries. */
  grownBytes = 0
  readonly #machine: StateMachine
  readonly #onApplied: ((entry: LogEntry) => void) | undefined
  /** Entries not yet known to be committed, in order. */
  #entries: LogEntry[] = []
  /** The results of `nextBuffer`, oldest first. */
  readonly #buffers: Buffer[] = []

  constructor(machine: StateMachine, onApplied?: (entry: LogEntry) => void) {
    this.#machine = machine
    this.#onApplied = onApplied
  }

  add(entry: LogEntry): void {
    while ((this.#entries.at(-1)?.index ?? 0) >= entry.index) this.#entries.pop()
    this.#entries.push(entry)
  }

  /**
   * @param shouldStop Is asked after each entry, and after each step of a count that a flush needs.
   * @returns false if `shouldStop` has ended the work, which another call continues.
   */
  applyTo(commitIndex: number, shouldStop?: () => boolean): boolean {
    let count = 0
    let isStopped = false
    for (const entry of this.#entries) {
      if (entry.index > commitIndex) break
      const isNext = entry.index === this.#machine.appliedIndex + 1
      while (isNext && !isStopped && this.#machine.mustCountBefore(entry)) {
        this.#machine.items.countEvictable()
        isStopped = shouldStop?.() ?? false
      }
      if (isStopped) break
      count++
      if (!isNext) continue
      this.#machine.apply(entry)
      this.#onApplied?.(entry)
      this.grownBytes += entry.bytes
      isStopped = shouldStop?.() ?? false
    }
    this.#entries.splice(0, count)
    return !isStopped
  }

  /**
   * Returns memory for the next chunk of the log. New buffers would cause a full garbage collection
   * every few chunks, so a buffer is reused once its entries have been applied. The previous result
   * is never reused, because its entries may not have been added yet.
   */
  nextBuffer(length: number): Buffer {
    const [oldest] = this.#buffers
    const isFree =
      this.#buffers.length > 1 &&
      !this.#entries.some(({ memory }) => memory.buffer === oldest?.buffer)
    const free = isFree ? this.#buffers.shift() : undefined
    const buffer = free && free.length >= length ? free : Buffer.allocUnsafeSlow(length)
    this.#buffers.push(buffer)
    return buffer.subarray(0, length)
  }

  /** Call it after the scan, because the log's callbacks keep this object alive. */
  releaseBuffers(): void {
    this.#buffers.length = 0
  }
}
