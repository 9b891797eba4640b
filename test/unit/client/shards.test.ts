/** A cluster of two shards: routing of calls, including calls with several keys. */
import { expect, test } from 'vitest'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import {
  type Answer,
  FakeCluster,
  statusAnswer,
  statusReply,
  watch,
} from '../../support/client/fake-cluster.ts'

/** Of each shard a leader and a follower. */
const PORTS = [
  [11, 12],
  [21, 22],
] as const

const keysOf = (shard: number) =>
  Array.from({ length: 100 }, (_, at) => `k${at}`).filter((key) => shardOfKey(key, 2) === shard)
const [A = '', A2 = ''] = keysOf(0)
const [B = '', B2 = ''] = keysOf(1)

function statusOf(leaders: readonly (number | null)[]): Answer {
  const members = PORTS.flatMap((ports, shard) =>
    ports.map((port) => ({
      id: `s${port}`,
      cip: 'host',
      cport: port,
      alive: true,
      cluster: shard === 0 ? 'c' : 'c-1',
    })),
  )
  const shards = PORTS.map((ports, shard) => ({
    shard,
    leader: leaders[shard] ? `s${leaders[shard]}` : null,
    members: ports.map((port) => `s${port}`),
  }))
  const reply = statusReply({ leader: shards[0]?.leader ?? null, members, shards })
  return (request) => (request === 'status' ? reply : 'ERROR\r\n')
}

const ANSWERS: Readonly<Record<string, string>> = { incr: '1', flush_all: 'OK', set: 'STORED' }

/** Answers a `get` with each key as its own value. */
const answer: Answer = (request) => {
  const [verb = '', ...keys] = (request.split('\r\n')[0] ?? '').split(' ')
  if (verb !== 'get' && verb !== 'get-local') return `${ANSWERS[verb] ?? 'ERROR'}\r\n`
  return `${keys.map((key) => `VALUE ${key} 0 ${key.length}\r\n${key}\r\n`).join('')}END\r\n`
}

async function play(leaders: readonly (number | null)[] = [11, 21]) {
  const cluster = new FakeCluster()
  const balancer = cluster.node(1, statusOf(leaders))
  const servers = PORTS.map((ports, shard) => {
    return ports.map((port) => {
      const server = cluster.node(port, answer)
      server.session = `SESSION 50${shard}\r\n`
      return server
    })
  })
  const client = await cluster.connect('host:1')
  const requests = () => servers.flat().map((server) => server.requests)
  return { cluster, balancer, servers, client, requests }
}

test('each call goes to the leader of its shard, and writes are numbered in a session of that shard', async () => {
  const { cluster, client, requests } = await play()
  await cluster.run(Promise.all([A, B, A2, B2].map((key) => client.incr(key))))
  await cluster.run(Promise.all([client.get(A), client.get(B)]))
  expect(requests()).toEqual([
    [`once 500 1 0 incr ${A} 1`, `once 500 2 0 incr ${A2} 1`, `get ${A}`],
    [],
    [`once 501 1 0 incr ${B} 1`, `once 501 2 0 incr ${B2} 1`, `get ${B}`],
    [],
  ])
})

test('sessions are opened per shard', async () => {
  const { cluster, servers, client } = await play()
  await cluster.run(Promise.all([client.incr(A), client.incr(B)]))
  const asked = servers.map(([leader]) =>
    [...(leader?.connections ?? [])].flatMap(({ writes }) =>
      writes.filter((line) => line.startsWith('session')),
    ),
  )
  expect(asked).toEqual([['session 0 2\r\n'], ['session 1 2\r\n']])
})

test('a non-ASCII key is routed by its bytes', async () => {
  const key = Array.from({ length: 100 }, (_, at) => `é${at}`).find((text) => {
    const bytes = Buffer.from(text).toString('latin1')
    return shardOfKey(bytes, 2) === 1 && shardOfKey(text, 2) === 0
  }) as string
  const { cluster, client, requests } = await play()
  await cluster.run(client.get(key))
  expect(requests().map(({ length }) => length)).toEqual([0, 0, 1, 0])
})

test('many keys are fetched from all shards concurrently, and returned in call order', async () => {
  const { cluster, client, requests } = await play()
  const values = await cluster.run(client.get([B, A, B2, A2, B]))
  expect([...values].map(([key, value]) => [key, String(value)])).toEqual(
    [B, A, B2, A2].map((key) => [key, key]),
  )
  expect(requests()).toEqual([[`get ${A} ${A2}`], [], [`get ${B} ${B2} ${B}`], []])
})

test('many keys of one shard are one request', async () => {
  const { cluster, client, requests } = await play()
  await cluster.run(client.get([B, B2], { read: 'local' }))
  expect(requests()).toEqual([[], [], [`get-local ${B} ${B2}`], []])
})

test('flushAll goes to shard 0, whose servers propagate it', async () => {
  const { cluster, client, requests } = await play()
  await cluster.run(client.flushAll())
  expect(requests()).toEqual([['once 500 1 0 flush_all'], [], [], []])
})

