/** Cache mode in a simulated cluster: early fills, and flushes that spare the kept keys. */

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { hashOf } from '../../../src/protocol/key-hash.ts'
import { EvictionUpkeep } from '../../../src/server/cache/eviction/upkeep.ts'
import { Evictable } from '../../../src/server/keystore/evictable.ts'
import { ItemStore } from '../../../src/server/keystore/item-store.ts'
import type { Replica } from '../../../src/server/replica/replica.ts'
import type { Server } from '../../../src/server/server.ts'
import {
  configure,
  followerOf,
  hits,
  keys,
  leaderOf,
  started,
  store,
} from '../harness/clusters/cache-mode.ts'
import { leaderOf as leaderOfShard, reshard } from '../harness/clusters/resharding.ts'
import { clientOf, within } from '../harness/clusters/with-library.ts'
import { Scenario, set } from '../harness/clusters/with-proxy.ts'

const SYNC_MS = 100

async function withSlowDisks(shards = 1): Promise<Scenario> {
  const scenario = await started(shards)
  for (const host of scenario.cluster.hosts) host.syncDelayMs = [SYNC_MS, SYNC_MS]
  return scenario
}

describe('the setting', () => {
  test('is refused while eviction is off, and keeps eviction on', async () => {
    const { cluster } = await new Scenario().ready()
    expect(await configure(cluster, 'cache-mode on')).toMatch(
      /^refused cache mode needs eviction: .*config keep --add .*config evict all/,
    )
    await configure(cluster, 'eviction evict all')
    expect(await configure(cluster, 'cache-mode on')).toBe('done on')
    expect(await configure(cluster, 'eviction evict none')).toMatch(/^refused .*cache-mode off/)
  })
})

