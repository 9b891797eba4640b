/** Key listings and backups during resharding. */
import { expect, test } from 'vitest'
import { restoreBackup } from '../../../src/server/offline/restore-backup.ts'
import { dumpReply } from '../../../src/server/service/dump-reply.ts'
import { takeBackup } from '../../../src/transfer/backup/take.ts'
import { BALANCER_CLIENT_PORT, CLIENT_PORT } from '../harness/clusters/processes.ts'
import { Keys, leaderOf, reshard } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { within } from '../harness/clusters/with-library.ts'
import { ProgramIo } from '../harness/runs/library-run.ts'

async function clusterWith(keyCount: number): Promise<SmallCluster> {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 4)
  await cluster.pass(6_000)
  await new Keys(cluster, keyCount).store()
  return cluster
}

test('a list that began with one shard continues with two', async () => {
  const cluster = await clusterWith(600)
  const { gateway } = leaderOf(cluster, 0)?.server ?? {}
  const reply = gateway && dumpReply('mgdump', 'all', gateway.lists)
  if (typeof reply !== 'object') throw new Error('there is no list')
  let list = ''
  const readPart = async () => {
    await within(cluster, 3_000, new Promise<void>((done) => (reply.prepare ?? call)(done)))
    const { value, done } = reply.next()
    list += value
    return !done
  }
  await readPart()
  expect(await reshard(cluster, 2)).toBe('done')
  while (await readPart());
  expect(list.match(/^mg /gm)?.length).toBe(600)
})

function call(done: () => void): void {
  done()
}

test('a backup does not need an empty shard, and is restored as a complete backup', async () => {
  const cluster = await clusterWith(100)
  const { world, servers } = cluster
  leaderOf(cluster, 0)?.server?.admin.reshard(2)
  const founder = () => servers.find(({ replica, shard }) => replica && shard === 1)
  await world.runFor(10_000, () => founder()?.replica?.raft.role === 'leader')
  await cluster.pass(50)
  leaderOf(cluster, 0)?.server?.admin.reshard(null)
  for (const server of servers) if (server.shard === 1) server.retire()
  const { io } = new ProgramIo(world, cluster, 'operator')
  await within(cluster, 1_000, io.disk.makeDirectory('backups'))
  const asked = [{ host: 'lb', port: BALANCER_CLIENT_PORT }]
  const backup = takeBackup({ io, servers: io, asked, whom: 'load balancer' }, 'backups/all')
  expect((await within(cluster, 10_000, backup)).itemCount).toBe(100)
  const address = { cip: 'new', cport: CLIENT_PORT, sip: 'new', sport: 6001 }
  const restoring = restoreBackup(io, 'backups/all', [{ directory: 'restored', address }])
  expect(await within(cluster, 10_000, restoring)).toMatchObject({ part: null })
})
