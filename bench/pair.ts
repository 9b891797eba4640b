/**
 * Compares the throughput of this build with that of another, to within a few percent.
 *
 *     npm run bench -- pair DIR
 */
import { Command, Option } from 'commander'
import { parseCount } from '../src/options/values.ts'
import type { Place } from '../test/support/cluster.ts'
import { placeOf, programOf } from '../test/support/other-build.ts'
import { endAll, endOnSignals } from './ending.ts'
import { say } from './measure.ts'
import { fill } from './measurement.ts'
import { ratesInTurns } from './pair/turns.ts'
import { DEFAULT_ROWS, findRow, type Row } from './rows.ts'
import { runCommand } from './run-command.ts'
import { startServe, startServeOf } from './systems/serve.ts'
import { startSystem } from './systems/start.ts'
import type { System } from './systems/system.ts'
import { markdownTable } from './table.ts'

interface Flags {
  readonly rows: string
  readonly proxy?: boolean
  readonly serve?: boolean
  readonly starts: number
  readonly seconds: number
  readonly warmUp: number
}

/** It runs the code of both reads and writes. */
const WARM_UP_ROW = findRow('mix 50')
const LEAD_IN_MS = 700

const program = new Command('bench pair')
  .description('Compares the throughput of this build with that of another.')
  .argument('<dir>', 'a built checkout or an installed package')
  .option('--rows <regex>', 'run only the matching default rows', '.')
  .option('--proxy', 'send the requests through a proxy of each build')
  .addOption(new Option('--serve', 'compare single servers instead of clusters').conflicts('proxy'))
  .option('--starts <count>', 'fresh starts of both clusters', parseCount, 6)
  .option('--seconds <count>', 'measured time per build, row and start', Number, 2)
  .option('--warm-up <seconds>', 'warm-up time per build and start', Number, 5)
  .parse()
const flags = program.opts<Flags>()

endOnSignals()
await runCommand('bench pair', async () => {
  const build = placeOf(program.args[0] ?? '')
  const ratios = new Map(wantedRows().map((row): [Row, number[]] => [row, []]))
  for (let start = 1; start <= flags.starts; start++) {
    const isOwnFirst = start % 2 === 1
    const systems: System[] = []
    for (const isOwn of [isOwnFirst, !isOwnFirst]) systems.push(await startSide(isOwn, build))
    await measureRow(systems, WARM_UP_ROW, flags.warmUp)
    for (const [row, ofRow] of ratios) {
      const rates = await measureRow(systems, row, flags.seconds)
      const [own = 0, other = 0] = isOwnFirst ? rates : rates.toReversed()
      ofRow.push(own / other)
      say(`start ${start}, ${row.name}: ${own.toFixed(0)} against ${other.toFixed(0)} ops/s`)
    }
    await endAll()
  }
  const lines = Array.from(ratios, ([{ name }, ofRow]) => [name, ...describeMean(ofRow)])
  say(`\n${markdownTable([['Workload', 'Ratio', 'Standard error'], ...lines])}`)
})

function wantedRows(): Row[] {
  const known = DEFAULT_ROWS.filter(({ against }) => !flags.proxy || against.includes('proxy'))
  const rows = known.filter(({ name }) => new RegExp(flags.rows).test(name))
  if (rows.length > 0) return rows
  throw new Error(`no row matches; there are: ${known.map(({ name }) => name).join(', ')}`)
}

async function startSide(isOwn: boolean, build: Place): Promise<System> {
  if (flags.serve) return isOwn ? startServe() : startServeOf(programOf(program.args[0] ?? ''))
  const options = { ...WARM_UP_ROW, build }
  const cluster = await startSystem(isOwn ? 'raftcached' : 'build', options)
  if (!flags.proxy) return cluster
  return startSystem(isOwn ? 'proxy' : 'build proxy', { ...options, servers: cluster.endpoints() })
}

async function measureRow(systems: System[], row: Row, seconds: number): Promise<number[]> {
  await Promise.all(systems.map((system) => fill(system, row)))
  return ratesInTurns(systems, row, { leadInMs: LEAD_IN_MS, measureMs: 1_000 * seconds })
}

/** The mean and its standard error, which a single value does not have. */
function describeMean(values: readonly number[]): string[] {
  const { length } = values
  const mean = values.reduce((sum, value) => sum + value, 0) / length
  const squares = values.reduce((sum, value) => sum + (value - mean) ** 2, 0)
  const error = Math.sqrt(squares / (length - 1) / length)
  return [mean.toFixed(3), length > 1 ? error.toFixed(3) : '']
}
