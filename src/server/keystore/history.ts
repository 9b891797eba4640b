/**
 * Identifies the sequence of entries that a state machine has applied, by chaining their checksums. Pure.
 *
 * After a majority was rolled back, terms and indexes are used again, so they do not prove that two
 * logs are equal. Histories fork where a leader begins its term, so the checksums of those entries are
 * kept: with them, two servers can compare their histories although neither has the other's log.
 *
 * A recovery, a restore and a new shard each have a new group ID, so their histories are never
 * compared with those of the earlier group.
 */

import { isCount, listOf, type Shaped, shaped } from '../../protocol/cluster/shape.ts'
import { CRC_BYTES } from '../log/record.ts'

/**
 * So many fit into a link check. A server that returns after more terms, and behind the leader's log,
 * cannot be compared. It gets a snapshot, which makes it agree.
 */
const TERMS_MAX = 12
/** A machine that is restored with its memory forks within a term. The latest checksums show that. */
const RECENT_COUNT = 4_096
const FIBONACCI = 0x9e3779b1

const POINT = { index: isCount, checksum: isCount }

/** The field names are disk and wire format. */
export const HISTORY = {
  /** The last applied entry. The checksum is 0 until protocol 14 is enabled. */
  ...POINT,
  /** The entry that began the chain and the first entries of later terms, from `fromIndex` on. */
  starts: listOf(shaped(POINT), TERMS_MAX),
  fromIndex: isCount,
}
export type HistorySummary = Shaped<typeof HISTORY>

export class AppliedHistory {
  #index: number
  #checksum: number
  #starts: HistorySummary['starts']
  #fromIndex: number
  /** By index. It is valid from `#recentIndex` on. */
  readonly #recent = new Uint32Array(RECENT_COUNT)
  readonly #recentIndex: number

  /** @param saved From the snapshot that ends at `index`. */
  constructor(index = 0, saved?: HistorySummary) {
    this.#index = this.#recentIndex = index
    this.#checksum = saved?.checksum ?? 0
    this.#starts = saved?.starts ?? []
    this.#fromIndex = saved?.fromIndex ?? 0
    this.#recent[index % RECENT_COUNT] = this.#checksum
  }

  get isEmpty(): boolean {
    return this.#starts.length === 0
  }

  /** All entries from this index on have the term of the last applied entry. */
  get lastTermFromIndex(): number {
    return this.#starts.at(-1)?.index ?? this.#index
  }

  get summary(): HistorySummary {
    return {
      index: this.#index,
      checksum: this.#checksum >>> 0,
      starts: this.#starts,
      fromIndex: this.#fromIndex,
    }
  }

  /** Passes over an entry from before protocol 14. */
  skip(index: number): void {
    this.#index = index
  }

  /** @param bodyStart Where the entry's header ends, whose last field is its checksum. */
  add(index: number, memory: Buffer, bodyStart: number, beginsTerm: boolean): void {
    let checksum = this.#checksum
    for (let at = bodyStart - CRC_BYTES; at < bodyStart; at++) {
      checksum = Math.imul(checksum ^ (checksum >>> 15) ^ (memory[at] as number), FIBONACCI)
    }
    this.#index = index
    this.#checksum = checksum
    this.#recent[index % RECENT_COUNT] = checksum
    if (!beginsTerm && !this.isEmpty) return
    const starts = [...this.#starts, { index, checksum: checksum >>> 0 }]
    if (starts.length > TERMS_MAX) this.#fromIndex = (starts.shift()?.index ?? 0) + 1
    this.#starts = starts
  }

  /** Whether it is certain that neither history is the beginning of the other. */
  differsFrom(other: HistorySummary): boolean {
    const first = Math.max(this.#fromIndex, other.fromIndex)
    const last = Math.min(this.#index, other.index)
    const sharedPartOf = (starts: HistorySummary['starts']): string =>
      starts
        .flatMap(({ index, checksum }) =>
          index >= first && index <= last ? [index, checksum] : [],
        )
        .join()
    if (sharedPartOf(this.#starts) !== sharedPartOf(other.starts)) return true
    const { index, checksum } = other
    const isRecent =
      index === last && index >= this.#recentIndex && index > this.#index - RECENT_COUNT
    return isRecent && this.#recent[index % RECENT_COUNT] !== checksum
  }
}
