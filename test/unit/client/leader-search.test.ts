/** How a client finds the successor of a silent leader, and which replies it distrusts. */
import { expect, test } from 'vitest'
import type { Cluster } from '../../../src/client/api.ts'
import { KEY_MOVED_ERROR } from '../../../src/protocol/commands/migration-lines.ts'
import { SESSION_OVER } from '../../../src/protocol/commands/session-lines.ts'
import { FakeCluster, type FakeConnection, watch } from '../../support/client/fake-cluster.ts'
import { serving } from './scripted-status.ts'

const PORTS = [11, 12, 13]
const ledBy = (leader: number | null) => ({ ports: PORTS, leader })
const counted = () => '1\r\n'
const silent = () => null

async function start(where: Cluster = 'host:1') {
  const cluster = new FakeCluster()
  const balancer = cluster.node(1, serving(ledBy(11)))
  const nodeAt = (port: number) => {
    const node = cluster.node(port, serving(ledBy(11), counted))
    node.session = 'SESSION 513\r\n'
    return node
  }
  const [s11, s12, s13] = [nodeAt(11), nodeAt(12), nodeAt(13)]
  const client = await cluster.connect(where)
  await cluster.run(client.incr('a'))
  return { cluster, balancer, s11, s12, s13, client }
}

test('a load balancer that still names a hung leader delays no further write', async () => {
  const { cluster, s11, s12, s13, client } = await start()
  s11.answer = silent
  s12.answer = s13.answer = serving(ledBy(12), counted)
  for (let round = 0; round < 30; round++) {
    const call = watch(client.incr('a'))
    await cluster.advance(100)
    expect(call).toEqual({ isOver: true, value: 1n })
  }
})

test.each([300, 400, 500, 600, 700])(
  'a seed that is another name of the hung leader does not delay a search that takes %d ms',
  async (electionMs) => {
    const { cluster, s11, s12, s13, client } = await start({ servers: ['host:12', 'alias:11'] })
    s11.answer = silent
    const call = watch(client.incr('a'))
    await cluster.advance(electionMs)
    s12.answer = s13.answer = serving(ledBy(12), counted)
    await cluster.advance(100)
    expect(call).toEqual({ isOver: true, value: 1n })
  },
)

test('a follower that has lost contact does not draw requests away from a slow leader', async () => {
  const { cluster, balancer, s11, s12, s13, client } = await start()
  // After a leadership transfer, the client has open connections to two servers.
  balancer.answer = s11.answer = s13.answer = serving(ledBy(12), counted)
  s12.answer = serving(ledBy(12), counted)
  await cluster.advance(11_000)
  for (let round = 0; round < 2; round++) await cluster.run(client.incr('a'))
  s11.answer = s13.answer = serving(ledBy(null), silent)
  s12.answer = serving(ledBy(12), silent)
  watch(client.incr('slow'))
  await cluster.advance(60)
  watch(client.incr('next'))
  await cluster.settle()
  expect(s12.requests.filter((request) => request.endsWith('incr next 1'))).toHaveLength(1)
})

test('late replies to an old sequence number do not make a later attempt definite', async () => {
  const { cluster, s11, s12, s13, client } = await start()
  const links: FakeConnection[] = []
  const hold = (_: string, connection: FakeConnection) => {
    links.push(connection)
    return null
  }
  for (const node of [s11, s12, s13]) node.answer = serving(ledBy(11), hold)
  const abort = new AbortController()
  const call = watch(client.incr('a', 1, { signal: abort.signal, timeoutMs: 10_000 }))
  await cluster.advance(3_500)
  const [first, second, third] = links
  first?.send(`${KEY_MOVED_ERROR}\r\n`)
  third?.send(`${SESSION_OVER}\r\n`)
  await cluster.settle()
  expect(links).toHaveLength(4)
  second?.send(`${KEY_MOVED_ERROR}\r\n`)
  await cluster.settle()
  abort.abort()
  await cluster.settle()
  expect(call.error).toMatchObject({ code: 'aborted', definite: false })
})
