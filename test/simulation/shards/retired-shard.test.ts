/** A client with an outdated shard map writes to a shard that has retired. */
import { expect, test } from 'vitest'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { leaderOf } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { clientOf, within } from '../harness/clusters/with-library.ts'

test('the write succeeds although that shard has lost its quorum', async () => {
  const cluster = await new SmallCluster(() => {}, {}, 1, 2).ready(3_000)
  const client = await clientOf(cluster, 'program')
  const key = [...'abcdefgh'].find((each) => shardOfKey(each, 2) === 1) as string
  await within(cluster, 5_000, client.set(key, 'old'))
  const [retiring, remaining] = [1, 0].map((shard) => leaderOf(cluster, shard)) as ServerProcess[]
  const followers = cluster.shards[1]?.filter((server) => server !== retiring) ?? []
  const hasRetired = () => retiring?.replica?.machine.config.shard?.moves?.ranges.length === 0
  remaining?.server?.admin.reshard(1)
  await cluster.world.runFor(30_000, () => {
    const moves = retiring?.replica?.machine.config.shard?.moves
    return hasRetired() && !moves?.gift
  })
  for (const follower of followers) follower.kill(1e8)
  await cluster.pass(300)
  await within(cluster, 6_000, client.set(key, 'new'))
  expect(await cluster.ask(`mg ${key} v\r\n`, remaining, 'new\r\n')).toBe('VA 3\r\nnew\r\n')
})
