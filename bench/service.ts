/** Measures how long clients wait during `systemctl restart`, on systemd 254 or 257. It needs root. */
import { existsSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Command, Option } from 'commander'
import type { Overview } from '../src/admin/overview.ts'
import { parseCount } from '../src/options/values.ts'
import { BridgedMachine } from '../test/compat/package/bridged-machine.ts'
import { buildPackages, buildReleasedDeb } from '../test/compat/package/build.ts'
import { Container } from '../test/compat/package/container.ts'
import { OVERLAPPING } from '../test/compat/package/debian.ts'
import { Bridge } from '../test/compat/package/network.ts'
import { makePair } from '../test/support/auth/certificates.ts'
import { eventually } from '../test/support/eventually.ts'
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
  readonly cacheMib?: number
  readonly security?: keyof typeof SECURITY
  /** Which of three members restarts. */
  readonly role?: 'leader' | 'follower' | 'all'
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
const RESTART = 'systemctl restart memcached'
/** How the server gets each feature, and the variable that tells the clients. */
const SECURITY = {
  login: {
    script: `echo example-password | raftcached passwd shop users
      chown raftcached users; chmod 600 users; echo RAFTCACHED_AUTH_FILE=$PWD/users >>serve.env`,
    variable: "LOGIN='shop example-password'",
  },
  tls: {
    script: `install -o raftcached -m 600 /opt/server.pem /opt/server.key .
      printf 'RAFTCACHED_TLS_%s\\n' CERT=$PWD/server.pem KEY=$PWD/server.key >>serve.env`,
    variable: 'TLS=/opt/server.pem',
  },
}
const ROWS: readonly Row[] = [
  { name: '50 connections' },
  { name: '1,000 connections', connections: 1_000 },
  { name: '4,000 connections', connections: 4_000 },
  { name: 'syncs of 5 ms', syncMs: 5 },
  { name: '100,000 sessions', sessions: 100_000 },
  { name: '1,000,000 sessions', sessions: 1_000_000 },
  { name: 'leader', sessions: 100_000, role: 'leader' },
  { name: 'follower', sessions: 100_000, role: 'follower' },
  { name: 'logins', security: 'login' },
  { name: 'TLS', security: 'tls' },
  { name: 'three at once, without a cache', role: 'all' },
  { name: 'three at once, with 600 MiB', cacheMib: 600, role: 'all' },
]

const { rounds, against, rows, systemd } = new Command('bench service')
  .description(
    'Measures the longest wait of 50 active connections, and of new ones, while a server with 10,000 sessions restarts.',
  )
  .option('--rounds <count>', 'restarts for each row', parseCount, 7)
  .option('--against <commit>', 'also measure this commit, in alternating rounds')
  .option('--rows <pattern>', 'only the rows whose names match', '')
  .addOption(
    new Option('--systemd <version>', "254 is Debian 12's backport, and 257 is Debian 13's")
      .choices(OVERLAPPING.map(([version]) => version))
      .default('257'),
  )
  .parse()
  .opts<{
    readonly rounds: number
    readonly against?: string
    readonly rows: string
    readonly systemd: '254' | '257'
  }>()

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
  const [, system] = OVERLAPPING.find(([version]) => version === systemd) ?? OVERLAPPING[1]
  await image.build(files, { ...system, name: `${system.name}-python`, packages: ['python3'] })
  makePair(join(image.root, 'opt'), 'server')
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
      const machine = await machineOfClients(site, row, round)
      const variable = row.security ? SECURITY[row.security].variable : ''
      const clients = `${variable} ${CLIENTS} restart ${row.connections ?? 50}`
      const printed = await (row.role === 'all'
        ? restartAll(site, machine, clients)
        : machine.run(`${clients} '${RESTART}'`))
      results.push(JSON.parse(printed))
    }
  }
  for (const { version, results } of sides) say(`${row.name}, ${version}: ${summaryOf(results)}`)
}

/** The clients are on one machine, and go on until the last restart has ended. @returns their output. */
async function restartAll(site: Site, machine: BridgedMachine, clients: string): Promise<string> {
  const [begun, ended] = [join(machine.root, 'root/begun'), join(machine.root, 'root/ended')]
  for (const path of [begun, ended]) await rm(path, { force: true })
  const command = `touch /root/begun; ${RESTART} && until [ -e /root/ended ]; do sleep 0.1; done`
  const restartOthers = async (): Promise<void> => {
    await eventually('the clients', () => existsSync(begun), 60_000)
    await Promise.all(site.filter((each) => each !== machine).map((each) => each.run(RESTART)))
    await writeFile(ended, '')
  }
  const [printed] = await Promise.all([machine.run(`${clients} '${command}'`), restartOthers()])
  return printed
}

async function startSite(row: Row, deb?: string): Promise<Site> {
  const { sessions = 10_000, syncMs, cacheMib, security, role } = row
  const first = await boot(deb)
  if (syncMs)
    await first.run(
      `printf 'LD_PRELOAD=/opt/slow-sync.so\\nSYNC_MS=${syncMs}\\n' >> /etc/raftcached/serve.env`,
    )
  await first.run(`${CLIENTS} fill 10000; raftcached takeover --yes; ${CLIENTS} fill ${sessions}`)
  const others = role ? [await boot(deb), await boot(deb)] : []
  for (const machine of others)
    await machine.run(`raftcached join ${await first.run('raftcached invite 2>/dev/null')}`)
  if (cacheMib) await first.run(`raftcached status --wait; ${CLIENTS} cache ${cacheMib}`)
  if (security) await first.run(`cd /etc/raftcached; ${SECURITY[security].script}; ${RESTART}`)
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

async function machineOfClients(site: Site, { role }: Row, round: number): Promise<BridgedMachine> {
  const [first] = site
  if (!role) return first
  for (const machine of site) await machine.run('raftcached status --wait')
  if (role === 'all') return site[round % site.length] ?? first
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