describe('a fill', () => {
  test.each([
    ['set', set('page', 'v'), 'STORED\r\n'],
    ['add', 'add page 0 0 1\r\nv\r\n', 'STORED\r\n'],
    ['ms', 'ms page 1 T60\r\nv\r\n', 'HD\r\n'],
    ['pipeline', set('a', 'v') + set('b', 'v') + set('c', 'v'), 'STORED\r\n'.repeat(3)],
  ])('by %s does not wait for the disk, at the leader or a proxy', async (_, request, reply) => {
    const scenario = await withSlowDisks()
    for (const client of [scenario.connect(leaderOf(scenario)), scenario.connect()]) {
      expect(await client.ask('flush_all 0 all\r\n')).toBe('OK\r\n')
      expect(await client.ask(request, reply)).toBe(reply)
      expect(client.tookMs).toBeLessThan(SYNC_MS / 4)
    }
  })

  test.each([1, 2])('by the library does not wait for the disk, with %d shards', async (shards) => {
    const { cluster } = await withSlowDisks(shards)
    const client = await clientOf(cluster, 'program')
    for (const key of keys('warm', 8)) await within(cluster, 5_000, client.set(key, 'v'))
    for (const key of keys('page', 8)) {
      const startMs = cluster.world.nowMs
      const filled = client.set(key, 'v').then(() => cluster.world.nowMs)
      expect((await within(cluster, 5_000, filled)) - startMs).toBeLessThan(SYNC_MS / 4)
      expect(String(await within(cluster, 5_000, client.get(key)))).toBe('v')
    }
  })

  test.each([
    ['an overwrite', set('page', 'new')],
    ['a kept key', set('session:1', 'v')],
    ['a delete', 'delete page\r\n'],
  ])('is not %s, which waits for the disk', async (_, request) => {
    const scenario = await withSlowDisks()
    const client = scenario.connect(leaderOf(scenario))
    await client.ask(set('page', 'old'))
    await client.ask(request)
    expect(client.tookMs).toBeGreaterThan(SYNC_MS)
  })

  test('waits for the disk until a follower has a session, and if it is numbered and its sender has not agreed', async () => {
    const scenario = await withSlowDisks()
    const forwarded = scenario.connect(followerOf(scenario))
    await forwarded.ask(set('a', 'v'))
    expect(forwarded.tookMs).toBeGreaterThan(SYNC_MS)
    const client = scenario.connect(leaderOf(scenario))
    const session = (await client.ask('session\r\n')).trimEnd().split(' ')[1]
    expect(await client.ask(`once ${session} 1 0\r\n${set('b', 'v')}`)).toBe('STORED\r\n')
    expect(client.tookMs).toBeGreaterThan(SYNC_MS)
    expect(await client.ask('accept-provisional\r\n')).toBe('OK\r\n')
    const numbered = `once ${session} 2 1\r\n${set('c', 'v')}`
    expect(await client.ask(numbered)).toBe('PROVISIONAL STORED\r\n')
    expect(await client.ask(numbered)).toBe('STORED\r\n')
  })

  test.each([
    ['get page\r\n', 'END\r\n'],
    ['get other page\r\n', 'END\r\n'],
    ['gat 0 page\r\n', 'END\r\n'],
    ['mg page k\r\n', '\r\n'],
  ])('is seen by %j on every path', async (request, end) => {
    for (const pathOf of [leaderOf, followerOf, () => undefined]) {
      const scenario = await withSlowDisks()
      const reader = scenario.connect(pathOf(scenario))
      for (let count = 0; count < 20; count++) await reader.ask('get other\r\n', 'END\r\n')
      await scenario.connect(leaderOf(scenario)).ask(set('page', 'v'))
      expect(await reader.ask(request, end)).toMatch(/^(VALUE |HD k)page/)
    }
  })

  test('is seen by a listing and by a watch', async () => {
    const scenario = await withSlowDisks()
    const { cluster } = scenario
    const library = await clientOf(cluster, 'program')
    const client = scenario.connect(leaderOf(scenario))
    await client.ask(set('dumped', 'v'))
    expect(await client.ask('lru_crawler metadump all\r\n', 'END\r\n')).toContain('key=dumped')
    await client.ask(set('listed', 'v'))
    const first = await within(cluster, 5_000, library.keys({ prefix: 'listed' }).next())
    expect(first.value).toBe('listed')
  })

  test('does not delay the reads of other keys on its connection', async () => {
    const scenario = await withSlowDisks()
    const client = scenario.connect(leaderOf(scenario))
    await client.ask(`set a 0 0 1 noreply\r\nv\r\nget b\r\n`, 'END\r\n')
    expect(client.tookMs).toBeLessThan(SYNC_MS / 4)
    await client.ask('get c\r\n', 'END\r\n')
    expect(client.tookMs).toBeLessThan(SYNC_MS / 4)
    const replies = await client.ask(`${set('d', 'v')}get d\r\n`, 'END\r\n')
    expect(replies).toBe('STORED\r\nVALUE d 0 1\r\nv\r\nEND\r\n')
  })

  test('does not fail the reads before it on its connection', async () => {
    const scenario = await withSlowDisks()
    const client = scenario.connect(leaderOf(scenario))
    for (const key of keys('page', 10)) {
      const replies = await client.ask(
        `get ${key}\r\n${set(key, 'v')}${set(`${key}b`, 'v')}mn\r\n`,
        'MN\r\n',
      )
      expect(replies).toBe('END\r\nSTORED\r\nSTORED\r\nMN\r\n')
    }
  })

  test('reports the CAS unique that the item gets', async () => {
    const scenario = await withSlowDisks()
    const client = scenario.connect(leaderOf(scenario))
    const replies = await client.ask('ms a 1 c\r\nv\r\nms b 1 c\r\nv\r\nmn\r\n', 'MN\r\n')
    expect(await client.ask('mg a c\r\nmg b c\r\nmn\r\n', 'MN\r\n')).toBe(replies)
  })

  test('that is lost leaves the key absent, and its CAS unique is never used again', async () => {
    const scenario = await withSlowDisks()
    const { cluster } = scenario
    const client = scenario.connect(leaderOf(scenario))
    const uniqueIn = (reply: string) => Number(/ c(\d+)/.exec(reply)?.[1])
    let lost = 0
    for (const key of keys('page', 12)) lost = uniqueIn(await client.ask(`ms ${key} 1 c\r\nv\r\n`))
    for (const server of cluster.servers) server.losePower({ contents: 'lose', names: 'keep' }, 100)
    await cluster.pass(5_000)
    expect(await hits(scenario, ['page11'])).toBe(0)
    expect(uniqueIn(await cluster.ask('ms page11 1 c\r\nw\r\n'))).toBeGreaterThan(lost + 256 * 100)
  })

  test('that was sent twice cannot replace a newer value after a power loss', async () => {
    const scenario = await withSlowDisks()
    const { cluster } = scenario
    const library = await clientOf(cluster, 'program')
    await within(cluster, 5_000, library.set('warm', 'v'))
    await cluster.pass(1_000)

    // The network holds the first attempt back and breaks its connection, so the library retries.
    // Only the leader acknowledges fills early, so the retry must not reach a follower.
    const leader = leaderOf(scenario)
    for (const { host } of cluster.servers) {
      if (host !== leader.host) cluster.network.cuts.add(`program>${host.name}`)
    }
    const { gateway } = leader.server as Server
    const write = gateway.write.bind(gateway)
    let delayed = ''
    gateway.write = (command) => {
      gateway.write = write
      delayed = command.toString('latin1')
      cluster.world.after(0, () => {
        const streams = [...cluster.network.streams].filter(({ host }) => host.name === 'program')
        for (const stream of streams) cluster.network.breakStream(stream)
      })
    }
    await within(cluster, 5_000, library.set('page', 'old'))
    expect(delayed).toMatch(/^once .*set page /s)

    for (const server of cluster.servers) server.losePower({ contents: 'lose', names: 'keep' }, 100)
    await cluster.pass(5_000)
    expect(await cluster.ask(set('page', 'new'))).toBe('STORED\r\n')
    await cluster.ask(delayed)
    expect(await cluster.ask('get page\r\n', undefined, 'END\r\n')).toContain('\r\nnew\r\n')
  })

  test('waits for the disk once the unapplied entries are old', async () => {
    const scenario = await started()
    for (const host of scenario.cluster.hosts) host.syncDelayMs = [900, 900]
    const client = scenario.connect(leaderOf(scenario))
    await client.ask(set('a', 'v'))
    await scenario.cluster.pass(700)
    await client.ask(set('b', 'v'))
    expect(client.tookMs).toBeGreaterThan(SYNC_MS)
  })
})

