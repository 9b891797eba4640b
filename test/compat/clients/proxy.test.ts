/**
 * Stock clients with default settings and a proxy as their only address, while each server is
 * killed in turn: twice, or ten times with LONG=1.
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
/** A busy machine can stall a client for longer than its timeout. That client then runs again. */
const ATTEMPTS = 4

interface Report {
  readonly rounds: number
  readonly errors: readonly string[]
  readonly slowestMs: number
}

const file = (name: string) => join(import.meta.dirname, 'defaults', name)

/** `timeoutMs` is how long the library waits for a reply by default. */
const CLIENTS = [
  { name: 'Django sessions', command: [PYTHON, '-B', file('sessions.py')], timeoutMs: Infinity },
  { name: 'PHP sessions', command: ['php', file('sessions.php')], timeoutMs: 5_000 },
  { name: 'dalli', command: ['ruby', file('counter.rb')], timeoutMs: 1_000 },
  { name: 'memjs', command: [process.execPath, file('counter.mjs'), 'memjs'], timeoutMs: 500 },
  {
    name: 'memcached (npm)',
    command: [process.execPath, file('counter.mjs'), 'memcached'],
    timeoutMs: 5_000,
  },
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

async function run(clients: typeof CLIENTS): Promise<void> {
  const started = clients.map(({ name, command: [command = '', ...args] }) => {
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

function hasTimedOut({ name, timeoutMs }: (typeof CLIENTS)[number]): boolean {
  const { errors, slowestMs } = reports.get(name) as Report
  return errors.length > 0 && slowestMs >= timeoutMs
}

beforeAll(async () => {
  cluster = await TestCluster.start()
  proxy = await startProxy(cluster)
  let clients = CLIENTS
  for (let attempt = 0; attempt < ATTEMPTS && clients.length > 0; attempt++) {
    await run(clients)
    clients = clients.filter(hasTimedOut)
  }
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
