/** A flush stalls no member, takes effect at its time, and disturbs nothing else. */
import { afterEach, describe, expect, test, vi } from 'vitest'
import { EvictionUpkeep } from '../../../src/server/cache/eviction/upkeep.ts'
import { ItemStore } from '../../../src/server/keystore/item-store.ts'
import type { Replica } from '../../../src/server/replica/replica.ts'
import { whyDifferent } from '../harness/checks/convergence.ts'
import {
  configure,
  followerOf,
  hits,
  keys,
  leaderOf,
  started,
  store,
} from '../harness/clusters/cache-mode.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { startVolatile } from '../harness/clusters/volatile-server.ts'
import { within } from '../harness/clusters/with-library.ts'
import { type Scenario, set } from '../harness/clusters/with-proxy.ts'

/** More than two steps of a count examine. */
const PAGES = keys('page:', 20_000)
const get = (key: string) => `mg ${key} v\r\n`
const replicaOf = ({ replica }: ServerProcess) => replica as Replica

afterEach(() => void vi.restoreAllMocks())

/** @returns a function that tells how many steps of a count have run within a flush. */
function watchStalls(): () => number {
  const steps = vi.spyOn(ItemStore.prototype, 'countEvictable').mock.calls
  const { flush } = ItemStore.prototype
  let count = 0
  vi.spyOn(ItemStore.prototype, 'flush').mockImplementation(function (this: ItemStore) {
    const before = steps.length
    const flushedCount = flush.call(this)
    count += steps.length - before
    return flushedCount
  })
  return () => count
}

/** Simulated steps take no time, so a count lasts until the test ends it. */
function stopCounts() {
  return vi.spyOn(EvictionUpkeep.prototype, 'runDue').mockReturnValue()
}

function finishCount(server: ServerProcess): void {
  const { items } = replicaOf(server).machine
  while (items.evictable?.isCounting) items.countEvictable()
}

async function withPages(): Promise<Scenario> {
  const scenario = await started()
  await store(scenario, ['session:1', 'cart:1', ...PAGES])
  await scenario.cluster.pass(500)
  return scenario
}

/** Runs until the leader's log time is at most this far before that of the delayed flush. */
async function untilFlush(scenario: Scenario, aheadMs: number): Promise<void> {
  const { raft, machine } = replicaOf(leaderOf(scenario))
  const atMs = machine.cache.flushAtMs - aheadMs
  await scenario.cluster.world.runFor(5_000, () => raft.logTimeMs >= atMs)
}

async function expectFlushed(scenario: Scenario): Promise<void> {
  await scenario.cluster.pass(2_000)
  expect(await hits(scenario, ['session:1', 'page:1'])).toBe(1)
  expect(whyDifferent(scenario.cluster.servers)).toBeNull()
}

describe('a flush finishes no count in one step', () => {
  test('at a member that has just loaded its items', async () => {
    const scenario = await withPages()
    const follower = followerOf(scenario)
    await within(scenario.cluster, 5_000, replicaOf(follower).keystore.writeNow())
    const stalls = watchStalls()
    stopCounts()
    follower.kill(500)
    expect(await scenario.connect(leaderOf(scenario)).ask('flush_all\r\n')).toBe('OK\r\n')
    await scenario.cluster.pass(3_000)
    await expectFlushed(scenario)
    expect(stalls()).toBe(0)
  })

  test('at a follower that counts more slowly than its leader', async () => {
    const scenario = await withPages()
    const { cluster } = scenario
    const [leader, follower] = [leaderOf(scenario), followerOf(scenario)]
    const stalls = watchStalls()
    const counts = stopCounts()
    await configure(cluster, 'eviction add keep cart:')
    finishCount(leader)
    expect(await scenario.connect(leader).ask('flush_all\r\n')).toBe('OK\r\n')
    // Raft drops so many entries from its memory.
    for (let round = 0; round < 80; round++)
      await scenario.connect(leader).ask(set(`big:${round}`, `${round}`.padEnd(60_000)))
    const client = scenario.connect(follower)
    expect(await client.ask(get('page:1'))).toBe('EN\r\n')
    expect(await client.ask(set('session:2', 'v'))).toBe('STORED\r\n')
    expect(client.tookMs).toBeLessThan(100)
    counts.mockRestore()
    await expectFlushed(scenario)
    expect(stalls()).toBe(0)
  })

  test('at a leader that counts more slowly than the server that sends it', async () => {
    const scenario = await withPages()
    const follower = followerOf(scenario)
    const stalls = watchStalls()
    const counts = stopCounts()
    await configure(scenario.cluster, 'eviction add keep cart:')
    await scenario.cluster.pass(200)
    finishCount(follower)
    const [flusher, other] = [scenario.connect(follower), scenario.connect(follower)]
    flusher.send('flush_all\r\n')
    await scenario.cluster.pass(500)
    expect(await other.ask(set('session:2', 'v'))).toBe('STORED\r\n')
    expect(flusher.text).toBe('')
    counts.mockRestore()
    expect(await flusher.reply()).toBe('OK\r\n')
    await expectFlushed(scenario)
    expect(stalls()).toBe(0)
  })

  test.each(['catches up on', 'replays'])(
    'at a member that %s new lists and the flush',
    async (how) => {
      const scenario = await withPages()
      const { cluster } = scenario
      const follower = followerOf(scenario)
      const stalls = watchStalls()
      vi.spyOn(replicaOf(follower).keystore, 'begin').mockReturnValue()
      if (how !== 'replays') follower.kill(2_000)
      await configure(cluster, 'eviction add keep cart:')
      expect(await scenario.connect(leaderOf(scenario)).ask('flush_all\r\n')).toBe('OK\r\n')
      await store(scenario, ['session:2'])
      await cluster.pass(1_500)
      if (how === 'replays') follower.kill(500)
      await cluster.pass(3_000)
      await expectFlushed(scenario)
      expect(stalls()).toBe(0)
    },
  )

  test('if it is delayed, because new lists wait for it', async () => {
    const scenario = await withPages()
    const { cluster } = scenario
    const stalls = watchStalls()
    stopCounts()
    await cluster.ask('flush_all 2\r\n')
    await untilFlush(scenario, 400)
    expect(await configure(cluster, 'eviction add keep cart:')).toMatch(/^done/)
    await expectFlushed(scenario)
    expect(stalls()).toBe(0)
  })
})

