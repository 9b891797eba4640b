/** A growth that is cancelled, or cannot succeed, leaves the cluster as it was. */
import { expect, test } from 'vitest'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { Keys, leaderOf, reshard, sizesOf, untilFair } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'

async function started(serverCount: number, diskReserveBytes = 0) {
  const limits = { memoryBytes: Number.POSITIVE_INFINITY, diskReserveBytes }
  const cluster = new SmallCluster(() => {}, { limits }, 1, 1, serverCount)
  await cluster.settle()
  await untilFair(cluster, 1)
  const keys = new Keys(cluster, 300)
  await keys.store(1_000)
  const leader = leaderOf(cluster, 0) as ServerProcess
  const request = (count: number | null, plan = 0) => leader.server?.admin.reshard(count, plan)
  return { cluster, keys, leader, request }
}

async function expectUnsharded(cluster: SmallCluster, keys: Keys): Promise<void> {
  await cluster.pass(3_000)
  await untilFair(cluster, 1)
  expect(leaderOf(cluster, 0)?.replica?.machine.config.shard?.count).toBe(1)
  expect(await keys.count()).toBe(300)
  await keys.store(1_000)
}

test.each([
  ['before any server has moved', () => true],
  ['after a server has moved', (cluster: SmallCluster) => sizesOf(cluster, 2)[1] === 1],
])('a growth that is cancelled %s leaves all servers with the keys', async (_, isDue) => {
  const { cluster, keys, request } = await started(4)
  request(2)
  await cluster.pass(20)
  await cluster.world.runFor(20_000, () => isDue(cluster))
  for (let tries = 0; tries < 1_000 && !request(null)?.isDone; tries++) await cluster.pass(5)
  await expectUnsharded(cluster, keys)
  expect(await reshard(cluster, 2)).toBe('done')
  expect(await keys.count()).toBe(300)
})

const SHORTAGES = {
  memory: ({ server }: ServerProcess) => server?.admin.setMemoryLimit(100_000),
  'disk space': ({ host }: ServerProcess) => {
    host.disk.diskBytes = 400_000
  },
}

test.each(Object.entries(SHORTAGES))(
  'a growth into servers with too little %s is cancelled before a key moves',
  async (what, shrink) => {
    const { cluster, keys, request } = await started(4, 20_000)
    let result = request(2)
    const plan = result?.number
    const small = new Set<ServerProcess>()
    for (let ms = 0; ms < 30_000 && !result?.isRefused && !result?.isDone; ms++) {
      for (const each of cluster.servers.filter(({ shard }) => shard === 1)) {
        if (!small.has(each)) shrink(each)
        small.add(each)
      }
      await cluster.pass(1)
      if (ms % 100 === 0) result = request(2, plan)
    }
    expect(result?.why).toMatch(/^resharding was cancelled: shard 1 would hold about/)
    if (what === 'disk space') for (const { host } of small) host.disk.diskBytes = 1e9
    await expectUnsharded(cluster, keys)
  },
)

test('a shard that will not hold its part stops importing while it has room', async () => {
  const { cluster, keys, request } = await started(4)
  await keys.store(5_000)
  request(2)
  const imported = () => leaderOf(cluster, 1)?.replica?.machine.items.bytes ?? 0
  await cluster.world.runFor(30_000, () => imported() > 0)
  const limit = (bytes: number) => {
    for (const { server, shard } of cluster.servers) {
      if (shard === 1) server?.admin.setMemoryLimit(bytes)
    }
  }
  limit(600_000)
  await cluster.pass(12_000)
  expect(request(2)?.why).toContain('shard 1 has declined the last batch')
  expect(imported()).toBeLessThan(150_000)
  limit(Number.POSITIVE_INFINITY)
  expect(await reshard(cluster, 2)).toBe('done')
})
