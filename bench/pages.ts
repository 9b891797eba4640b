/**
 * Times whole pages of Django, Rails and PHP, and the recorded commands of real applications, at
 * memcached, at one server and at token clusters, with a delay between the machines. Prints the
 * tables of docs/performance.md. Needs root on Linux, a C compiler, and the packages of
 * test/install-peers.sh.
 *
 *     npm run bench -- pages --round-trips 0.5 --sync-ms 5
 */
import { rm, writeFile } from 'node:fs/promises'
import { Command, InvalidArgumentError } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { placeOf } from '../test/support/other-build.ts'
import { makeDirectory } from '../test/support/processes.ts'
import { slowSyncEnvironment } from './cache/slow-sync.ts'
import { atEnd, endAll, endOnSignals } from './ending.ts'
import { parseSomeOf, parseTime, parseTimes } from './flags.ts'
import { say } from './measure.ts'
import { isInNewNamespace, rerunInNewNamespace } from './namespace.ts'
import { drawPages } from './pages/chart.ts'
import { measureRoundTripMs, measureSyncMs } from './pages/probes.ts'
import { createRows } from './pages/rows.ts'
import { type StoreOptions, SYSTEMS, startStores } from './pages/stores.ts'
import { checkLeases, describeRow, mediansOf, runRound, type Turn, warmUp } from './pages/turns.ts'
import { canCreateWire, startWire } from './pages/wire.ts'
import { median } from './results.ts'
import { runCommand } from './run-command.ts'
import { findProgram } from './systems/programs.ts'
import { markdownTable } from './table.ts'

interface Flags {
  readonly pages: string
  readonly systems: StoreOptions['systems']
  readonly members: number
  readonly againstBuild?: string
  readonly roundTrips: readonly number[]
  readonly syncMs: number
  readonly rounds: number
  readonly warmUp: number
  readonly svg?: string
}

const flags = new Command('bench pages')
  .description('Times whole pages of frameworks and applications, beside a memcached one hop away.')
  .option('--round-trips <list>', 'ms that the network adds to a round trip', parseTimes, [0.2, 1])
  .option('--sync-ms <ms>', 'make each sync take at least this long', parseTime, 0)
  .option('--rounds <count>', 'measurements of each page', parseCount, 20)
  .option('--warm-up <seconds>', 'duration of the unmeasured pages', parseTime, 35)
  .option('--pages <regex>', 'run only the matching pages', '.')
  .option('--systems <list>', 'the systems beside memcached', parseSomeOf(SYSTEMS), SYSTEMS)
  .option('--members <count>', 'size of each cluster', parseMembers, 3)
  .option('--against-build <dir>', 'add a cluster of another build, with its default settings')
  .option('--svg <file>', 'write a chart of the first table to this file')
  .parse()
  .opts<Flags>()

endOnSignals()
await runCommand('bench pages', async () => {
  const missing = ['memcached', 'python3', 'ruby', 'php'].find((name) => !findProgram(name))
  if (missing) throw new Error(`${missing} is not installed: run test/install-peers.sh`)
  if (isInNewNamespace()) return comparePages().finally(endAll)
  if (!canCreateWire()) {
    throw new Error(
      'cannot delay packets: run as root on Linux, with cc, ip, sysctl and /dev/net/tun',
    )
  }
  await rerunInNewNamespace()
})

async function comparePages(): Promise<void> {
  const wanted = new RegExp(flags.pages)
  const againstBuild = flags.againstBuild === undefined ? undefined : placeOf(flags.againstBuild)
  const directory = makeDirectory()
  atEnd(() => rm(directory, { recursive: true, force: true }))
  const syncMs = Math.max(flags.syncMs, await measureSyncMs(directory))
  const wire = await startWire(directory)
  if (flags.syncMs > 0) Object.assign(process.env, slowSyncEnvironment(directory, flags.syncMs))
  const stores = await startStores({ ...flags, againstBuild })
  const rows = await createRows(stores, wanted)
  await warmUp(rows, stores, 1_000 * flags.warmUp)

  const tables = flags.roundTrips.map((addedMs) => {
    return { addedMs, measuredMs: [] as number[], turns: [] as Turn[] }
  })
  for (let round = 0; round < flags.rounds; round++) {
    for (const { addedMs, measuredMs, turns } of tables) {
      await wire.setRoundTrip(addedMs)
      measuredMs.push(await measureRoundTripMs(stores[0]))
      turns.push(...(await runRound(rows, round)))
      for (const store of stores) await store.checkRole?.()
    }
  }

  say(`Measured on Node.js ${process.versions.node}, with syncs of ${syncMs.toFixed(2)} ms.`)
  for (const { addedMs, measuredMs, turns } of tables) {
    const measured = `a measured round trip of ${median(measuredMs).toFixed(2)} ms`
    say(`\nWith ${addedMs} ms between the machines (${measured}):\n`)
    const lines = rows.map((row) => describeRow(row, turns))
    say(markdownTable([['Page', ...stores.map(({ name }) => name)], ...lines]))
    for (const line of checkLeases(stores, turns)) say(`\n${line}`)
  }
  if (flags.svg === undefined) return
  const names = stores.slice(1).map(({ name }) => name)
  const turns = tables[0]?.turns ?? []
  const times = rows.map((row) => ({ title: row.title, timesMs: mediansOf(row, turns) }))
  await writeFile(flags.svg, drawPages(names, times))
}

function parseMembers(text: string): number {
  const count = parseCount(text)
  if (count >= 3) return count
  throw new InvalidArgumentError('Expected at least 3.')
}
