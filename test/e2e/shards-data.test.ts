/** Clusters of two shards: backups, what is restored from them, lists of keys, and a recovery. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import type { ClusterStatus } from '../../src/protocol/cluster/status.ts'
import { unzipRelease } from '../compat/release/files.ts'
import { LOOPBACK, type ServerProcess, TestCluster } from '../support/cluster.ts'
import { testDirectory } from '../support/directories.ts'
import { eventually } from '../support/eventually.ts'
import { stopAfterTest } from '../support/fixtures.ts'
import { longTest } from '../support/long.ts'
import { freePorts } from '../support/ports.ts'
import { tryCli } from '../support/run-cli.ts'
import { TextClient } from '../support/text-client.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 30_000 })

const KEYS = Array.from({ length: 100 }, (_, at) => `key${at}`)

let directory: string

beforeEach(() => {
  directory = testDirectory()
})

/** @returns what it prints. */
async function run(program: 'store' | 'client', ...args: (string | number)[]): Promise<string> {
  const { code, stdout, stderr } = await tryCli(program, args, { cwd: directory })
  if (code !== 0) throw new Error(stderr)
  return stdout
}

async function launch(serverCount: number): Promise<TestCluster> {
  const servers = Array.from({ length: serverCount }, () => LOOPBACK)
  const cluster = stopAfterTest(
    await TestCluster.launch({ balancer: LOOPBACK, servers, shards: 2 }),
  )
  await cluster.ready()
  return cluster
}

async function connect({ cport }: ServerProcess): Promise<TextClient> {
  return eventually('a connection', () => TextClient.connect(cport))
}

/** The servers of a shard. */
function serversOf(cluster: TestCluster, { members, shards }: ClusterStatus, shard: number) {
  const ids = shards?.[shard]?.members ?? []
  const ports = members.filter(({ id }) => ids.includes(id)).map(({ cport }) => cport)
  return cluster.servers.filter(({ cport }) => ports.includes(cport))
}

/** The keys that a server lists, and the last line. */
async function listed(server: ServerProcess): Promise<[keys: string[], end: string]> {
  const client = await connect(server)
  const lines: string[] = []
  let line = await client.request('lru_crawler mgdump all\r\n')
  for (; line !== 'EN' && !line.startsWith('SERVER_ERROR'); line = await client.line()) {
    lines.push(line)
  }
  client.close()
  return [lines.slice(1).map((each) => each.slice('mg '.length)), line]
}

async function listedOverHttp(port: number): Promise<string[]> {
  const keys: string[] = []
  for (let next: string | null = ''; next !== null;) {
    const query = `limit=30${next === '' ? '' : `&after=${next}`}`
    const reply = await fetch(`http://127.0.0.1:${port}/v1/keys?${query}`)
    const page = (await reply.json()) as { keys: { key: string }[]; next: string | null }
    keys.push(...page.keys.map(({ key }) => key))
    next = page.next
  }
  return keys
}

const sorted = (lines: Iterable<string>) => [...lines].sort()
const linesOf = (text: string) => sorted(text.trimEnd().split('\n'))

