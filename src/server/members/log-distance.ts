/**
 * Estimates how many log bytes follow an entry by interpolating between sampled indexes. Entries
 * written before this process started are not counted.
 */
import { violated } from '../../protocol/invariant.ts'

/** With more marks than this, every other one is dropped. */
const MARKS_MAX = 1_000

interface Mark {
  readonly index: number
  /** Bytes written by this process up to that index. */
  readonly bytes: number
}

export class LogDistance {
  /** Invariant: the bytes never decrease, or a distant learner could count as caught up. */
  #marks: Mark[] = []
  #bytes = 0

  /** Call with the size of appended entries. */
  add(bytes: number): void {
    this.#bytes += bytes
  }

  /** Records the current last index of the log. */
  mark(index: number): void {
    while ((this.#marks.at(-1)?.index ?? -1) >= index) this.#marks.pop() // entries were replaced
    const markedBytes = this.#marks.at(-1)?.bytes ?? 0
    if (this.#bytes < markedBytes) {
      violated('the total of logged bytes has decreased', {
        index,
        bytes: this.#bytes,
        markedBytes,
      })
    }
    this.#marks.push({ index, bytes: this.#bytes })
    if (this.#marks.length <= MARKS_MAX) return
    this.#marks = this.#marks.filter((_, at) => at % 2 === 0)
  }

  /** @returns the approximate number of bytes after this entry. */
  behind(index: number): number {
    const at = this.#marks.findLastIndex((mark) => mark.index <= index)
    const before = this.#marks[at]
    if (!before) return this.#bytes - (this.#marks[0]?.bytes ?? this.#bytes)
    const next = this.#marks[at + 1]
    if (!next) return this.#bytes - before.bytes
    const share = (index - before.index) / (next.index - before.index)
    return this.#bytes - before.bytes - share * (next.bytes - before.bytes)
  }
}