describe('a delayed flush', () => {
  test.each([
    ['', 0],
    [' beside members of 0.9.0', 1],
  ])('hides the old items from its time on%s', async (_, oldRatio) => {
    const scenario = await started(1, 3, { oldRatio })
    const { cluster } = scenario
    await store(scenario, ['session:1', 'page:1'])
    await cluster.ask('flush_all 5\r\n')
    for (const server of cluster.servers) {
      server.kill(10_000)
      server.host.syncDelayMs = [50, 50]
    }
    await cluster.world.runFor(30_000, () => cluster.leader?.server != null)
    const client = scenario.connect(leaderOf(scenario))
    expect(await client.ask(`${get('page:1')}${get('session:1')}`, 'v\r\n')).toBe(
      'EN\r\nVA 1\r\nv\r\n',
    )
  })

  test('spares a write that comes before the flush is applied, which finds no old item', async () => {
    const scenario = await started()
    const { cluster } = scenario
    await store(scenario, ['page:1'])
    await cluster.ask('flush_all 2\r\n')
    const client = scenario.connect(leaderOf(scenario))
    for (const host of cluster.hosts) host.syncDelayMs = [400, 400]
    await untilFlush(scenario, -1)
    expect(await client.ask('add page:1 0 0 3\r\nnew\r\n')).toBe('STORED\r\n')
    await cluster.pass(3_000)
    expect(await client.ask(get('page:1'))).toBe('VA 3\r\nnew\r\n')
  })

  test('hides the old items at its time, although the disks are slow to record that', async () => {
    const scenario = await started()
    const { cluster } = scenario
    await store(scenario, ['page:1'])
    await cluster.ask('flush_all 2\r\n')
    const client = scenario.connect(leaderOf(scenario))
    await untilFlush(scenario, 400)
    await store(scenario, ['session:1'])
    for (const host of cluster.hosts) host.syncDelayMs = [800, 800]
    await untilFlush(scenario, -20)
    expect(await client.ask(get('page:1'))).toBe('EN\r\n')
  })

  test('does not wait for the next second after a write', async () => {
    const scenario = await started()
    await scenario.cluster.ask('flush_all 2\r\n')
    await untilFlush(scenario, 400)
    await store(scenario, ['page:1'])
    await untilFlush(scenario, 0)
    await scenario.cluster.pass(100)
    expect(await hits(scenario, ['page:1'])).toBe(0)
  })

  test('of a volatile cache spares a later write of a key that the log has', async () => {
    const { cluster, scenario, server, ask } = await startVolatile()
    await ask('ms k 4 ME H T600\r\nheld\r\n', set('k', 'old'), 'flush_all 2\r\n')
    const { raft, volatileCache } = replicaOf(server)
    const client = scenario.connect(server)
    await cluster.pass(1_900)
    volatileCache?.refreshTime()
    await cluster.pass((volatileCache?.machine.flushAtMs ?? 0) - raft.logTimeMs + 1)
    expect(await client.ask(set('k', 'new'))).toBe('STORED\r\n')
    await cluster.pass(3_000)
    expect(await ask(get('k'))).toBe('VA 3 new')
  })
})

test('a flush of a volatile cache reaches no watch of kept keys', async () => {
  const { cluster, scenario, server, ask } = await startVolatile()
  await ask(set('session:1', 'v'), set('page:1', 'v'))
  const watcher = scenario.connect(server)
  await watcher.ask('follow 1 prefix=\r\n', 'SYNCED 1\r\n')
  await ask('flush_all\r\n')
  await cluster.pass(100)
  expect(watcher.text.replaceAll('ALIVE\r\n', '')).toBe('DELETE 1 page:1\r\n')
})
