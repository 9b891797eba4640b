/**
 * Client libraries with all three servers in their lists. Each server in turn is killed, stays away
 * for a while and comes back; calls may fail until a library has noticed, and in the end none does.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect } from 'vitest'
import { TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { HAS_LONG_TESTS, longTest } from '../../support/long.ts'
import { kill } from '../../support/processes.ts'
import { LIBRARIES } from './libraries.ts'
import { LISTS } from './lists.ts'

const AWAY_MS = 8_000
/** After the last server is back, the libraries have so long to find out. */
const FORGETTING_MS = 10_000
const WATCHED_MS = 5_000
/** Of a library that does not go on, a third of the calls fail while a server is away. */
const FAILED_RATIO_MAX = 0.1

interface Call {
  readonly beganMs: number
  readonly tookMs: number
  readonly isDone: boolean
}

const names = LIBRARIES.filter(({ name, isInstalled }) => name in LISTS && isInstalled()).map(
  ({ name }) => name,
)
const calls = new Map<string, Call[]>(names.map((name) => [name, []]))
const programs: ChildProcess[] = []
let cluster: TestCluster | undefined
let watchedFromMs = 0

function start(name: string, servers: string): void {
  const [command, ...args] = LISTS[name]?.(servers) ?? ['']
  const program = spawn(command, args, {
    cwd: join(import.meta.dirname, 'lists'),
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  let rest = ''
  program.stdout.on('data', (chunk) => {
    const lines = `${rest}${chunk}`.split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) {
      const [beganMs = 0, tookMs = 0, isDone] = line.split(' ').map(Number)
      calls.get(name)?.push({ beganMs, tookMs, isDone: isDone === 1 })
    }
  })
  programs.push(program)
}

beforeAll(async () => {
  if (!HAS_LONG_TESTS) return
  cluster = await TestCluster.start()
  const servers = cluster.servers.map(({ cport }) => `127.0.0.1:${cport}`).join()
  for (const name of names) start(name, servers)
  const areAtWork = () => [...calls.values()].every((made) => made.length > 20)
  await eventually('every library at work', areAtWork, 120_000)
  for (const server of cluster.servers) {
    await cluster.killServer(server)
    await delay(AWAY_MS)
    cluster.startServer(server)
    await cluster.ready()
  }
  await delay(FORGETTING_MS)
  watchedFromMs = Date.now()
  await delay(WATCHED_MS)
}, 300_000)

afterAll(async () => {
  await Promise.all(programs.map((program) => kill(program)))
  await cluster?.stop()
})

longTest.each(names)('%s fails over when one of its servers is down', (name) => {
  const made = calls.get(name) ?? []
  const failed = made.filter(({ isDone }) => !isDone)
  const slowestMs = Math.max(...made.map(({ tookMs }) => tookMs))
  console.log(
    `${name}: ${failed.length} of ${made.length} failed, the slowest took ${slowestMs} ms`,
  )
  expect(failed.length).toBeLessThan(FAILED_RATIO_MAX * made.length)
  const watched = made.filter(({ beganMs }) => beganMs > watchedFromMs)
  expect(watched.length, 'the library still completes calls').toBeGreaterThan(0)
  expect(watched.filter(({ isDone }) => !isDone)).toEqual([])
})
