/**
 * Stock clients with a proxy as their only address, while each server is killed in turn: twice, or
 * ten times with LONG=1. They have their default settings, except for a timeout that covers a failover.
 *
 * A program in defaults/ prints `ready`, and runs rounds until it reads a line. Each round updates a
 * session or a counter and checks its exact value. Then the program prints its `Report`.
 */
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type ServerProcess, TestCluster } from '../../support/cluster.ts'
import { kill } from '../../support/processes.ts'
import { type ProxyProcess, startProxy } from '../../support/proxy.ts'
import { PYTHON } from './libraries.ts'
import { Program } from './program.ts'

const KILLS = process.env.LONG ? 10 : 2

interface Report {
  readonly rounds: number
  readonly errors: readonly string[]
  readonly slowestMs: number
}

const file = (name: string) => join(import.meta.dirname, 'defaults', name)

const CLIENTS = [
  { name: 'Django sessions', command: [PYTHON, '-B', file('sessions.py')] },
  { name: 'PHP sessions', command: ['php', file('sessions.php')] },
  { name: 'dalli', command: ['ruby', file('counter.rb')] },
  { name: 'memjs', command: [process.execPath, file('counter.mjs'), 'memjs'] },
  { name: 'memcached (npm)', command: [process.execPath, file('counter.mjs'), 'memcached'] },
]

let cluster: TestCluster
let proxy: ProxyProcess | undefined
const programs: Program[] = []
const reports = new Map<string, Report>()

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
  const started = CLIENTS.map(({ name, command: [command = '', ...args] }) => {
    const prefix = `client${programs.length}-`
    const program = new Program(command, [...args, `127.0.0.1:${proxy?.port}`, prefix])
    programs.push(program)
    return { name, program }
  })
  await Promise.all(started.map(({ program }) => program.hear(/^ready\n/m)))
  await killInTurn()
  for (const { program } of started) program.say('stop')
  for (const { name, program } of started) {
    const line = await program.hear(/^\{.*\n/m)
    console.log(`${name}: ${line}`)
    reports.set(name, JSON.parse(line))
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

test.each(CLIENTS)('$name: no error, no lost session, exact counters', ({ name }) => {
  expect(reports.get(name)?.errors).toEqual([])
  expect(reports.get(name)?.rounds).toBeGreaterThan(20 + KILLS)
})
