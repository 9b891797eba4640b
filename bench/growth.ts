/**
 * Measures what grows with the size of a full cache, at a tenth of the size and at full size, and prints
 * the table of docs/performance.md. The defaults need 14 GiB of memory and 30 GiB of disk space.
 *
 *     npm run bench -- growth
 */
import { rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { Command } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { runCli } from '../test/support/run-cli.ts'
import { TestStandalone } from '../test/support/standalone.ts'
import { TestTokenCluster } from '../test/support/token-cluster.ts'
import { atEnd, endAll, endOnSignals } from './ending.ts'
import { assertFull } from './full-cache.ts'
import { DAY_S, Load, longestStall, SESSION_PREFIX } from './growth/load.ts'
import { awaitIdleServers } from './idle-servers.ts'
import { say } from './measure.ts'
import { readResidentBytes } from './proc.ts'
import { runCommand } from './run-command.ts'
import { startMemcached } from './systems/memcached.ts'
import { markdownTable } from './table.ts'

const SETTINGS = ['--keep', SESSION_PREFIX, '--cache-mode', '--when-full', 'evict']
const READY_MS = 600_000
const SHORT_S = 2

const ROWS = {
  set: 'CPU time of a set, µs',
  expiringSet: 'The same while items expire, µs',
  stall: 'Longest stall, ms',
  flush: 'Flush, ms',
  backup: 'Backup, s',
  backupSize: 'Backup, MiB',
  wiped: 'A wiped member catches up, s',
  start: 'All members start, s',
  memory: 'Memory of a process, MiB',
}
type Column = Partial<Record<keyof typeof ROWS, number>>

interface Subject {
  readonly port: number
  readonly pid: number
  /** Where a backup may be written; absent for memcached. */
  readonly directory?: string
}

const flags = new Command('bench growth')
  .description('Measures the costs of a full cache at two sizes.')
  .option('--single <MiB>', 'memory limit of memcached and of the single server', parseCount, 8_192)
  .option('--member <MiB>', 'memory limit of each of three members', parseCount, 2_048)
  .option('--seconds <count>', 'duration of each kind of sets', parseCount, 8)
  .parse()
  .opts<{ single: number; member: number; seconds: number }>()

endOnSignals()
await runCommand('bench growth', async () => {
  const columns: [title: string, Column][] = []
  for (const [name, fullMib, measure] of [
    ['memcached', flags.single, measureMemcached],
    ['One server', flags.single, measureSingle],
    ['Three members', flags.member, measureCluster],
  ] as const) {
    for (const limitMib of [Math.ceil(fullMib / 10), fullMib]) {
      columns.push([`${name}, ${limitMib} MiB`, await measure(limitMib).finally(endAll)])
      process.stderr.write(`${JSON.stringify(columns.at(-1))}\n`)
    }
  }
  const lines = Object.entries(ROWS).map(([row, title]) => {
    return [title, ...columns.map(([, column]) => describe(column[row as keyof Column]))]
  })
  say(`Measured on Node.js ${process.versions.node}.\n`)
  say(markdownTable([['', ...columns.map(([title]) => title)], ...lines]))
})

async function measureMemcached(limitMib: number): Promise<Column> {
  const system = await startMemcached(limitMib)
  atEnd(() => system.stop())
  const [{ port }, [server]] = await Promise.all([system.leader(), system.processes()])
  return measureFull({ port, pid: server?.pid as number }, limitMib)
}

async function measureSingle(limitMib: number): Promise<Column> {
  const server = await TestStandalone.prepare()
  atEnd(() => server.stop())
  await server.start('-m', `${limitMib}`, ...SETTINGS, '--volatile-cache')
  return measureFull({ port: server.port, pid: server.pid, directory: server.directory }, limitMib)
}

async function measureCluster(limitMib: number): Promise<Column> {
  const cluster = new TestTokenCluster(['-m', `${limitMib}`])
  atEnd(() => cluster.stop())
  for (let count = 0; count < 3; count++) await cluster.addServer()
  await cluster.startAlone(SETTINGS, READY_MS)
  await cluster.grow(READY_MS)
  const leader = async (): Promise<Subject> => {
    const { cport, process } = await cluster.leader()
    return { port: cport, pid: process?.pid as number, directory: cluster.directory }
  }
  await fill(await leader(), limitMib)
  await cluster.ready(READY_MS)

  const [, member] = await cluster.leaderAndFollowers()
  await cluster.killServer(member)
  rmSync(member.directory, { recursive: true })
  const wiped = await secondsOf(async () => {
    cluster.startServer(member)
    await cluster.ready(READY_MS)
  })
  await cluster.killAll()
  const start = await secondsOf(async () => {
    for (const server of cluster.servers) cluster.startServer(server)
    await cluster.ready(READY_MS)
  })
  // The outage has emptied the cache.
  await fill(await leader(), limitMib)
  await awaitIdleServers([cluster])
  return { ...(await measure(await leader())), wiped, start }
}

async function measureFull(subject: Subject, limitMib: number): Promise<Column> {
  await fill(subject, limitMib)
  return measure(subject)
}

async function fill({ port }: Subject, limitMib: number): Promise<void> {
  const load = new Load({ host: '127.0.0.1', port }, 'a-')
  await load.fill(limitMib).finally(() => load.close())
}

/** Ends with a flush. The stall counts during the sets, the backup, the flush and the sets that follow. */
async function measure({ port, pid, directory }: Subject): Promise<Column> {
  const endpoint = { host: '127.0.0.1', port }
  await assertFull(endpoint)
  const load = new Load(endpoint, 'b-')
  const durationMs = 1_000 * flags.seconds
  const column: Column = {}
  const phases = {
    sets: async (): Promise<void> => {
      column.set = await load.pace(pid, [DAY_S], durationMs)
      await load.pace(pid, [DAY_S, SHORT_S], 1_000 * SHORT_S)
      column.expiringSet = await load.pace(pid, [DAY_S, SHORT_S], durationMs)
      column.memory = readResidentBytes(pid) / 2 ** 20
    },
    backup: async (): Promise<void> => {
      if (!directory) return
      const file = join(directory, 'backup.keystore')
      const args = ['backup', file, '--server', `127.0.0.1:${port}`]
      column.backup = await secondsOf(() => runCli('store', args))
      column.backupSize = statSync(file).size / 2 ** 20
    },
    flush: async (): Promise<void> => {
      column.flush = 1_000 * (await secondsOf(() => load.flush()))
      await load.pace(pid, [DAY_S], durationMs)
    },
  }
  await load.pace(pid, [DAY_S], durationMs)
  for (const [name, run] of Object.entries(phases)) {
    const stallMs = await longestStall(endpoint, run())
    process.stderr.write(`${name}: the longest stall was ${Math.round(stallMs)} ms\n`)
    column.stall = Math.max(column.stall ?? 0, stallMs)
  }
  load.close()
  return column
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return (performance.now() - startMs) / 1_000
}

function describe(value: number | undefined): string {
  if (value === undefined) return ''
  return value < 10 ? value.toFixed(1) : Math.round(value).toLocaleString('en-US')
}
