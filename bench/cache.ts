/**
 * Measures eviction on three servers: the misses of a read-through cache beside memcached with the
 * same memory, the write rate with and without eviction, and resident memory. `--only fills` measures
 * cache mode with slow syncs instead, and needs a C compiler.
 *
 *     npm run bench:cache -- --kill-leader web07.trace.xz orm-busy.trace.xz
 *     npm run bench:cache -- --only memory --write-limit 1g
 *
 * A trace is a file of keys as big-endian 32-bit integers, like those of cache2k's benchmark.
 */
import { Command, InvalidArgumentError, Option } from 'commander'
import { parseCapacity, parseCount } from '../bin/lib/flags.ts'
import { TestCluster } from '../test/support/cluster.ts'
import { runCli } from '../test/support/run-cli.ts'
import { measureFills, SYNC_MS } from './cache/fills.ts'
import { type Overflow, overflow, type Sizes } from './cache/overflow.ts'
import { type Misses, readThrough } from './cache/read-through.ts'
import { mixedSizes, readTrace, shifting, type Workload, zipf } from './cache/workloads.ts'
import { endOnSignals } from './ending.ts'
import { mib, say } from './measure.ts'
import { runCommand } from './run-command.ts'
import { startMemcached } from './systems/memcached.ts'
import { Raftcached } from './systems/raftcached.ts'
import { alignRight } from './table.ts'

const MIB = 2 ** 20
/** The writes add up to this multiple of the memory limit. */
const OVERFLOW = 10
/**
 * memcached gives each size class a page of 1 MiB, even beyond its limit. With mixed sizes and a
 * limit of 8 MiB, it stores three times as much.
 */
const MIXED_LIMIT_MIB_MIN = 64

interface Flags {
  readonly only?: 'misses' | 'writes' | 'memory' | 'fills'
  readonly limitMib: number
  readonly valueBytes: number
  readonly requests: number
  readonly killLeader?: boolean
  readonly writeLimit: number
  readonly writeBytes: Sizes
}

const command = new Command('bench:cache')
  .description('Measures eviction on three servers, beside memcached.')
  .argument('[trace...]', 'trace files to replay after the built-in workloads')
  .addOption(
    new Option('--only <part>', 'one part; memory is writes without the comparison').choices([
      'misses',
      'writes',
      'memory',
      'fills',
    ]),
  )
  .option('--limit-mib <count>', 'misses: memory for items', parseCount, 8)
  .option('--value-bytes <count>', 'misses: size of each value', parseCount, 2_000)
  .option('--requests <count>', 'misses: the most requests of each workload', parseCount, 500_000)
  .option('--kill-leader', 'misses: kill the leader halfway through each workload')
  .option('--write-limit <size>', 'writes: memory for items', parseCapacity, 64 * MIB)
  .option('--write-bytes <min-max>', 'writes: value sizes', parseSizes, { min: 100, max: 100_000 })
  .parse()
const flags = command.opts<Flags>()
const errors: string[] = []

endOnSignals()
await runCommand('bench:cache', async () => {
  const { only, requests } = flags
  if (only === 'fills') return compareFills()
  if (!only || only === 'misses') {
    const traces = command.args.map((path) => readTrace(path, requests))
    await compareMisses([zipf(requests), mixedSizes(requests), shifting(requests), ...traces])
  }
  if (only !== 'misses') await compareWrites()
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
    const counts = [limitMib, workload.keys.length, theirs.missCount, ours.missCount].map(countText)
    rows.push([workload.name, ...counts, (ours.missCount / theirs.missCount).toFixed(3)])
  }
  const killed = killLeader ? ', leader killed halfway' : ''
  say(`Read-through cache, values of ${valueBytes} bytes unless mixed${killed}\n`)
  say(`${alignRight(rows)}\n`)
}

async function compareFills(): Promise<void> {
  const rows = (await measureFills()).map(({ name, fast, slow, ratio }) => {
    return [name, '', countText(fast), countText(slow), ratio.toFixed(2)]
  })
  say('Misses and fills of new keys per second, by one client\n')
  say(alignRight([['', '', 'this disk', `syncs of ${SYNC_MS} ms`, 'ratio'], ...rows]))
}

async function compareWrites(): Promise<void> {
  const { writeLimit, writeBytes, only } = flags
  const measure = async (limitBytes: number): Promise<Overflow> => {
    const result = await withCluster(limitBytes, (cluster) =>
      overflow(cluster, OVERFLOW * writeLimit, writeBytes),
    )
    for (const error of result.errors) errors.push(error)
    return result
  }
  const { writesPerSecond: rate, residentBytes, peakBytes } = await measure(writeLimit)
  const sizes = `values of ${writeBytes.min} to ${writeBytes.max} bytes`
  say(`Writing ${OVERFLOW} times a limit of ${mib(writeLimit)}, ${sizes}\n`)
  say(`with eviction: ${countText(rate)} writes/s`)
  say(`resident memory: ${mib(residentBytes)} between snapshots (median), peak ${mib(peakBytes)}`)
  if (only === 'memory') return
  const { writesPerSecond: unlimited } = await measure(0)
  say(`without a limit: ${countText(unlimited)} writes/s; ratio ${(rate / unlimited).toFixed(2)}`)
}

/** @param limitBytes The memory limit, at which all keys are evictable; 0 for neither. */
async function withCluster<T>(
  limitBytes: number,
  use: (cluster: TestCluster, system: Raftcached) => Promise<T>,
): Promise<T> {
  const cluster = await TestCluster.start(3, '--memory-limit', limitBytes ? `${limitBytes}b` : '0')
  const system = new Raftcached(cluster)
  try {
    const evict = limitBytes ? 'all' : 'none'
    await runCli('store', ['config', 'evict', evict, '--lbport', `${cluster.lbcport}`])
    return await use(cluster, system)
  } finally {
    await system.stop()
  }
}

function parseSizes(text: string): Sizes {
  const [min = 0, max = min] = text.split('-').map(parseCount)
  if (min > max) throw new InvalidArgumentError('The smaller size comes first.')
  return { min, max }
}

function countText(count: number): string {
  return Math.round(count).toLocaleString('en-US')
}
