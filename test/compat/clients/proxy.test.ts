/**
 * Stock clients with a proxy as their only address, while each server is killed in turn: twice, or
 * ten times with LONG=1. They have their default settings, except for a timeout that covers a failover.
 *
 * A program in defaults/ prints `ready`, and runs rounds until it reads a line. Each round updates a
 * counter and checks its exact value. Then the program prints its `Report`.
 */

import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type ServerProcess, TestCluster } from '../../support/cluster.ts'
import { kill } from '../../support/processes.ts'
import { type ProxyProcess, startProxy } from '../../support/proxy.ts'
import { Site } from '../../support/sites/site.ts'
import { type Report, repeat, Visitors } from '../../support/sites/traffic.ts'
import { Program } from './program.ts'

const KILLS = process.env.LONG ? 10 : 2
const USER_COUNT = 20

/** Resolves once the client is ready, with the function that ends its rounds. */
type Client = (address: string) => Promise<() => Promise<Report>>

const CLIENTS: Readonly<Record<string, Client>> = {
  'Django sessions': sessions('Django', (guide) => `${guide}del CACHES["default"]["OPTIONS"]`),
  'PHP sessions': sessions('PHP', (guide) => guide.replace(/^memcached\..*/gm, '')),
  dalli: counter('ruby', 'counter.rb'),
  memjs: counter(process.execPath, 'counter.mjs', 'memjs'),
  'memcached (npm)': counter(process.execPath, 'counter.mjs', 'memcached'),
}

let cluster: TestCluster
let proxy: ProxyProcess | undefined
const programs: (Program | Site)[] = []
const reports = new Map<string, Report>()

function sessions(framework: 'Django' | 'PHP', settings: (guide: string) => string): Client {
  return async (address) => {
    const site = new Site(framework, address, { settings })
    programs.push(site)
    const visitors = new Visitors(site)
    await visitors.add(USER_COUNT)
    let hits = 0
    const round = async () => {
      await visitors.visit()
      if (framework === 'Django') expect((await site.open('hits')).body).toBe(`${++hits}`)
    }
    const stop = repeat(site, round, 10)
    // As in the programs, the rounds before the first kill count.
    return () => stop().then((report) => ({ ...report, rounds: USER_COUNT + report.rounds }))
  }
}

function counter(interpreter: string, file: string, ...args: string[]): Client {
  return async (address) => {
    const path = join(import.meta.dirname, 'defaults', file)
    const program = new Program(interpreter, [path, ...args, address, `client${programs.length}-`])
    programs.push(program)
    await program.hear(/^ready\n/m)
    return async () => {
      program.say('stop')
      return JSON.parse(await program.hear(/^\{.*\n/m))
    }
  }
}

/** Of the servers that have not had their turn, the leader goes first. */
async function killInTurn(): Promise<void> {
  let waiting: ServerProcess[] = []
  for (let count = 0; count < KILLS; count++) {
    if (waiting.length === 0) waiting = cluster.servers
    const leader = await cluster.leader()
    const server = waiting.includes(leader) ? leader : (waiting[0] as ServerProcess)
    waiting = waiting.filter((other) => other !== server)
    await cluster.killServer(server)
    await cluster.leader()
    cluster.startServer(server)
    await cluster.ready()
  }
}

async function runClients(): Promise<void> {
  const starting = Object.entries(CLIENTS).map(async ([name, start]) => {
    return { name, stop: await start(`127.0.0.1:${proxy?.port}`) }
  })
  const started = await Promise.all(starting)
  await killInTurn()
  for (const { name, stop } of started) {
    reports.set(name, await stop())
    console.log(`${name}: ${JSON.stringify(reports.get(name))}`)
  }
}

beforeAll(async () => {
  cluster = await TestCluster.start()
  proxy = await startProxy(cluster)
  await runClients()
}, 500_000)

afterAll(async () => {
  await Promise.all(programs.map((program) => program.stop()))
  await kill(proxy?.process ?? null)
  await cluster?.stop()
})

test.each(Object.keys(CLIENTS))('%s: no error, no lost session, exact counters', (name) => {
  expect(reports.get(name)?.errors).toEqual([])
  expect(reports.get(name)?.rounds).toBeGreaterThan(20 + KILLS)
})
