/** How much memory a server's process needs. Pure. */
import { MIB } from '../../protocol/bytes.ts'
import { clientMemoryFor } from './client-memory.ts'

/**
 * The formula of docs/guides/maintain.md#memory: the peak of a full server under continuous writes,
 * with 50 clients, pipelines, and values of up to 1 MiB. `MemoryUse` has the parts.
 *
 * At a limit of 64 MiB, two loads come within a few MiB of it: continuous writes of 100 kB to a
 * cluster, and deep pipelines of large writes. A leader can exceed it by 20 MiB if such pipelines
 * change to tiny values.
 */
export const PEAK_FACTOR = 1.6

/** About 55 MiB of the base are mapped files, mostly the executable of Node.js. */
export const PEAK_BASE_BYTES = 145 * MIB

/** The most resident memory that a server with this limit needs. */
export function peakMemoryBytes(limitBytes: number, clientBytes = 0): number {
  const extraBytes = Math.max(0, clientBytes - clientMemoryFor(limitBytes))
  return PEAK_FACTOR * limitBytes + PEAK_BASE_BYTES + extraBytes
}
