/** `raftcached serve --volatile-cache` beside memcached, and restarts with 1 GiB beside Redis. */
import { execFileSync, spawn } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../test/support/ports.ts'
import { kill, makeDirectory } from '../../test/support/processes.ts'
import { TestStandalone } from '../../test/support/standalone.ts'
import { startMemcached } from '../systems/memcached.ts'
import { Connection, setRequest } from './connection.ts'
import { SYNC_MS } from './fills.ts'

const MIB = 2 ** 20
const PAGE = 'p'.repeat(1_000)
const PAGES_PER_GIB = 1_000_000
const SESSION = 's'.repeat(300)
const SESSION_COUNT = 100_000
const VOLATILE = ['--volatile-cache', '--keep', 'session:']
const ROUNDS = 5
const BATCH = 1_000

type Row = [what: string, ours: number, theirs?: number]

export async function measureVolatile(): Promise<Row[]> {
  const directory = makeDirectory()
  const [library, flag] = [join(directory, 'slow-sync.so'), join(directory, 'slow')]
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, 'bench/cache/slow-sync.c'])
  writeFileSync(flag, '')
  const env = { LD_PRELOAD: library, SYNC_MS: `${SYNC_MS}`, SYNC_FLAG: flag }
  try {
    return [
      ...(await withServer(env, measureSets)),
      ...(await withServer(env, measureRestart)),
      ...(await withServer({}, (served) => measureLoad(served, directory))),
    ]
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

async function withServer(
  env: TestStandalone['env'],
  measure: (served: TestStandalone) => Promise<Row[]>,
): Promise<Row[]> {
  const served = Object.assign(await TestStandalone.prepare(), { env })
  return measure(served).finally(() => served.stop())
}

async function measureSets(served: TestStandalone): Promise<Row[]> {
  await served.start('-m', '64', ...VOLATILE)
  await sleep(6_000) // until the reserve file is written
  const before = procField(served.pid, 'io', 'write_bytes')
  await store(served.port, 'page:', (640 * MIB) / PAGE.length, PAGE)
  const written = procField(served.pid, 'io', 'write_bytes') - before
  const rows: Row[] = [['bytes written by 640 MiB of sets into 64 MiB', written]]
  const memcached = await startMemcached(64)
  try {
    const { port } = await memcached.leader()
    for (const count of [1, 50]) {
      const rates: [number[], number[]] = [[], []]
      await rateOf(served.port, count, 4_000)
      for (let round = 0; round < ROUNDS; round++) {
        rates[0].push(await rateOf(served.port, count, 1_000))
        rates[1].push(await rateOf(port, count, 1_000))
      }
      rows.push([`sets per second, clients: ${count}`, median(rates[0]), median(rates[1])])
    }
    return rows
  } finally {
    await memcached.stop()
  }
}

/** One more client writes sessions meanwhile, a hundred each second. */
async function rateOf(port: number, clientCount: number, durationMs: number): Promise<number> {
  const endMs = performance.now() + durationMs
  let count = 0
  const run = async (next: () => Promise<string> | string): Promise<void> => {
    const connection = new Connection({ host: '127.0.0.1', port })
    while (performance.now() < endMs) assertStored(await connection.ask([await next()]))
    connection.close()
  }
  const pages = Array.from({ length: clientCount }, () =>
    run(() => setRequest(`page:${count++ % 10_000}`, PAGE)),
  )
  await Promise.all([...pages, run(() => sleep(10, setRequest('session:1', SESSION)))])
  return (1_000 * count) / durationMs
}

async function measureRestart(served: TestStandalone): Promise<Row[]> {
  const flags = ['-m', '1100', ...VOLATILE]
  await served.start(...flags)
  await store(served.port, 'session:', SESSION_COUNT, SESSION)
  const times: number[] = []
  let peakMib = 0
  while (times.length < 3) {
    await store(served.port, 'page:', PAGES_PER_GIB, PAGE)
    peakMib = Math.max(peakMib, procField(served.pid, 'status', 'VmHWM') / 1024)
    const startMs = performance.now()
    await served.kill('SIGTERM')
    await served.start(...flags)
    await awaitReply(served.port, 'mg session:0\r\n', 'HD')
    times.push(performance.now() - startMs)
  }
  return [
    ['ms to restart with 1 GiB of pages and 100,000 sessions', median(times)],
    ['peak resident MiB with that', peakMib],
  ]
}

/** Without a volatile cache. Each loads a snapshot of the same items. */
async function measureLoad(served: TestStandalone, directory: string): Promise<Row[]> {
  await served.start('-m', '1200')
  await store(served.port, 'page:', PAGES_PER_GIB, PAGE)
  const port = await freePorts(1)
  const args = ['--bind', '127.0.0.1', '--port', `${port}`, '--dir', directory, '--save', '']
  const startRedis = () =>
    spawn('redis-server', [...args, '--rdbcompression', 'no'], { stdio: 'ignore' })
  let redis = startRedis()
  try {
    await awaitReply(port, 'PING\r\n', '+PONG')
    await store(port, 'page:', PAGES_PER_GIB, PAGE, (key, value) => `SET ${key} ${value}\r\n`)
    await awaitReply(port, 'SAVE\r\n', '+OK')
    await Promise.all([kill(redis, 'SIGKILL'), served.kill('SIGTERM')])
    const times: [number[], number[]] = [[], []]
    for (let round = 0; round < 3; round++) {
      let startMs = performance.now()
      await served.start('-m', '1200')
      await awaitReply(served.port, 'mg page:0\r\n', 'HD')
      times[0].push(performance.now() - startMs)
      await served.kill()
      startMs = performance.now()
      redis = startRedis()
      await awaitReply(port, 'EXISTS page:0\r\n', ':1')
      times[1].push(performance.now() - startMs)
      await kill(redis, 'SIGKILL')
    }
    return [['ms to load 1 GiB without the flag; Redis', median(times[0]), median(times[1])]]
  } finally {
    await kill(redis, 'SIGKILL')
  }
}

async function store(
  port: number,
  prefix: string,
  count: number,
  value: string,
  requestOf = setRequest,
): Promise<void> {
  const connection = new Connection({ host: '127.0.0.1', port })
  for (let first = 0; first < count; first += BATCH) {
    const keys = Array.from({ length: BATCH }, (_, at) => `${prefix}${first + at}`)
    assertStored(await connection.ask(keys.map((key) => requestOf(key, value))))
  }
  connection.close()
}

function assertStored(replies: readonly string[] | null): void {
  const wrong = replies ? replies.find((line) => line !== 'STORED' && line !== '+OK') : 'no reply'
  if (wrong) throw new Error(`a write failed: ${wrong}`)
}

async function awaitReply(port: number, request: string, reply: string): Promise<void> {
  for (const endMs = performance.now() + 60_000; performance.now() < endMs; await sleep(10)) {
    const connection = new Connection({ host: '127.0.0.1', port })
    const [line] = (await connection.ask([request])) ?? []
    connection.close()
    if (line === reply) return
  }
  throw new Error(`port ${port} has not answered ${reply} within a minute`)
}

function procField(pid: number, file: string, name: string): number {
  const text = readFileSync(`/proc/${pid}/${file}`, 'utf8')
  return Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(text)?.[1])
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? 0
}
