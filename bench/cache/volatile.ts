/** `raftcached serve --volatile-cache` beside memcached. */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { TestStandalone } from '../../test/support/standalone.ts'
import { median } from '../results.ts'
import { startMemcached } from '../systems/memcached.ts'
import { Connection, setRequest } from './connection.ts'
import { SYNC_MS } from './fills.ts'
import { slowSyncEnvironment } from './slow-sync.ts'

const MIB = 2 ** 20
const PAGE = 'p'.repeat(1_000)
/** A key of a usual length, because `--persist-sessions` examines each key. */
const PAGE_PREFIX = 'shop:catalogue:product_details:en-GB:'
const SESSION = 's'.repeat(300)
const VOLATILE = ['--volatile-cache', '--keep', 'session:']
const ROUNDS = 5
const TURNS = 25
const TURN_MS = 200
const BATCH = 1_000

type Row = [what: string, ours: number, theirs?: number]

export async function measureVolatile(): Promise<Row[]> {
  const served = await TestStandalone.prepare()
  try {
    served.env = slowSyncEnvironment(served.directory, SYNC_MS)
    return [...(await measureSets(served)), ...(await comparePersistence())]
  } finally {
    await served.stop()
  }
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

/** Both servers take short turns, which cancels the drift of the machine's speed. */
async function comparePersistence(): Promise<Row[]> {
  const [plain, persisting] = [await TestStandalone.prepare(), await TestStandalone.prepare()]
  try {
    await plain.start('-m', '64', '--cache-mode', ...VOLATILE)
    await persisting.start('-m', '64', '--persist-sessions', ...VOLATILE)
    const rows: Row[] = []
    for (const count of [1, 50]) {
      for (const { port } of [plain, persisting]) await rateOf(port, count, 3_000)
      const percents: number[] = []
      for (let turn = 0; turn < TURNS; turn++) {
        const rate = await rateOf(persisting.port, count, TURN_MS)
        percents.push((100 * rate) / (await rateOf(plain.port, count, TURN_MS)))
      }
      rows.push([
        `percent of that rate with --persist-sessions, clients: ${count}`,
        median(percents),
      ])
    }
    return rows
  } finally {
    await Promise.all([plain.stop(), persisting.stop()])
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
    run(() => setRequest(`${PAGE_PREFIX}${count++ % 10_000}`, PAGE)),
  )
  await Promise.all([...pages, run(() => sleep(10, setRequest('session:1', SESSION)))])
  return (1_000 * count) / durationMs
}

async function store(port: number, prefix: string, count: number, value: string): Promise<void> {
  const connection = new Connection({ host: '127.0.0.1', port })
  for (let first = 0; first < count; first += BATCH) {
    const keys = Array.from({ length: BATCH }, (_, at) => `${prefix}${first + at}`)
    assertStored(await connection.ask(keys.map((key) => setRequest(key, value))))
  }
  connection.close()
}

function assertStored(replies: readonly string[] | null): void {
  const wrong = replies ? replies.find((line) => line !== 'STORED') : 'no reply'
  if (wrong) throw new Error(`a write failed: ${wrong}`)
}

function procField(pid: number, file: string, name: string): number {
  const text = readFileSync(`/proc/${pid}/${file}`, 'utf8')
  return Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(text)?.[1])
}
