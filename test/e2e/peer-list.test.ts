/** `serve --peers`, as real processes. */
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { commandPath, kill, makeDirectory } from '../support/processes.ts'
import { runCli, tryCli } from '../support/run-cli.ts'

interface Member {
  readonly port: number
  readonly data: string
  child?: ChildProcess
  log: string
}

const WAIT_MS = 40_000

let directory: string
let members: [Member, Member, Member]
/** The flags for the kept keys of later starts. */
let kept: string[]
const keyFile = (): string => join(directory, 'key')
const peerOf = ({ port }: Member): string => `127.0.0.1:${port + 1}`

beforeEach(async () => {
  directory = makeDirectory()
  kept = ['--keep', 'session:']
  writeFileSync(keyFile(), '0123456789abcdef'.repeat(4), { mode: 0o600 })
  const first = await freePorts(6)
  const memberAt = (at: number): Member => {
    return { port: first + 2 * at, data: join(directory, `${at}`), log: '' }
  }
  members = [memberAt(0), memberAt(1), memberAt(2)]
})
afterEach(async () => {
  await Promise.all(members.map(stop))
  rmSync(directory, { recursive: true })
})

function serve(member: Member, ...flags: string[]): void {
  const own = ['-p', `${member.port}`, '--data', member.data, ...kept]
  const child = spawn(process.execPath, [commandPath('store'), 'serve', ...own, ...flags])
  member.log = ''
  member.child = child
  child.stderr.on('data', (chunk) => (member.log += chunk))
}

/** Each server lists itself first, which must not matter. */
function start(member: Member, ...flags: string[]): void {
  const peers = [member, ...members.filter((other) => other !== member)].map(peerOf).join()
  serve(
    member,
    '--peers',
    peers,
    '--sport',
    `${member.port + 1}`,
    '--cluster-key',
    keyFile(),
    '--cache-mode',
    ...flags,
  )
}

async function stop({ child }: Member): Promise<void> {
  if (child) await kill(child)
}

const logged = (member: Member, text: string) =>
  eventually(`the log says "${text}"`, () => member.log.includes(text), WAIT_MS)

const at = ({ port }: Member): string[] => ['--server', `127.0.0.1:${port}`]

async function sessionAt(member: Member): Promise<string> {
  return (await runCli('client', ['read', 'session:1', ...at(member)])).stdout
}

async function readsAt(member: Member): Promise<string | undefined> {
  const { stdout } = await runCli('store', ['config', 'reads', ...at(member)])
  return /^reads: ([\w-]+)/.exec(stdout)?.[1]
}

/** Without its peers, only a former single server gets this far. */
async function restartWithPeers(member: Member): Promise<void> {
  await stop(member)
  start(member)
  await logged(member, 'listening on')
}

async function awaitVoters(): Promise<void> {
  for (const member of members) {
    const hasVoters = async (): Promise<boolean> => {
      const status = JSON.parse((await runCli('store', ['status', '--json', ...at(member)])).stdout)
      const alive = status.members.filter(
        (each: Record<string, boolean>) => each.voter && each.alive,
      )
      return alive.length === 3 && status.members.length === 3
    }
    await logged(member, 'listening on')
    await eventually('three voters', hasVoters, WAIT_MS)
  }
}

test('three servers form a cluster, and two empty servers wait for the third', async () => {
  const [first, second, third] = members
  start(second)
  start(first)
  await logged(first, `because ${peerOf(third)} does not answer`)
  start(third)
  await awaitVoters()
  await runCli('client', ['set', 'session:1', 'alice', ...at(second)])
  await runCli('client', ['flush', ...at(first)])
  expect(await sessionAt(third)).toContain('alice')
  expect(await readsAt(third)).toBe('quorum')
  await runCli('store', ['config', 'reads', 'cache-lease', ...at(third)])

  await Promise.all(members.map(stop))
  for (const member of [first, second]) {
    rmSync(member.data, { recursive: true })
    start(member)
  }
  await logged(first, `because ${peerOf(third)} does not answer`)
  start(third)
  await logged(first, 'raftcached recover')
  await stop(third)
  await runCli('store', ['recover', '--data', third.data, '--force'])
  start(third, '--keep', 'cart:')
  await awaitVoters()
  expect(await sessionAt(first)).toContain('alice')
  expect(await readsAt(first)).toBe('cache-lease')
  const { stdout } = await tryCli('store', ['status', '--json', ...at(first)])
  expect(stdout).toContain('raftcached config keep --add cart:')
})

test('one single server brings its data, and a second single server is refused', async () => {
  const [first, second, third] = members
  for (const member of [second, third]) {
    serve(member, '--volatile-cache')
    await logged(member, 'listening on')
    await runCli('client', ['set', 'session:1', `from-${member.port}`, ...at(member)])
    await stop(member)
  }
  start(third)
  await logged(third, 'listening on')
  start(second)
  await eventually('the second server exits', () => second.child?.exitCode, WAIT_MS)
  expect(second.log).toContain(`the peer ${peerOf(third)} has the data of cluster`)
  expect(second.log).not.toContain('listening on')
  rmSync(second.data, { recursive: true })
  start(first)
  start(second)
  await awaitVoters()
  await runCli('client', ['flush', ...at(first)])
  expect(await sessionAt(first)).toContain(`${third.port}`)
  expect(await readsAt(first)).toBe('quorum')
})

