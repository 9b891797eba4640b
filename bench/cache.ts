/**
 * Measures eviction on three servers: the misses of a read-through cache beside memcached with the
 * same memory, the write rate with and without eviction, and resident memory. `--only fills` measures
 * cache mode with slow syncs instead, and `--only volatile` a volatile cache. Both need a C compiler.
 *
 *     npm run bench -- cache --kill-leader web07.trace.xz orm-busy.trace.xz
 *     npm run bench -- cache --only memory --write-limit 1g
 *
 * A trace is a file of keys as big-endian 32-bit integers, like those of cache2k's benchmark. web07 and
 * orm-busy are by headissue GmbH and Jens Wilke (CC BY 4.0), in the simulator resources of Caffeine
 * (https://github.com/ben-manes/caffeine).
 */

import { Command, InvalidArgumentError, Option } from 'commander'
import { parseCapacity, parseCount } from '../src/options/values.ts'
import { withCluster } from './cache/cluster.ts'
import { measureFills, type Quartiles, SYNC_MS } from './cache/fills.ts'
import { OVERFLOW, overflow, type Sizes } from './cache/overflow.ts'
import { type Misses, readThrough } from './cache/read-through.ts'
import { measureResident, type Resident } from './cache/resident.ts'
import { measureVolatile } from './cache/volatile.ts'
import {
  mixedSizes,
  pagesAmongUnread,
  readTrace,
  shifting,
  type Workload,
  zipf,
} from './cache/workloads.ts'
import { endOnSignals } from './ending.ts'
import { mib, say, seconds } from './measure.ts'
import { runCommand } from './run-command.ts'
import { startMemcached } from './systems/memcached.ts'
import { startRedis } from './systems/redis.ts'
import { startServe } from './systems/serve.ts'
import type { System } from './systems/system.ts'
import { alignRight } from './table.ts'

const MIB = 2 ** 20
/**
 * memcached gives each size class a page of 1 MiB, even beyond its limit. With mixed sizes and a
 * limit of 8 MiB, it stores three times as much.
 */
const MIXED_LIMIT_MIB_MIN = 64

interface Flags {
  readonly only?: 'misses' | 'writes' | 'memory' | 'fills' | 'volatile'
  readonly limitMib: number
  readonly valueBytes: number
  readonly requests: number
  readonly killLeader?: boolean
  readonly writeLimit: number
  readonly writeBytes: Sizes
  readonly systems: string
}

const command = new Command('bench cache')
  .description('Measures eviction on three servers, beside memcached.')
  .argument('[trace...]', 'trace files to replay after the built-in workloads')
  .addOption(
    new Option('--only <part>', 'one part').choices([
      'misses',
      'writes',
      'memory',
      'fills',
      'volatile',
    ]),
  )
  .option('--limit-mib <count>', 'misses: memory for items', parseCount, 8)
  .option('--value-bytes <count>', 'misses: size of each value', parseCount, 2_000)
  .option('--requests <count>', 'misses: the most requests of each workload', parseCount, 500_000)
  .option('--kill-leader', 'misses: kill the leader halfway through each workload')
  .option('--write-limit <size>', 'writes, memory: the limit', parseCapacity, 64 * MIB)
  .option('--write-bytes <min-max>', 'writes, memory: value sizes', parseSizes, {
    min: 100,
    max: 100_000,
  })
  .option('--systems <names>', 'memory: what to measure', 'serve,cluster,memcached,redis')
  .parse()
const flags = command.opts<Flags>()
const errors: string[] = []

endOnSignals()
await runCommand('bench cache', async () => {
  const { only, requests } = flags
  if (only === 'fills') return compareFills()
  if (only === 'volatile') return compareVolatile()
  if (!only || only === 'misses') {
    const builtIn = [zipf, mixedSizes, shifting, pagesAmongUnread].map((each) => each(requests))
    const traces = command.args.map((path) => readTrace(path, requests))
    await compareMisses([...builtIn, ...traces])
  }
  if (!only || only === 'writes') await compareWrites()
  if (!only || only === 'memory') await compareMemory()
  if (errors.length > 0)
    throw new Error(`${errors.length} requests failed, the first with ${errors[0]}`)
})

