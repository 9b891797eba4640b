/**
 * Sends random request sequences to memcached and to a real three-server cluster. Replies must
 * match byte for byte, except as even.ts and differences.ts allow; otherwise it exits with 1.
 *
 *     npm run check -- differential --memcached PATH|HOST:PORT   (--help lists the other flags)
 */
import { Command } from 'commander'
import { parseCount } from '../../../src/options/values.ts'
import { TestCluster } from '../../support/cluster.ts'
import { Comparison, describeFinding } from './comparison.ts'
import type { Endpoint } from './conversation.ts'
import { differencesFrom, Excuses } from './differences.ts'
import { disturb } from './disturb.ts'
import { startReference } from './reference.ts'

interface Flags {
  readonly memcached: string
  readonly sequences: number
  readonly seed: number
  readonly parallel: number
  readonly binary?: boolean
  readonly follower?: boolean
  readonly disturb?: boolean
  readonly against?: string
}

const flags = new Command('differential')
  .description('Compares the replies of memcached and this store.')
  .requiredOption('--memcached <path|host:port>', 'the memcached to compare with')
  .option('--sequences <count>', 'number of sequences', parseCount, 100_000)
  .option('--seed <number>', 'first seed', parseCount, 1)
  .option('--parallel <count>', 'concurrent sequences', parseCount, 32)
  .option('--binary', 'use the binary protocol, mixed with text in half of the sequences')
  .option('--follower', 'compare with a follower')
  .option('--disturb', 'meanwhile kill servers, transfer leadership and reshard')
  .option('--against <path|host:port>', 'compare with another memcached instead of this store')
  .parse()
  .opts<Flags>()

const print = (line: string) => void process.stdout.write(`${line}\n`)

const ends: (() => Promise<void>)[] = []
let ending: Promise<void> | null = null
/** A signal and the error that it causes share one shutdown, so no process is left behind. */
const endAll = () => {
  ending ??= (async () => {
    for (let end = ends.pop(); end; end = ends.pop()) await end()
  })()
  return ending
}
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.once(signal, () => void endAll().then(() => process.exit(130)))
}

try {
  const reference = await startReference(flags.memcached)
  ends.push(reference.stop)
  const subject = await startSubject()
  process.exitCode = (await compare(reference.endpoint, subject, reference.version)) ? 0 : 1
} finally {
  await endAll()
}

async function startSubject(): Promise<Endpoint> {
  if (flags.against !== undefined) {
    const other = await startReference(flags.against)
    ends.push(other.stop)
    return other.endpoint
  }
  const cluster = await (flags.disturb
    ? TestCluster.start(4, '--segment-bytes', '65536', '--request-timeout', '8000')
    : TestCluster.start(3))
  ends.push(() => cluster.stop())
  const leader = await cluster.leader()
  const follower = cluster.servers.find((server) => server !== leader)
  const { place, cport } = (flags.follower ? follower : leader) ?? leader
  if (flags.disturb) ends.push(disturb(cluster, cport, print))
  return { host: place.cip, port: cport, isMemcached: false }
}

async function compare(reference: Endpoint, subject: Endpoint, version: string): Promise<boolean> {
  const excuses = new Excuses(differencesFrom(version, flags.follower, flags.disturb))
  const startMs = performance.now()
  let requests = 0
  const differing = await new Comparison(reference, subject).run({
    firstSeed: flags.seed,
    count: flags.sequences,
    parallel: flags.parallel,
    protocol: flags.binary ? 'binary' : 'text',
    isUnshrunk: flags.disturb === true,
    isExcused: excuses.isExcused,
    onFinding: (finding) => print(describeFinding(finding)),
    onProgress: (done, requestCount) => {
      requests = requestCount
      if (flags.disturb || done % 10_000 === 0) print(`${done} sequences, ${requestCount} requests`)
    },
  })
  const seconds = (performance.now() - startMs) / 1_000
  print(
    `${flags.sequences} sequences of ${requests} requests against memcached ${version} in ` +
      `${seconds.toFixed(0)} s (${(flags.sequences / seconds).toFixed(0)} a second): ${differing} differ`,
  )
  for (const [name, times] of excuses.counts) print(`left out ${times} times: ${name}`)
  return differing === 0
}
