/**
 * Compares raftcached with etcd, Redis, memcached and bare Node on loopback: throughput, latency
 * and resource use. A default run takes about fifteen minutes. See docs/performance.md.
 *
 *     npm run bench -- main --help
 *
 * Check two columns first. If `load` is near 100%, the generator is the bottleneck: try `--generators 2`.
 * If `others` reaches 10%, other programs disturbed the run: `--others 10` repeats such measurements.
 *
 * Workloads run minutes apart, so compare systems within a workload. A build can differ from itself by a
 * tenth between two starts; pair.ts resolves smaller differences. Two cores cannot show how shards scale,
 * so compare the CPU time per operation for `--against shards`, and likewise for `key` and `tls`.
 */
import { writeFileSync } from 'node:fs'
import { Command } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { placeOf } from '../test/support/other-build.ts'
import { endOnSignals } from './ending.ts'
import { describeLong, runLong } from './long.ts'
import type { RowResult } from './results.ts'
import { DEFAULT_ROWS, ROWS, type Row } from './rows.ts'
import { runCommand } from './run-command.ts'
import { runRows } from './run-row.ts'
import { drawSizes } from './size-chart.ts'
import type { SystemName } from './systems/system.ts'
import { describeResults, LEGEND } from './table.ts'
import { describeTargets } from './targets.ts'

interface Flags {
  readonly rows?: string
  readonly against: string
  readonly againstBuild?: string
  readonly rounds: number
  readonly starts: number
  readonly seconds: number
  readonly warmUp: number
  readonly generators: number
  readonly others: number
  readonly json?: string
  readonly svg?: string
  readonly long?: boolean
  readonly hourOf: number
}

const PEERS: readonly SystemName[] = [
  'shards',
  'key',
  'tls',
  'serve',
  'proxy',
  'library',
  'lease',
  'lease proxy',
  'lease library',
  'twemproxy',
  'etcd',
  'redis',
  'redis wait',
  'redis alone',
  'memcached',
  'bare',
]

const flags = new Command('bench')
  .description('Compares raftcached with other stores.')
  .option('--rows <regex>', 'run the matching rows instead of the default rows; . runs all')
  .option('--against <names>', 'systems to compare with, if installed', PEERS.join(','))
  .option('--against-build <dir>', 'also measure this built checkout or installed package')
  .option('--rounds <count>', 'measurements per system and row, after each start', parseCount, 3)
  .option('--starts <count>', 'fresh starts per system and row', parseCount, 1)
  .option('--seconds <count>', 'duration of a measurement', Number, 1.5)
  .option('--warm-up <seconds>', 'warm-up time of a newly started Node.js system', Number, 20)
  .option('--generators <count>', 'number of load generator processes', parseCount, 1)
  .option('--others <percent>', 'repeat a measurement above this background CPU use', Number, 100)
  .option('--json <file>', 'write all measurements to this file; - for standard output')
  .option('--svg <file>', 'write the chart of throughput against value size to this file')
  .option('--long', "measure throughput after an hour's worth of writes; no rows unless --rows")
  .option('--hour-of <rate>', 'writes per second that define that hour', parseCount, 10_000)
  .parse()
  .opts<Flags>()

/** Unmeasured load before each measurement, so that the load generator is up to speed. */
const LEAD_IN_MS = 700

/** Progress goes to standard error when the JSON goes to standard output. */
const say = (text: string) =>
  void (flags.json === '-' ? process.stderr : process.stdout).write(`${text}\n`)

endOnSignals()
await runCommand('bench', async () => {
  const rows = wantedRows()
  const peers = wantedPeers()
  const build = flags.againstBuild === undefined ? null : placeOf(flags.againstBuild)
  const warmUpMs = 1_000 * flags.warmUp
  const leadInMs = Math.min(LEAD_IN_MS, warmUpMs)
  const plan = {
    warmUpMs,
    leadInMs,
    measureMs: 1_000 * flags.seconds,
    generatorCount: flags.generators,
    rounds: flags.rounds,
    starts: flags.starts,
    othersShareMax: flags.others / 100,
  }
  const results: RowResult[] = []
  await runRows(rows, { ...plan, peers, build, say }, (result) => {
    results.push(result)
    say(describeResults([result]))
  })
  const writeCount = 3_600 * flags.hourOf
  const long = flags.long ? await runLong({ ...plan, writeCount, say }) : null
  if (results.length > 0) say(`${describeResults(results)}\n${LEGEND}\n`)
  if (long) say(`${describeLong(long)}\n`)
  say(describeTargets({ rows: results, longRatio: long?.ratio ?? null }))
  if (flags.svg !== undefined) writeFileSync(flags.svg, drawSizes(results))
  const json = JSON.stringify({ rows: results, long }, null, 1)
  if (flags.json === '-') process.stdout.write(`${json}\n`)
  else if (flags.json !== undefined) writeFileSync(flags.json, `${json}\n`)
})

function wantedRows(): readonly Row[] {
  if (flags.rows === undefined) return flags.long ? [] : DEFAULT_ROWS
  const pattern = new RegExp(flags.rows)
  const rows = ROWS.filter(({ name }) => pattern.test(name))
  if (rows.length > 0) return rows
  throw new Error(`no row matches; there are: ${ROWS.map(({ name }) => name).join(', ')}`)
}

function wantedPeers(): readonly SystemName[] {
  const names = flags.against.split(',').filter(Boolean)
  const unknown = names.filter((name) => !PEERS.some((peer) => peer === name))
  if (unknown.length === 0) return PEERS.filter((peer) => names.includes(peer))
  throw new Error(`--against: ${PEERS.join(', ')} are known, ${unknown.join(', ')} is not`)
}