describe('a flush', () => {
  const sessions = keys('session:', 200)
  const pages = keys('page:', 3_000)
  /** They flush in steps. */
  const withShards = () => started(2)
  const countOf = ({ cluster }: Scenario) =>
    [0, 1].reduce(
      (sum, shard) => sum + (cluster.leaderOf(shard)?.replica?.machine.items.count ?? 1),
      0,
    )
  const lastIndexOf = (scenario: Scenario) => leaderOf(scenario).replica?.raft.log.lastIndex ?? 0

  test.each([0, 1])('with a delay of %d s needs no steps without shards', async (delayS) => {
    const scenario = await started()
    await store(scenario, [...sessions, ...pages])
    const steps = vi.spyOn(ItemStore.prototype, 'flushEvictable')
    onTestFinished(() => steps.mockRestore())
    expect(await scenario.connect().ask(`flush_all ${delayS}\r\n`)).toBe('OK\r\n')
    await scenario.cluster.pass(delayS * 2_500)
    expect([await hits(scenario, pages), await hits(scenario, sessions)]).toEqual([0, 200])
    expect(steps).not.toHaveBeenCalled()
  })

  test.each(['lru_crawler metadump all', 'stats cachedump 1 0'])(
    'is followed by no flushed key in %s at a follower that lags',
    async (request) => {
      const scenario = await started()
      await store(scenario, keys('page:', 10))
      const [leader, follower] = [leaderOf(scenario), followerOf(scenario)]
      await scenario.cluster.pass(500)
      scenario.cluster.network.slowLinks.set(`${leader.host.name}>${follower.host.name}`, 100)
      expect(await scenario.connect(leader).ask('flush_all\r\n')).toBe('OK\r\n')
      expect(await scenario.connect(follower).ask(`${request}\r\n`, 'END\r\n')).not.toContain(
        'page',
      )
    },
  )

  test('takes steps with shards', async () => {
    const scenario = await withShards()
    await store(scenario, pages)
    const indexBefore = lastIndexOf(scenario)
    expect(await scenario.connect().ask('flush_all\r\n')).toBe('OK\r\n')
    expect(lastIndexOf(scenario)).toBeGreaterThan(indexBefore + 1)
    expect(await hits(scenario, pages)).toBe(0)
  })

  test('waits until the items are counted, without holding up the other clients of a proxy', async () => {
    const scenario = await started()
    await store(scenario, pages)
    const [flusher, other] = [scenario.connect(), scenario.connect()]
    const isCounting = vi.spyOn(Evictable.prototype, 'isCounting', 'get').mockReturnValue(true)
    const count = vi.spyOn(EvictionUpkeep.prototype, 'runDue').mockReturnValue()
    const flush = vi.spyOn(ItemStore.prototype, 'flush').mockReturnValue(0)
    onTestFinished(() => void vi.restoreAllMocks())
    flusher.send('flush_all\r\n')
    await scenario.cluster.pass(10)
    expect(await other.ask(set('session:1', 'v'))).toBe('STORED\r\n')
    await scenario.cluster.pass(500)
    expect([flusher.text, flush.mock.calls]).toEqual(['', []])
    for (const spy of [isCounting, count, flush]) spy.mockRestore()
    expect(await flusher.reply()).toBe('OK\r\n')
    expect(await hits(scenario, pages)).toBe(0)
  })

  test.each([1, 2])('removes only the evictable items of %d shards', async (shards) => {
    const scenario = await started(shards)
    const { cluster } = scenario
    const library = await clientOf(cluster, 'program')
    const lock = await within(cluster, 5_000, library.lock('job'))
    await store(scenario, sessions)
    for (const to of [leaderOf(scenario), followerOf(scenario), undefined]) {
      await store(scenario, pages)
      const replies = await scenario.connect(to).ask(`flush_all\r\n${set('page:0', 'v')}`, 'D\r\n')
      expect(replies).toBe('OK\r\nSTORED\r\n')
      expect([await hits(scenario, pages), await hits(scenario, [...sessions, 'job'])]).toEqual([
        1, 201,
      ])
    }
    await within(cluster, 5_000, lock.release())
    await within(cluster, 5_000, library.flushAll({ all: true }))
    expect(await hits(scenario, [...sessions, ...pages])).toBe(0)
  })

  test('misses no key that is migrating', async () => {
    const scenario = await started(1, 6)
    const { cluster } = scenario
    await store(scenario, [...sessions, ...pages])
    const isMigrating = () =>
      Boolean(leaderOf(scenario)?.replica?.machine.config.shard?.moves?.gift)
    leaderOf(scenario).server?.admin.reshard(2)
    await cluster.world.runFor(30_000, isMigrating)
    const [first = 0, last = 0] =
      leaderOf(scenario).replica?.machine.config.shard?.moves?.gift?.range ?? []
    expect(pages.some((key) => hashOf(key) >= first && hashOf(key) <= last)).toBe(true)
    expect(await scenario.connect(leaderOf(scenario)).ask('flush_all\r\n')).toBe('OK\r\n')
    expect(await hits(scenario, pages)).toBe(0)
    expect(await reshard(cluster, 2)).toBe('done')
    expect([await hits(scenario, pages), await hits(scenario, sessions)]).toEqual([0, 200])
    expect(leaderOfShard(cluster, 1)?.replica?.machine.config.cacheMode).toBe('on')
  })

  test.each([
    ['at once', 0],
    ['with a delay', 1],
  ])('%s waits for a shard whose eviction settings are outdated', async (_, delayS) => {
    const scenario = await started(2)
    const { cluster } = scenario
    const carts = keys('cart:', 200)
    await store(scenario, [...sessions, ...carts])
    const replica = cluster.leaderOf(1)?.replica as Replica
    const withheld = vi.spyOn(replica.admin, 'adoptEviction').mockReturnValue(false)
    await configure(cluster, 'eviction keep cart:')
    const flusher = scenario.connect(leaderOf(scenario))
    flusher.send(`flush_all ${delayS}\r\n`)
    await cluster.pass(delayS * 2_500 + 300)
    expect(flusher.text).toBe(delayS === 0 ? '' : 'OK\r\n')
    withheld.mockRestore()
    await cluster.pass(2_000)
    expect(flusher.text).toBe('OK\r\n')
    expect([await hits(scenario, sessions), await hits(scenario, carts)]).toEqual([0, 200])
  })

  test('that takes long does not hold up the other clients of a proxy', async () => {
    const scenario = await withShards()
    await store(scenario, keys('page:', 40_000))
    const [flusher, other] = [scenario.connect(), scenario.connect()]
    await other.ask(set('session:1', 'v'))
    for (const host of scenario.cluster.hosts) host.syncDelayMs = [SYNC_MS, SYNC_MS]
    flusher.send('flush_all\r\n')
    await scenario.cluster.pass(10)
    expect(await other.ask(set('session:1', 'v'))).toBe('STORED\r\n')
    expect(flusher.text).toBe('')
    expect(await flusher.reply()).toBe('OK\r\n')
    expect(countOf(scenario)).toBe(1)
  })

  test('that outlasts the request timeout is awaited by the proxy and the library', async () => {
    const scenario = await withShards()
    const { cluster } = scenario
    const library = await clientOf(cluster, 'program')
    const flushes = [
      async () => expect(await scenario.connect().ask('flush_all\r\n')).toBe('OK\r\n'),
      () => within(cluster, 30_000, library.flushAll()),
    ]
    for (const flush of flushes) {
      for (const host of cluster.hosts) host.syncDelayMs = [1, 1]
      await store(scenario, keys('page:', 80_000))
      for (const host of cluster.hosts) host.syncDelayMs = [300, 300]
      const startMs = cluster.world.nowMs
      await flush()
      expect(cluster.world.nowMs - startMs).toBeGreaterThan(5_000)
      expect(countOf(scenario)).toBe(0)
    }
  })

  test('with a delay that keeps failing is repeated with growing pauses', async () => {
    const scenario = await withShards()
    const replica = leaderOf(scenario).replica as Replica
    const completion = vi.spyOn(replica, 'proposeInternal').mockReturnValue(false)
    await scenario.cluster.ask('flush_all 1\r\n')
    await scenario.cluster.pass(10_000)
    expect(completion.mock.calls.length).toBeGreaterThan(2)
    expect(completion.mock.calls.length).toBeLessThan(8)
    completion.mockRestore()
    await scenario.cluster.pass(20_000)
    expect(replica.machine.cache.dueFlushMs).toBeFalsy()
  })

  test('with a delay survives restarts, and keeps its meaning when cache mode ends', async () => {
    const scenario = await started(2)
    const { cluster } = scenario
    await store(scenario, [...sessions, ...pages])
    expect(await cluster.ask('flush_all 20\r\n')).toBe('OK\r\n')
    for (const shard of [0, 1]) await configure(cluster, 'cache-mode off', shard)
    for (const server of cluster.shards[0] ?? []) {
      server.stopCleanly(200)
      await cluster.pass(3_000)
    }
    expect(await hits(scenario, pages)).toBe(pages.length)
    await cluster.pass(13_000)
    expect([await hits(scenario, pages), await hits(scenario, sessions)]).toEqual([0, 200])
    await store(scenario, pages)
    leaderOf(scenario).kill(200)
    await cluster.pass(5_000)
    expect(await hits(scenario, pages)).toBe(pages.length)
  })
})

