/**
 * npm run check -- torture [--seconds 60] [--servers 5] [--reads lease] [--no-netns]
 *   [--cache-mode] [--token] [--upgrade-from DIR]
 *
 * Runs a real cluster under faults, in two scenarios. On loopback, processes are killed, paused and
 * sent junk. Then, as root on Linux, each process gets a network namespace and links are cut too.
 * Each scenario takes up to another minute for recovery and checks.
 *
 * Exits with 1, and keeps the evidence, if the history is not linearizable, the servers diverge, a
 * process crashes, the cluster does not recover, or the followers of a token cluster with leases
 * answer no read under a lease.
 *
 * --token runs `raftcached serve` with kept keys, cache mode and the default timeouts, under which no
 * member is evicted. The memory never fills. Leases add a steady reader at each server, and
 * pauses and partitions of 10 to 500 ms. --upgrade-from starts with that build, and upgrades one
 * process after another during the faults.
 */
import { Command, InvalidArgumentError, Option } from 'commander'
import { READ_MODES, type ReadMode } from '../../../src/protocol/cluster/status.ts'
import type { Place } from '../../support/cluster.ts'
import { briefCuts, cutFaults } from './cuts.ts'
import { briefPauses, junkFaults, processFaults } from './nemesis.ts'
import { Network } from './netns.ts'
import { runScenario } from './scenario.ts'

interface Flags {
  readonly seconds: number
  readonly servers: number
  readonly reads: ReadMode
  readonly cacheMode: boolean
  readonly token: boolean
  readonly upgradeFrom?: string
  /** undefined: both scenarios. */
  readonly netns?: boolean
}

const LOOPBACK: Place = { cip: '127.0.0.1', sip: '127.0.0.1', command: [] }
const ENDED_BY_SIGNAL = 130

const print = (line: string) => void process.stdout.write(`${line}\n`)
let endNow = async () => {}

const flags = new Command('torture')
  .description('Runs a real cluster under faults and checks what its clients saw.')
  .option('--seconds <count>', 'duration of faults per scenario', parseNumber(1, 86_400), 60)
  .option('--servers <count>', 'number of servers', parseNumber(2, 5), 3)
  .addOption(
    new Option('--reads <mode>', 'how reads are confirmed').choices(READ_MODES).default('quorum'),
  )
  .option('--cache-mode', 'turn cache mode on, with kept and evictable keys', false)
  .addOption(
    new Option('--token', "a token cluster with the README's settings, which include cache mode")
      .default(false)
      .implies({ cacheMode: true })
      .conflicts('upgradeFrom'),
  )
  .option('--upgrade-from <dir>', 'start with this build, and upgrade during the faults')
  .option('--netns', 'only the scenario in network namespaces')
  .option('--no-netns', 'only the scenario on loopback')
  .parse()
  .opts<Flags>()
const hasLeases = flags.reads !== 'quorum'

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.once(signal, async () => {
    await endNow()
    process.exit(ENDED_BY_SIGNAL)
  })
}

const isLoopbackGood = flags.netns === true || (await onLoopback())
const isNetnsGood = flags.netns === false || (await inNamespaces())
process.exit(isLoopbackGood && isNetnsGood ? 0 : 1)

function onLoopback(): Promise<boolean> {
  return runScenario({
    name: 'on loopback',
    seconds: flags.seconds,
    reads: flags.reads,
    isCacheMode: flags.cacheMode,
    hasToken: flags.token,
    upgradeFrom: flags.upgradeFrom,
    places: {
      balancer: LOOPBACK,
      servers: Array.from({ length: flags.servers }, () => LOOPBACK),
    },
    faults: (cluster, nemesis) => [
      ...processFaults(cluster, nemesis),
      ...junkFaults(cluster),
      ...(hasLeases ? briefPauses(cluster, nemesis) : []),
    ],
    print,
    onStart: (end) => {
      endNow = end
    },
  })
}

async function inNamespaces(): Promise<boolean> {
  let network: Network
  try {
    network = await Network.create(flags.servers + (flags.token ? 0 : 1))
  } catch (error) {
    const [why] = (error instanceof Error ? error.message : String(error)).split('\n', 1)
    print(`in network namespaces: skipped, they can't be made here: ${why}`)
    return true
  }
  const servers = network.machines.slice(0, flags.servers).map(({ place }) => place)
  const [balancer = LOOPBACK] = network.machines.slice(flags.servers).map(({ place }) => place)
  try {
    return await runScenario({
      name: 'in network namespaces',
      seconds: flags.seconds,
      reads: flags.reads,
      isCacheMode: flags.cacheMode,
      hasToken: flags.token,
      upgradeFrom: flags.upgradeFrom,
      places: { balancer, servers },
      faults: (cluster, nemesis) => [
        ...processFaults(cluster, nemesis),
        ...cutFaults(network, flags.servers, nemesis),
        ...(hasLeases ? briefPauses(cluster, nemesis) : []),
        ...(hasLeases ? briefCuts(network, flags.servers, nemesis) : []),
      ],
      print,
      onStart: (end) => {
        endNow = end
      },
    })
  } finally {
    network.remove()
  }
}

function parseNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (Number.isInteger(value) && value >= min && value <= max) return value
    throw new InvalidArgumentError(`a number from ${min} to ${max} is needed`)
  }
}