test('a backup, an export and every list cover all shards, and a cluster restores from them', async () => {
  const cluster = await launch(4)
  const [first, ...others] = cluster.servers as [ServerProcess, ...ServerProcess[]]
  const client = await connect(first)
  for (const key of KEYS) expect(await client.set(key, `value of ${key}`)).toBe('STORED')
  const balancer = ['--lbport', cluster.lbcport]
  const [said, bytes] = [
    await run('store', 'backup', 'b', ...balancer),
    readFileSync(join(directory, 'b')),
  ]
  expect(said).toMatch(/^shard 0: server .*\nshard 1: server .*\n100 items, \d+ bytes\n$/)
  expect(said).toContain(` ${bytes.length} bytes`)
  const items = linesOf(await run('store', 'keystore', '--full', 'b'))
  expect(items).toHaveLength(KEYS.length)
  await run('store', 'backup', 'c', '--server', `127.0.0.1:${others[0]?.cport}`)
  expect(linesOf(await run('store', 'keystore', '--full', 'c'))).toEqual(items)
  expect(await run('store', 'verify', 'b')).toContain('all is well')
  expect(await run('client', 'export', 'e', ...balancer)).toMatch(/^exported 100 items/)
  for (const server of [first, ...others]) {
    expect([sorted((await listed(server))[0]), (await listed(server))[1]]).toEqual([
      sorted(KEYS),
      'EN',
    ])
  }

  // Another cluster begins with the backup, and its load balancer is told of no shards.
  const restored = stopAfterTest(await TestCluster.prepare(4))
  const firsts = restored.servers.slice(0, 2)
  const data = firsts.flatMap((server) => ['--data', server.directory])
  expect(await run('store', 'restore', 'b', ...data)).toContain('has 2 shards, as of entry')
  await cluster.killAll()
  restored.startBalancer()
  const firstPort = await freePorts(4)
  for (const [at, server] of restored.servers.entries()) {
    restored.startServer(server, '--hport', `${firstPort + at}`)
    // As the command says: first those with data.
    if (at === 1) await eventually('both', async () => (await restored.status()).members[1])
  }
  await eventually('four voters', async () => {
    const { members } = await restored.status()
    return members.filter(({ voter, alive }) => voter && alive).length === 4
  })
  const last = await connect(restored.servers[3] as ServerProcess)
  const expected = KEYS.map((key) => [key, `value of ${key}`])
  expect([...(await last.get(KEYS))]).toEqual(expected)
  for (const key of KEYS.slice(0, 10)) expect(await last.set(key, 'new')).toBe('STORED')
  last.close()
  for (const at of [0, 1, 2, 3]) {
    expect(sorted(await listedOverHttp(firstPort + at))).toEqual(sorted(KEYS))
  }
  client.close()
})

longTest('lists fail while a shard is lost, and the shard recovers from one survivor', async () => {
  const cluster = await launch(4)
  const status = await cluster.status()
  const [first] = serversOf(cluster, status, 0) as [ServerProcess]
  const [survivor, lost] = serversOf(cluster, status, 1) as [ServerProcess, ServerProcess]
  const client = await connect(first)
  for (const key of KEYS) expect(await client.set(key, 'old')).toBe('STORED')
  await cluster.killServer(survivor, 'SIGTERM')
  await cluster.killServer(lost)
  const [keys, end] = await listed(first)
  expect(end).toBe('SERVER_ERROR shard 1 did not answer within 2000 ms')
  expect(keys.length).toBeLessThan(KEYS.length)

  const said = await run('store', 'recover', '--data', survivor.directory, '--force')
  expect(said).toContain('of shard 1, cluster ')
  cluster.startServer(survivor)
  cluster.startServer(await cluster.addServer())
  await eventually('a write of each key', async () => {
    const replies = await Promise.all(
      KEYS.map(async (key) => {
        const client = await connect(first)
        const reply = await client.set(key, 'new')
        client.close()
        return reply
      }),
    )
    return replies.every((reply) => reply === 'STORED')
  })
  expect([...(await client.get(KEYS))]).toEqual(KEYS.map((key) => [key, 'new']))
  expect(sorted((await listed(first))[0])).toEqual(sorted(KEYS))
  client.close()
})

test('a backup of the release is resharded', async () => {
  const backup = join(directory, 'backup.keystore')
  writeFileSync(backup, unzipRelease('e9968e6/backup.keystore.gz'))
  await run('store', 'restore', backup, '--data', 'x', '--data', 'y')
  const itemsIn = async (path: string) => linesOf(await run('store', 'keystore', '--full', path))
  const [x, y] = [await itemsIn('x'), await itemsIn('y')]
  expect(Math.min(x.length, y.length)).toBeGreaterThan(0)
  expect(sorted([...x, ...y])).toEqual(await itemsIn(backup))
  await expect(run('store', 'restore', backup, '--data', 'z', '--data', './z')).rejects.toThrow(
    'twice',
  )
})
