/** The formula of docs/guides/maintain.md#memory, against real processes that get no Node.js flags. */

import { expect, onTestFinished, test } from 'vitest'
import { withCluster } from '../../bench/cache/cluster.ts'
import { measureResident, memoryOf, serverPids } from '../../bench/cache/resident.ts'
import { ask } from '../../bench/systems/programs.ts'
import { startServe } from '../../bench/systems/serve.ts'
import { peakMemoryBytes } from '../../src/server/limits/peak-memory.ts'
import { eventually } from '../support/eventually.ts'
import { startStandalone } from '../support/fixtures.ts'
import type { TestStandalone } from '../support/standalone.ts'

const MIB = 2 ** 20
const formula = (limitBytes: number) => 1.6 * limitBytes + 145 * MIB
const EMPTY_BYTES_MAX = 130 * MIB

test('the warning about cgroups uses the formula of the guide', () => {
  for (const bytes of [MIB, 1_024 * MIB]) expect(peakMemoryBytes(bytes)).toBe(formula(bytes))
})

test.each([
  { limitMib: 64, min: 100, max: 100_000 },
  { limitMib: 64, min: 100_000, max: 100_000 },
  { limitMib: 64, min: 1_000_000, max: 1_000_000 },
  { limitMib: 8, min: 100, max: 100 },
])(
  'raftcached serve -m $limitMib with values of $min to $max bytes stays within the formula, and a flush returns its memory',
  async ({ limitMib, min, max }) => {
    const system = await startServe(limitMib)
    onTestFinished(() => system.stop())
    const { peakBytes, errors } = await measureResident(system, limitMib * MIB, { min, max })
    expect(errors).toEqual([])
    expect(peakBytes).toBeGreaterThan(limitMib * MIB)
    expect(peakBytes).toBeLessThan(formula(limitMib * MIB))

    const [pid = 0] = await serverPids(system)
    await ask(await system.leader(), 'flush_all\r\n', /OK\r\n/)
    await eventually(
      'the memory is returned',
      () => memoryOf(pid, 'VmRSS') < EMPTY_BYTES_MAX,
      60_000,
    )
  },
  180_000,
)

function standalone(...flags: string[]): Promise<TestStandalone> {
  return startStandalone('--cache-mode', '--keep', 'session:', ...flags)
}

async function load(
  served: TestStandalone,
  prefix: string,
  count: number,
  bytes: number,
  depth: number,
) {
  const client = await served.connect()
  const value = 'x'.repeat(bytes)
  for (let first = 0; first < count; first += depth) {
    const setAt = (at: number) => `set ${prefix}${first + at} 0 0 ${bytes} noreply\r\n${value}\r\n`
    const sets = Array.from({ length: depth }, (_, at) => setAt(at))
    expect(await client.request(`${sets.join('')}mn\r\n`)).toBe('MN')
  }
  client.close()
}

test('bulk writes of 50 clients stay within the formula', async () => {
  const served = await standalone('-m', '64')
  await Promise.all(Array.from({ length: 50 }, (_, at) => load(served, `${at}:`, 400, 20_000, 200)))
  expect(await served.stats()).toMatchObject({ total_items: '20000' })
  expect(memoryOf(served.pid, 'VmHWM')).toBeLessThan(formula(64 * MIB))
}, 180_000)

test('growing values, and then a restart with a lower limit, stay within the formula', async () => {
  const served = await standalone('-m', '384')
  await load(served, 'session:', 1, 10, 1)
  for (const bytes of [50_000, 200_000])
    await load(served, `${bytes}:`, (440 * MIB) / bytes, bytes, 10)
  expect(memoryOf(served.pid, 'VmHWM')).toBeLessThan(formula(384 * MIB))
  await served.kill()
  await served.start('-m', '64')
  expect(await (await served.connect()).request('mg session:0\r\n')).toBe('HD')
  expect(memoryOf(served.pid, 'VmHWM')).toBeLessThan(formula(64 * MIB))
}, 180_000)

test('every member of a cluster stays within the formula', async () => {
  const { peakBytes, errors } = await withCluster(64 * MIB, (_, system) => {
    return measureResident(system, 64 * MIB, { min: 100, max: 100_000 })
  })
  expect(errors).toEqual([])
  expect(peakBytes).toBeGreaterThan(64 * MIB)
  expect(peakBytes).toBeLessThan(formula(64 * MIB))
}, 180_000)
