/** The steps of docs/deployments/shards.md for a shard 0 whose data predates a shrink. */
import { expect, test } from 'vitest'
import type { ClusterAccess } from '../../../src/admin/cluster.ts'
import { findLostShard } from '../../../src/admin/lost-shard.ts'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import { recover } from '../../../src/server/offline/recover.ts'
import { recoverLost } from '../../../src/server/offline/recover-lost.ts'
import {
  BALANCER_CLIENT_PORT,
  CLIENT_PORT,
  DATA,
  type ServerProcess,
} from '../harness/clusters/processes.ts'
import { Keys, leaderOf, reshard, untilFair } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Host } from '../harness/environment/host.ts'

const NULL_LOGGER = { info: () => {}, warn: () => {}, error: () => {} }
const ADDRESS = { cip: '127.0.0.1', cport: CLIENT_PORT, sip: '127.0.0.1', sport: 1 }

async function finished<T>(cluster: SmallCluster, work: Promise<T>): Promise<T> {
  work.catch(() => {})
  await cluster.pass(1_000)
  return work
}

async function recreate(cluster: SmallCluster, shard: number, { host }: ServerProcess) {
  const io = new Host(cluster.world, cluster.network, `operator${shard}`).boot()
  const asked = [{ host: 'lb', port: BALANCER_CLIENT_PORT }]
  const admin = { asked, whom: 'load balancer', io, servers: io } as ClusterAccess
  const lost = await finished(cluster, findLostShard(admin, `${shard}`))
  await finished(cluster, recoverLost(host.boot(), lost, { directory: DATA, address: ADDRESS }))
  host.kill()
}

test.each([
  { before: 2, after: 1, isPlanned: false },
  { before: 2, after: 1, isPlanned: true },
  { before: 3, after: 1, isPlanned: false },
  { before: 3, after: 2, isPlanned: false },
])('shard 0 is recovered from data that predates a shrink: %o', async (each) => {
  const { before, after, isPlanned } = each
  const cluster = new SmallCluster(() => {}, {}, 1, isPlanned ? 1 : before, 2 * before)
  await cluster.pass(5_000)
  expect(await reshard(cluster, before)).toBe('done')
  await untilFair(cluster, before)
  const keys = new Keys(cluster, 60)
  await keys.store()
  const survivor = leaderOf(cluster, 0) as ServerProcess
  const copied = survivor.host.disk.copied(survivor.host.diskOptions, false)
  expect(await reshard(cluster, after)).toBe('done')
  await untilFair(cluster, after)

  const emptied = cluster.servers.filter((server) => server !== survivor && server.shard === 0)
  for (const server of emptied) server.swapDisk(1e8)
  survivor.restoreCopy(copied, 1e8)
  await finished(cluster, recover(survivor.host.boot(), NULL_LOGGER, DATA, true))
  survivor.host.kill()
  survivor.startAfter(0)
  await cluster.pass(5_000)
  // A remaining shard reports the shrink. Without one, the retired shards must be recreated.
  if (after === 1) {
    expect(survivor.server?.admin.reshard(1).why).toContain('is waiting for shard 1')
    for (let shard = 1; shard < before; shard++) {
      const server = emptied[shard - 1] as ServerProcess
      await recreate(cluster, shard, server)
      server.startAfter(0)
    }
  }
  for (const server of emptied) server.startAfter(0)

  expect(await reshard(cluster, after)).toBe('done')
  await untilFair(cluster, after)
  const isInOldData = (key: string) => shardOfKey(key, before) === 0
  expect(await keys.count(isInOldData)).toBe(keys.named(isInOldData).length)
  await keys.store(5)
  expect(await keys.count(() => true, 5)).toBe(60)
})
