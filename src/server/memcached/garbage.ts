/**
 * Decides when to force a garbage collection: once client memory use has stayed far below its peak
 * for a while. Node.js frees that memory late, and not at all while it is mostly idle.
 */
import { MIB } from '../../protocol/bytes.ts'

/** A smaller peak is not worth a collection. */
const PEAK_BYTES_MIN = 32 * MIB
/** Usage counts as low at or below this fraction of the peak. */
const LOW_FRACTION = 1 / 8
const LOW_CHECKS_MIN = 3

export class GcTrigger {
  /** Peak client memory use since the last collection. */
  #peakBytes = 0
  /** The number of consecutive checks with low usage. */
  #lowCount = 0

  /** Whether a collection is or may become worthwhile. */
  get isAny(): boolean {
    return this.#peakBytes > PEAK_BYTES_MIN
  }

  /** Called periodically. @returns whether to collect now. */
  check(heldBytes: number): boolean {
    this.#peakBytes = Math.max(this.#peakBytes, heldBytes)
    const isLow = this.isAny && heldBytes <= this.#peakBytes * LOW_FRACTION
    this.#lowCount = isLow ? this.#lowCount + 1 : 0
    if (this.#lowCount < LOW_CHECKS_MIN) return false
    this.#peakBytes = heldBytes
    this.#lowCount = 0
    return true
  }
}
