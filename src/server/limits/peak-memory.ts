/** How much memory a server's process needs. Pure. */
import { MIB } from '../../protocol/bytes.ts'
import { clientMemoryFor } from './client-memory.ts'

/** The formula of docs/guides/size.md. */
export const PEAK_FACTOR = 1.6

export const PEAK_BASE_BYTES = 130 * MIB

/** The most resident memory that a server with this limit needs. */
export function peakMemoryBytes(limitBytes: number, clientBytes = 0): number {
  const extraBytes = Math.max(0, clientBytes - clientMemoryFor(limitBytes))
  return PEAK_FACTOR * limitBytes + PEAK_BASE_BYTES + extraBytes
}
