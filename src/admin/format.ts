/** Formats sizes, counts, durations and hash ranges for people. Pure. */

import { spanText } from '../page/words.ts'
import { HASHES, type HashRange, widthOf } from '../protocol/cluster/hash-ranges.ts'
import { groupedDigits } from '../protocol/words.ts'

export function limitText(bytes: number): string {
  return bytes === 0 || bytes === Number.POSITIVE_INFINITY ? 'none' : shortSizeText(bytes)
}

export function describeAgo(ms: number | null): string {
  if (ms === null) return 'never'
  return `${describeSpan(ms)} ago`
}

/** A duration that is known in whole seconds, in the format of the web page. */
export function secondsText(seconds: number): string {
  return spanText(1_000 * seconds)
}

/** Like `secondsText`, with tenths below ten seconds. */
export function describeSpan(ms: number): string {
  return ms < 10_000 ? `${(ms / 1_000).toFixed(1)} s` : spanText(ms)
}

/** A measured interruption of service, where hundredths of a second matter. */
export function pauseText(ms: number): string {
  return `${(ms / 1_000).toFixed(2)} s`
}

/** A size in powers of 1024, as `df -h` shows it: at most five characters. */
export function shortSizeText(bytes: number): string {
  const units = ['B', 'K', 'M', 'G', 'T', 'P']
  let unit = 0
  let size = bytes
  while (size >= 1024 && unit < units.length - 1) {
    size /= 1024
    unit++
  }
  // Rounded down, so that no more is shown than is free.
  const text = size < 10 && unit > 0 ? (Math.floor(10 * size) / 10).toFixed(1) : Math.floor(size)
  return `${text}${units[unit]}`
}

/** A count in at most six characters. */
export function shortCountText(count: number): string {
  if (count < 100_000) return groupedDigits(count)
  if (count < 1e6) return `${Math.floor(count / 1e3)}k`
  if (count < 1e9) return `${(Math.floor(count / 1e5) / 10).toFixed(1)}M`
  return `${(Math.floor(count / 1e8) / 10).toFixed(1)}G`
}

export function describeRanges(ranges: readonly HashRange[]): string {
  if (ranges.length === 0) return 'no keys'
  const hex = (hash: number) => hash.toString(16).padStart(8, '0')
  const share = ((100 * widthOf(ranges)) / HASHES).toFixed(1)
  if (ranges.length > 2) return `${ranges.length} hash ranges (${share} %)`
  const texts = ranges.map(([first, last]) => `${hex(first)} to ${hex(last)}`)
  return `hashes ${texts.join(' and ')} (${share} %)`
}

export function describeLag(entries: number, bytes: number | null): string {
  return `${shortCountText(entries)} entries${bytes === null ? '' : ` (${shortSizeText(bytes)})`}`
}
