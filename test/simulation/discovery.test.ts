/** `config get cluster` at the servers of a simulated cluster, byte for byte. */
import { expect, test } from 'vitest'
import { OPCODE } from '../../src/protocol/memcached/binary-replies.ts'
import { MemberList } from '../../src/server/service/member-list.ts'
import { replyPackets, requestPacket } from '../support/protocol/packets.ts'
import { CLIENT_PORT, type ServerProcess } from './cluster.ts'
import { SmallCluster } from './small-cluster.ts'

const listOf = (servers: readonly ServerProcess[]) =>
  servers.map(({ host: { name } }) => `${name}|${name}|${CLIENT_PORT}`).join(' ')

/** Checks the exact reply. @returns its version. */
async function expectMembers(
  cluster: SmallCluster,
  asked: ServerProcess,
  members: readonly ServerProcess[],
  ending = '\r\n',
): Promise<number> {
  const reply = await cluster.ask(`config get cluster${ending}`, asked, 'END\r\n')
  const version = Number(reply.split('\n')[1])
  const value = `${version}\n${listOf(members)}\n`
  expect(reply).toBe(`CONFIG cluster 0 ${value.length}\r\n${value}\r\nEND\r\n`)
  return version
}

test('every server lists the members of all shards, in both protocols', async () => {
  const cluster = new SmallCluster(undefined, {}, 1, 2)
  await cluster.settle()
  await cluster.pass(2_000)
  const poll = async (ending: string) => {
    const versions: number[] = []
    for (const server of cluster.servers) {
      versions.push(await expectMembers(cluster, server, cluster.servers, ending))
    }
    return versions
  }
  const before = await poll('\r\n')
  await cluster.pass(5_000)
  expect(Math.min(...(await poll('\n')))).toBeGreaterThan(Math.max(...before))
  const talk = cluster.connect(cluster.servers[0] as ServerProcess)
  talk.send(requestPacket(OPCODE.getConfig, { key: 'cluster' }))
  await cluster.pass(100)
  const value = expect.stringMatching(`^\\d+\n${listOf(cluster.servers).replaceAll('|', '\\|')}\n$`)
  expect(replyPackets(talk.replies)).toMatchObject([{ opcode: 0x60, status: 0, value }])
})

test('a client that polls any server follows a change of members', async () => {
  const cluster = new SmallCluster(undefined, { evictAfterMs: 3_000 }, 1, 1, 4)
  await cluster.settle()
  await cluster.pass(1_000)
  const gone = cluster.servers.find((server) => server !== cluster.leader) as ServerProcess
  const others = cluster.servers.filter((server) => server !== gone)
  const before = await expectMembers(cluster, gone, cluster.servers)
  gone.kill(60_000)
  await cluster.pass(8_000)
  for (const server of others) {
    expect(await expectMembers(cluster, server, others)).toBeGreaterThan(before)
  }
})

test('a server that has no cluster replies with an error', async () => {
  const cluster = new SmallCluster(undefined, {}, 1, 1, 1)
  await cluster.pass(500)
  expect(await cluster.ask('config get cluster\r\n')).toMatch(/^SERVER_ERROR .+\r\n$/)
})

test('the version rises with a change within a second, and when the clock steps back', () => {
  const member = (id: string, cip: string) => ({ id, cip, cport: 7001, sip: cip, sport: 6001 })
  const [a, b] = [member('a', '10.0.0.1'), member('b', '0.0.0.0')]
  const list = new MemberList()
  expect(list.report([a], 50_000).version).toBe(50)
  expect(list.report([a, member('c', a.cip)], 50_100).version).toBe(50)
  expect(list.report([a, b], 50_200, '10.0.0.2')).toEqual({
    version: 51,
    nodes: ['10.0.0.2', '10.0.0.1'].map((host) => ({ host, ip: host, port: 7001 })),
  })
  expect(list.report([b], 10_000).version).toBe(52)
  // A restored cluster has no state from before.
  expect(new MemberList().report([a], 60_000).version).toBe(60)
})
