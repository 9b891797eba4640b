/**
 * A cluster with a key, TLS and users, of real processes. One story: programs write all the while, and all that
 * its ports send and receive is captured.
 */
import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process'
import dgram from 'node:dgram'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import tls from 'node:tls'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import { keyOf } from '../../src/auth/cluster-keys.ts'
import { connect } from '../../src/client/client.ts'
import { withLogin } from '../../src/client/login.ts'
import { makePair } from '../support/auth/certificates.ts'
import { addKey, addTls, newKey, writeSecret } from '../support/auth/guarded-cluster.ts'
import { cheapHash } from '../support/auth/users.ts'
import { TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { commandPath, kill } from '../support/processes.ts'

const HOST = '127.0.0.1'
/** Every key, value and password has it. */
const MARK = 'tell-nobody'
const [OLD_KEY, NEW_KEY] = [newKey(), newKey()]
const loginOf = (user: string) => ({ user, password: `${MARK}-${user}` })
const lineOf = (user: string, rights: string) => `${user} ${rights} ${cheapHash(`${MARK}-${user}`)}`
const has = (...[command, ...args]: string[]) => spawnSync(command ?? '', args).status === 0
const CAN_CAPTURE = process.getuid?.() === 0 && has('tcpdump', '--version')

let cluster: TestCluster
let certificates: ReturnType<typeof addTls>
let hport: number
let capture: ChildProcess | null = null
const programs: Awaited<ReturnType<typeof keepCounting>>[] = []
const pathOf = (name: string) => join(cluster.directory, name)

beforeAll(async () => {
  cluster = await TestCluster.prepare(3, '--request-timeout', '20000')
  hport = await freePorts(1)
  if (CAN_CAPTURE) {
    const filter = `portrange ${cluster.lbcport}-${cluster.lbcport + 7} or port ${hport}`
    capture = spawn('tcpdump', [
      '-i',
      'lo',
      '-B',
      '65536',
      '-U',
      '-Z',
      'root',
      '-w',
      pathOf('capture'),
      filter,
    ])
    await once(capture.stderr ?? capture, 'data')
  }
  addKey(cluster, OLD_KEY)
  certificates = addTls(cluster)
  const users = [lineOf('ops', 'admin *'), `shop write * ${MARK}-shop`, lineOf('old', 'write *')]
  const flags = ['--auth-file', writeSecret(cluster, 'users', 'users 2', ...users)]
  cluster.serversIo = withLogin(cluster.balancerIo, loginOf('ops'))
  cluster.startBalancer()
  for (const [at, server] of cluster.servers.entries()) {
    cluster.startServer(server, ...flags, '--hport', at === 0 ? `${hport}` : '0')
  }
  await cluster.ready(50_000)
  programs.push(await keepCounting('shop'), await keepCounting('old'))
})

afterAll(async () => {
  await Promise.all(programs.map(({ stop }) => stop()))
  await kill(capture)
  await cluster.stop()
})

async function keepCounting(user: string) {
  const options = { login: loginOf(user), tls: certificates.tls, timeoutMs: 30_000 }
  const client = await connect(`${HOST}:${cluster.lbcport}`, options)
  const key = `${user}/${MARK}`
  const state = { count: 0, failures: [] as string[], isStopped: false }
  await client.set(key, '0')
  const step = async () => {
    expect(Number(await client.incr(key, 1))).toBe(++state.count)
    await client.set(`${key}-value`, MARK)
    expect(String(await client.get(key))).toBe(`${state.count}`)
  }
  const running = (async () => {
    while (!state.isStopped) {
      await step().catch((error) => state.failures.push(error.code ?? error.message))
      await delay(10)
    }
  })()
  const stop = async () => {
    state.isStopped = true
    await running
    await client.close()
  }
  return { state, stop }
}

async function expectUndisturbed(some = programs): Promise<void> {
  for (const { state } of some) {
    const { count } = state
    await eventually('it goes on', () => state.count > count + 3 || state.failures.length > 0)
    expect(state.failures).toEqual([])
  }
}

/** @returns all that it has printed. */
function run(command: string, args: readonly string[], input = ''): Promise<string> {
  return new Promise((resolve) => {
    const child = execFile(command, args, (_, out, errors) => resolve(out + errors))
    child.stdin?.on('error', () => {}).end(input)
  })
}

function runAs(user: string, name: 'store' | 'client', ...args: string[]): Promise<string> {
  const login = writeSecret(cluster, `login-${user}`, `${user}:${MARK}-${user}`)
  const flags = ['--auth-file', login, '--tls-ca', certificates.authority.certPath]
  return run(process.execPath, [
    commandPath(name),
    ...args,
    ...flags,
    '--lbport',
    `${cluster.lbcport}`,
  ])
}

function statuses() {
  const ofServers = cluster.servers.slice(0, 3).map(({ cport: port }) => {
    return fetchStatus(cluster.serversIo, [{ host: HOST, port }], 'server')
  })
  return Promise.all([cluster.status(), ...ofServers])
}

const logged = (text: string, count: number) =>
  eventually(text, () => cluster.log.split(text).length > count)

test('both commands and curl use TLS, and report what is missing', async () => {
  expect(await runAs('shop', 'client', 'get', `shop/${MARK}-value`)).toContain(`${MARK}\n`)
  expect(await runAs('shop', 'store', 'status', '--verbose')).toContain(
    `cluster key ${keyOf(OLD_KEY).id}: `,
  )
  expect(await runAs('shop', 'store', 'config', 'reads', 'lease')).toContain(
    'requires the role admin',
  )
  expect(await runAs('ops', 'store', 'backup', pathOf('backup'))).toContain('4 items')
  const curl = (scheme: string, path: string) => {
    const flags = ['-sS', '--noproxy', '*', '--cacert', certificates.authority.certPath]
    const login = scheme === 'https' ? ['-u', `ops:${MARK}-ops`] : []
    return run('curl', [...flags, ...login, `${scheme}://${HOST}:${hport}${path}`])
  }
  expect(await curl('https', `/v1/keys/shop/${MARK}-value`)).toBe(MARK)
  await eventually('all tell', async () => JSON.parse(await curl('https', '/v1/status')).gates[2])
  expect(await curl('http', '/livez')).toContain('use https://')
  await expect(connect(`${HOST}:${cluster.lbcport}`)).rejects.toThrow(
    'speaks TLS: pass the option tls',
  )
  await expect(connect(`${HOST}:${cluster.lbcport}`, { tls: true })).rejects.toThrow('not trusted')
})

const PYTHON = `
import ssl, sys, bmemcached, pymemcache
port, ca, password = sys.argv[1:]
context = ssl.create_default_context(cafile=ca)
text = pymemcache.Client(('127.0.0.1', int(port)), tls_context=context, default_noreply=False)
text.set('auth', 'shop ' + password)
binary = bmemcached.Client(['127.0.0.1:' + port], 'shop', password, tls_context=context)
for client in text, binary:
    print(client.set('python', b'v' * 500000), len(client.get('python')))`
const RUBY = `
require 'dalli'; require 'openssl'
Dalli.logger.level = Logger::ERROR
context = OpenSSL::SSL::SSLContext.new
context.set_params(ca_file: ARGV[1], verify_hostname: false)
client = Dalli::Client.new("127.0.0.1:#{ARGV[0]}", ssl_context: context, username: 'shop', password: ARGV[2], socket_timeout: 20)
client.set('ruby', 'v'); puts client.get('ruby')`

test.runIf(
  has('/usr/bin/python3', '-c', 'import bmemcached, pymemcache') &&
    has('ruby', '-rdalli', '-e', '1'),
)('pymemcache, bmemcached and Dalli use TLS', async () => {
  const args = [`${cluster.servers[1]?.cport}`, certificates.authority.certPath, `${MARK}-shop`]
  expect(await run('/usr/bin/python3', ['-c', PYTHON, ...args])).toBe('True 500000\n'.repeat(2))
  expect(await run('ruby', ['-e', RUBY, ...args])).toBe('v\n')
})

test('the cluster key is rotated, and a file without a key changes nothing', async () => {
  for (const keys of [[OLD_KEY, NEW_KEY], [NEW_KEY, OLD_KEY], [NEW_KEY]]) {
    writeSecret(cluster, 'keys', ...keys)
    const ids = `${keys.map((key) => keyOf(key).id)}`
    await eventually(ids, async () =>
      (await statuses()).every(({ gate }) => `${gate?.keys}` === ids),
    )
    await expectUndisturbed()
  }
  writeSecret(cluster, 'keys', 'short')
  await logged('line 1 is not a key', 4)
  await expectUndisturbed()
})

test('the certificate is replaced, and the old one stays in use until certificate and key match', async () => {
  const { authority, pair } = certificates
  const next = makePair(cluster.directory, 'next', authority)
  const nameAt = async (port = 0) => {
    const socket = tls.connect({ host: HOST, port, ca: authority.cert })
    await once(socket, 'secureConnect')
    const { CN } = socket.getPeerCertificate().subject
    socket.destroy()
    return CN
  }
  const names = () => Promise.all([cluster.lbcport, cluster.servers[0]?.cport, hport].map(nameAt))
  writeFileSync(pair.certPath, next.cert)
  await logged('is not the key of the first certificate', 4)
  expect(await names()).toEqual(['server', 'server', 'server'])
  writeFileSync(pair.keyPath, next.key)
  await logged('valid until', 4)
  expect(await names()).toEqual(['next', 'next', 'next'])
  await expectUndisturbed()
})

test('a change of users affects only those who lost a permission', async () => {
  const passwd = (user: string, ...flags: string[]) =>
    run(
      process.execPath,
      [commandPath('store'), 'passwd', user, pathOf('users'), ...flags],
      `${MARK}-${user}\n`,
    )
  expect(await passwd('shop', '--prefix', 'shop/')).toContain(
    'write, for keys that begin with shop/',
  )
  await logged('3 users', 3)
  await expectUndisturbed()
  expect(readFileSync(pathOf('users'), 'utf8')).not.toContain(MARK)
  await passwd('old', '--right', 'read')
  const { failures = [] } = programs[1]?.state ?? {}
  await eventually('it is refused', () => failures.length > 0)
  await programs.pop()?.stop()
  expect([...new Set(failures)]).toEqual(['denied'])
  await expectUndisturbed()
})

test('servers without the key, or with the old key, are rejected and learn nothing', async () => {
  const before = await cluster.status()
  cluster.sharedFlags.length = 0
  const strangers = [await cluster.addServer(), await cluster.addServer()] as const
  cluster.startServer(strangers[0])
  cluster.startServer(strangers[1], '--cluster-key', writeSecret(cluster, 'old', OLD_KEY))
  const { members } = await eventually('both have tried again and again', async () => {
    const status = await cluster.status()
    const { plain = 0, unknownKey = 0 } = status.gate?.dropped ?? {}
    return plain > 1 && unknownKey > 1 && status
  })
  expect(members).toHaveLength(3)
  for (const stranger of strangers) {
    await cluster.killServer(stranger)
    expect(readdirSync(stranger.directory)).not.toContain('groups')
    expect(readFileSync(join(stranger.directory, 'identity'), 'utf8')).not.toContain(before.cluster)
  }
  expect(await runAs('ops', 'store', 'status', '--verbose')).toMatch(
    /dropped by \S+ \d+ without a key, \d+ with an/,
  )
  await expectUndisturbed()
})

test.runIf(CAN_CAPTURE)(
  'captured traffic reveals nothing, and has no effect when replayed',
  async () => {
    await kill(capture, 'SIGTERM')
    const bytes = readFileSync(pathOf('capture'))
    const { cluster: id } = await cluster.status()
    expect(bytes.includes('use https://')).toBe(true) // what is plain is seen
    for (const secret of [MARK, btoa(`ops:${MARK}`), 'vvvvvvvv', `${id}`, OLD_KEY, NEW_KEY]) {
      expect(bytes.includes(secret), secret).toBe(false)
    }
    const ports = [cluster.lbsport, ...cluster.servers.slice(0, 3).map(({ sport }) => sport)]
    const socket = dgram.createSocket('udp4').bind(0, HOST)
    const answerLengths = new Set<number>()
    socket.on('message', ({ length }) => answerLengths.add(length))
    for (const datagram of datagramsIn(bytes).slice(-300)) {
      for (const port of ports) socket.send(datagram, port, HOST)
      await delay(1)
    }
    await eventually('all have dropped them', async () =>
      (await statuses()).every(({ gate }) => gate?.dropped.repeated),
    )
    socket.close()
    expect([...answerLengths]).toEqual([77]) // sealed questions, and no answer to any of it
    await expectUndisturbed()
  },
)

/** Of a pcap file with Ethernet frames of IPv4. */
function datagramsIn(file: Buffer): Buffer[] {
  const datagrams: Buffer[] = []
  for (let at = 24; at + 16 <= file.length; at += 16 + file.readUInt32LE(at + 8)) {
    const frame = file.subarray(at + 16, at + 16 + file.readUInt32LE(at + 8))
    if (frame[23] === 17) datagrams.push(frame.subarray(42))
  }
  return datagrams
}
