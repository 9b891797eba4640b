/**
 * Measures the longest wait of a client whose member of a token cluster is killed and started at once.
 * The client connects for each increment, as PHP does, and goes on until the member has caught up.
 * Each size and build has a cluster of three on loopback, and the clusters take turns.
 *
 *     npm run bench -- member --against DIR
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Command } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { LOOPBACK, type Place } from '../test/support/cluster.ts'
import { withClient } from '../test/support/items.ts'
import { placeOf } from '../test/support/other-build.ts'
import { TestTokenCluster } from '../test/support/token-cluster.ts'
import { atEnd, endAll, endOnSignals } from './ending.ts'
import { assertFull } from './full-cache.ts'
import { awaitIdleServers } from './idle-servers.ts'
import { say } from './measure.ts'
import { runCommand } from './run-command.ts'
import { markdownTable } from './table.ts'

const READY_MS = 300_000
const PAUSE_MS = 10
const BATCH_COUNT = 1_000

const flags = new Command('bench member')
  .description('Measures the wait at a member that was killed, empty and full.')
  .option('--size <MiB>', 'memory limit, which the full clusters reach', parseCount, 1_024)
  .option('--value-bytes <count>', 'size of each value', parseCount, 1_000)
  .option('--rounds <count>', 'kills in each cluster', parseCount, 5)
  .option('--against <directory>', 'another build to measure')
  .parse()
  .opts<{ size: number; valueBytes: number; rounds: number; against?: string }>()

endOnSignals()
await runCommand('bench member', async () => {
  const builds: [string, Place][] = [['This build', LOOPBACK]]
  if (flags.against) builds.push(['Other build', placeOf(flags.against)])
  const rows = []
  for (const [build, place] of builds) {
    for (const isFull of [false, true]) {
      const cluster = await startCluster(place)
      rows.push({
        title: `${build}, ${isFull ? 'full' : 'empty'}`,
        cluster,
        isFull,
        results: [] as Result[],
      })
    }
  }
  for (let round = 0; round < flags.rounds; round++) {
    for (const { title, cluster, isFull, results } of rows) {
      // The return of a killed member empties the cache.
      if (isFull) await fill(cluster)
      await awaitIdleServers(rows.map((row) => row.cluster))
      results.push(await measureCrash(cluster))
      process.stderr.write(`${title}: ${JSON.stringify(results.at(-1))}\n`)
    }
  }
  const cells = rows.map(({ title, results }) => [
    title,
    describe(results.map(({ waitMs }) => waitMs)),
    describe(results.map(({ laterWaitMs }) => laterWaitMs)),
    describe(results.map(({ readyMs }) => readyMs)),
  ])
  say(`Seconds on Node.js ${process.versions.node}: the median, and the range.\n`)
  say(markdownTable([['Member', 'Longest wait', 'After the first reply', 'Caught up'], ...cells]))
}).finally(endAll)

interface Result {
  readonly waitMs: number
  readonly laterWaitMs: number
  readonly readyMs: number
}

async function startCluster(place: Place): Promise<TestTokenCluster> {
  const cluster = new TestTokenCluster(['-m', `${flags.size}`])
  atEnd(() => cluster.stop())
  for (let count = 0; count < 3; count++) await cluster.addServer(place)
  await cluster.startAlone(['--keep', 'session:', '--cache-mode', '--when-full', 'evict'], READY_MS)
  await cluster.grow(READY_MS)
  await withClient((await cluster.leader()).cport, (client) => client.set('session:count', '0'))
  return cluster
}

async function fill(cluster: TestTokenCluster): Promise<void> {
  const value = 'p'.repeat(flags.valueBytes)
  const itemCount = (flags.size * 2 ** 20) / (flags.valueBytes + 40)
  const { cport } = await cluster.leader()
  await withClient(cport, async (client) => {
    for (let first = 0; first < itemCount; first += BATCH_COUNT) {
      const sets = Array.from({ length: BATCH_COUNT }, (_, at) => {
        return `set page:${first + at} 0 0 ${value.length} noreply\r\n${value}\r\n`
      })
      await client.request(`${sets.join('')}mn\r\n`)
    }
  })
  await cluster.ready(READY_MS)
  await assertFull({ host: '127.0.0.1', port: cport })
}

async function measureCrash(cluster: TestTokenCluster): Promise<Result> {
  const [, member] = await cluster.leaderAndFollowers()
  const increment = (): Promise<string> =>
    withClient(member.cport, (client) => client.request('incr session:count 1\r\n'))
  let count = Number(await increment())
  const startMs = performance.now()
  await cluster.killServer(member)
  cluster.startServer(member)
  const waitsMs: number[] = []
  let readyMs = 0
  for (let sinceMs = startMs; readyMs === 0; await sleep(PAUSE_MS)) {
    if (performance.now() > startMs + READY_MS) throw new Error('the member has not caught up')
    const reply = await increment().catch(() => null)
    if (reply === null) continue
    if (Number(reply) !== ++count) throw new Error(`the counter is ${reply} instead of ${count}`)
    waitsMs.push(Math.round(performance.now() - sinceMs))
    sinceMs = performance.now()
    const { leader, isRelaying } = await cluster.statusAt(member)
    if (leader !== null && !isRelaying && waitsMs.length > 1)
      readyMs = Math.round(sinceMs - startMs)
  }
  await cluster.ready(READY_MS)
  return { waitMs: Math.max(...waitsMs), laterWaitMs: Math.max(...waitsMs.slice(1)), readyMs }
}

function describe(timesMs: readonly number[]): string {
  const sorted = timesMs.toSorted((a, b) => a - b).map((ms) => (ms / 1_000).toFixed(2))
  return `${sorted[sorted.length >> 1]} (${sorted[0]}–${sorted.at(-1)})`
}