test('a single server stops once most of its peers have another cluster, even without a leader', async () => {
  const [first, second, third] = members
  for (const member of members) start(member)
  await awaitVoters()
  await Promise.all(members.map(stop))
  rmSync(first.data, { recursive: true })
  serve(first)
  await logged(first, 'listening on')
  await restartWithPeers(first)
  await runCli('client', ['set', 'session:1', 'alone', ...at(first)])

  // A damaged vote leaves the third server in its cluster, but keeps the second from being elected.
  writeFileSync(join(third.data, 'vote'), 'damaged')
  for (const member of [second, third]) start(member)
  await eventually('the single server exits', () => first.child?.exitCode, WAIT_MS)
  expect(first.log).toContain('has the data of cluster')
  start(first)
  await eventually('the single server exits again', () => first.child?.exitCode, WAIT_MS)
  expect(first.log).toContain('has the data of cluster')
  expect(first.log).not.toContain('listening on')
  expect([second.child?.exitCode, third.child?.exitCode]).toEqual([null, null])
})

test.each([
  ['--persist-sessions', ['--persist-sessions'], false],
  ['a chosen quorum', [], true],
])('a single server with %s starts its cluster with quorum', async (_, flags, isChosen) => {
  const [first] = members
  serve(first, ...flags)
  await logged(first, 'listening on')
  if (isChosen) await runCli('store', ['config', 'reads', 'quorum', ...at(first)])
  await restartWithPeers(first)
  expect(await readsAt(first)).toBe('quorum')
})

test('a cluster keeps its read mode at a later start, even with one member', async () => {
  const [first] = members
  kept = []
  serve(first)
  await logged(first, 'listening on')
  await restartWithPeers(first)
  await runCli('store', ['config', 'keep', 'session:', ...at(first)])
  expect(await readsAt(first)).toBe('quorum')
  await restartWithPeers(first)
  expect(await readsAt(first)).toBe('quorum')
})

test('nobody is told to give up a directory whose data a damaged vote has set aside', async () => {
  const [first, second, third] = members
  for (const member of members) start(member)
  await awaitVoters()
  await Promise.all(members.map(stop))
  writeFileSync(join(third.data, 'vote'), 'damaged')
  start(third)
  await logged(third, 'starting as new server')
  for (const member of [first, second]) {
    rmSync(member.data, { recursive: true })
    start(member)
  }
  await logged(first, `the cluster of ${peerOf(third)} has no leader`)
  expect(first.log).not.toContain('move away')
})

test.each([
  [['--peers', 'a,b'], 'list 3 to 16 servers'],
  [['--peers', 'a,b,A'], 'a is listed twice'],
  [['--peers', 'a,b,0.0.0.0'], 'not the name or the address'],
  [['--peers', 'a,b,c'], '--peers needs --cluster-key'],
  [['--peers', 'a,b,c', '--cluster', 'token'], 'remove --cluster'],
])('serve refuses %j', async (flags, error) => {
  expect((await tryCli('store', ['serve', '--check', ...flags])).stderr).toContain(error)
})

test.each([
  ['a:11211,b:11211,c:11211', "11211 is this server's port for clients"],
  ['a,b:12211,c:6001', "--peers lists b:12211, but 12211 is this server's port for HTTP"],
  ['a:9150,b,c', "9150 is this server's port for metrics"],
  ['a:6001,b:6002,c', null],
])('serve warns of the ports in --peers %s: %s', async (peers, warning) => {
  const ports = ['--hport', '12211', '--metrics-address', ':9150']
  const flags = ['--peers', peers, '--cluster-key', keyFile(), ...ports]
  const { stderr } = await runCli('store', ['serve', '--check', ...flags])
  if (warning) expect(stderr).toContain(warning)
  else expect(stderr).not.toContain('--peers')
})

test("a server that waits for a peer's client port names the mistake", async () => {
  const [first, second, third] = members
  serve(second)
  await logged(second, 'listening on')
  const peers = [peerOf(first), `127.0.0.1:${second.port}`, peerOf(third)].join()
  serve(first, '--peers', peers, '--sport', `${first.port + 1}`, '--cluster-key', keyFile())
  await logged(first, `port for peers (--sport, here ${first.port + 1}), not its port for clients`)
})

test('-d returns while the peers are down, and leaves a pid file', async () => {
  const [first] = members
  const pidFile = join(directory, 'pid')
  start(first, '-d', '-P', pidFile)
  await eventually('the command returns', () => first.child?.exitCode !== null, WAIT_MS)
  const pid = Number(readFileSync(pidFile, 'utf8'))
  process.kill(pid)
  expect(first.child?.exitCode).toBe(0)
  await eventually('the server stops', () => !existsSync(pidFile), WAIT_MS)
})
