/** The size, duration and contents of migration batches. */
import { expect, test } from 'vitest'
import { hashOf } from '../../../src/protocol/key-hash.ts'
import { longTest } from '../../support/long.ts'
import { clusterOf, Keys, leaderOf, reshard } from '../harness/clusters/resharding.ts'
import type { SmallCluster } from '../harness/clusters/small-cluster.ts'

/** Notes of each piece how much it has, and from when to when it is on its way. */
function watchPieces({ world, servers }: SmallCluster) {
  const pieces = new Map<string, { bytes: number; fromMs: number; ms: number }>()
  world.onEvent = () => {
    for (const { replica, shard } of servers) {
      const gift = replica?.raft.role === 'leader' && replica.machine.config.shard?.moves?.gift
      if (!gift) continue
      const known = pieces.get(`${shard} ${gift.id}`)
      if (known) known.ms = world.nowMs - known.fromMs
      else {
        const { items } = replica.machine.itemsAfter(null, 1e6, gift.range)
        const bytes = items.reduce((sum, [, { value }]) => sum + value.length, 0)
        pieces.set(`${shard} ${gift.id}`, { bytes, fromMs: world.nowMs, ms: 0 })
      }
    }
  }
  return {
    pieces,
    most: (what: 'bytes' | 'ms') => Math.max(...[...pieces.values()].map((piece) => piece[what])),
  }
}

test('a delayed flush_all from before resharding applies to keys that have migrated', async () => {
  const cluster = await clusterOf(1, 4, 6_000)
  const keys = new Keys(cluster, 50)
  await keys.store()
  await cluster.ask('flush_all 15\r\n')
  expect(await reshard(cluster, 2)).toBe('done')
  expect(await keys.count()).toBe(50)
  for (const server of cluster.servers) if (server.shard === 0) server.retire()
  await cluster.pass(17_000)
  expect(leaderOf(cluster, 1)?.replica?.machine.items.count).toBe(0)
})

longTest(
  'a delayed flush_all that was postponed too late for one shard spares keys that migrate later',
  async () => {
    const cluster = await clusterOf(2, 4, 6_000)
    await cluster.ask('flush_all 5\r\n')
    for (const server of cluster.servers) if (server.shard === 1) server.kill(6_000)
    for (const server of cluster.servers)
      if (server.shard === 0) cluster.connect(server).send('flush_all 9999\r\n')
    await cluster.pass(20_000)
    const keys = new Keys(cluster, 50)
    await keys.store()
    expect(await reshard(cluster, 1)).toBe('done')
    expect(await keys.count()).toBe(50)
  },
)

longTest('a source shard that is down does not block the batch of another', async () => {
  const cluster = await clusterOf(3, 6, 6_000)
  await new Keys(cluster, 9_000).store()
  const movesIn = (shard: number) => leaderOf(cluster, shard)?.replica?.machine.config.shard?.moves
  leaderOf(cluster, 0)?.server?.admin.reshard(1)
  const isHeard = () => Boolean(leaderOf(cluster, 0)?.server?.shards?.states[1]?.moves?.gift)
  await cluster.world.runUntil(20_000, isHeard)
  for (const server of cluster.servers) if (server.shard === 1) server.retire()
  await cluster.pass(6_000)
  expect(movesIn(2)).toMatchObject({ ranges: [], gift: null })
  expect(await reshard(cluster, 1, 1)).toMatch(
    /% of all keys are left to move, from shard 1 to 0; shard 1 has no leader$/,
  )
})

longTest(
  'a server that leaves its shard does not block its clients to write a keystore file',
  async () => {
    const cluster = await clusterOf(1, 4, 6_000)
    await new Keys(cluster, 50).store()
    const written: string[] = []
    cluster.world.onTrace = (line) => void (/ write \S+keystore/.test(line) && written.push(line))
    expect(await reshard(cluster, 2)).toBe('done')
    expect(written).toEqual([])
  },
)

longTest('a batch is small if large values have adjacent hashes', async () => {
  const cluster = await clusterOf(2, 4, 6_000)
  const close = Array.from({ length: 9_000 }, (_, at) => `k${at}`).filter(
    (key) => hashOf(key) >>> 24 === 200,
  )
  for (const key of close) await cluster.ask(`set ${key} 0 0 200000\r\n${'v'.repeat(200_000)}\r\n`)
  const { most } = watchPieces(cluster)
  expect(await reshard(cluster, 1)).toBe('done')
  expect(most('bytes')).toBeLessThanOrEqual(2 * 2 ** 20)
})

longTest.each([
  [400, 10_000, 8_000],
  [6, 900_000, 18_000],
])(
  'over 1 Mbit/s, none of %i values of %i bytes is unavailable for %i ms',
  async (count, bytes, ms) => {
    const cluster = await clusterOf(2, 4, 6_000)
    await new Keys(cluster, count).store(bytes)
    for (const { name } of cluster.hosts) cluster.network.thinTo.set(name, 125)
    const { most } = watchPieces(cluster)
    expect(await reshard(cluster, 1, 120)).toBe('done')
    expect(most('ms')).toBeLessThan(ms)
  },
)

longTest('with syncs of a second, batches grow to their full size', async () => {
  const cluster = await clusterOf(2, 4, 6_000)
  await new Keys(cluster, 8_000).store()
  for (const host of cluster.hosts) host.syncDelayMs = [800, 1_000]
  const { pieces } = watchPieces(cluster)
  expect(await reshard(cluster, 1, 120)).toBe('done')
  expect(pieces.size).toBeLessThan(14)
})

longTest(
  'under client load, batches are in flight for little more than half of the time',
  async () => {
    const cluster = await clusterOf(2, 4, 6_000)
    await new Keys(cluster, 20_000).store()
    const talks = cluster.servers.map((server) => cluster.connect(server))
    const ask = () => {
      for (const talk of talks) talk.send('get a\r\n')
      cluster.world.after(3, ask)
    }
    ask()
    const { pieces } = watchPieces(cluster)
    expect(await reshard(cluster, 1)).toBe('done')
    const all = [...pieces.values()]
    const spanMs = (all.pop()?.fromMs ?? 0) - (all[0]?.fromMs ?? 0)
    expect(all.reduce((sum, { ms }) => sum + ms, 0) / spanMs).toBeLessThan(0.65)
  },
)

longTest('a full target shard reports that, and accepts the keys once it has space', async () => {
  const cluster = await clusterOf(2, 4, 6_000)
  const keys = new Keys(cluster, 1_000)
  await keys.store(100)
  const admin = leaderOf(cluster, 0)?.server?.admin
  admin?.reshard(1) // the plan still fits
  admin?.setMemoryLimit(110_000)
  expect(await reshard(cluster, 1, 3)).toContain('shard 0 has declined the last batch')
  expect(await keys.count()).toBe(1_000)
  admin?.setMemoryLimit(1e9)
  expect(await reshard(cluster, 1)).toBe('done')
  expect(await keys.count()).toBe(1_000)
})

longTest('the maximum number of shards is halved, and with LONG=1 restored', async () => {
  const cluster = await clusterOf(16, 32, 6_000)
  const keys = new Keys(cluster, 500)
  await keys.store()
  for (const count of process.env.LONG ? [8, 16] : [8]) {
    expect(await reshard(cluster, count, 90)).toBe('done')
    await cluster.pass(5_000)
  }
  expect(await keys.count()).toBe(500)
})
