/**
 * Leaders die under memcached clients that are connected to other servers, and each server in turn under
 * programs that use the library: no request fails, and each write has happened once. Two leaders die
 * and each server once; with LONG=1 twenty, and each server seven times.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { connect } from '../../src/client/client.ts'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { Counter } from '../support/counter.ts'
import { TextClient } from '../support/text-client.ts'

const DEATHS = process.env.LONG ? 20 : 2
const CLIENTS = 16

let cluster: TestCluster

beforeAll(async () => {
  // So long that the speed of the machine is not what is tested.
  cluster = await TestCluster.start(3, '--request-timeout', '10000')
}, 60_000)

afterAll(() => cluster?.stop())

test('clients of other servers notice no failover', { timeout: 300_000 }, async () => {
  const leader = await cluster.leader()
  const first = await TextClient.connect(leader.cport)
  const counters: Counter[] = []
  for (let at = 0; at < CLIENTS; at++) {
    counters.push(new Counter(`n${at}`))
    expect(await first?.set(`n${at}`, '0')).toBe('STORED')
    expect(await first?.set(`n${at}-list`, '')).toBe('STORED')
  }
  for (const [at, counter] of counters.entries()) {
    counter.other = counters[(at + 1) % CLIENTS] as Counter
  }
  first?.close()
  for (let death = 0; death < DEATHS; death++) {
    const dying = await cluster.leader()
    const others = cluster.servers.filter((server) => server !== dying)
    await Promise.all(counters.map((one, at) => one.start(others[at % 2] as ServerProcess)))
    await delay(300)
    await cluster.killServer(dying)
    await delay(1_500)
    await Promise.all(counters.map((counter) => counter.stopAfter(6)))
    expect(counters.flatMap(({ faults }) => faults)).toEqual([])
    cluster.startServer(dying)
    await cluster.ready()
  }
  const last = await TextClient.connect((await cluster.leader()).cport)
  for (const [at, { count }] of counters.entries()) {
    const found = await last?.get([`n${at}`, `n${at}-list`])
    expect(found?.get(`n${at}`)).toBe(`${count}`)
    const pieces = Array.from({ length: count }, (_, before) => `${before + 1};`)
    expect(found?.get(`n${at}-list`)).toBe(pieces.join(''))
    expect(count).toBeGreaterThan(5 * DEATHS)
  }
  last?.close()
})

test('library clients notice no failure of any server', { timeout: 300_000 }, async () => {
  const address = `127.0.0.1:${cluster.lbcport}`
  const clients = await Promise.all(
    Array.from({ length: 4 }, () => connect(address, { timeoutMs: 30_000 })),
  )
  const faults: string[] = []
  let isStopped = false
  const programs = Array.from({ length: CLIENTS }, async (_, at) => {
    const client = clients[at % clients.length] as (typeof clients)[number]
    const [number, list, both] = [`p${at}`, `p${at}-list`, `p${at % 8}-both`]
    let count = 0
    try {
      await Promise.all([client.set(number, '0'), client.set(list, ''), client.add(both, '0')])
      while (!isStopped) {
        const next = `${++count}`
        const [sum] = await Promise.all([client.incr(number), client.append(list, `${next};`)])
        if (String(sum) !== next) throw new Error(`${number} is ${sum}, not ${next}`)
        await client.update(both, (value) => `${Number(value) + 1}`)
        const seen = String(await client.get(list))
        if (!seen.endsWith(`;${next};`) && seen !== '1;')
          throw new Error(`${next} is not in ${list}`)
      }
      const pieces = Array.from({ length: count }, (__, before) => `${before + 1};`)
      if (String(await client.get(list)) !== pieces.join('')) throw new Error(`${list} is wrong`)
    } catch (error) {
      faults.push(String(error))
    }
    return count
  })
  for (let death = 0; death < (process.env.LONG ? 21 : 3); death++) {
    const dying = cluster.servers[death % 3] as ServerProcess
    await delay(300)
    await cluster.killServer(dying)
    await delay(700)
    cluster.startServer(dying)
    await cluster.ready()
  }
  isStopped = true
  const counts = await Promise.all(programs)
  expect(faults).toEqual([])
  expect(Math.min(...counts)).toBeGreaterThan(5)
  const [client] = clients
  for (let at = 0; at < 8; at++) {
    const sum = (counts[at] as number) + (counts[at + 8] as number)
    expect(String(await client?.get(`p${at}-both`))).toBe(`${sum}`)
  }
  await Promise.all(clients.map((each) => each.close()))
})
