/** The library and a cluster of two shards: calls go to the leader of their shard, and count once when it dies. */
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import type { Client } from '../../src/client/api.ts'
import { ask } from '../../src/client/balancer-client.ts'
import { connect } from '../../src/client/client.ts'
import { shardOfKey } from '../../src/protocol/cluster/shard-map.ts'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { io } from '../support/processes.ts'
import { TextClient } from '../support/text-client.ts'

vi.setConfig({ testTimeout: 30_000, hookTimeout: 60_000 })

const KEYS = Array.from({ length: 40 }, (_, at) => `key${at}`)
const keyOf = (shard: number) => KEYS.find((key) => shardOfKey(key, 2) === shard) as string

let cluster: TestCluster
let client: Client
const closing: (() => void)[] = []

beforeAll(async () => {
  const place = { cip: '127.0.0.1', sip: '127.0.0.1', command: [] }
  const servers = Array.from({ length: 6 }, () => place)
  cluster = await TestCluster.launch({ balancer: place, servers, shards: 2 })
  await cluster.ready()
  client = await connect(`127.0.0.1:${cluster.lbcport}`)
})

afterAll(async () => {
  for (const close of closing) close()
  await client?.close()
  await cluster?.stop()
})

async function leaderOf(shard: number): Promise<ServerProcess> {
  const { shards = [], members } = await cluster.status()
  const leader = members.find(({ id }) => id === shards[shard]?.leader)
  const process = cluster.servers.find(({ cport }) => cport === leader?.cport)
  if (!process) throw new Error(`nobody leads shard ${shard}`)
  return process
}

/** How many writes of clients a server has answered. */
async function setCountOf({ cport }: ServerProcess): Promise<number> {
  const lines = await ask(io, { host: '127.0.0.1', port: cport }, 'stats', 'server', 3_000)
  return Number(lines.find((line) => line.startsWith('STAT cmd_set '))?.split(' ')[2])
}

test('writes go to the leader of their shard, and multi-key calls span all shards', async () => {
  const leaders = [await leaderOf(0), await leaderOf(1)]
  await Promise.all(KEYS.map((key) => client.set(key, key.toUpperCase())))
  const counts = await Promise.all(leaders.map(setCountOf))
  expect(counts).toEqual(
    [0, 1].map((shard) => KEYS.filter((key) => shardOfKey(key, 2) === shard).length),
  )

  const expected = new Map(KEYS.map((key) => [key, Buffer.from(key.toUpperCase())]))
  expect(await client.get([...KEYS, 'none'])).toEqual(expected)
  expect((await client.stats()).get('curr_items')).toBe(String(KEYS.length))
  await client.flushAll()
  expect(await client.get(KEYS)).toEqual(new Map())
  expect((await client.stats()).get('curr_items')).toBe('0')
})

/** Asks the server that leads a shard, in lines. */
async function talkTo(shard: number): Promise<(request: string) => Promise<string>> {
  const client = await TextClient.open((await leaderOf(shard)).cport)
  closing.push(() => client.close())
  return (request) => client.request(`${request}\r\n`)
}

test('a session and its sequence numbers belong to one shard', async () => {
  const [ask, askOther] = [await talkTo(0), await talkTo(1)]
  expect(await ask('session')).toMatch(/^SERVER_ERROR not stored: the cluster has 2 shards/)
  expect(await ask('session 0 3')).toMatch(/^SERVER_ERROR not stored: the cluster has 2 shards/)
  const sessions = [await ask('session 0 2'), await ask('session 1 2')].map((line) => line.slice(8))

  const [own, other] = [keyOf(0), keyOf(1)]
  for (const key of [own, other]) expect(await ask(`set ${key} 0 0 1\r\n1`)).toBe('STORED')
  const write = (shard: number, number: number, line: string) =>
    `once ${sessions[shard]} ${number} 0\r\n${line}`
  const MOVED = 'SERVER_ERROR not stored: its key has moved to another shard 1'
  // Whichever server is asked, and however often.
  for (const talk of [ask, askOther, ask]) {
    expect(await talk(write(0, 1, `incr ${own} 1`))).toBe('2')
    expect(await talk(write(1, 1, `incr ${other} 1`))).toBe('2')
    expect(await talk(write(0, 2, `incr ${other} 1`))).toBe(MOVED)
  }
  // The first shard numbers each flush_all, so a client's number for it is one of that shard's session.
  expect(await ask(write(1, 2, 'flush_all'))).toBe('SERVER_ERROR session over')
  expect((await client.get([own, other])).size).toBe(2)
  expect(await askOther(write(0, 3, 'flush_all'))).toBe('OK')
  expect((await client.get([own, other])).size).toBe(0)
})

