/** An operator assigns a server to a shard. */
import { expect, test } from 'vitest'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import { longTest } from '../../support/long.ts'
import { holdBack } from '../harness/clusters/hold-back.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { leaderOf } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'

/** Asks for a follower of shard 0 to join shard 1, as long as the answer is to wait. */
async function moveOne(cluster: SmallCluster): Promise<string> {
  const leader = leaderOf(cluster, 0)
  const { id } = cluster.servers.find((server) => server.shard === 0 && server !== leader) ?? {}
  let answer = 'waiting'
  for (let tries = 0; tries < 20 && answer.startsWith('waiting'); tries++) {
    answer = leader?.server?.admin.run({ kind: 'moveServer', server: id ?? '', shard: 1 }) ?? ''
    await cluster.pass(100)
  }
  return answer
}

longTest(
  'rebalancing does not replace a manually moved server, and a shard keeps two',
  async () => {
    const cluster = await new SmallCluster(() => {}, {}, 1, 2).ready(1_000)
    expect(await moveOne(cluster)).toMatch(/^done/)
    await cluster.pass(13_000)
    expect(cluster.shards.map(({ length }) => length)).toEqual([2, 4])
    expect(await moveOne(cluster)).toMatch(/^refused shard 0 needs 2 servers/)
  },
)

test('a reassigned server forwards reads while it is seconds behind', async () => {
  const cluster = await new SmallCluster(
    () => {},
    { segmentBytes: 1e9, requestTimeoutMs: 20_000 },
    1,
    2,
  ).ready(1_000)
  const [long, short] = [...'abcdefgh'].filter((key) => shardOfKey(key, 2) === 1)
  const writer = cluster.connect(leaderOf(cluster, 1) as ServerProcess)
  const write = () => writer.send(`set ${long} 0 0 20000\r\n${'x'.repeat(20_000)}\r\n`)
  for (let count = 0; count < 30; count++) write()
  const leader = leaderOf(cluster, 0)
  const moved = cluster.shards[0]?.find((server) => server !== leader) as ServerProcess
  const reader = cluster.connect(moved)
  expect(await moveOne(cluster)).toMatch(/^done/)
  // A thin link keeps it behind until it has joined, and a slow disk from then on.
  cluster.network.thinTo.set(moved.host.name, 200)
  await cluster.pass(2_000)
  holdBack(moved, 1_500)
  cluster.network.thinTo.clear()
  for (let count = 0; count < 100; count++) {
    write()
    reader.send(`get ${short}\r\n`)
    await cluster.pass(100)
  }
  const applied = (server?: ServerProcess) => server?.replica?.machine.appliedIndex ?? 0
  expect(applied(leaderOf(cluster, 1)) - applied(moved)).toBeGreaterThan(10)
  expect(reader.replies.split('END').length).toBeGreaterThan(95)
})
