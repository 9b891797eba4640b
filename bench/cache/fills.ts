/**
 * One client alternates misses and fills of new keys, with and without slow syncs. The servers load
 * slow-sync.c, which delays their syncs while a file exists, so the same processes serve both. All
 * systems stay up and take short turns, so that drift in the machine's speed affects them equally.
 */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { TestCluster } from '../../test/support/cluster.ts'
import { kill, makeDirectory } from '../../test/support/processes.ts'
import { startProxy } from '../../test/support/proxy.ts'
import { runCli } from '../../test/support/run-cli.ts'
import { TestStandalone } from '../../test/support/standalone.ts'
import { startMemcached } from '../systems/memcached.ts'
import { Connection, setRequest } from './connection.ts'
import { slowSyncEnvironment } from './slow-sync.ts'

export const SYNC_MS = 5
const VALUE = 'v'.repeat(1_000)
/** The full cache, and a cache that stays nearly empty. */
const LIMITS_MIB = { full: 4, 'not full': 1_024 } as const
const WARM_UP_MS = 12_000
const TURN_MS = 150
const ROUNDS = 40
const SESSION_WRITERS = 4

/** The first quartile, the median and the third quartile. */
export type Quartiles = readonly [number, number, number]

export interface FillRates {
  readonly name: string
  /** Pairs of a miss and a fill per second, without and with the delay. */
  readonly fast: Quartiles
  readonly slow: Quartiles
  readonly ratio: Quartiles
}

interface Subject {
  readonly name: string
  readonly port: number
  /** Other clients that write sessions during this subject's turns. */
  readonly writerCount?: number
}

type Defer = (stop: () => Promise<unknown>) => void

let keyCount = 0

export async function measureFills(): Promise<FillRates[]> {
  const directory = makeDirectory()
  const flag = join(directory, 'slow')
  Object.assign(process.env, slowSyncEnvironment(directory, SYNC_MS), { SYNC_FLAG: flag })
  const stops: (() => Promise<unknown>)[] = []
  try {
    return await compare(await startSubjects((stop) => stops.unshift(stop)), flag)
  } finally {
    for (const stop of stops) await stop()
    delete process.env.LD_PRELOAD
    rmSync(directory, { recursive: true, force: true })
  }
}

async function startSubjects(defer: Defer): Promise<Subject[]> {
  const memcached = await startMemcached()
  defer(() => memcached.stop())
  const subjects: Subject[] = [{ name: 'memcached', port: (await memcached.leader()).port }]
  for (const [state, mib] of Object.entries(LIMITS_MIB)) {
    const served = await startServe(defer, '-m', `${mib}`, '--cache-mode')
    const port = await startCluster(defer, mib)
    subjects.push({ name: `raftcached serve, ${state}`, port: served })
    subjects.push({ name: `proxy, ${state}`, port })
    if (state === 'full') continue
    const name = `proxy, beside ${SESSION_WRITERS} session writers`
    subjects.push({ name, port, writerCount: SESSION_WRITERS })
  }
  const port = await startServe(defer, '-m', '1024')
  return [...subjects, { name: 'raftcached serve without cache mode', port }]
}

async function startServe(defer: Defer, ...flags: string[]): Promise<number> {
  const served = await TestStandalone.prepare()
  defer(() => served.stop())
  await served.start(...flags)
  return served.port
}

/** @returns the port of the cluster's proxy. */
async function startCluster(defer: Defer, mib: number): Promise<number> {
  const cluster = await TestCluster.start(3, '--memory-limit', `${mib}m`)
  defer(() => cluster.stop())
  await runCli('store', ['config', 'keep', 'session:', '--lbport', cluster.lbcport])
  await runCli('store', ['config', 'evict', 'all', '--lbport', cluster.lbcport])
  await runCli('store', ['config', 'cache-mode', 'on', '--lbport', cluster.lbcport])
  const proxy = await startProxy(cluster)
  defer(() => kill(proxy.process))
  return proxy.port
}

async function compare(subjects: readonly Subject[], flag: string): Promise<FillRates[]> {
  const runs = subjects.map((subject) => {
    const connect = () => new Connection({ host: '127.0.0.1', port: subject.port })
    const writers = Array.from({ length: subject.writerCount ?? 0 }, connect)
    const rounds: { fast: number; slow: number }[] = []
    return { name: subject.name, client: connect(), writers, rounds }
  })
  for (const { client, writers } of runs) {
    const overflow = Array.from({ length: 2_000 * LIMITS_MIB.full }, () => nextKey())
    await client.ask(overflow.map((key) => setRequest(key, VALUE)))
    await rateBeside(writers, client, WARM_UP_MS)
  }
  for (let round = 0; round < ROUNDS; round++) {
    for (const { client, writers, rounds } of runs) {
      const rates = { fast: 0, slow: 0 }
      // The turn after an idle time is slower, so each speed goes first in half of the rounds.
      for (const speed of round % 2 ? (['fast', 'slow'] as const) : (['slow', 'fast'] as const)) {
        if (speed === 'slow') writeFileSync(flag, '')
        rates[speed] = await rateBeside(writers, client, TURN_MS)
        rmSync(flag, { force: true })
      }
      rounds.push(rates)
    }
  }
  return runs.map(({ name, client, writers, rounds }) => {
    for (const connection of [client, ...writers]) connection.close()
    return {
      name,
      fast: quartilesOf(rounds.map(({ fast }) => fast)),
      slow: quartilesOf(rounds.map(({ slow }) => slow)),
      ratio: quartilesOf(rounds.map(({ fast, slow }) => slow / fast)),
    }
  })
}

function quartilesOf(values: readonly number[]): Quartiles {
  const sorted = values.toSorted((a, b) => a - b)
  const at = (share: number) => sorted[Math.floor(share * sorted.length)] ?? 0
  return [at(0.25), at(0.5), at(0.75)]
}

/** Measures `client` while each of `writers` writes a session without pause. */
async function rateBeside(
  writers: readonly Connection[],
  client: Connection,
  durationMs: number,
): Promise<number> {
  const endMs = performance.now() + durationMs
  const writing = writers.map(async (writer, at) => {
    while (performance.now() < endMs) await writer.ask([setRequest(`session:${at}`, VALUE)])
  })
  const [rate] = await Promise.all([rateOf(client, durationMs), ...writing])
  return rate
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
