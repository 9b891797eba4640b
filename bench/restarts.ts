/**
 * Measures how long a full server leaves its port unanswered after SIGTERM and after kill -9, beside
 * Redis. Prints the table of docs/performance.md, and its progress on standard error.
 *
 *     npm run bench -- restarts --sizes 512,2048 --value-bytes 200 --systems cache
 */
import { Command, Option } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { freePorts } from '../test/support/ports.ts'
import { endOnSignals } from './ending.ts'
import { say } from './measure.ts'
import { FullServer, type Outage } from './restarts/full-server.ts'
import { RESTARTED, type Restarted } from './restarts/servers.ts'
import { runCommand } from './run-command.ts'
import { markdownTable } from './table.ts'

const TITLES = [
  'Limit',
  'Server',
  'Stop after SIGTERM',
  'Outage after SIGTERM',
  'Outage after kill -9',
]
const NAMES = Object.keys(RESTARTED)
/** The share of the memory that is written before each restart, because the last may have emptied it. */
const WRITTEN_SHARE = 4 / 3

interface Flags {
  readonly sizes: readonly number[]
  readonly valueBytes: number
  readonly rounds: number
  readonly systems: readonly string[]
}

const flags = new Command('bench restarts')
  .description('Measures the outage when a full server restarts, beside Redis.')
  .option('--sizes <list>', 'memory limits in MiB', parseCounts, [64, 256, 1024])
  .option('--value-bytes <count>', 'size of each value', parseCount, 1_000)
  .option('--rounds <count>', 'restarts with each signal', parseCount, 2)
  .addOption(new Option('--systems <name...>', 'what to measure').choices(NAMES).default(NAMES))
  .parse()
  .opts<Flags>()

endOnSignals()
await runCommand('bench restarts', async () => {
  const rows: string[][] = []
  for (const limitMib of flags.sizes) {
    for (const kind of flags.systems.flatMap((name) => RESTARTED[name] ?? [])) {
      const row = [
        `${limitMib.toLocaleString('en')} MiB`,
        kind.title,
        ...(await measureRestarts(kind, limitMib)),
      ]
      process.stderr.write(`${row.join('  ')}\n`)
      rows.push(row)
    }
  }
  const values = `values of ${flags.valueBytes.toLocaleString('en')} bytes`
  say(`Measured on Node.js ${process.versions.node}, with ${values}.\n`)
  say(markdownTable([TITLES, ...rows]))
})

/** @returns the cells of the table's last three columns. */
async function measureRestarts(kind: Restarted, limitMib: number): Promise<string[]> {
  const server = new FullServer(kind, await freePorts(1), limitMib, flags.valueBytes)
  const outages: Record<'SIGTERM' | 'SIGKILL', Outage[]> = { SIGTERM: [], SIGKILL: [] }
  try {
    await server.start()
    for (let round = 0; round < flags.rounds; round++) {
      for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
        await server.write(WRITTEN_SHARE)
        outages[signal].push(await server.restart(signal))
      }
    }
  } finally {
    await server.stop()
  }
  return [
    rangeInSeconds(outages.SIGTERM.map(({ stopMs }) => stopMs)),
    rangeInSeconds(outages.SIGTERM.map(({ totalMs }) => totalMs)),
    rangeInSeconds(outages.SIGKILL.map(({ totalMs }) => totalMs)),
  ]
}

function rangeInSeconds(timesMs: readonly number[]): string {
  const shortest = (Math.min(...timesMs) / 1_000).toFixed(1)
  const longest = (Math.max(...timesMs) / 1_000).toFixed(1)
  return shortest === longest ? shortest : `${shortest}–${longest}`
}

function parseCounts(list: string): number[] {
  return list.split(',').map(parseCount)
}
