import { describe, expect, test } from 'vitest'
import { MIB } from '../../../src/protocol/bytes.ts'
import { totalOf } from '../../../src/server/keystore/merged-items.ts'
import { configure, followerOf, keys, leaderOf, started } from '../harness/clusters/cache-mode.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { startVolatile } from '../harness/clusters/volatile-server.ts'
import { type Scenario, set } from '../harness/clusters/with-proxy.ts'
import { cleanResult } from '../harness/runs/clean-results.ts'

const VALUE = 'x'.repeat(940)
/** About as many items as fit. */
const CAPACITY = 1_040
const USERS = keys('session:user', 50)

function siteOf(scenario: Scenario, server: ServerProcess) {
  const count = async (requests: string[], reply: string) => {
    const text = await scenario.connect(server).ask(`${requests.join('')}mn\r\n`, 'MN\r\n')
    return text.split('\r\n').filter((line) => line === reply).length
  }
  const store = async (names: string[], value = VALUE) =>
    expect(
      await count(
        names.map((key) => set(key, value)),
        'STORED',
      ),
    ).toBe(names.length)
  const found = (names: string[]) =>
    count(
      names.map((key) => `mg ${key}\r\n`),
      'HD',
    )
  /** Like Django, it reads each session that it has created. */
  const crawl = async (name: string, total: number) => {
    for (let at = 0; at < total; at += 100) {
      await store(keys(`session:${name}${at}-`, 100))
      await found(keys(`session:${name}${at}-`, 100))
    }
  }
  const logIn = async () => {
    await store(USERS)
    await scenario.cluster.pass(2_000)
    await found(USERS)
    await scenario.cluster.pass(100)
  }
  const keptEvictions = () => server.replica?.machine.items.removals.evictedKept
  return { store, found, crawl, logIn, keptEvictions }
}

const ON_DISK = [{ isVolatile: false }, { isVolatile: true, persistsSessions: true }]

