/**
 * Times whole pages of Django, Rails and PHP at memcached, at one server and at a token cluster,
 * with a delay between the machines. Prints the tables of docs/benchmarks.md. Needs root on Linux.
 *
 *     npm run bench -- pages --round-trips 0.5 --sync-ms 5
 */
import { rm } from 'node:fs/promises'
import { Command, InvalidArgumentError } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { makeDirectory } from '../test/support/processes.ts'
import { FRAMEWORKS } from '../test/support/sites/site.ts'
import { slowSyncEnvironment } from './cache/slow-sync.ts'
import { atEnd, endAll, endOnSignals } from './ending.ts'
import { say } from './measure.ts'
import { measureRoundTripMs, measureSyncMs } from './pages/probes.ts'
import { TimedSite } from './pages/sites.ts'
import { startStores } from './pages/stores.ts'
import { describeRow, emptyRows, runRound, warmUpSites } from './pages/turns.ts'
import { isInNewNamespace, rerunInNewNamespace, startWire } from './pages/wire.ts'
import { median } from './results.ts'
import { runCommand } from './run-command.ts'
import { findProgram } from './systems/programs.ts'
import { markdownTable } from './table.ts'

interface Flags {
  readonly roundTrips: readonly number[]
  readonly syncMs: number
  readonly rounds: number
  readonly warmUp: number
}

const flags = new Command('bench pages')
  .description('Times whole pages of Django, Rails and PHP, beside a memcached one hop away.')
  .option('--round-trips <list>', 'ms that the network adds to a round trip', parseTimes, [0.2, 1])
  .option('--sync-ms <ms>', 'make each sync take at least this long', parseTime, 0)
  .option('--rounds <count>', 'measurements of each page', parseCount, 20)
  .option('--warm-up <seconds>', 'duration of the unmeasured pages', parseTime, 35)
  .parse()
  .opts<Flags>()

endOnSignals()
await runCommand('bench pages', async () => {
  const missing = ['memcached', 'python3', 'ruby', 'php'].find((name) => !findProgram(name))
  if (missing) throw new Error(`${missing} is not installed: run test/install-peers.sh`)
  if (isInNewNamespace()) await comparePages().finally(endAll)
  else await rerunInNewNamespace()
})

async function comparePages(): Promise<void> {
  const directory = makeDirectory()
  atEnd(() => rm(directory, { recursive: true, force: true }))
  const syncMs = Math.max(flags.syncMs, await measureSyncMs(directory))
  const wire = await startWire(directory)
  if (flags.syncMs > 0) Object.assign(process.env, slowSyncEnvironment(directory, flags.syncMs))
  const { all: stores, checkRoles } = await startStores()
  const sites = FRAMEWORKS.flatMap((name) => stores.map((store) => new TimedSite(name, store)))
  await warmUpSites(sites, 1_000 * flags.warmUp)

  const tables = flags.roundTrips.map((addedMs) => {
    return { addedMs, measuredMs: [] as number[], rows: emptyRows(sites) }
  })
  for (let round = 0; round < flags.rounds; round++) {
    for (const { addedMs, measuredMs, rows } of tables) {
      await wire.setRoundTrip(addedMs)
      measuredMs.push(await measureRoundTripMs(stores[0]))
      await runRound(rows, round)
      await checkRoles()
    }
  }

  say(`Measured on Node.js ${process.versions.node}, with syncs of ${syncMs.toFixed(2)} ms.`)
  for (const { addedMs, measuredMs, rows } of tables) {
    const measured = `a measured round trip of ${median(measuredMs).toFixed(2)} ms`
    say(`\nWith ${addedMs} ms between the machines (${measured}):\n`)
    say(markdownTable([['Page', ...stores.map(({ name }) => name)], ...rows.map(describeRow)]))
  }
}

function parseTime(text: string): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Expected a number such as 0.2.')
}

function parseTimes(list: string): number[] {
  return list.split(',').map(parseTime)
}