test('stats are summed over the leaders', async () => {
  const { cluster, servers, client } = await play()
  for (const [shard, [leader]] of servers.entries()) {
    const lines = [`pid 7${shard}`, 'version 1.6.45', `shard ${shard}`, `curr_items ${shard + 3}`]
    const reply = `${lines.map((line) => `STAT ${line}\r\n`).join('')}END\r\n`
    if (leader) leader.answer = () => reply
  }
  expect(await cluster.run(client.stats())).toEqual(
    new Map([
      ['pid', '70'],
      ['version', '1.6.45'],
      ['curr_items', '7'],
    ]),
  )
})

test('stats of another shard are not mistaken for those of a shard that is gone', async () => {
  const { cluster, servers, client } = await play()
  for (const server of servers[0] ?? []) server.answer = () => 'STAT shard 0\r\nEND\r\n'
  for (const server of servers[1] ?? []) server.onConnect = 'refuses'
  const call = watch(client.stats())
  await cluster.advance(1_000)
  expect(String(call.error)).toContain('stats: no server of shard 1 can be reached')
})

test('a shard without a leader does not delay calls to other shards', async () => {
  const { cluster, servers, client } = await play([11, null])
  for (const server of servers.flat()) {
    server.answer = (request, ...more) => (request.includes(B) ? null : answer(request, ...more))
  }
  const silent = Array.from({ length: 1_000 }, () => [client.incr(B), client.get(B)]).flat()
  const failures = Promise.allSettled(silent)
  await cluster.settle()
  for (let count = 0; count < 3; count++) {
    expect(await cluster.run(client.incr(A))).toBe(1n)
    expect(String(await cluster.run(client.get(A)))).toBe(A)
    await cluster.advance(1_000)
  }
  await cluster.advance(5_000)
  expect((await failures).every(({ status }) => status === 'rejected')).toBe(true)
})

test('if no server of a shard is reachable, servers of other shards forward its calls', async () => {
  const { cluster, servers, client, requests } = await play()
  for (const server of servers[1] ?? []) server.onConnect = 'refuses'
  const call = watch(client.incr(B))
  await cluster.advance(1_000)
  expect(call).toEqual({ isOver: true, value: 1n })
  expect(requests().slice(0, 2).flat()).toEqual([expect.stringMatching(`incr ${B} 1$`)])
})

test('servers of other shards are not used while one of the right shard is reachable', async () => {
  const { cluster, servers, client, requests } = await play([11, null])
  for (const server of servers[1] ?? []) server.answer = () => null
  const [dead] = servers[1] ?? []
  if (dead) dead.onConnect = 'refuses'
  const calls = Promise.allSettled([client.incr(B), client.get(B)])
  await cluster.advance(5_100)
  await calls
  expect(requests()[0]).toEqual([])
  expect(servers[0]?.map(({ connectCount }) => connectCount)).toEqual([0, 0])
})

test('calls return to the right shard once one of its servers is back', async () => {
  const { cluster, servers, client, requests } = await play()
  for (const server of servers[1] ?? []) server.onConnect = 'refuses'
  const call = watch(client.incr(B))
  await cluster.advance(1_000)
  expect(call.value).toBe(1n)
  for (const server of servers[1] ?? []) server.onConnect = 'open'
  for (let count = 0; count < 5; count++) {
    await cluster.run(client.incr(B))
    await cluster.advance(2_000)
  }
  expect(requests()[2]?.length).toBeGreaterThan(2)
  const open = servers[0]?.flatMap(({ connections }) =>
    [...connections].filter((each) => !each.isClosed),
  )
  expect(open).toEqual([])
})

test('the servers of a shard are known when it is first needed, though the load balancer is gone', async () => {
  const { cluster, balancer, client } = await play()
  balancer.onConnect = 'refuses'
  expect(await cluster.run(client.incr(B))).toBe(1n)
})

test('a re-created cluster may have a different number of shards', async () => {
  const { cluster, balancer, client, requests } = await play()
  const leaders = async () => {
    // Each answer of the load balancer counts from the next call on.
    for (let count = 0; count < 3; count++) await cluster.run(client.incr(B))
    return requests().map((all) => all.splice(0).length)
  }
  expect(await leaders()).toEqual([0, 0, 3, 0])
  const { answer: divided } = balancer
  balancer.answer = statusAnswer([11], 11)
  await cluster.advance(11_000)
  expect(await leaders()).toEqual([2, 0, 1, 0])
  balancer.answer = divided
  await cluster.advance(11_000)
  expect(await leaders()).toEqual([1, 0, 2, 0])
})

test('close waits for calls to all shards, and closes all connections', async () => {
  const { cluster, client } = await play()
  const calls = Promise.all([client.incr(A), client.incr(B)])
  await cluster.run(client.close())
  expect(await calls).toEqual([1n, 1n])
  expect([cluster.openCount, cluster.timerCount]).toEqual([0, 0])
})