describe.each([{ isVolatile: true }, ...ON_DISK])('one server with %j', (mode) => {
  async function start() {
    const limits = { memoryBytes: MIB, diskReserveBytes: null }
    const run = await startVolatile(1, { limits, segmentBytes: 100_000 })
    const restart = () => run.restart({ ...mode, isCacheMode: true, whenFull: 'evict' })
    await restart()
    return { ...run, ...siteOf(run.scenario, run.server), restart, limits }
  }

  test('keeps users who only read their sessions, through crawlers and a power loss', async () => {
    const { logIn, crawl, found, restart, store, server, cluster } = await start()
    await logIn()
    await crawl('a', 3 * CAPACITY)
    await restart()
    await crawl('b', 3 * CAPACITY)
    await store(keys('page', 100))
    expect([await found(USERS), await found(keys('page', 100))]).toEqual([50, 100])
    // A volatile write does not wait for the logged evictions that make room for its item.
    await cluster.pass(100)
    expect(totalOf(server.replica?.allItems ?? expect.unreachable(), 'bytes')).toBeLessThanOrEqual(
      MIB,
    )
  })

  test('evicts no kept item for pages or overwrites, however many are in flight', async () => {
    const { store, found, keptEvictions } = await start()
    const sessions = keys('session:', 0.85 * CAPACITY)
    await store(sessions)
    await store([...keys('page', 3 * CAPACITY), ...sessions, ...sessions])
    expect([await found(sessions), keptEvictions()]).toEqual([sessions.length, 0])
  })

  test('stores a page that exceeds the share of the cache', async () => {
    const { store, found, crawl, cluster } = await start()
    await crawl('a', 2 * CAPACITY)
    await store(['page'], 'x'.repeat(MIB / 3))
    await cluster.pass(1_000)
    expect(await found(['page'])).toBe(1)
  })

  test('keeps a large page that has displaced many small evictable sessions', async () => {
    const { crawl, store, found, cluster } = await start()
    await crawl('a', CAPACITY)
    await cluster.pass(2_000)
    for (let batch = 0; batch < 150; batch++) {
      await store(keys(`visitor${batch}:${'a'.repeat(32)}`, 10), 'x'.repeat(200))
    }
    await store(['page'], 'x'.repeat(50_000))
    await cluster.pass(1_000)
    expect(await found(['page'])).toBe(1)
  })

  test('above a lowered limit, evicts only as much as the writes add', async () => {
    const { store, found, restart, limits, cluster, keptEvictions } = await start()
    await store(keys('session:', 900))
    limits.memoryBytes = MIB / 2
    await restart()
    await store(keys('page', 100), 'v')
    await store(keys('session:new', 10))
    await cluster.pass(30_000)
    expect(await found(keys('page', 100))).toBe(100)
    expect(keptEvictions()).toBe(17)
  })

  test('stays within the limit if victims are written again', async () => {
    const { store, server } = await start()
    for (let round = 0; round < 8; round++) await store(keys('session:', 1_100 + 50 * round))
    expect(server.replica?.machine.items.bytes).toBeLessThanOrEqual(MIB)
  })

  test('above a lowered limit, evicts once for an item that is stored and deleted', async () => {
    const { store, restart, limits, ask, keptEvictions } = await start()
    await store(keys('session:', 900))
    limits.memoryBytes = MIB / 2
    await restart()
    for (let round = 0; round < 20; round++) await ask(set('page', VALUE), 'delete page\r\n')
    expect(keptEvictions()).toBe(1)
  })

  test('evicts a few large unused items before many small sessions in use', async () => {
    const { store, found } = await start()
    const users = keys('session:', 3_000)
    await store(users, 'v')
    await found([...users, ...users])
    for (const key of keys('session:result', 30)) await store([key], 'x'.repeat(100_000))
    expect(await found(users)).toBe(users.length)
  })

  test('evicts no kept item for pages that look like sessions', async () => {
    const { store, keptEvictions } = await start()
    await store(keys('session:', 0.85 * CAPACITY))
    await store(keys(`page:${'a'.repeat(32)}`, 2 * CAPACITY))
    expect(keptEvictions()).toBe(0)
  })

  test('refuses writes again after when-full refuse, also after a restart', async () => {
    const { crawl, cluster, restart, ask } = await start()
    await crawl('a', 2 * CAPACITY)
    await configure(cluster, 'when-full refuse')
    await restart()
    expect(await ask(set('session:new', VALUE + VALUE))).toContain('out of memory')
  })

  test('refuses a write, and evicts no lock, if locks fill the memory', async () => {
    const { ask, found } = await start()
    const locks = keys('session:lock', 2 * CAPACITY)
    const replies = await ask(...locks.map((key) => `ms ${key} 940 ME H\r\n${VALUE}\r\n`))
    expect(replies).toContain('out of memory')
    expect(await found(locks)).toBe(replies.match(/HD/g)?.length)
  })

  test('keeps active users after their sessions have become evictable', async () => {
    const { logIn, crawl, found, cluster } = await start()
    await logIn()
    await crawl('a', 2 * CAPACITY)
    await found(USERS)
    await configure(cluster, 'eviction keep none')
    for (let round = 0; round < 10; round++) {
      await crawl(`b${round}-`, 300)
      expect(await found(USERS)).toBe(50)
    }
    expect(await found(keys('session:b8-200-', 100))).toBe(100)
  })
})

test.each(ON_DISK)(
  'after a restart with %j, abandoned kept items go before recent sessions that are evictable',
  async (mode) => {
    const limits = { memoryBytes: MIB, diskReserveBytes: null }
    const run = await startVolatile(1, { limits, segmentBytes: 100_000 })
    // In cache mode, the restart would empty a cache on disk.
    const restart = () => run.restart({ ...mode, isCacheMode: mode.isVolatile, whenFull: 'evict' })
    const { store, found, crawl } = siteOf(run.scenario, run.server)
    await restart()
    await crawl('a', 800)
    await run.cluster.pass(2_000)
    await store(keys('page', 100), VALUE.repeat(2))
    const visitors = keys(`visitor:${'a'.repeat(32)}`, 150)
    await store(visitors)
    await run.cluster.pass(1_000)
    await restart()
    for (const key of keys('session:b', 300)) await store([key])
    expect(await found(visitors)).toBe(visitors.length)
  },
)

