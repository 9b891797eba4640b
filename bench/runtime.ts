/**
 * Measures what depends on the version of Node.js: peak memory, pages from a cold start, and idle CPU.
 *
 *     npm run bench -- runtime --against-build ../previous
 *     npm run bench -- runtime --only memory
 *
 * conda-forge's builds of Node.js lack a startup snapshot, and so take a few MiB more than official builds.
 */
import { Command, Option } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { endOnSignals } from './ending.ts'
import { say } from './measure.ts'
import { runCommand } from './run-command.ts'
import { measurePages } from './runtime/cold-pages.ts'
import { IDLE_TITLES, measureIdle } from './runtime/idle.ts'
import { measurePeaks } from './runtime/peaks.ts'
import { alignRight } from './table.ts'

interface Flags {
  readonly only?: 'memory' | 'pages' | 'idle'
  readonly rounds: number
  readonly againstBuild?: string[]
}

const {
  only,
  rounds,
  againstBuild = [],
} = new Command('bench runtime')
  .description('Measures peak memory, pages from a cold start, and idle CPU.')
  .addOption(new Option('--only <part>', 'one part').choices(['memory', 'pages', 'idle']))
  .option('--rounds <count>', 'pages: cold starts of each server', parseCount, 5)
  .option('--against-build <directory...>', 'pages and idle: other built checkouts to measure')
  .parse()
  .opts<Flags>()

await runCommand('bench runtime', async () => {
  endOnSignals()
  const builds = ['.', ...againstBuild]
  say(`Node.js ${process.versions.node}`)
  if ((only ?? 'memory') === 'memory') {
    say('peak resident MiB at -m 64')
    for await (const [name = '', ...peaks] of measurePeaks('.')) {
      say(name.padEnd(28) + peaks.map((peak) => peak.padStart(10)).join(''))
    }
  }
  if ((only ?? 'pages') === 'pages') say(alignRight(await measurePages(builds, rounds)))
  if ((only ?? 'idle') === 'idle') {
    say(alignRight([IDLE_TITLES, ...(await Promise.all(builds.map(measureIdle)))]))
  }
})
