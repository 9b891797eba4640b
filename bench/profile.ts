/**
 * npm run bench -- profile --row 'write 50x16'
 *
 * Runs a row with Node's CPU profiler in each server. Writes leader.cpuprofile and
 * follower.cpuprofile, and prints the leader's hottest functions. A profile covers the whole
 * process lifetime, so use a long run to dilute startup.
 */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { Command } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { type ServerProcess, TestCluster } from '../test/support/cluster.ts'
import { type CpuProfile, describeSelfTimes, selfTimes } from './cpu-profile.ts'
import { atEnd, endOnSignals } from './ending.ts'
import { say } from './measure.ts'
import { fill, measure } from './measurement.ts'
import { summarize } from './results.ts'
import { findRow, type Row } from './rows.ts'
import { runCommand } from './run-command.ts'
import { READY_MS } from './systems/programs.ts'
import { Raftcached, readUnderLease } from './systems/raftcached.ts'
import type { System } from './systems/system.ts'
import { describeResults } from './table.ts'

interface Flags {
  readonly row: string
  readonly seconds: number
  readonly warmUp: number
  readonly shards: number
  readonly out: string
  readonly top: number
}

const { row, seconds, warmUp, shards, out, top } = new Command('bench profile')
  .description('Profiles raftcached under load.')
  .option('--row <name>', 'workload, as named in bench/rows.ts', 'write 50x16')
  .option('--seconds <count>', 'duration of the measurement', Number, 10)
  .option('--warm-up <seconds>', 'warm-up time', Number, 2)
  .option('--shards <count>', 'number of shards, with three servers each', parseCount, 1)
  .option('--out <dir>', 'output directory for the profiles', './profiles')
  .option('--top <count>', 'number of functions to print', parseCount, 30)
  .parse()
  .opts<Flags>()

const HOST = '127.0.0.1'

const NAMES = Array.from({ length: 3 * shards }, (_, at) => `srv-${at + 1}`)

endOnSignals()
await runCommand('bench profile', async () => {
  const found = findRow(row)
  mkdirSync(out, { recursive: true })
  const written = mkdtempSync(join(out, 'written-'))
  const removeWritten = atEnd(async () => rmSync(written, { recursive: true }))
  const place = { cip: HOST, sip: HOST, command: [] }
  const cluster = await TestCluster.launch({
    shards,
    balancer: place,
    servers: NAMES.map((name) => ({
      ...place,
      nodeFlags: ['--cpu-prof', `--cpu-prof-dir=${join(written, name)}`],
    })),
  })
  const system = new Raftcached(cluster)
  try {
    await cluster.ready(READY_MS)
    if (found.reads === 'lease') await readUnderLease(cluster)
    await profile(cluster, system, found, written)
  } finally {
    await system.stop()
    await removeWritten()
  }
})

async function profile(
  cluster: TestCluster,
  system: System,
  row: Row,
  written: string,
): Promise<void> {
  await fill(system, row)
  const plan = { leadInMs: 1_000 * warmUp, measureMs: 1_000 * seconds, generatorCount: 1 }
  const measurement = await measure(system, row, plan, null)
  say(describeResults([{ row, subjects: [summarize('raftcached', [measurement])] }]))

  const leader = await cluster.leader()
  const followers = cluster.servers.filter((server) => server !== leader)
  // Stop the followers first, to avoid a leadership transfer.
  for (const server of followers) await cluster.killServer(server, 'SIGTERM')
  await cluster.killServer(leader, 'SIGTERM')
  const [follower] = followers
  if (follower) say(take(cluster, follower, written, 'follower'))
  const path = take(cluster, leader, written, 'leader')
  say(`${path}\n\nThe leader's time, excluding idle time:`)
  const read: CpuProfile = JSON.parse(readFileSync(path, 'utf8'))
  say(describeSelfTimes(selfTimes(read), top))
}

/** Moves a server's profile to the output directory. @returns the new path. */
function take(
  { servers }: TestCluster,
  server: ServerProcess,
  written: string,
  role: string,
): string {
  const directory = join(written, NAMES[servers.indexOf(server)] ?? '')
  const file = readdirSync(directory).find((name) => name.endsWith('.cpuprofile'))
  if (file === undefined) throw new Error(`no profile in ${directory}`)
  const path = join(out, `${role}.cpuprofile`)
  renameSync(join(directory, file), path)
  return path
}
