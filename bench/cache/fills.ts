/**
 * One client alternates misses and fills of new keys, with and without slow syncs. The servers load
 * slow-sync.c, which delays their syncs while a file exists, so the same processes serve both.
 */
import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { TestCluster } from '../../test/support/cluster.ts'
import { kill, makeDirectory } from '../../test/support/processes.ts'
import { startProxy } from '../../test/support/proxy.ts'
import { runCli } from '../../test/support/run-cli.ts'
import { TestStandalone } from '../../test/support/standalone.ts'
import { startMemcached } from '../systems/memcached.ts'
import { Connection, setRequest } from './connection.ts'

export const SYNC_MS = 5
const VALUE = 'v'.repeat(1_000)
/** The full cache, and a cache that stays nearly empty. */
const LIMITS_MIB = { full: 4, 'not full': 1_024 } as const
const WARM_UP_MS = 12_000
const MEASURE_MS = 700
const ROUNDS = 5
const SESSION_WRITERS = 4

export interface FillRates {
  readonly name: string
  /** Pairs of a miss and a fill per second: medians without and with the delay, and of their ratio. */
  readonly fast: number
  readonly slow: number
  readonly ratio: number
}

let keyCount = 0

export async function measureFills(): Promise<FillRates[]> {
  const directory = makeDirectory()
  const [library, flag] = [join(directory, 'slow-sync.so'), join(directory, 'slow')]
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, 'bench/cache/slow-sync.c'])
  Object.assign(process.env, { LD_PRELOAD: library, SYNC_MS: `${SYNC_MS}`, SYNC_FLAG: flag })
  try {
    const rates = [await ofMemcached(flag)]
    for (const [state, mib] of Object.entries(LIMITS_MIB)) {
      rates.push(await ofServe(`store serve, ${state}`, flag, '-m', `${mib}`, '--cache-mode'))
      rates.push(await ofProxy(`proxy, ${state}`, flag, mib))
    }
    const name = `proxy, beside ${SESSION_WRITERS} session writers`
    rates.push(await ofProxy(name, flag, LIMITS_MIB['not full'], SESSION_WRITERS))
    rates.push(await ofServe('store serve without cache mode', flag, '-m', '1024'))
    return rates
  } finally {
    delete process.env.LD_PRELOAD
    rmSync(directory, { recursive: true, force: true })
  }
}

async function ofMemcached(flag: string): Promise<FillRates> {
  const system = await startMemcached()
  const { port } = await system.leader()
  return compare('memcached', port, flag).finally(() => system.stop())
}

async function ofServe(name: string, flag: string, ...flags: string[]): Promise<FillRates> {
  const served = await TestStandalone.prepare()
  try {
    await served.start(...flags)
    return await compare(name, served.port, flag)
  } finally {
    await served.stop()
  }
}

async function ofProxy(
  name: string,
  flag: string,
  mib: number,
  writerCount = 0,
): Promise<FillRates> {
  const cluster = await TestCluster.start(3, '--memory-limit', `${mib}m`)
  try {
    await runCli('store', ['config', 'keep', 'session:', '--lbport', cluster.lbcport])
    await runCli('store', ['config', 'evict', 'all', '--lbport', cluster.lbcport])
    await runCli('store', ['config', 'cache-mode', 'on', '--lbport', cluster.lbcport])
    const proxy = await startProxy(cluster)
    const done = new AbortController()
    const writers = Array.from({ length: writerCount }, (_, at) =>
      writeSessions(proxy.port, `session:${at}`, done.signal),
    )
    return await compare(name, proxy.port, flag).finally(async () => {
      done.abort()
      await Promise.all(writers).finally(() => kill(proxy.process))
    })
  } finally {
    await cluster.stop()
  }
}

async function writeSessions(port: number, key: string, done: AbortSignal): Promise<void> {
  const connection = new Connection({ host: '127.0.0.1', port })
  while (!done.aborted) await connection.ask([setRequest(key, VALUE)])
  connection.close()
}

async function compare(name: string, port: number, flag: string): Promise<FillRates> {
  const connection = new Connection({ host: '127.0.0.1', port })
  const overflow = Array.from({ length: 2_000 * LIMITS_MIB.full }, () => nextKey())
  await connection.ask(overflow.map((key) => setRequest(key, VALUE)))
  await rateOf(connection, WARM_UP_MS)
  const rounds: Omit<FillRates, 'name'>[] = []
  while (rounds.length < ROUNDS) {
    const fast = await rateOf(connection, MEASURE_MS)
    writeFileSync(flag, '')
    const slow = await rateOf(connection, MEASURE_MS)
    rmSync(flag)
    rounds.push({ fast, slow, ratio: slow / fast })
  }
  connection.close()
  const medianOf = (field: 'fast' | 'slow' | 'ratio') =>
    rounds.map((round) => round[field]).sort((a, b) => a - b)[Math.floor(ROUNDS / 2)] ?? 0
  return { name, fast: medianOf('fast'), slow: medianOf('slow'), ratio: medianOf('ratio') }
}

function nextKey(): string {
  return `page:${keyCount++}`
}

async function rateOf(connection: Connection, durationMs: number): Promise<number> {
  const startMs = performance.now()
  let count = 0
  for (; performance.now() < startMs + durationMs; count++) {
    const key = nextKey()
    const [missed] = (await connection.ask([`get ${key}\r\n`])) ?? []
    const [stored] = (await connection.ask([setRequest(key, VALUE)])) ?? []
    if (missed !== 'END' || stored !== 'STORED') throw new Error(`${key}: ${missed}, ${stored}`)
  }
  return (1_000 * count) / (performance.now() - startMs)
}