test('a follower reads a fill that a renewed lease has confirmed ahead of an older fill', async () => {
  const scenario = await started()
  const { cluster } = scenario
  expect(await configure(cluster, 'read-mode lease')).toBe('done lease')
  const leader = leaderOf(scenario)
  const [first, second] = [cluster.connect(leader), cluster.connect(leader)]
  const reader = cluster.connect(followerOf(scenario))
  await cluster.pass(1_000)
  const replica = leader.replica as Replica
  const receive = vi.spyOn(replica, 'receive').mockReturnValue()
  const { host } = leader
  await cluster.world.runFor(2_000, () => !replica.raft.holdsLease(host.monotonicMs, host.wallMs))
  // These replies will renew the lease, but are too old to confirm the first fill.
  const earlier = [...receive.mock.calls]
  for (const each of cluster.hosts) each.syncDelayMs = [400, 400]
  first.send(set('first', 'v'))
  await cluster.pass(5)
  // A durable write ends the hold, so that the two fills are committed separately.
  cluster.connect(leader).send(set('session:other', 'v'))
  await cluster.pass(15)
  second.send(set('second', 'v'))
  await cluster.pass(20)
  const later = receive.mock.calls.slice(earlier.length)
  receive.mockRestore()
  for (const [message] of earlier) replica.receive(message)
  await cluster.world.runFor(300, () => second.replies !== '')
  expect([first.replies, second.replies]).toEqual(['', 'STORED\r\n'])
  for (const [message] of later) replica.receive(message)
  await cluster.world.runFor(300, () => first.replies !== '')
  expect(first.replies).toBe('STORED\r\n')
  reader.send('get second\r\n')
  await cluster.world.runFor(1_000, () => replica.fills.indexOf('first') === 0)
  expect(replica.fills.indexOf('second')).toBeGreaterThan(0)
  reader.send('get second\r\n')
  await cluster.pass(1_500)
  expect(reader.replies).toBe('VALUE second 0 1\r\nv\r\nEND\r\n'.repeat(2))
})
