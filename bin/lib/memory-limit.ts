/** How a server's memory limit relates to the memory of its machine or cgroup. */

import { totalmem } from 'node:os'
import { MIB } from '../../src/protocol/bytes.ts'
import { clientMemoryFor } from '../../src/server/limits/client-memory.ts'
import {
  PEAK_BASE_BYTES,
  PEAK_FACTOR,
  peakMemoryBytes,
} from '../../src/server/limits/peak-memory.ts'
import { machineMemoryBytes } from './io.ts'

/** The default in a cgroup leaves more room than the peak needs. */
const DEFAULT_FACTOR = 3
const DEFAULT_BASE_BYTES = 128 * MIB

export interface MemoryFlags {
  /** Infinity for no limit. */
  readonly memoryLimit: number
  readonly clientMemory?: number | undefined
}

/**
 * The servers share half of a machine's memory. A container is killed as soon as it exceeds its
 * limit, so there the default leaves room for the peak.
 */
export function defaultMemoryLimit(
  serverCount: number,
  memoryBytes = machineMemoryBytes(),
  isContainer = memoryBytes < totalmem(),
): number {
  const share = memoryBytes / serverCount
  if (!isContainer) return Math.floor(share / 2)
  return Math.floor(Math.max(share - DEFAULT_BASE_BYTES, share / 4) / DEFAULT_FACTOR)
}

/**
 * @param flag The flag that sets the limit of each server.
 * @returns a warning if the servers may outgrow their cgroup; otherwise null.
 */
export function cgroupWarning(
  flag: string,
  { memoryLimit: limitBytes, clientMemory }: MemoryFlags,
  serverCount = 1,
  memoryBytes = machineMemoryBytes(),
  isContainer = memoryBytes < totalmem(),
): string | null {
  const neededBytes = serverCount * peakMemoryBytes(limitBytes, clientMemory)
  if (!isContainer || neededBytes <= memoryBytes) return null
  const who = serverCount === 1 ? 'this server' : `the ${serverCount} servers`
  const isRaised = clientMemory !== undefined && clientMemory > clientMemoryFor(limitBytes)
  const clients = isRaised ? ` and ${Math.ceil(clientMemory / MIB)} MiB for clients` : ''
  const need = Number.isFinite(limitBytes)
    ? `with a memory limit of ${Math.ceil(limitBytes / MIB)} MiB${clients}, ${who} may need ${Math.ceil(neededBytes / MIB)} MiB`
    : `without a memory limit, ${who} may need any amount of memory`
  const share = memoryBytes / serverCount
  let fittingMib = Math.floor((share - PEAK_BASE_BYTES) / PEAK_FACTOR / MIB)
  while (fittingMib > 0 && peakMemoryBytes(fittingMib * MIB, clientMemory) > share) fittingMib--
  const lowerLimit = fittingMib > 0 ? `use ${flag} ${fittingMib}m, or ` : ''
  const lower = `${lowerLimit}${isRaised ? 'lower --client-memory, or ' : ''}`
  return `${need}, but the cgroup allows ${Math.floor(memoryBytes / MIB)} MiB, beyond which Linux kills or throttles the process: ${lower}raise the cgroup's limit`
}
