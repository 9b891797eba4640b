/** Measures the resident memory of a full cache under writes. */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Endpoint } from '../load/job.ts'
import { ask } from '../systems/programs.ts'
import type { System } from '../systems/system.ts'
import { type Overflow, overflow, type Sizes } from './overflow.ts'

const SAMPLE_MS = 100
const PARTS = ['items', 'dead', 'snapshot', 'buffers', 'other']

export interface Resident extends Overflow {
  /** The median in the second half of the writes, without samples taken during snapshots. */
  readonly typicalBytes: number
  /** `VmHWM`. Both figures are those of the server that needs the most. */
  readonly peakBytes: number
}

export async function measureResident(
  system: System,
  limitBytes: number,
  sizes: Sizes,
): Promise<Resident> {
  const pids = await serverPids(system)
  const samplers =
    system.name === 'memcached' || system.protocol === 'redis'
      ? pids.map((pid) => async () => memoryOf(pid, 'VmRSS'))
      : system.endpoints().map((endpoint) => () => residentBetweenSnapshots(endpoint))
  let isWriting = true
  let medians: Promise<number[]> = Promise.resolve([])

  async function medianOf(sample: () => Promise<number | null>): Promise<number> {
    const samples: number[] = []
    // Without a sample so far, the last snapshot has to end first.
    for (; isWriting || samples.length === 0; await sleep(SAMPLE_MS)) {
      const bytes = await sample()
      if (bytes !== null) samples.push(bytes)
    }
    return samples.sort((a, b) => a - b)[samples.length >> 1] ?? 0
  }

  const result = await overflow(system, limitBytes, sizes, () => {
    medians = Promise.all(samplers.map(medianOf))
    medians.catch(() => {}) // awaited below
  }).finally(() => {
    isWriting = false
  })
  const typicalBytes = Math.max(...(await medians))
  const peakBytes = Math.max(...pids.map((pid) => memoryOf(pid, 'VmHWM')))
  return { ...result, typicalBytes, peakBytes }
}

export async function serverPids(system: System): Promise<number[]> {
  const processes = await system.processes()
  return processes.filter(({ role }) => role !== 'balancer').map(({ pid }) => pid)
}

export function memoryOf(pid: number, field: 'VmRSS' | 'VmHWM'): number {
  const text = readFileSync(`/proc/${pid}/status`, 'utf8')
  return 1024 * Number(new RegExp(`${field}:\\s+(\\d+)`).exec(text)?.[1])
}

/** One reply has both the memory and the state of the snapshot. @returns null during a snapshot. */
async function residentBetweenSnapshots(endpoint: Endpoint): Promise<number | null> {
  const reply = await ask(endpoint, 'stats\r\n', /END\r\n$/)
  const stat = (name: string) => Number(new RegExp(`STAT ${name} (\\d+)`).exec(reply)?.[1])
  if (stat('snapshot_in_progress') === 1) return null
  return PARTS.reduce((sum, part) => sum + stat(`memory_${part}`), 0)
}