test('a local read also returns keys of other shards', async () => {
  await client.set(keyOf(1), 'x')
  const talk = await talkTo(0)
  expect(await talk(`get-local ${keyOf(1)}`)).toMatch(`VALUE ${keyOf(1)} 0 1 `)
  expect(String(await client.get(keyOf(1), { read: 'local' }))).toBe('x')

  // A long line, of which the server reads the first keys before it has the others.
  const long = Array.from({ length: 400 }, (_, at) => `${'x'.repeat(100)}${at}`)
  const own = long.filter((key) => shardOfKey(key, 2) === 0)
  const keys = [...own, ...long.filter((key) => !own.includes(key))]
  await Promise.all(keys.map((key) => client.set(key, 'x')))
  const server = { host: '127.0.0.1', port: (await leaderOf(0)).cport }
  const lines = await ask(io, server, `get-local ${keys.join(' ')}`, 'server', 3_000)
  expect(
    lines.filter((line) => line.startsWith('VALUE ')).map((line) => line.split(' ')[1]),
  ).toEqual(keys)
})

test('each call is applied once while a leader dies', async () => {
  let isOver = false
  const count = async (shard: number) => {
    const key = keyOf(shard)
    await client.set(key, '0')
    const sums: number[] = []
    while (!isOver) {
      const some = await Promise.all([client.incr(key), client.incr(key), client.incr(key)])
      sums.push(...some.map(Number))
    }
    expect(sums.sort((a, b) => a - b)).toEqual(sums.map((_, at) => at + 1))
    expect(Number(await client.get(key))).toBe(sums.length)
  }
  const counting = [0, 1].map(count)
  await delay(300)
  // A shard that goes on without one of its servers.
  const { shards = [] } = await cluster.status()
  const leader = await leaderOf(shards.findIndex(({ members }) => members.length > 2))
  await cluster.killServer(leader)
  await delay(1_500)
  isOver = true
  await Promise.all(counting)
  cluster.startServer(leader)
  await cluster.ready()
})

test('while one shard has no majority, calls to the other succeed', async () => {
  const { shards = [], members } = await cluster.status()
  const ports = members
    .filter(({ id }) => shards[1]?.members.includes(id))
    .map(({ cport }) => cport)
  const gone = cluster.servers.filter(({ cport }) => ports.slice(1).includes(cport))
  await Promise.all(gone.map((server) => cluster.killServer(server)))
  await client.set(keyOf(0), '0')
  let endedCount = 0
  const waiting = Array.from({ length: 200 }, () =>
    client.incr(keyOf(1), 1, { timeoutMs: 20_000 }).finally(() => endedCount++),
  )
  for (let sum = 1n; sum <= 30n; sum++) {
    expect(await client.incr(keyOf(0))).toBe(sum)
    expect(String(await client.get(keyOf(0)))).toBe(String(sum))
  }
  expect(endedCount).toBe(0)
  // Its last server still has what it had.
  expect(await client.get(keyOf(1), { read: 'local' })).not.toBeNull()
  for (const server of gone) cluster.startServer(server)
  const sums = await Promise.all(waiting)
  expect(new Set(sums).size).toBe(waiting.length)
})
