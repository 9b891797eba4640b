/** A standalone server starts with a memory limit far below its data. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { MIB } from '../../src/protocol/bytes.ts'
import type { StartOptions } from '../../src/protocol/cluster/start-options.ts'
import { ItemStore } from '../../src/server/keystore/item-store.ts'
import { STANDALONE_TIMING } from '../../src/server/standalone.ts'
import { keys } from './harness/clusters/cache-mode.ts'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { set } from './harness/clusters/with-proxy.ts'

const VALUE = 'x'.repeat(50_000)
const PAGES = keys('page:', 300)
const SESSIONS = keys('session:', 10)

async function filled(segmentBytes: number) {
  const cluster = new SmallCluster(() => {}, { segmentBytes }, 1, 1, 1)
  const [server] = cluster.servers as [ServerProcess]
  const restart = async (limitMib: number, settings: Partial<StartOptions> = {}) => {
    // In cache mode, each of these restarts would empty the cache.
    const standalone = { evicts: true, keep: ['session:'], isCacheMode: false, ...settings }
    const limits = { memoryBytes: limitMib * MIB, diskReserveBytes: 0 }
    server.overrides = { standalone, limits, balancers: [], timing: STANDALONE_TIMING }
    server.kill(10)
    await cluster.pass(3_000)
  }
  const ask = (requests: string[]) => cluster.ask(`${requests.join('')}mn\r\n`, server, 'MN\r\n')
  const valueAt = (key: string) => server.replica?.machine.look(key)?.value.toString()
  await restart(64)
  await ask([...SESSIONS, ...PAGES].map((key) => set(key, VALUE)))
  // A failing add is logged only behind another write.
  const askLogged = (requests: string[]) => ask(requests.map((each) => set('other', '') + each))
  await askLogged(PAGES.map((key) => `add ${key} 0 0 5\r\nnever\r\n`))
  await askLogged(PAGES.map((key) => `ms ${key} 5 ME H T600\r\nghost\r\n`).slice(0, 20))
  await ask(['ms lock 4 ME H T600\r\nheld\r\n'])
  return { restart, ask, valueAt }
}

test.each([MIB, 100 * MIB])(
  'it drops only evictable items, with segments of %d bytes',
  async (bytes) => {
    const { restart, ask, valueAt } = await filled(bytes)
    let peakBytes = 0
    const bytesOf = Object.getOwnPropertyDescriptor(ItemStore.prototype, 'bytes')?.get
    const spy = vi.spyOn(ItemStore.prototype, 'bytes', 'get')
    onTestFinished(() => spy.mockRestore())
    spy.mockImplementation(function (this: ItemStore) {
      peakBytes = Math.max(peakBytes, bytesOf?.call(this))
      return bytesOf?.call(this)
    })
    await restart(3)
    expect(peakBytes).toBeLessThan(8 * MIB)
    expect(SESSIONS.filter((key) => valueAt(key) !== VALUE)).toEqual([])
    expect(valueAt('lock')).toBe('held')
    expect(new Set(PAGES.map(valueAt))).toEqual(new Set([VALUE, undefined]))

    // A crash, and a start with the old limit, bring back no dropped value.
    const dropped = PAGES.filter((key) => valueAt(key) === undefined)
    await ask(dropped.map((key) => `add ${key} 0 0 3\r\nnew\r\n`))
    await restart(64)
    expect(dropped.filter((key) => valueAt(key) === VALUE)).toEqual([])
    expect(dropped.filter((key) => valueAt(key) === 'new').length).toBeGreaterThan(200)
  },
)

test.each([{ keep: ['page:', 'session:'] }, { evicts: false }])(
  'it keeps the items that %j protects from now on',
  async (settings) => {
    const { restart, valueAt } = await filled(MIB)
    await restart(3, settings)
    expect([...SESSIONS, ...PAGES].filter((key) => valueAt(key) !== VALUE)).toEqual([])
  },
)
