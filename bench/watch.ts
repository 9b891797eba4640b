/**
 * Measures what watches cost, and how soon they report a write.
 *
 *     npm run bench -- watch [--quick]
 *
 * First, the write rate of three servers with and without idle watches of other keys, in
 * alternating rounds. Then one client writes, one key at a time, while one watcher, and then 100,
 * follow the prefix, each on a connection of its own to the leader. Both latencies start when the
 * write is sent. The writer and the watchers share this process, for etcd too.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { type Client, connect } from '../src/client/client.ts'
import { endOnSignals } from './ending.ts'
import { Generator } from './generator.ts'
import { EtcdWatchClient } from './load/etcd-watch.ts'
import type { Endpoint } from './load/job.ts'
import { say } from './measure.ts'
import { median, medianRatio } from './results.ts'
import { runCommand } from './run-command.ts'
import { startSystem } from './systems/start.ts'
import { type System, UnavailableError } from './systems/system.ts'

const IS_QUICK = process.argv.includes('--quick')
const IDLE_WATCHES = 10_000
const WATCHER_COUNTS = [1, 100]
const ROUNDS = IS_QUICK ? 1 : 9
const ROUND_MS = IS_QUICK ? 300 : 1_200
const WARM_UP_MS = IS_QUICK ? 300 : 5_000
const WRITES = IS_QUICK ? 30 : 500
const VALUE_BYTES = 100
const PREFIX = 'watched/'
const RATE_RATIO_MIN = 0.95
const LATENCY_RATIO_MAX = 2

/** One connection's worth of a system's client. */
interface WatchClient {
  put(key: string, value: string): Promise<void>
  /** Resolves once the watch is established. */
  watch(prefix: string, onPut: () => void): Promise<void>
  close(): Promise<void>
}

async function libraryClient(leader: Endpoint): Promise<WatchClient> {
  const client = await connect({ servers: [leader] })
  return {
    put: (key, value) => client.set(key, value),
    watch: (prefix, onPut) =>
      new Promise((resolve, reject) => {
        const follow = async () => {
          for await (const { type } of client.watch({ prefix })) {
            if (type === 'put') onPut()
            else if (type === 'synced') resolve()
          }
        }
        follow().catch(reject)
      }),
    close: () => client.close(),
  }
}

async function writeRate(leader: Endpoint, measureMs: number): Promise<number> {
  const generator = new Generator({
    protocol: 'memcached',
    endpoints: [leader],
    kind: 'write',
    seed: 1,
    connectionCount: 8,
    inFlight: 32,
    valueBytes: VALUE_BYTES,
    keyCount: 100_000,
    isFill: false,
    leadInMs: ROUND_MS / 3,
    measureMs,
    ratePerS: null,
  })
  const { count, ms, firstError } = await generator.result.finally(() => generator.end())
  if (firstError !== null) throw new Error(firstError)
  return (1_000 * count) / ms
}

/** @returns a function that ends the watches. */
async function openIdleWatches(client: Client): Promise<() => void> {
  const abort = new AbortController()
  const { signal } = abort
  const watches = Array.from({ length: IDLE_WATCHES }, (_, at) => {
    return client.watch(`idle/${at}`, { signal })
  })
  await Promise.all(watches.map((watch) => watch.next()))
  return () => abort.abort()
}

async function measureIdleWatches(system: System): Promise<void> {
  const leader = await system.leader()
  const client = await connect({ servers: [leader] })
  const without: number[] = []
  const watched: number[] = []
  await writeRate(leader, WARM_UP_MS)
  for (let round = 0; round < ROUNDS; round++) {
    without.push(await writeRate(leader, ROUND_MS))
    const end = await openIdleWatches(client)
    watched.push(await writeRate(leader, ROUND_MS))
    end()
  }
  await client.close()
  const [before, after] = [without, watched].map((all) =>
    Math.round(median(all)).toLocaleString('en'),
  )
  const ratio = medianRatio(watched, without)
  const rates = `${before} writes/s without watches, ${after} with ${IDLE_WATCHES} idle ones`
  say(`${rates}: ${verdict(ratio, RATE_RATIO_MIN, ratio >= RATE_RATIO_MIN)}`)
}

async function measureLatency(system: System, watcherCount: number): Promise<void> {
  const leader = await system.leader()
  const open = async () =>
    system.name === 'etcd' ? new EtcdWatchClient(leader) : libraryClient(leader)
  const writer = await open()
  const watchers = await Promise.all(Array.from({ length: watcherCount }, open))
  const prefix = `${PREFIX}${watcherCount}/`
  let arrivals: number[] = []
  let onAll = () => {}
  const onPut = () => void (arrivals.push(performance.now()) === watcherCount && onAll())
  await Promise.all(watchers.map((watcher) => watcher.watch(prefix, onPut)))
  const writes: number[] = []
  const notices: number[] = []
  const lasts: number[] = []
  // The first half warms up.
  for (let at = -WRITES; at < WRITES; at++) {
    arrivals = []
    const all = new Promise<void>((resolve) => (onAll = resolve))
    const startMs = performance.now()
    await writer.put(`${prefix}${at % 10}`, String(at).padEnd(VALUE_BYTES))
    const writeMs = performance.now() - startMs
    await all
    if (at < 0) continue
    writes.push(writeMs)
    notices.push(...arrivals.map((atMs) => atMs - startMs))
    lasts.push(Math.max(...arrivals) - startMs)
    await delay(1)
  }
  await Promise.all([writer, ...watchers].map((each) => each.close()))
  const [write, notice, last] = [writes, notices, lasts].map(
    (all) => `${median(all).toFixed(2)} ms`,
  )
  const ratio = median(notices) / median(writes)
  const isJudged = system.name !== 'etcd' && watcherCount === 1
  const result = isJudged
    ? verdict(ratio, LATENCY_RATIO_MAX, ratio <= LATENCY_RATIO_MAX)
    : `${ratio.toFixed(2)} x`
  const who = `${system.name}, ${watcherCount} watching`
  say(`${who}: write ${write}, notification ${notice} (last watcher ${last}): ${result}`)
}

function verdict(ratio: number, target: number, holds: boolean): string {
  return `${ratio.toFixed(2)} x, target ${target}: ${holds ? 'holds' : 'NOT REACHED'}`
}

async function measure(): Promise<void> {
  for (const name of ['raftcached', 'etcd'] as const) {
    let system: System | undefined
    try {
      system = await startSystem(name, { kind: 'write', valueBytes: VALUE_BYTES, reads: 'quorum' })
      if (name === 'raftcached') await measureIdleWatches(system)
      for (const count of WATCHER_COUNTS) await measureLatency(system, count)
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error
      say(`${name}: skipped, ${error.message}`)
    } finally {
      await system?.stop()
    }
  }
}

endOnSignals()
await runCommand('bench watch', measure)
