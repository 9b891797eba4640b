/**
 * Builds the items and statistics of one reply at a time, for the library.
 *
 * Values in a short chunk are views of it. Values in a long chunk are copied, because a retained
 * value would keep the whole chunk in memory.
 */

import { NO_BYTES } from '../protocol/bytes.ts'
import type { ReplyHandler, ValueHeader } from './cluster/reply-parser.ts'

export interface RawItem {
  /** As latin1 text, one character for each byte. */
  readonly key: string
  readonly flags: number
  value: Buffer
  /** Present only in replies to `gets`. */
  readonly casUnique: string | null
}

/** Values in chunks up to this size are not copied: a copy would pin a Node pool just as large. */
const SHORT_CHUNK_BYTES_MAX = Buffer.poolSize
const NONE: readonly never[] = []

export abstract class ItemCollector implements ReplyHandler {
  #items: RawItem[] | null = null
  #statistics: string[] | null = null
  /** Of the last item's value: its length, and how much of it has arrived. */
  #length = 0
  #filled = 0

  /** Receives a complete reply. */
  protected abstract onItems(
    line: string,
    items: readonly RawItem[],
    statistics: readonly string[],
  ): void

  onValueStart(header: ValueHeader): void {
    const { isMeta, bytes, flags, casStart } = header
    const key = isMeta ? '' : bytes.toString('latin1', header.keyStart, header.keyEnd)
    const hasCas = !isMeta && casStart !== -1
    const casUnique = hasCas ? bytes.toString('latin1', casStart, header.end - 2) : null
    const item = { key, flags, value: NO_BYTES, casUnique }
    // Most replies have one item, and an array literal uses less memory than a grown empty array.
    if (this.#items) this.#items.push(item)
    else this.#items = [item]
    this.#length = header.length
    this.#filled = 0
  }

  onValuePart(bytes: Buffer, start: number, end: number): void {
    const items = this.#items as RawItem[]
    const item = items[items.length - 1] as RawItem
    const length = this.#length
    const filled = this.#filled
    this.#filled += end - start
    if (filled === 0) {
      const isView = end - start >= length && bytes.length <= SHORT_CHUNK_BYTES_MAX
      item.value = isView ? bytes.subarray(start, start + length) : Buffer.allocUnsafe(length)
      if (isView) return
    }
    if (filled < length)
      bytes.copy(item.value, filled, start, Math.min(end, start + length - filled))
  }

  onStatistic(line: string): void {
    this.#statistics ??= []
    this.#statistics.push(line)
  }

  onReply(line: string): void {
    const items = this.#items
    const statistics = this.#statistics ?? NONE
    this.#items = null
    this.#statistics = null
    // The library asks only `ma` for a value, and its number is a line like the reply to `incr`.
    if (items && items[0]?.key === '') this.onItems(items[0].value.toString('latin1'), NONE, NONE)
    else this.onItems(line, items ?? NONE, statistics)
  }
}
