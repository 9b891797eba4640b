/** The addresses that the library and the commands take from a status reply. */
import { expect, test } from 'vitest'
import { fetchRoutedStatus, fetchStatus } from '../../../src/admin/fetch-status.ts'
import { Directory } from '../../../src/client/cluster/directory.ts'
import { type Address, addressText } from '../../../src/io/io.ts'
import { member, status } from '../../support/bin/sightings.ts'
import { type Answer, FakeCluster } from '../../support/client/fake-cluster.ts'

/** @param server The sender's ID. Its members are `a` at port 7001 and `b` at port 7002. */
function answerOf(server: string | undefined, cip: string, sip = '127.0.0.1'): Answer {
  const members = ['a', 'b'].map((id, at) => ({ ...member(1), id, cip, cport: 7001 + at, sip }))
  return () => `${JSON.stringify({ ...status(), leader: 'b', members, server })}\r\nend\r\n`
}

/** @returns the members' addresses, on which the library and the commands must agree. */
async function addressesFrom(cluster: FakeCluster, asked: Address): Promise<string> {
  const { io } = cluster
  const addresses = [{ host: 'down', port: 1 }, asked]
  const shown = await cluster.run(fetchStatus(io, addresses))
  expect(shown.members.map(({ cport }) => cport)).toEqual([7001, 7002])
  const { members } = await cluster.run(fetchRoutedStatus(io, addresses, 'load balancer'))
  const { signal } = new AbortController()
  const directory = new Directory(io, io, [asked], [])
  const { servers } = await cluster.run(directory.refresh({ index: 0, count: 1 }, signal))
  expect(servers).toEqual(members.map(({ cip, cport }) => ({ host: cip, port: cport })))
  return servers.map(addressText).join(' ')
}

test.each([
  ['10.0.0.5', '127.0.0.1', '127.0.0.1', '10.0.0.5'],
  ['10.0.0.5', 'localhost', '::1', '10.0.0.5'],
  ['10.0.0.5', '0.0.0.0', '127.0.0.1', '10.0.0.5'],
  ['10.0.0.5', '127.0.0.1', '10.0.0.6', '10.0.0.6'],
  ['10.0.0.5', '10.0.0.7', '10.0.0.6', '10.0.0.7'],
  ['localhost', '127.0.0.1', '127.0.0.1', '127.0.0.1'],
])(
  'a load balancer at %s reports %s with peer address %s: %s is used',
  async (host, cip, sip, used) => {
    const cluster = new FakeCluster()
    cluster.node(5002, answerOf(undefined, cip, sip))
    expect(await addressesFrom(cluster, { host, port: 5002 })).toBe(`${used}:7001 ${used}:7002`)
  },
)

test.each([
  ['the same server', '127.0.0.1', 'a', '127.0.0.1:7001 127.0.0.1:7002'],
  ['another server', '127.0.0.1', 'x', '127.0.0.1:9000 127.0.0.1:9000'],
  ['another server', '10.0.0.7', 'x', '127.0.0.1:9000 127.0.0.1:9000'],
  ['no server', '0.0.0.0', null, '127.0.0.1:9000 127.0.0.1:9000'],
  ['no server', '10.0.0.7', null, '127.0.0.1:9000 10.0.0.7:7002'],
])('a server is asked through another port, and %s is at %s', async (_, cip, found, used) => {
  const cluster = new FakeCluster()
  cluster.node(9000, answerOf('a', cip))
  if (found) cluster.node(7001, answerOf(found, cip))
  expect(await addressesFrom(cluster, { host: '127.0.0.1', port: 9000 })).toBe(used)
})
