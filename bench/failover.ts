/**
 * Measures the longest wait of a client at a surviving member when the leader fails, and prints the
 * table of docs/performance.md. Each machine is a network namespace, so it needs root on Linux.
 * The systems run one after the other, and the builds of a system take turns.
 * failover/trial.ts has the faults, and failover/load.ts has the requests.
 *
 *     npm run bench -- failover --against DIR --sync-ms 5
 */
import { execFileSync } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { Command } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { Network } from '../test/stress/torture/netns.ts'
import { programOf } from '../test/support/other-build.ts'
import { makeDirectory } from '../test/support/processes.ts'
import { ROOT } from '../test/support/root.ts'
import { slowSyncEnvironment } from './cache/slow-sync.ts'
import { atEnd, endAll, endOnSignals } from './ending.ts'
import { startEtcd } from './failover/etcd.ts'
import { Keys } from './failover/keys.ts'
import { MACHINES_MAX, startRaftcached } from './failover/raftcached.ts'
import { SYSTEMS, type SystemName } from './failover/system.ts'
import { FAULTS, type Failure, type Fault, type Result, runTrial } from './failover/trial.ts'
import { parseSomeOf, parseTime, parseTimes } from './flags.ts'
import { say } from './measure.ts'
import { canCreateNamespaces, isInNewNamespace, rerunInNewNamespace } from './namespace.ts'
import { delayPeerLinks } from './pages/wire.ts'
import { median } from './results.ts'
import { runCommand } from './run-command.ts'
import { findProgram } from './systems/programs.ts'
import { markdownTable } from './table.ts'

/** With a private /run/netns, even a killed benchmark leaves no names of namespaces behind. */
const SETUP = 'ip link set lo up; mkdir -p /run/netns; mount -t tmpfs tmpfs /run/netns'
const TITLES = [
  'System',
  'Fault',
  'Median',
  '99%',
  'Worst',
  'Worst read',
  'Errors',
  'Terms',
  'Backed off',
]
const PAUSES_MS = [50, 100, 200, 400, 1_000]

interface Flags {
  readonly systems: readonly SystemName[]
  readonly faults: readonly Fault[]
  readonly pauses: readonly number[]
  readonly trials: number
  readonly syncMs: number
  readonly spikeMs: number
  readonly roundTripMs: number
  readonly against?: string
}

const flags = new Command('bench failover')
  .description('Measures the wait at the surviving members when the leader fails.')
  .option('--systems <list>', 'the systems to measure', parseSomeOf(SYSTEMS), SYSTEMS)
  .option('--faults <list>', 'what happens to the leader', parseSomeOf(FAULTS), FAULTS)
  .option('--pauses <list>', 'the lengths of the pauses in ms', parseTimes, PAUSES_MS)
  .option('--trials <count>', 'repetitions of each fault', parseCount, 10)
  .option('--sync-ms <ms>', 'make each sync take at least this long, except in etcd', parseTime, 0)
  .option('--spike-ms <ms>', 'make one sync in 100 take this long, except in etcd', parseTime, 0)
  .option('--round-trip-ms <ms>', 'delay the packets between the machines', parseTime, 0)
  .option('--against <directory>', 'another build to measure')
  .parse()
  .opts<Flags>()

endOnSignals()
// `timeout` signals this process and its parent, whose own signal would cut the cleanup short.
process.on('SIGTERM', () => {})
await runCommand('bench failover', async () => {
  if (flags.against) programOf(flags.against)
  if (flags.systems.includes('etcd') && !findProgram('etcd'))
    throw new Error('etcd is not installed: run test/install-peers.sh, or choose --systems')
  if (!canCreateNamespaces())
    throw new Error('cannot create network namespaces: run as root on Linux, with ip and unshare')
  await (isInNewNamespace() ? compareSystems().finally(endAll) : rerunInNewNamespace())
})

async function compareSystems(): Promise<void> {
  execFileSync('sh', ['-ec', SETUP])
  const network = await Network.create(2 * MACHINES_MAX)
  const directory = makeDirectory()
  atEnd(() => rm(directory, { recursive: true, force: true }))
  const { syncMs, spikeMs, roundTripMs } = flags
  if (roundTripMs > 0) await delayPeerLinks(directory, network.machines, roundTripMs)
  if (syncMs > 0 || spikeMs > 0) Object.assign(process.env, slowSyncEnvironment(directory, syncMs))
  if (spikeMs > 0) process.env.SPIKE_MS = `${spikeMs}`

  const rows: string[][] = []
  let keptCount = 0
  for (const name of flags.systems) {
    const subjects = await startBuilds(name, network)
    for (const failure of chosenFailures()) {
      const fault = failure.pauseMs ? `pause of ${failure.pauseMs} ms` : failure.fault
      const turns = subjects.map((subject) => ({ ...subject, results: [] as Result[] }))
      for (let trial = 0; trial < flags.trials; trial++) {
        for (const { title, system, keys, results } of turns) {
          results.push(await runTrial(failure, system, keys, network))
          process.stderr.write(`${title}, ${fault}: ${JSON.stringify(results.at(-1))}\n`)
        }
      }
      rows.push(...turns.map(({ title, results }) => [title, fault, ...describe(results)]))
    }
    for (const { title, system, keys } of subjects) {
      keptCount += await keys.verify(title, system)
      await system.stop()
    }
  }

  say(`The longest wait of a client in ms, on Node.js ${process.versions.node}.`)
  if (syncMs > 0) say(`Each sync takes at least ${syncMs} ms, except in etcd.`)
  if (spikeMs > 0) say(`One sync in 100 takes ${spikeMs} ms, except in etcd.`)
  if (roundTripMs > 0) say(`A round trip between the machines takes ${roundTripMs} ms.`)
  say(`Errors and terms are the sums of ${flags.trials} trials.`)
  say('The last column counts the trials before which a survivor had backed off.\n')
  say(markdownTable([TITLES, ...rows]))
  say(`\nNone of ${keptCount} acknowledged kept keys was lost.`)
}

function chosenFailures(): Failure[] {
  return FAULTS.filter((fault) => flags.faults.includes(fault)).flatMap((fault): Failure[] =>
    fault === 'pause' ? flags.pauses.map((pauseMs) => ({ fault, pauseMs })) : [{ fault }],
  )
}

async function startBuilds(name: SystemName, { machines }: Network) {
  const own = await (name === 'etcd' ? startEtcd(machines) : startRaftcached(name, machines, ROOT))
  const subjects = [{ title: `${name}`, system: own, keys: new Keys() }]
  if (name === 'etcd' || !flags.against) return subjects
  const other = await startRaftcached(name, machines.slice(MACHINES_MAX), flags.against)
  return [...subjects, { title: `${name}, other build`, system: other, keys: new Keys() }]
}

function describe(results: readonly Result[]): string[] {
  const waitsMs = results.map(({ waitMs }) => waitMs).sort((a, b) => a - b)
  return [
    Math.round(median(waitsMs)),
    waitsMs[Math.ceil(0.99 * waitsMs.length) - 1],
    Math.max(...waitsMs),
    Math.max(...results.map(({ readMs }) => readMs)),
    results.flatMap(({ errors }) => errors).length,
    results.reduce((sum, { terms }) => sum + terms, 0),
    results.filter(({ hadBackedOff }) => hadBackedOff).length,
  ].map(String)
}
