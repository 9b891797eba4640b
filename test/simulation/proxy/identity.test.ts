/** A client stays with its cluster, and a proxy that knows no cluster yet claims nothing about it. */
import { expect, test } from 'vitest'
import { connect as connectLibrary } from '../../../src/client/client.ts'
import { OPCODE } from '../../../src/protocol/memcached/binary-replies.ts'
import { usersOf } from '../../support/auth/users.ts'
import { replyPackets, requestPacket } from '../../support/protocol/packets.ts'
import { SECOND_BALANCER, startSecondCluster } from '../harness/clients/noisy-neighbours.ts'
import { BALANCER_CLIENT_PORT, type ServerProcess } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { clientOf, within } from '../harness/clusters/with-library.ts'
import { Scenario, set } from '../harness/clusters/with-proxy.ts'
import { ProgramIo } from '../harness/runs/library-run.ts'

const LIST_MECHANISMS = 0x20
const TEMPORARY_FAILURE = 0x86

test('a second cluster is refused with an error that names both, until the first returns', async () => {
  const balancers = ['lb', SECOND_BALANCER].map((host) => ({ host, port: BALANCER_CLIENT_PORT }))
  const { cluster, process, connect } = await new Scenario(undefined, { balancers }).ready()
  const { io } = new ProgramIo(cluster.world, cluster, 'program')
  const library = await within(cluster, 5_000, connectLibrary(balancers, { io }))
  const client = connect()
  await client.ask(set('k', 'old'))
  const first = cluster.leader?.group

  for (const each of [cluster.balancer, ...cluster.servers]) each.kill(20_000)
  const [other] = startSecondCluster(cluster) as [ServerProcess]
  await cluster.pass(5_000)
  expect(await cluster.ask(set('other', 'v'), other)).toBe('STORED\r\n')
  const both = new RegExp(`cluster ${first}, but has found cluster ${other.group}: .*restart`)
  const call = library.set('k', 'new').catch((error: Error) => error)
  const reply = await client.ask(set('k', 'new'))
  expect(reply).toMatch(/^SERVER_ERROR not stored/)
  expect(reply).toMatch(both)
  const error = await within(cluster, 10_000, call)
  expect(error).toMatchObject({ definite: true, message: expect.stringMatching(both) })
  await cluster.pass(5_000) // until the proxy's next probe has failed
  expect(process.proxy?.whyNotReady).toMatch(both)

  await cluster.pass(7_000)
  expect(await client.ask('mg k v\r\n', 'old\r\n')).toBe('VA 3\r\nold\r\n')
  expect(String(await within(cluster, 5_000, library.get('k')))).toBe('old')
  expect(await cluster.ask('mg k v\r\n', other)).toBe('EN\r\n')
})

test('a new cluster ID at the same addresses is followed, as after a restore in place', async () => {
  const { cluster, connect } = await new Scenario().ready()
  const library = await clientOf(cluster, 'program')
  const client = connect()
  await client.ask(set('k', 'old'))
  await within(cluster, 1_000, library.set('l', 'old'))
  const first = cluster.leader?.group

  cluster.balancer.kill(1_000)
  cluster.balancer.forgetDisk()
  for (const server of cluster.servers) server.swapDisk(1_000)
  await cluster.settle()
  expect(cluster.leader?.group).not.toBe(first)
  expect(await client.ask('add k 0 0 3\r\nnew\r\n')).toBe('STORED\r\n')
  await within(cluster, 5_000, library.set('l', 'new'))
  expect(await client.ask('mg l v\r\n', 'new\r\n')).toBe('VA 3\r\nnew\r\n')
})

test('SASL is offered before any server has answered, and a login then fails temporarily', async () => {
  const users = usersOf('users 2', 'app write * secret')
  const cluster = new SmallCluster(({ servers }) => {
    for (const server of servers) server.overrides = { users }
  })
  await cluster.settle()
  for (const server of cluster.servers) server.kill(15_000)
  const { connect } = new Scenario(cluster)
  await cluster.pass(10)
  const requests = [
    requestPacket(LIST_MECHANISMS, {}),
    requestPacket(OPCODE.authenticate, { key: 'PLAIN', value: '\0app\0secret' }),
    requestPacket(OPCODE.quit, {}),
  ].join('')
  const [mechanisms, login] = replyPackets(await connect().ask(requests, null))
  expect(mechanisms).toMatchObject({ status: 0, value: 'PLAIN' })
  expect(login?.status).toBe(TEMPORARY_FAILURE)

  await cluster.pass(8_000)
  const replies = replyPackets(await connect().ask(requests, null))
  expect(replies.map(({ status }) => status)).toEqual([0, 0, 0])
})

test.each([1, 2, 3, 4])(
  'a login that waits for the first server succeeds: seed %d',
  async (seed) => {
    const users = usersOf('users 2', 'app write * secret')
    const prepare = ({ servers }: SmallCluster) => {
      for (const server of servers) server.overrides = { users }
    }
    const cluster = new SmallCluster(prepare, {}, seed)
    await cluster.settle()
    for (const server of cluster.servers) server.kill(8_000)
    const { connect } = new Scenario(cluster)
    await cluster.pass(6_500)
    const login = requestPacket(OPCODE.authenticate, { key: 'PLAIN', value: '\0app\0secret' })
    const replies = replyPackets(await connect().ask(login + requestPacket(OPCODE.quit, {}), null))
    expect(replies.map(({ status }) => status)).toEqual([0, 0])
  },
)
