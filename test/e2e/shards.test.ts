/**
 * Two shards of three servers each. Clients are connected to all servers that live, and each uses keys of
 * both shards, while leaders and the load balancer die. With LONG=1 that goes on for two minutes.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { shardOfGroup, shardOfKey } from '../../src/protocol/cluster/shard-map.ts'
import { keyOf } from '../simulation/harness/clusters/two-shards.ts'
import { LOOPBACK, type ServerProcess, TestCluster } from '../support/cluster.ts'
import { Counter } from '../support/counter.ts'
import { TextClient } from '../support/text-client.ts'

const ROUNDS = process.env.LONG ? 40 : 2
const CLIENTS = 16
const PLACES = { balancer: LOOPBACK, servers: Array.from({ length: 6 }, () => LOOPBACK), shards: 2 }

let cluster: TestCluster

beforeAll(async () => {
  // So long that the speed of the machine is not what is tested.
  cluster = await TestCluster.launch(PLACES, '--request-timeout', '10000')
  await cluster.ready()
}, 60_000)

afterAll(() => cluster?.stop())

/** The servers of each shard, its leader first. */
async function shards(): Promise<ServerProcess[][]> {
  const { members } = await cluster.status()
  const inOrder = members.toSorted((a) => (a.role === 'leader' ? -1 : 1))
  return [0, 1].map((shard) => {
    const own = inOrder.filter((member) => shardOfGroup(member.cluster ?? '') === shard)
    return own.flatMap(({ cport }) => cluster.servers.find((each) => each.cport === cport) ?? [])
  })
}

test('leaders of both shards and the load balancer die: clients of other servers notice nothing', {
  timeout: 400_000,
}, async ({ onTestFailed }) => {
  onTestFailed(() => console.error(cluster.log.slice(-8_000)))
  const counters = Array.from({ length: CLIENTS }, (_, at) => new Counter(`n${at}`))
  for (const [at, counter] of counters.entries()) {
    counter.other = counters[(at + 1) % CLIENTS] as Counter
  }
  await Counter.prepare(cluster.servers[0] as ServerProcess, CLIENTS)
  const keys = counters.flatMap((_, at) => [`n${at}`, `n${at}-list`])
  expect(new Set(keys.map((key) => shardOfKey(key, 2)))).toEqual(new Set([0, 1]))
  for (let round = 0; round < ROUNDS; round++) {
    const dying = (await shards()).flatMap((servers) => servers.slice(0, 1))
    const others = cluster.servers.filter((server) => !dying.includes(server))
    await Promise.all(counters.map((one, at) => one.start(others[at % 4] as ServerProcess)))
    await delay(300 * Math.random())
    if (Math.random() < 0.5 || round === 0) await cluster.killBalancer()
    await Promise.all(dying.map((server) => cluster.killServer(server)))
    await delay(1_500)
    await Promise.all(counters.map((counter) => counter.stopAfter(2)))
    expect(counters.flatMap(({ faults }) => faults)).toEqual([])
    if (!cluster.balancer) cluster.startBalancer()
    for (const server of dying) cluster.startServer(server)
    await cluster.ready()
  }
  const last = await TextClient.connect(cluster.servers[1]?.cport ?? 0)
  for (const [at, { count }] of counters.entries()) {
    const found = await last?.get([`n${at}`, `n${at}-list`])
    expect(found?.get(`n${at}`)).toBe(`${count}`)
    const pieces = Array.from({ length: count }, (_, before) => `${before + 1};`)
    expect(found?.get(`n${at}-list`)).toBe(pieces.join(''))
    expect(count).toBeGreaterThan(ROUNDS)
  }
  last?.close()
})

test('a shard without a majority: keys of the other one are served from all servers', {
  timeout: 60_000,
}, async () => {
  const [alive = [], dead = []] = await shards()
  await Promise.all(dead.slice(0, 2).map((server) => cluster.killServer(server)))
  /** Stores all of them at once. @returns what was answered to each. */
  const setAll = async ({ cport }: ServerProcess, keys: readonly string[], value: string) => {
    const client = await TextClient.connect(cport)
    const sets = keys.map((key) => `set ${key} 0 0 ${value.length}\r\n${value}\r\n`)
    const lines = [await client?.request(sets.join(''))]
    while (lines.length < keys.length) lines.push(await client?.line())
    client?.close()
    return lines
  }
  const left = [...alive, ...dead.slice(2)]
  const namesOf = (shard: number, name: string, count: number) => {
    return Array.from({ length: count }, (_, k) => keyOf(shard, `${name}-${k}-`))
  }
  const answers = left.map((server, at) => {
    return setAll(server, namesOf(1, `dead${at}`, 8), 'x'.repeat(1_000_000))
  })
  for (const [at, server] of left.entries()) {
    const keys = namesOf(0, `alive${at}`, 50)
    expect(await setAll(server, keys, 'v')).toEqual(keys.map(() => 'STORED'))
    const client = await TextClient.connect(server.cport)
    expect((await client?.get(keys))?.size).toBe(50)
    client?.close()
  }
  for (const server of dead.slice(0, 2)) cluster.startServer(server)
  for (const lines of await Promise.all(answers)) {
    expect(lines.filter((line) => !/^STORED|^SERVER_ERROR/.test(String(line)))).toEqual([])
  }
  await cluster.ready()
})
