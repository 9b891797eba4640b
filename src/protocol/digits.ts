/**
 * Writes non-negative integers into buffers without creating strings, which V8 would keep in its
 * number cache at a high cost in garbage collection. Pure.
 */
import { SPACE, ZERO } from './bytes.ts'

export function digitsOf(value: number): number {
  let count = 1
  for (let limit = 10; limit <= value; limit *= 10) count++
  return count
}

/** @returns the offset after the last digit. */
export function writeDigits(bytes: Buffer, start: number, value: number): number {
  const end = start + digitsOf(value)
  let rest = value
  for (let at = end - 1; at >= start; at--) {
    const tens = Math.floor(rest / 10)
    bytes[at] = ZERO + (rest - 10 * tens)
    rest = tens
  }
  return end
}

/** Like `writeDigits`, with a leading space. */
export function writeNumber(bytes: Buffer, start: number, value: number): number {
  bytes[start] = SPACE
  return writeDigits(bytes, start + 1, value)
}
