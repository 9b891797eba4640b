/** `config get cluster` at the servers of a simulated cluster, byte for byte. */
import { expect, test } from 'vitest'
import type { Io } from '../../src/io/io.ts'
import { OPCODE } from '../../src/protocol/memcached/binary-replies.ts'
import { MemberList } from '../../src/server/service/member-list.ts'
import { replyPackets, requestPacket } from '../support/protocol/packets.ts'
import { CLIENT_PORT, type ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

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
  const cluster = await new SmallCluster(undefined, {}, 1, 2).ready(2_000)
  const poll = async (ending: string) => {
    const versions: number[] = []
    for (const server of cluster.servers) {
      versions.push(await expectMembers(cluster, server, cluster.servers, ending))
    }
    return versions
  }
  const before = await poll('\r\n')
  await cluster.pass(5_000)
  expect(new Set([...before, ...(await poll('\n'))]).size).toBe(1)
  const talk = cluster.connect(cluster.servers[0] as ServerProcess)
  talk.send(requestPacket(OPCODE.getConfig, { key: 'cluster' }))
  await cluster.pass(100)
  const value = expect.stringMatching(`^\\d+\n${listOf(cluster.servers).replaceAll('|', '\\|')}\n$`)
  expect(replyPackets(talk.replies)).toMatchObject([{ opcode: 0x60, status: 0, value }])
})

test('a client that polls any server follows a change of members', async () => {
  const cluster = await new SmallCluster(undefined, { evictAfterMs: 3_000 }, 1, 1, 4).ready(1_000)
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

const member = (id: string, cip: string) => ({ id, cip, cport: 7001, sip: cip, sport: 6001 })
const REMOTE = { localHost: '10.0.0.1', isLocal: false }

/** @param names The addresses of names. Any other host is an IP address. */
function listWith(names: Record<string, string[]> = {}): MemberList {
  const findAddresses: Io['network']['findAddresses'] = (host, onFound) => {
    const found = (names[host] ?? [host]).map((address) => ({ address, family: 4 }))
    onFound(null, found)
  }
  const timers = { after: () => ({ cancel: () => {} }) }
  return new MemberList({ network: { findAddresses }, timers } as unknown as Io)
}

test('the version rises only with a change, also within a second and when the clock steps back', async () => {
  const names = { b: ['10.0.0.2'] }
  const [a, b] = [member('a', '10.0.0.1'), member('b', 'b')]
  const list = listWith(names)
  const versionOf = async (members: (typeof a)[], unixMs: number, loggedVersion = 0) =>
    (await list.report({ members, self: 'a', loggedVersion, unixMs }, REMOTE)).version
  expect(await versionOf([a], 50_000)).toBe(50)
  expect(await versionOf([a, member('c', a.cip)], 59_000)).toBe(50)
  expect(await versionOf([a, b], 50_200)).toBe(51)
  expect(await versionOf([b], 10_000)).toBe(52)
  expect(await versionOf([a, b], 70_000, 60)).toBe(60)
  names.b = ['10.0.0.3']
  expect(await versionOf([a, b], 80_000, 60)).toBe(80)
  expect(await versionOf([a, b], 90_000, 60)).toBe(80)
})

test.each([
  ['own', 'both', 'both|10.0.0.2 own|10.0.0.1'],
  ['own', 'unknown', 'own|10.0.0.1'],
  ['unknown', '0.0.0.0', '10.0.0.1|10.0.0.1 unknown|10.0.0.1'],
  ['127.0.0.1', '10.0.0.2', '10.0.0.2|10.0.0.2 10.0.0.1|10.0.0.1'],
  ['10.0.0.1', '127.0.0.1', '10.0.0.1|10.0.0.1'],
])('a remote client of %s, whose peer is %s, is given %s', async (own, peer, listed) => {
  const list = listWith({ own: ['127.0.1.1'], both: ['0:1::2', '10.0.0.2'], unknown: [] })
  const members = [member('a', own), member('b', peer)]
  const { nodes } = await list.report({ members, self: 'a', loggedVersion: 1, unixMs: 0 }, REMOTE)
  expect(nodes.map(({ host, ip }) => `${host}|${ip}`).join(' ')).toBe(listed)
})
