/** Somebody decides by hand which shard a server belongs to. */
import { expect, test } from 'vitest'
import { SmallCluster } from '../small-cluster.ts'
import { leaderOf } from './dividing.ts'

/** Asks for a follower of shard 0 to join shard 1, as long as the answer is to wait. */
async function moveOne(cluster: SmallCluster): Promise<string> {
  const leader = leaderOf(cluster, 0)
  const { id } = cluster.servers.find((server) => server.shard === 0 && server !== leader) ?? {}
  let answer = 'waiting'
  for (let tries = 0; tries < 20 && answer.startsWith('waiting'); tries++) {
    answer = leader?.server?.gateway.moveServer(id ?? '', 1) ?? ''
    await cluster.pass(100)
  }
  return answer
}

test.runIf(process.env.LONG)(
  'no server is sent back for one that was moved, and a shard keeps two',
  async () => {
    const cluster = new SmallCluster(() => {}, {}, 1, 2)
    await cluster.settle()
    await cluster.pass(1_000)
    expect(await moveOne(cluster)).toMatch(/^done/)
    await cluster.pass(13_000)
    expect(cluster.shards.map(({ length }) => length)).toEqual([2, 4])
    expect(await moveOne(cluster)).toMatch(/^refused shard 0 needs 2 servers/)
  },
)
