/** No request sees an item that expired while servers were paused. */
import { expect, test } from 'vitest'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

const PAUSE_MS = 7_000
const SET = 'set token 0 2 1\r\n1\r\n'

async function startStandalone(): Promise<SmallCluster> {
  const cluster = SmallCluster.standalone({ evicts: false, keep: [] })
  await cluster.world.runUntil(5_000, () => cluster.leader !== null)
  return cluster
}

/** Stores the token, suspends all servers, and sends the request just before they resume. */
async function askAfterSuspend(cluster: SmallCluster, server: ServerProcess, request: string) {
  const client = cluster.connect(server)
  expect(await cluster.ask(SET, server)).toBe('STORED\r\n')
  await cluster.pass(200)
  for (const host of cluster.hosts) host.suspend()
  await cluster.pass(PAUSE_MS)
  client.send(request)
  await cluster.pass(20)
  for (const host of cluster.hosts) host.resume()
  await cluster.pass(1_500)
  return client.replies
}

const REQUESTS = [
  ['get token\r\n', 'END\r\n'],
  ['mg token v\r\n', 'EN\r\n'],
  ['get-local token\r\n', 'END\r\n'],
  ['lru_crawler metadump all\r\n', 'OK\r\nEND\r\n'],
  ['stats cachedump 1 0\r\n', 'END\r\n'],
  ['gat 100 token\r\n', 'END\r\n'],
  [
    'get token\r\nget other\r\nset other 0 0 1\r\nx\r\ndelete other\r\n',
    'END\r\nEND\r\nSTORED\r\nDELETED\r\n',
  ],
  ['touch token 100\r\n', 'NOT_FOUND\r\n'],
  ['incr token 1\r\n', 'NOT_FOUND\r\n'],
  ['add token 0 0 1\r\nx\r\n', 'STORED\r\n'],
] as const

test.each(REQUESTS)('a standalone server answers %j without the item', async (request, reply) => {
  const cluster = await startStandalone()
  expect(await askAfterSuspend(cluster, cluster.leader as ServerProcess, request)).toBe(reply)
})

test('a lifetime that is set right after a pause counts from its end', async () => {
  const cluster = await startStandalone()
  const server = cluster.leader as ServerProcess
  await askAfterSuspend(cluster, server, 'set fresh 0 5 1\r\nx\r\n')
  expect(await cluster.ask('mg fresh\r\n', server)).toBe('HD\r\n')
})

test.each(['quorum', 'lease'])('no server of a cluster with %s reads returns it', async (mode) => {
  const cluster = new SmallCluster()
  await cluster.settle()
  await cluster.ask(`read-mode ${mode}\r\n`, cluster.leader as ServerProcess)
  await cluster.pass(1_000)
  for (const server of cluster.servers) {
    expect(await askAfterSuspend(cluster, server, 'get token\r\n')).toBe('END\r\n')
  }
})

test('entries that waited during the pause of the followers do not set log time back', async () => {
  const cluster = new SmallCluster()
  await cluster.settle()
  const leader = cluster.leader as ServerProcess
  const followers = cluster.servers.filter((server) => server !== leader)
  expect(await cluster.ask(SET, leader)).toBe('STORED\r\n')
  for (const { host } of followers) host.pause()
  cluster.connect(leader).send('set other 0 0 1\r\nx\r\n')
  await cluster.pass(PAUSE_MS)
  for (const { host } of followers) host.resume()
  expect(await cluster.ask('get token\r\n', followers[0])).toBe('END\r\n')
})