test.each(ON_DISK)(
  'with %j, pages do not take the memory that is retained for evictable sessions',
  async (mode) => {
    const limits = { memoryBytes: MIB, diskReserveBytes: null }
    const run = await startVolatile(1, { limits, segmentBytes: 100_000 })
    const { store, found } = siteOf(run.scenario, run.server)
    const visitorsOf = (round: number) => keys(`visitor${round}:${'a'.repeat(32)}`, 20)
    await run.restart({ ...mode, isCacheMode: true, whenFull: 'evict' })
    for (let round = 0; round < 50; round++) {
      await store(keys(`session:${round}-`, 30))
      await store(visitorsOf(round))
      await store(keys(`page${round}-`, 10))
      await run.cluster.pass(100)
    }
    // These take more than half of the retained quarter.
    const recent = [43, 44, 45, 46, 47, 48, 49].flatMap(visitorsOf)
    expect(await found(recent)).toBe(recent.length)
    expect(await found(keys('page49-', 10))).toBe(10)

    // Pages take the memory of users who log out, and return it when others log in.
    await run.ask(...recent.map((key) => `delete ${key}\r\n`))
    await store(keys('page', 200))
    await run.cluster.pass(2_000)
    const newcomers = [50, 51, 52, 53, 54].flatMap(visitorsOf)
    for (const key of newcomers) await store([key])
    expect(await found(newcomers)).toBe(newcomers.length)
  },
)

test.each([1, 2])(
  'with %d shards, the reads at a follower protect sessions, also under the next leader',
  async (shards) => {
    const scenario = await started(shards, 3 * shards, {
      limits: { memoryBytes: MIB, diskReserveBytes: 0 },
    })
    const { cluster } = scenario
    for (let shard = 0; shard < shards; shard++) await configure(cluster, 'when-full evict', shard)
    const { logIn, crawl, found, keptEvictions } = siteOf(scenario, followerOf(scenario))
    await logIn()
    await crawl('a', 3 * CAPACITY)
    leaderOf(scenario).kill(60_000)
    await cluster.pass(3_000)
    await crawl('b', 3 * CAPACITY)
    expect(await found(USERS)).toBe(50)
    expect(keptEvictions()).toBeGreaterThan(CAPACITY)
  },
)

test('an add that fails at a follower evicts nothing', async () => {
  const scenario = await started(1, 3, { limits: { memoryBytes: MIB, diskReserveBytes: 0 } })
  await configure(scenario.cluster, 'when-full evict')
  const { store, keptEvictions } = siteOf(scenario, leaderOf(scenario))
  await store(keys('session:', 1_000))
  const add = `add session:999 0 0 100000\r\n${'x'.repeat(100_000)}\r\n`
  expect(await scenario.connect(followerOf(scenario)).ask(add)).toBe('NOT_STORED\r\n')
  expect(keptEvictions()).toBe(0)
})

describe('a volatile cache whose disk stalls', () => {
  test('acknowledges no change of a list that an abandoned change would override', async () => {
    const { cluster, scenario, server, stall } = await startVolatile(1, {
      limits: { memoryBytes: 8 * MIB, diskReserveBytes: null },
      segmentBytes: 400_000,
    })
    await siteOf(scenario, server).store(keys('page', 2_000))
    const edit = (how: string) => cluster.ask(`eviction ${how} keep page\r\n`, server, 'end\r\n')
    const release = stall()
    await edit('add')
    await cluster.pass(500)
    expect(await edit('remove')).toContain('another change')
    release()
    await configure(cluster, 'eviction remove keep page')
    await cluster.pass(5_000)
    expect(server.replica?.machine.config.eviction?.keep).toEqual(['session:'])
  })

  test('serves no logged evictable item after a delayed flush', async () => {
    const { cluster, scenario, server, stall, ask } = await startVolatile()
    await ask(set('session:1', 'v'))
    await configure(cluster, 'eviction keep other:')
    const release = stall()
    expect(await ask('flush_all 2\r\n')).toBe('OK')
    await cluster.pass(3_000)
    const reader = scenario.connect(server)
    reader.send('mg session:1\r\n')
    await cluster.pass(200)
    release()
    expect(await reader.reply()).toBe('EN\r\n')
  })
})

test.each([
  { servers: 1, isVolatile: true },
  { servers: 1, isVolatile: false },
  { servers: 3, isVolatile: false },
])('random changes and crashes lose nothing: %o', async ({ servers, isVolatile }) => {
  const { evictedCount } = await cleanResult(
    ({ preset, topology, features }) =>
      preset === 'keep' &&
      topology.servers === servers &&
      features.includes('volatile cache') === isVolatile,
  )
  expect(evictedCount).toBeGreaterThan(100)
})
