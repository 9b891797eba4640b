/**
 * npm run check -- fuzz [--inputs 10000000] [--seed 1] [--live HOST:PORT | --no-live]
 *
 * Feeds malformed input to the decoders. One input in a hundred goes to real servers and a load
 * balancer, while other clients exhaust the client memory. Exits with 1 and the failing input.
 */

import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Command } from 'commander'
import { parseCount } from '../../../src/options/values.ts'
import { TestCluster } from '../../support/cluster.ts'
import { fuzzBinaryDecoder, fuzzEndlessPackets } from './binary.ts'
import { fuzzDecoder, fuzzEndlessStreams } from './decoder.ts'
import { BALANCER, LOGINS, REQUESTS, USER } from './dialects.ts'
import { fuzzLive, type Target } from './live.ts'
import { fuzzMembers } from './members.ts'
import { fuzzPorts } from './ports.ts'

/** For a server that stores almost nothing. */
const RSS_BYTES_MAX = 768 * 1024 * 1024
const PARALLEL = 16
/** Clients that exhaust the client memory limit. */
const GREEDY = ['sets that stop', 'lines that do not end', 'unread stats']
const GREEDY_CLIENTS = join(import.meta.dirname, '../../support/greedy-clients.mjs')
const ENDLESS_BYTES = 64 * 1024 * 1024

const flags = new Command('fuzz')
  .description('Feeds malformed input to the decoders and a live server.')
  .option('--inputs <count>', 'number of inputs', parseCount, 10_000_000)
  .option('--seed <number>', 'first seed', parseCount, 1)
  .option('--live <host:port>', 'fuzz a running server')
  .option('--no-live', 'only the decoders')
  .parse()
  .opts<{ inputs: number; seed: number; live?: string | false }>()

const print = (line: string) => void process.stdout.write(`${line}\n`)
const { inputs, seed } = flags
const liveCount = flags.live === false ? 0 : Math.ceil(inputs / 100)

let stopCluster = async () => {}
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.once(signal, () => void stopCluster().finally(() => process.exit(130)))
}

try {
  if (liveCount > 0) await timed(`${liveCount} inputs to a live server`, fuzzServer)
  for (const isSecured of flags.live === undefined ? [false, true] : []) {
    await stopCluster()
    const cluster = await TestCluster.prepare(3)
    stopCluster = () => cluster.stop()
    const what = `${liveCount} inputs to all ports, ${isSecured ? 'with' : 'without'} key and TLS`
    await timed(what, () => fuzzPorts(cluster, isSecured, seed, liveCount))
  }
  await stopCluster()
  await timed(`${inputs} inputs to members, with and without key`, () => fuzzMembers(seed, inputs))
  await timed('streams without end', async () => {
    const bytes = [fuzzEndlessStreams(ENDLESS_BYTES), fuzzEndlessPackets(ENDLESS_BYTES)]
    print(`held at most ${bytes[0]} bytes of text, ${bytes[1]} of the binary protocol`)
  })
  const decoderCount = inputs - liveCount
  await timed(`${decoderCount} inputs to the decoder`, async () => {
    fuzzDecoder(seed, decoderCount, (done) => print(`  ${done}`))
  })
  await timed(`${decoderCount} inputs to the decoder of the binary protocol`, async () => {
    fuzzBinaryDecoder(seed, decoderCount, (done) => print(`  ${done}`))
  })
} catch (error) {
  print(error instanceof Error ? error.message : String(error))
  process.exitCode = 1
} finally {
  await stopCluster()
}

async function fuzzServer(): Promise<void> {
  const [, host, port] = /^(.+):(\d+)$/.exec(flags.live || '') ?? []
  if (host !== undefined) return fuzzTarget({ host, port: Number(port) }, () => {})
  const cluster = await TestCluster.start(3, '--client-memory', '1m')
  const { servers } = cluster
  const leader = await cluster.leader()
  const greedy = GREEDY.map((kind) =>
    spawn(process.execPath, [GREEDY_CLIENTS, `${leader.cport}`, kind, '8'], { stdio: 'inherit' }),
  )
  stopCluster = async () => {
    for (const child of greedy) child.kill('SIGKILL')
    await cluster.stop()
  }
  // Add a server that requires a login.
  const secured = await cluster.addServer()
  writeFileSync(join(cluster.directory, 'users'), `${USER}\n`)
  cluster.startServer(secured, '--auth-file', join(cluster.directory, 'users'))
  const check = () => {
    for (const { process: child } of servers) {
      if (!child?.pid || child.exitCode !== null) throw new Error('a server has died')
      const bytes = rssBytes(child.pid)
      if (bytes > RSS_BYTES_MAX) throw new Error(`a server has grown to ${bytes} bytes`)
    }
  }
  const { cip } = leader.place
  await fuzzTarget({ host: cip, port: leader.cport }, check)
  await fuzzTarget({ host: cip, port: cluster.lbcport }, check, BALANCER, liveCount / 10)
  await fuzzTarget({ host: cip, port: secured.cport }, check, LOGINS, liveCount / 10)
  const mebibytes = servers.map(({ process: child }) =>
    Math.round(rssBytes(child?.pid ?? 0) / 2 ** 20),
  )
  print(`resident, in MiB: ${mebibytes.join(', ')}`)
}

function fuzzTarget(
  target: Target,
  check: () => void,
  dialect = REQUESTS,
  count = liveCount,
): Promise<void> {
  const onProgress = (done: number) => {
    check()
    if (done % 10_000 === 0) print(`  ${done}`)
  }
  return fuzzLive(target, seed, count, PARALLEL, onProgress, dialect)
}

function rssBytes(pid: number): number {
  const [, kibibytes] =
    /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? []
  return Number(kibibytes) * 1024
}

async function timed(what: string, run: () => Promise<void>): Promise<void> {
  const startMs = performance.now()
  await run()
  print(`${what}: ${((performance.now() - startMs) / 1_000).toFixed(1)} s`)
}
