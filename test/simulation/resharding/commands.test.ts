/** What operators and clients see of a resharding. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import { readerOf } from '../../../src/server/read/reads.ts'
import { Destinations } from '../../../src/server/shards/routing/destinations.ts'
import type { ShardRouter } from '../../../src/server/shards/shards.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { clusterOf, Keys, leaderOf, reshard } from '../harness/clusters/resharding.ts'
import { clientOf, within } from '../harness/clusters/with-library.ts'

test('a request that names its plan undoes neither a cancel nor a later plan', async () => {
  const cluster = await clusterOf(1, 4)
  const ask = async (words: string) => {
    await cluster.pass(100)
    return cluster.ask(`shard-count ${words}\r\n`, leaderOf(cluster, 0), 'end\r\n')
  }
  expect(await ask('2 0')).toMatch(/^waiting .*\r\nplan 1 4\r\nend\r\n$/)
  const [, stop] = /plan (\d+)/.exec(await ask('stop 0')) ?? []
  expect(await ask('2 1')).toMatch(/^refused resharding was cancelled/)
  expect(await ask('2')).toBe('waiting the resharding plan is being committed\r\nend\r\n')
  expect(await ask(`stop ${stop}`)).toMatch(/^refused another command has requested 2 shard/)
})

test('key lists and barriers wait at the servers of a shard that ends', async () => {
  const cluster = await clusterOf(2, 4)
  await new Keys(cluster, 20).store()
  const results = new Set<string | number | null>()
  const repeat = (request: (done: (result: string | number | null) => void) => void) => {
    request((result) => {
      results.add(result)
      cluster.world.after(250, () => repeat(request))
    })
  }
  for (const { server } of cluster.shards[1] ?? []) {
    const what = { after: null, looksMax: 100, isLocal: false }
    repeat((done) => server?.gateway.barrier(readerOf(done)))
    repeat((done) =>
      server?.gateway.lists.ofAllShards?.(what, (part) =>
        done(typeof part === 'string' ? part : part.items.length),
      ),
    )
  }
  // This server stays behind without a quorum, because it cannot join another shard yet.
  cluster.network.cuts.add(`lb>${cluster.shards[1]?.[0]?.host.name}`)
  await cluster.pass(4_000)
  expect(await reshard(cluster, 1)).toBe('done')
  await cluster.pass(5_500)
  cluster.network.cuts.clear()
  await cluster.pass(5_000)
  expect(cluster.servers.map(({ shard }) => shard)).toEqual([0, 0, 0, 0])
  expect(results).toEqual(new Set([null, 20]))
})

test('a write whose reply is lost while its shard ends learns its outcome', async () => {
  const cluster = await clusterOf(2, 4)
  const key = ['a', 'b', 'c', 'd'].find((each) => shardOfKey(each, 2) === 1) as string
  const client = await clientOf(cluster, 'program')
  await within(cluster, 2_000, client.set(key, '0'))
  const { host } = leaderOf(cluster, 1) as ServerProcess
  cluster.network.cuts.add(`${host.name}>program`)
  const increment = client.incr(key).catch((error: Error) => error.message)
  await cluster.pass(50)
  expect(await reshard(cluster, 1)).toBe('done')
  expect(await within(cluster, 5_000, increment)).toBe(1n)
})

test('a server of a retired shard leaves only after its requests to other shards', async () => {
  const cluster = await clusterOf(2, 4)
  const leaving = cluster.servers.find(({ shard }) => shard === 1) as ServerProcess
  const talk = cluster.connect(leaving)
  expect(await reshard(cluster, 1)).toBe('done')
  const { host } = leaderOf(cluster, 0) as ServerProcess
  const { gateway } = leaving.server ?? {}
  // Send just before it starts to drain, while the remaining shard has no quorum.
  await cluster.pass(1_700)
  host.pause()
  talk.send('set k 0 0 1\r\nv\r\nget k\r\n')
  await cluster.world.runFor(500, () => gateway?.isHolding === true)
  expect(gateway?.isHolding).toBe(true)
  await cluster.pass(1_100)
  host.resume()
  await cluster.pass(3_000)
  expect(talk.replies).toBe('STORED\r\nVALUE k 0 1\r\nv\r\nEND\r\n')
  expect(leaving.shard).toBe(0)
})

test('a shrink that cannot fit is refused with the numbers, unless the items are evictable', async () => {
  const cluster = await clusterOf(2, 4)
  const keys = new Keys(cluster, 300)
  await keys.store(1_000)
  for (const { server } of cluster.servers) server?.admin.setMemoryLimit(250 * 1_024)
  await cluster.pass(3_500)
  expect(await reshard(cluster, 1, 0.3)).toMatch(
    /^shard 0 would hold about 3\d\d KiB that cannot be evicted \(1\d\d KiB now\), and the most that its memory limit and disk allow is 250 KiB/,
  )
  expect(leaderOf(cluster, 0)?.replica?.raft.config.shard?.moves?.plan).toBeFalsy()
  leaderOf(cluster, 0)?.replica?.admin.changeEviction({ evict: ['key'] })
  expect(await reshard(cluster, 1, 10)).toBe('done')
  expect(await keys.count()).toBeGreaterThan(150)
})

test('repeated memory checks of a shard without a leader ask each of its servers once', async () => {
  const cluster = await clusterOf(2, 6)
  const names = (cluster.shards[0] ?? []).map(({ host }) => host.name)
  for (const from of names) for (const to of names) cluster.network.cuts.add(`${from}>${to}`)
  await cluster.pass(8_000)
  const router = leaderOf(cluster, 1)?.server?.gateway.shards
  const { gossip } = router as ShardRouter
  const askState = vi.spyOn(gossip, 'askState')
  // During a migration, every reply causes another check.
  for (let count = 0; count < 100; count++) expect(gossip.memoryOf(0).isRecent).toBe(false)
  expect(askState).toHaveBeenCalledTimes(1)
})

test('a server on a slow link does not rejoin its retired shard', async () => {
  const cluster = await clusterOf(2, 4)
  const slow = cluster.servers.filter(({ shard }) => shard === 1)
  for (const { host } of slow) cluster.network.slowTo.set(host.name, 300)
  expect(await reshard(cluster, 1)).toBe('done')
  const ids = new Set<string>()
  for (let ms = 0; ms < 6_000; ms += 50) {
    for (const { server } of slow) if (server) server.httpPort = 0 // registers again
    await cluster.pass(50)
    for (const { id, shard, server } of slow) if (server?.group && shard === 1) ids.add(`${id}`)
  }
  expect(ids.size).toBe(2)
  expect(cluster.servers.map(({ shard }) => shard)).toEqual([0, 0, 0, 0])
})

test('a server that still forwards the requests for its shard answers them as the leader', async () => {
  const cluster = await clusterOf(2, 4)
  const { world } = cluster
  const joiner = cluster.servers.find(({ shard }) => shard === 1) as ServerProcess
  const talks = [cluster.connect(joiner), cluster.connect(joiner)]
  expect(await reshard(cluster, 1)).toBe('done')
  // As if its reads were too slow to count as caught up.
  const probe = vi.spyOn(Destinations.prototype, 'probe').mockImplementation(() => {})
  onTestFinished(() => probe.mockRestore())
  const isVoter = () =>
    joiner.shard === 0 &&
    joiner.replica?.raft.config.members.some(({ id, voter }) => id === joiner.id && voter) === true
  await world.runFor(15_000, isVoter)
  expect(joiner.server?.gateway.localView.itemsFor('k')).toBeNull()
  leaderOf(cluster, 0)?.kill(1e8)
  talks[0]?.send('set k 0 0 1\r\nv\r\n')
  talks[1]?.send('get other\r\n')
  await cluster.pass(5)
  joiner.replica?.admin.campaign()
  await cluster.pass(2_500)
  expect(leaderOf(cluster, 0)).toBe(joiner)
  expect(talks.map(({ replies }) => replies)).toEqual(['STORED\r\n', 'END\r\n'])
})
