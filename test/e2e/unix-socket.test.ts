/** Servers that clients reach at a Unix socket as well, as PHP's and the shell's do. */
import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { existsSync, lstatSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { tryCli } from '../support/run-cli.ts'
import { admitted, TextClient } from '../support/text-client.ts'

const run = promisify(execFile)
const hasNc = spawnSync('nc', ['-h'], { encoding: 'utf8' }).stderr?.includes('OpenBSD')
const hasPhp = spawnSync('php', ['-r', 'new Memcached();']).status === 0
const CONNECTIONS_MAX = 10

let cluster: TestCluster
let server: ServerProcess
let path: string
let flags: string[]

beforeAll(async () => {
  cluster = await TestCluster.prepare(2)
  path = join(cluster.directory, 'clients')
  flags = ['--socket', path, '--socket-mode', '770', '--max-connections', `${CONNECTIONS_MAX}`]
  server = cluster.servers[0] as ServerProcess
  cluster.startBalancer()
  for (const each of cluster.servers) cluster.startServer(each, ...(each === server ? flags : []))
  await cluster.ready()
}, 60_000)

afterAll(() => cluster?.stop())

async function listed(client: TextClient, words: string): Promise<string[]> {
  const lines = [await client.request(`stats ${words}\r\n`)]
  while (lines.at(-1)?.startsWith('STAT ')) lines.push(await client.line())
  return lines
}

test('the socket and the port serve the same data, and the socket file has its mode', async () => {
  const [local, tcp] = [await admitted(path), await admitted(server.cport)]
  expect(await local.set('k', 'by file')).toBe('STORED')
  expect(await tcp.get(['k'])).toEqual(new Map([['k', 'by file']]))
  expect(lstatSync(path).mode & 0o777).toBe(0o770)
  const settings = [`STAT domain_socket ${path}`, 'STAT umask 770', `STAT tcpport ${server.cport}`]
  expect(await listed(tcp, 'settings')).toEqual(expect.arrayContaining(settings))
  const own = [`STAT 1:addr unix:${path}`, `STAT 2:listen_addr unix:${path}`]
  expect(await listed(tcp, 'conns')).toEqual(expect.arrayContaining(own))
  for (const client of [local, tcp]) client.close()
})

test.skipIf(!hasNc)('nc -U works', () => {
  const input = 'set nc 0 0 5\r\nhello\r\nget nc\r\n'
  const output = execFileSync('nc', ['-U', '-N', path], { input, encoding: 'utf8' })
  expect(output).toBe('STORED\r\nVALUE nc 0 5\r\nhello\r\nEND\r\n')
})

test.skipIf(!hasPhp)('the PHP memcached extension and a plain PHP stream work', async () => {
  const code = `
    $client = new Memcached();
    $client->addServer($argv[1], 0);
    $client->set('php', str_repeat('é', 100_000));
    echo strlen($client->get('php')), ' ', $client->getResultMessage(), "\\n";
    $stream = stream_socket_client("unix://$argv[1]");
    fwrite($stream, "add php 0 0 1\\r\\nx\\r\\n");
    echo fgets($stream);`
  const { stdout } = await run('php', ['-r', code, path])
  expect(stdout).toBe('200000 SUCCESS\nNOT_STORED\r\n')
})

test('--max-connections counts both TCP and Unix socket connections', async () => {
  const clients: TextClient[] = []
  while (clients.length < CONNECTIONS_MAX) {
    clients.push(await admitted(clients.length % 2 === 0 ? path : server.cport))
  }
  for (const where of [path, server.cport]) {
    const refused = await TextClient.connect(where)
    expect(await refused?.line()).toBe('ERROR Too many open connections')
  }
  for (const client of clients) client.close()
})

test('a second server on the same path is refused, and the first keeps running', async () => {
  const port = await freePorts(2)
  const second = await tryCli('store', [
    'addsrv',
    '--cport',
    `${port}`,
    '--sport',
    `${port + 1}`,
    '--data',
    join(cluster.directory, 'second'),
    '--socket',
    path,
  ])
  expect(second.code).toBe(1)
  expect(second.stderr).toBe(
    `raftcached addsrv: another process listens at the Unix socket ${path}: stop it, or choose another path\n`,
  )
  const client = await admitted(path)
  expect(await client.set('k', 'still here')).toBe('STORED')
  client.close()
})

test('a server reuses its path after kill -9, with a login, and removes the file on a graceful stop', async () => {
  await cluster.killServer(server)
  expect(existsSync(path)).toBe(true)
  expect(await TextClient.connect(path)).toBe(null)
  const authFile = join(cluster.directory, 'users')
  writeFileSync(authFile, 'anna:secret\n', { mode: 0o600 })
  cluster.startServer(server, ...flags, '--auth-file', authFile)
  const client = await eventually('the server', () => TextClient.connect(path))
  expect(await client.request('get k\r\n')).toBe('CLIENT_ERROR unauthenticated')
  expect(await client.request('set auth 0 0 11\r\nanna secret\r\n')).toBe('STORED')
  const read = () => client.get(['k']).catch(() => null)
  expect(await eventually('a reader', read)).toEqual(new Map([['k', 'still here']]))
  client.close()
  await cluster.killServer(server, 'SIGTERM')
  expect(existsSync(path)).toBe(false)
})
