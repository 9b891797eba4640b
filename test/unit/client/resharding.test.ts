/** Behaviour of the library when the cluster is resharded while a program runs. */
import { expect, test } from 'vitest'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import { KEY_MOVED_ERROR } from '../../../src/protocol/commands/migration-lines.ts'
import { SESSION_OVER } from '../../../src/protocol/commands/session-lines.ts'
import { FakeCluster, statusReply, watch } from '../../support/client/fake-cluster.ts'

const OVER = `${SESSION_OVER}\r\n`
const KEY = ['a', 'b', 'c', 'd', 'e'].find((key) => shardOfKey(key, 2) === 1) as string

/** Server 10 leads the first shard, and server 11 the second one once there is one. */
async function play(count: number) {
  const cluster = new FakeCluster()
  const now = { count }
  cluster.node(1, () => {
    const ports = [10, 11].slice(0, now.count)
    const members = ports.map((cport) => ({ id: `s${cport}`, cip: 'host', cport, cluster: 'c' }))
    const shards = members.map(({ id }) => ({ leader: id, members: [id] }))
    const status = { leader: 's10', members, ...(now.count > 1 && { shards }) }
    return statusReply(status)
  })
  const [first, second] = [cluster.node(10, () => '1\r\n'), cluster.node(11, () => '2\r\n')]
  first.session = 'SESSION 500\r\n'
  second.session = 'SESSION 501\r\n'
  const client = await cluster.connect('host:1')
  await cluster.advance(200)
  return { cluster, client, now, first, second }
}

test('a program that knows one shard follows its key to a second one', async () => {
  const { cluster, client, now, first } = await play(1)
  now.count = 2
  first.answer = () => `${KEY_MOVED_ERROR} 1\r\n`
  const call = watch(client.incr(KEY))
  await cluster.advance(200)
  expect(call.value).toBe(2n)
})

test('a write whose key keeps migrating is retried with backoff, and fails as definite', async () => {
  const { cluster, client, second } = await play(2)
  second.answer = () => `${KEY_MOVED_ERROR}\r\n`
  const call = watch(client.incr(KEY, 1, { timeoutMs: 2_000 }))
  await cluster.advance(2_100)
  expect(call.error).toMatchObject({ code: 'notStored', definite: true })
  expect(second.requests.length).toBeLessThan(10)
})

test('shards that redirect to each other are retried with a pause', async () => {
  const { cluster, client, first, second } = await play(2)
  first.answer = () => (first.requests.length < 5 ? `${KEY_MOVED_ERROR} 1\r\n` : '1\r\n')
  second.answer = () => `${KEY_MOVED_ERROR} 0\r\n`
  const call = watch(client.incr(KEY))
  await cluster.settle()
  expect(first.requests.length).toBe(1)
  await cluster.advance(4_000)
  expect(call.value).toBe(1n)
})

test.each(['', ' 0'])('close waits for a write that is answered%j moved', async (named) => {
  const { cluster, client, first, second } = await play(2)
  first.answer = () => null
  second.answer = () => `${KEY_MOVED_ERROR}${named}\r\n`
  const call = watch(client.incr(KEY))
  let wasOver = false
  void client.close().then(() => {
    wasOver = call.error !== undefined
  })
  await cluster.advance(6_000)
  expect([wasOver, cluster.openCount, cluster.timerCount]).toEqual([true, 0, 0])
})

test('writes get sequence numbers again soon after their shard is retired', async () => {
  const { cluster, client, now, first, second } = await play(2)
  await cluster.run(client.incr(KEY))
  await cluster.advance(200)
  now.count = 1
  second.session = 'SERVER_ERROR not stored: the cluster has one shard\r\n'
  second.answer = () => (second.requests.at(-1)?.startsWith('once') ? OVER : '2\r\n')
  await cluster.run(client.incr(KEY))
  await cluster.advance(200)
  await cluster.run(client.incr(KEY))
  expect(first.requests).toEqual([`once 500 1 0 incr ${KEY} 1`])
})

test.each([
  [1, 2, '7'],
  [2, 1, '3'],
])('stats count all shards when %d have become %d', async (before, after, items) => {
  const { cluster, client, now, first, second } = await play(before)
  now.count = after
  first.answer = () => 'STAT shard 0\r\nSTAT curr_items 3\r\nEND\r\n'
  second.answer = () => `STAT shard ${after - 1}\r\nSTAT curr_items 4\r\nEND\r\n`
  expect((await cluster.run(client.stats())).get('curr_items')).toBe(items)
})

test('a write that waited while its shard was retired is reissued once the slow server says so', async () => {
  const { cluster, client, now, first, second } = await play(2)
  await cluster.run(client.incr(KEY))
  second.answer = () => null
  first.answer = () => (first.requests.at(-1)?.startsWith('once 501') ? OVER : '1\r\n')
  now.count = 1
  const call = watch(client.incr(KEY))
  await cluster.advance(1_500)
  expect(call.isOver).toBe(false)
  second.connection.send(OVER)
  await cluster.advance(1_500)
  expect(call.value).toBe(1n)
})
