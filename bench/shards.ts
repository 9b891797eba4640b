/**
 * Measures throughput and keys per server on seven servers with replication factors 1, 3 and 5.
 *
 *     npm run bench -- shards --ops 200000 --in-flight 50
 *
 * `raftcached up` runs each cluster on loopback. Concurrent callers each put a new key and read it back,
 * so half of the operations are writes. Both results are also written as charts.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Command } from 'commander'
import { isComplete } from '../bin/store/up/cluster.ts'
import { fetchStatus } from '../src/admin/fetch-status.ts'
import { type Client, connect } from '../src/client/client.ts'
import { parseCount } from '../src/options/values.ts'
import type { ClusterStatus } from '../src/protocol/cluster/status.ts'
import { eventually } from '../test/support/eventually.ts'
import { freePorts } from '../test/support/ports.ts'
import { commandPath, io } from '../test/support/processes.ts'
import { drawBars } from './bar-chart.ts'
import { endOnSignals } from './ending.ts'
import { say, seconds } from './measure.ts'
import { runCommand } from './run-command.ts'
import { ask, Programs } from './systems/programs.ts'
import { alignRight } from './table.ts'

const SERVERS = 7
const COPIES = [1, 3, 5] as const
const VALUE_BYTES = 100
/** Number of progress lines. */
const PARTS = 10
/** Call timeout; generous, because a busy machine may stall. */
const TIMEOUT_MS = 30_000
const REPLICATED_MS = 60_000

interface Flags {
  readonly ops: number
  readonly inFlight: number
  readonly svg: string
}

interface Result {
  readonly copies: number
  /** Operations per second. */
  readonly rate: number
  /** Keys per server, in port order. */
  readonly keyCounts: readonly number[]
}

const flags = new Command('bench shards')
  .description('Measures seven servers with replication factors 1, 3 and 5.')
  .option('--ops <count>', 'operations per replication factor; half are puts', parseCount, 2e5)
  .option('--in-flight <count>', 'concurrent operations', parseCount, 50)
  .option('--svg <dir>', 'output directory for copies-rate.svg and copies-keys.svg', '.')
  .parse()
  .opts<Flags>()

endOnSignals()
await runCommand('bench shards', async () => {
  mkdirSync(flags.svg, { recursive: true })
  const results: Result[] = []
  for (const copies of COPIES) results.push(await measure(copies))
  say(`\n${describe(results)}`)
  draw(results)
})

async function measure(copies: number): Promise<Result> {
  const programs = new Programs('SIGTERM')
  try {
    const cport = await freePorts(2 * SERVERS + 2)
    const balancer = { host: '127.0.0.1', port: cport + 2 * SERVERS }
    programs.start('store', process.execPath, (data) => [
      commandPath('store'),
      'up',
      '-n',
      SERVERS,
      '-k',
      copies,
      '--data',
      data,
      '--cport',
      cport,
      '--sport',
      cport + SERVERS,
      '--hport',
      0,
      '--lbhport',
      0,
      '--lbcport',
      balancer.port,
      '--lbsport',
      balancer.port + 1,
      '--proxy',
      0,
    ])
    const status = await programs.ready(`${SERVERS} servers with ${copies} copies`, async () => {
      const status = await fetchStatus(io, [balancer])
      return isComplete(status, { servers: SERVERS, copies, cport }) && status
    })
    const client = await connect(balancer, { timeoutMs: TIMEOUT_MS })
    try {
      const rate = await rateOf(client, copies)
      return { copies, rate, keyCounts: await countKeys(status) }
    } finally {
      await client.close()
    }
  } finally {
    await programs.stop()
  }
}

/** @returns operations per second. */
async function rateOf(client: Client, copies: number): Promise<number> {
  const keyCount = Math.ceil(flags.ops / 2)
  let begun = 0
  let done = 0
  const startMs = performance.now()
  const call = async () => {
    while (begun < keyCount) {
      const n = begun++
      const value = String(n).padEnd(VALUE_BYTES, 'v')
      await client.put(`key-${n}`, value)
      const found = await client.get(`key-${n}`)
      if (String(found) !== value) throw new Error(`key-${n} was stored, and read as ${found}`)
      done++
      if (Math.floor((PARTS * done) / keyCount) > Math.floor((PARTS * (done - 1)) / keyCount)) {
        const took = seconds(performance.now() - startMs)
        say(`k = ${copies}: ${2 * done} of ${2 * keyCount} operations, ${took}`)
      }
    }
  }
  await Promise.all(Array.from({ length: flags.inFlight }, call))
  return (2_000 * keyCount) / (performance.now() - startMs)
}

/** Waits until all replicas of each shard have the same key count, since followers may lag. */
function countKeys({ members, shards }: ClusterStatus): Promise<number[]> {
  const inOrder = [...members].sort((a, b) => a.cport - b.cport)
  const groups = shards?.map((shard) => shard.members) ?? [members.map(({ id }) => id)]
  return eventually(
    'as many keys on each server of a shard',
    async () => {
      const counts = await Promise.all(
        inOrder.map(async ({ cip, cport }) => {
          const reply = await ask({ host: cip, port: cport }, 'stats\r\n', /END\r\n$/)
          return Number(/STAT curr_items (\d+)/.exec(reply)?.[1])
        }),
      )
      const countOf = (id: string) => counts[inOrder.findIndex((member) => member.id === id)]
      const isEqual = groups.every((ids) => new Set(ids.map(countOf)).size === 1)
      return isEqual && counts
    },
    REPLICATED_MS,
  )
}

function describe(results: readonly Result[]): string {
  const servers = Array.from({ length: SERVERS }, (_, at) => `server${at + 1}`)
  const rows = results.map(({ copies, rate, keyCounts }) => [
    `k = ${copies}`,
    '',
    String(Math.round(rate)),
    ...keyCounts.map(String),
  ])
  return alignRight([['copies', '', 'ops/s', ...servers], ...rows]).trimEnd()
}

function draw(results: readonly Result[]): void {
  const rates = results.map(({ copies, rate }) => ({ name: `k = ${copies}`, value: rate }))
  const keys = results.map(({ copies, keyCounts }) => ({
    name: `k = ${copies}`,
    bars: keyCounts.map((value, at) => ({ name: `server${at + 1}`, value })),
  }))
  const [rateTitle, keysTitle] = [
    `Seven servers, k copies of each key: operations a second, half of them puts`,
    `Seven servers, k copies of each key: keys on each server`,
  ]
  const pictures = {
    'copies-rate.svg': drawBars(rateTitle, 'operations a second', [
      { name: 'copies', bars: rates },
    ]),
    'copies-keys.svg': drawBars(keysTitle, 'keys', keys),
  }
  for (const [name, picture] of Object.entries(pictures)) {
    writeFileSync(join(flags.svg, name), picture)
    say(`drawn: ${join(flags.svg, name)}`)
  }
}