async function compareMisses(workloads: readonly Workload[]): Promise<void> {
  const { valueBytes, killLeader } = flags
  const rows = [['workload', 'MiB', 'requests', 'memcached misses', 'raftcached misses', 'ratio']]
  for (const workload of workloads) {
    const limitMib = Math.max(flags.limitMib, workload.valueBytesOf ? MIXED_LIMIT_MIB_MIN : 0)
    const memcached = await startMemcached(limitMib)
    const theirs = await readThrough(memcached.endpoints(), workload, valueBytes).finally(() =>
      memcached.stop(),
    )
    const ours = await withCluster(limitMib * MIB, (cluster, system): Promise<Misses> => {
      const kill = async (): Promise<void> => cluster.killServer(await cluster.leader())
      return readThrough(system.endpoints(), workload, valueBytes, killLeader ? kill : undefined)
    })
    errors.push(...ours.errors)
    if (theirs.errors.length > 0)
      say(`${workload.name}: memcached refused ${theirs.errors.length} writes: ${theirs.errors[0]}`)
    const { name, keys, firstMissCount = 0 } = workload
    const theirCount = theirs.missCount - firstMissCount
    const ourCount = ours.missCount - firstMissCount
    const counts = [limitMib, keys.length, theirCount, ourCount].map(countText)
    rows.push([name, ...counts, theirCount > 0 ? (ourCount / theirCount).toFixed(3) : ''])
  }
  const killed = killLeader ? ', leader killed halfway' : ''
  say(`Read-through cache, values of ${valueBytes} bytes unless mixed${killed}\n`)
  say(`${alignRight(rows)}\n`)
}

async function compareFills(): Promise<void> {
  const withSpread = (quartiles: Quartiles, textOf: (value: number) => string) => {
    const [low, median, high] = quartiles.map((value) => textOf(value))
    return `${median} (${low} to ${high})`
  }
  const rows = (await measureFills()).map(({ name, fast, slow, ratio }) => {
    const ratioText = withSpread(ratio, (value) => value.toFixed(2))
    return [name, '', withSpread(fast, countText), withSpread(slow, countText), ratioText]
  })
  say('Misses and fills of new keys per second, by one client: medians and quartiles\n')
  say(alignRight([['', '', 'this disk', `syncs of ${SYNC_MS} ms`, 'ratio'], ...rows]))
}

async function compareVolatile(): Promise<void> {
  const rows = (await measureVolatile()).map(([what, ours, theirs]) => {
    const peer = theirs === undefined ? ['', ''] : [countText(theirs), (ours / theirs).toFixed(2)]
    return [what, '', countText(ours), ...peer]
  })
  say(alignRight([['', '', 'raftcached serve', 'peer', 'ratio'], ...rows]))
}

async function compareWrites(): Promise<void> {
  const { writeLimit, writeBytes } = flags
  const measure = async (limitBytes: number): Promise<number> => {
    const result = await withCluster(limitBytes, (_, system) => {
      return overflow(system, writeLimit, writeBytes)
    })
    errors.push(...result.errors)
    return result.writesPerSecond
  }
  const [rate, unlimited] = [await measure(writeLimit), await measure(0)]
  sayOverflow()
  say(`with eviction: ${countText(rate)} writes/s`)
  say(`without a limit: ${countText(unlimited)} writes/s; ratio ${(rate / unlimited).toFixed(2)}\n`)
}

async function compareMemory(): Promise<void> {
  const { writeLimit, writeBytes, systems } = flags
  const measure = (system: System) => measureResident(system, writeLimit, writeBytes)
  const measureAndStop = (system: System) => measure(system).finally(() => system.stop())
  const limitMib = Math.ceil(writeLimit / MIB)
  const itemSize = ['-I', `${Math.ceil((writeBytes.max + 1_000) / MIB)}m`]
  const eviction = ['--maxmemory', `${writeLimit}`, '--maxmemory-policy', 'allkeys-lru']
  const measurements: Record<string, () => Promise<Resident>> = {
    serve: () => startServe(limitMib, ...itemSize).then(measureAndStop),
    cluster: () => withCluster(writeLimit, (_, system) => measure(system)),
    memcached: () => startMemcached(limitMib).then(measureAndStop),
    redis: () => startRedis('redis alone', ...eviction).then(measureAndStop),
  }
  const rows = [['', '', 'typical', 'peak', 'writes/s', 'longest wait', 'errors']]
  for (const [name, measurement] of Object.entries(measurements)) {
    if (!systems.split(',').includes(name)) continue
    const { typicalBytes, peakBytes, writesPerSecond, ...result } = await measurement()
    if (name === 'serve' || name === 'cluster') errors.push(...result.errors)
    const speed = [countText(writesPerSecond), seconds(result.longestWaitMs)]
    rows.push([name, '', mib(typicalBytes), mib(peakBytes), ...speed, `${result.errors.length}`])
  }
  sayOverflow()
  say(`${alignRight(rows)}\n`)
}

function sayOverflow(): void {
  const { writeLimit, writeBytes } = flags
  const sizes = `values of ${writeBytes.min} to ${writeBytes.max} bytes`
  say(`Writing ${OVERFLOW} times a limit of ${mib(writeLimit)}, ${sizes}\n`)
}

function parseSizes(text: string): Sizes {
  const [min = 0, max = min] = text.split('-').map(parseCount)
  if (min > max) throw new InvalidArgumentError('The smaller size comes first.')
  return { min, max }
}

function countText(count: number): string {
  return Math.round(count).toLocaleString('en-US')
}
