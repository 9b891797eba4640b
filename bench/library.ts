/**
 * Measures the Node.js library beside ioredis and node-redis.
 *
 *     npm run bench -- library [--quick]
 *
 * One `raftcached serve` stands against one Redis that syncs each write. Each client has its default
 * settings and one instance, which all callers share. A caller awaits each call before its next.
 * Values are Buffers in both directions. The clients take turns in every round, because the machine's
 * speed drifts, and the table has the medians.
 */
import { Redis } from 'ioredis'
import { createClient, RESP_TYPES } from 'redis'
import { connect } from '../src/client/client.ts'
import { endOnSignals } from './ending.ts'
import type { Endpoint } from './load/job.ts'
import { say } from './measure.ts'
import { median, medianRatio } from './results.ts'
import { runCommand } from './run-command.ts'
import { startRedis } from './systems/redis.ts'
import { startServe } from './systems/serve.ts'

const IS_QUICK = process.argv.includes('--quick')
const ROUNDS = IS_QUICK ? 1 : 7
const ROUND_MS = IS_QUICK ? 300 : 1_000
const WARM_UP_MS = IS_QUICK ? 200 : 1_000
const CALLER_COUNTS = [1, 64]
const VALUE_BYTES = [100, 100_000]
const KEYS = Array.from({ length: 1_000 }, (_, at) => `key:${at}`)

interface Subject {
  get(key: string): Promise<Buffer | null>
  set(key: string, value: Buffer): Promise<unknown>
  close(): Promise<unknown>
}

async function openSubjects(serve: Endpoint, redis: Endpoint): Promise<Subject[]> {
  const io = new Redis(redis.port, redis.host)
  const node = await createClient({ socket: { host: redis.host, port: redis.port } }).connect()
  const bytes = node.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer })
  return [
    await connect({ servers: [serve] }),
    {
      get: (key) => io.getBuffer(key),
      set: (key, value) => io.set(key, value),
      close: () => io.quit(),
    },
    {
      get: (key) => bytes.get(key),
      set: (key, value) => bytes.set(key, value),
      close: () => node.close(),
    },
  ]
}

/** @returns calls per second. */
async function rateOf(
  call: (key: string) => Promise<unknown>,
  callerCount: number,
  ms: number,
): Promise<number> {
  const startMs = performance.now()
  let count = 0
  const caller = async () => {
    while (performance.now() < startMs + ms) await call(KEYS[count++ % KEYS.length] as string)
  }
  await Promise.all(Array.from({ length: callerCount }, caller))
  return (1_000 * count) / (performance.now() - startMs)
}

function callOf(subject: Subject, verb: 'get' | 'set', value: Buffer) {
  if (verb === 'set') return (key: string) => subject.set(key, value)
  return async (key: string) => {
    if ((await subject.get(key))?.length !== value.length)
      throw new Error(`${key} has a wrong value`)
  }
}

/** @returns the cells of one row: each subject's rate, and the library's ratio to node-redis. */
async function measureRow(
  calls: readonly ((key: string) => Promise<unknown>)[],
  callerCount: number,
): Promise<string[]> {
  const rates = calls.map((): number[] => [])
  for (const call of calls) await rateOf(call, callerCount, WARM_UP_MS)
  for (let round = 0; round < ROUNDS; round++) {
    for (const [at, call] of calls.entries())
      rates[at]?.push(await rateOf(call, callerCount, ROUND_MS))
  }
  const [library = [], , nodeRedis = []] = rates
  const cells = rates.map((all) => Math.round(median(all)).toLocaleString('en'))
  return [...cells, medianRatio(library, nodeRedis).toFixed(2)]
}

async function measure(): Promise<void> {
  await using stack = new AsyncDisposableStack()
  const serve = stack.adopt(await startServe(), (system) => system.stop())
  const redis = stack.adopt(await startRedis('redis alone'), (system) => system.stop())
  const subjects = await openSubjects(await serve.leader(), await redis.leader())
  for (const subject of subjects) stack.defer(async () => void (await subject.close()))
  say('| Calls per second | Callers | raftcached | ioredis | node-redis | Ratio to node-redis |')
  say('|---|--:|--:|--:|--:|--:|')
  for (const valueBytes of VALUE_BYTES) {
    const value = Buffer.alloc(valueBytes, 'v')
    for (const subject of subjects) await Promise.all(KEYS.map((key) => subject.set(key, value)))
    for (const verb of ['get', 'set'] as const) {
      const calls = subjects.map((subject) => callOf(subject, verb, value))
      const name = `${verb}, ${valueBytes.toLocaleString('en')} bytes`
      for (const callerCount of CALLER_COUNTS) {
        say(`| ${[name, callerCount, ...(await measureRow(calls, callerCount))].join(' | ')} |`)
      }
    }
  }
}

endOnSignals()
await runCommand('bench library', measure)
