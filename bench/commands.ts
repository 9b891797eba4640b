/**
 * Measures the CPU time of each kind of request, beside memcached's, and prints the tables of
 * docs/performance.md. Twenty clients keep one request in flight each, and then 16. The systems take
 * turns, and each figure is the median of the turns. commands/requests.ts has the rows.
 *
 *     npm run bench -- commands --tables server,follower --against DIR
 */
import { Command } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { ROOT } from '../test/support/root.ts'
import { startInterfaces } from './commands/interfaces.ts'
import { KEPT_PREFIX, loadOf, REQUESTS, storeItems } from './commands/requests.ts'
import { SETUPS, type SetupName, startReference, startSetup } from './commands/setups.ts'
import { type Load, microsecondsInTurns, runLoad } from './commands/turns.ts'
import { endAll, endOnSignals } from './ending.ts'
import { parseSomeOf } from './flags.ts'
import { say } from './measure.ts'
import { runCommand } from './run-command.ts'
import { markdownTable } from './table.ts'

const TABLES = [...SETUPS, 'interfaces'] as const
const DEPTHS = [1, 16]

interface Flags {
  readonly tables: readonly (typeof TABLES)[number][]
  readonly rows: string
  readonly turns: number
  readonly turnMs: number
  readonly against?: string
}

const flags = new Command('bench commands')
  .description("Measures the CPU time of each kind of request, beside memcached's.")
  .option('--tables <list>', 'the tables to print', parseSomeOf(TABLES), TABLES)
  .option('--rows <regex>', 'run only the matching rows', '.')
  .option('--turns <count>', 'measurements of each figure', parseCount, 3)
  .option('--turn-ms <ms>', 'the length of a measurement', parseCount, 250)
  .option('--against <directory>', 'another build to measure')
  .parse()
  .opts<Flags>()
const builds = flags.against ? [ROOT, flags.against] : [ROOT]
const wanted = new RegExp(flags.rows)

endOnSignals()
await runCommand('bench commands', async () => {
  say(
    `CPU time of a request in µs, and its multiple of the peer's, on Node.js ${process.versions.node}.`,
  )
  for (const table of flags.tables) {
    const rows = await (table === 'interfaces' ? timeInterfaces() : timeCommands(table)).finally(
      endAll,
    )
    say(`\n${markdownTable(rows)}`)
  }
})

async function timeCommands(setup: SetupName): Promise<string[][]> {
  const servers = [await startReference()]
  for (const build of builds) servers.push(await startSetup(setup, build))
  const prefix = setup === 'kept' ? KEPT_PREFIX : 'app:'
  for (const server of servers) await storeItems(server, prefix)
  const rows = Object.entries(REQUESTS)
    .filter(([name]) => wanted.test(name))
    .map(([name, request]) => ({
      name,
      cells: DEPTHS.map((depth) => servers.map((server) => loadOf(server, request, prefix, depth))),
    }))
  const titles = DEPTHS.flatMap((depth) => titlesFor(`memcached, ${depth} in flight`))
  return [[setup, ...titles], ...(await timeRows(rows))]
}

async function timeInterfaces(): Promise<string[][]> {
  const rows = (await startInterfaces(builds))
    .filter(({ name }) => wanted.test(name))
    .map(({ name, loads }) => ({ name, cells: [loads] }))
  return [['interfaces', ...titlesFor('Peer')], ...(await timeRows(rows))]
}

function titlesFor(peer: string): string[] {
  return [peer, 'This build', 'The other build'].slice(0, builds.length + 1)
}

/** In each cell, the peer's load comes first. All rows run once beforehand, as the requests of a site would. */
async function timeRows(rows: readonly { name: string; cells: Load[][] }[]): Promise<string[][]> {
  for (const { cells } of rows)
    for (const load of cells.flatMap((loads) => loads.slice(1))) await runLoad(load, flags.turnMs)
  const lines: string[][] = []
  for (const { name, cells } of rows) {
    const line = [name]
    for (const loads of cells) {
      const figures = await microsecondsInTurns(loads, flags.turns, flags.turnMs)
      const describe = ({ us, ratio }: (typeof figures)[number], at: number): string =>
        at === 0 ? us.toFixed(1) : `${us.toFixed(1)} (${ratio.toFixed(1)})`
      line.push(...figures.map(describe))
    }
    process.stderr.write(`${line.join(' | ')}\n`)
    lines.push(line)
  }
  return lines
}
