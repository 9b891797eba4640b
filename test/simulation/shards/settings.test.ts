/** Cluster settings apply to a server while it changes shards. */
import { expect } from 'vitest'
import { longTest } from '../../support/long.ts'
import { leaderOf, reshard } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'

longTest('a server that changes shards accepts large values throughout', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 4)
  const bytes = 2 * 1024 * 1024
  await cluster.pass(4_000)
  leaderOf(cluster, 0)?.server?.admin.run({
    kind: 'setting',
    name: 'item-size',
    word: String(bytes),
  })
  await cluster.pass(1_000)
  const seen = new Set<number | undefined>()
  const look = () => {
    for (const { server } of cluster.servers) seen.add(server?.gateway.itemSizeMax)
  }
  expect(await reshard(cluster, 2, 20, look)).toBe('done')
  expect([...seen]).toEqual([bytes])
})
