/** Measures how long clients wait during `systemctl restart`, on Debian 13. It needs root. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Command } from 'commander'
import type { Overview } from '../src/admin/overview.ts'
import { parseCount } from '../src/options/values.ts'
import { BridgedMachine } from '../test/compat/package/bridged-machine.ts'
import { buildPackages, buildReleasedDeb } from '../test/compat/package/build.ts'
import { Container } from '../test/compat/package/container.ts'
import { Bridge } from '../test/compat/package/network.ts'
import { makeDirectory } from '../test/support/processes.ts'
import { ROOT } from '../test/support/root.ts'
import { slowSyncEnvironment } from './cache/slow-sync.ts'
import { mib, say } from './measure.ts'
import { runCommand } from './run-command.ts'

interface Row {
  readonly name: string
  readonly sessions?: number
  readonly connections?: number
  readonly syncMs?: number
  readonly role?: 'leader' | 'follower'
}

/** What waiting-clients.py prints. */
interface Result {
  readonly waitSeconds: number
  readonly closedCount: number
  readonly beforeBytes: number
  readonly peakBytes: number
}

type Site = readonly [BridgedMachine, ...BridgedMachine[]]

const CLIENTS = 'python3 /root/waiting-clients.py'
const ROWS: readonly Row[] = [
  { name: '50 connections' },
  { name: '1,000 connections', connections: 1_000 },
  { name: '4,000 connections', connections: 4_000 },
  { name: 'syncs of 5 ms', syncMs: 5 },
  { name: '100,000 sessions', sessions: 100_000 },
  { name: '1,000,000 sessions', sessions: 1_000_000 },
  { name: 'leader', sessions: 100_000, role: 'leader' },
  { name: 'follower', sessions: 100_000, role: 'follower' },
]

const { rounds, against, rows } = new Command('bench service')
  .description(
    'Measures the longest wait of 50 active connections, and of new ones, while a server with 10,000 sessions restarts.',
  )
  .option('--rounds <count>', 'restarts for each row', parseCount, 7)
  .option('--against <commit>', 'also measure this commit, in alternating rounds')
  .option('--rows <pattern>', 'only the rows whose names match', '')
  .parse()
  .opts<{ readonly rounds: number; readonly against?: string; readonly rows: string }>()

const directory = makeDirectory()
const image = new Container(directory)
const bridge = new Bridge()
const running: BridgedMachine[] = []
let machineCount = 0

await runCommand('bench service', async () => {
  try {
    await bridge.create()
    await buildImage()
    for (const row of ROWS.filter(({ name }) => name.match(rows)))
      await measure(row).finally(removeMachines)
  } finally {
    bridge.close()
    await rm(directory, { recursive: true })
  }
})

async function buildImage(): Promise<void> {
  const { deb } = await buildPackages()
  const files = [deb, join(ROOT, 'bench/restarts/waiting-clients.py')]
  if (against) files.push(await buildReleasedDeb(against))
  await image.build(files, { name: 'python', suite: 'trixie', packages: ['python3'] })
  slowSyncEnvironment(join(image.root, 'opt'), 0)
}

async function measure(row: Row): Promise<void> {
  const sides: { version: string; site: Site; results: Result[] }[] = []
  for (const commit of against ? [undefined, against] : [undefined]) {
    const site = await startSite(row, commit && `${commit}.deb`)
    sides.push({ version: commit ?? 'this version', site, results: [] })
  }
  for (let round = 0; round < rounds; round++) {
    for (const { site, results } of sides) {
      const machine = await machineToRestart(site, row)
      results.push(JSON.parse(await machine.run(`${CLIENTS} restart ${row.connections ?? 50}`)))
    }
  }
  for (const { version, results } of sides) say(`${row.name}, ${version}: ${summaryOf(results)}`)
}

async function startSite({ sessions = 10_000, syncMs, role }: Row, deb?: string): Promise<Site> {
  const first = await boot(deb)
  if (syncMs)
    await first.run(
      `printf 'LD_PRELOAD=/opt/slow-sync.so\\nSYNC_MS=${syncMs}\\n' >> /etc/raftcached/serve.env`,
    )
  await first.run(`${CLIENTS} fill 10000; raftcached takeover --yes; ${CLIENTS} fill ${sessions}`)
  const others = role ? [await boot(deb), await boot(deb)] : []
  for (const machine of others)
    await machine.run(`raftcached join ${await first.run('raftcached invite 2>/dev/null')}`)
  await first.run('sync')
  return [first, ...others]
}

async function boot(deb?: string): Promise<BridgedMachine> {
  const machine = new BridgedMachine(directory, bridge, ++machineCount)
  running.push(machine)
  await machine.install(image, deb)
  await machine.run(`sed -i 's/^-m 64/-m 1024\\n-c 4096/' /etc/memcached.conf
    systemctl restart memcached; until : </dev/tcp/127.0.0.1/11211; do sleep 0.1; done`)
  return machine
}

async function machineToRestart(site: Site, { role }: Row): Promise<BridgedMachine> {
  const [first] = site
  if (!role) return first
  for (const machine of site) await machine.run('raftcached status --wait')
  const { members, leader }: Overview = JSON.parse(await first.run('raftcached status --json'))
  const { sip } = members.find(({ id }) => id === leader) ?? {}
  const machine = site.find(({ address }) => (address === sip) === (role === 'leader'))
  if (!machine) throw new Error('the cluster has no leader')
  return machine
}

async function removeMachines(): Promise<void> {
  for (const machine of running.splice(0)) {
    await machine.kill()
    machine.network.close()
    await rm(machine.root, { recursive: true })
  }
}

function summaryOf(results: readonly Result[]): string {
  const sorted = (name: keyof Result): number[] =>
    results.map((result) => result[name]).sort((a, b) => a - b)
  const waits = sorted('waitSeconds').map((wait) => wait.toFixed(2))
  const middle = results.length >> 1
  const memory = `${mib(sorted('beforeBytes')[middle])} before, peak ${mib(sorted('peakBytes').at(-1))}`
  return `longest wait ${waits[middle]} s (${waits.join(' ')}); ${memory}; at most ${sorted('closedCount').at(-1)} closed`
}
