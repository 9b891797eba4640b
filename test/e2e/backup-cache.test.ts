/** `raftcached backup` leaves the cache out, in each of its forms, and such a file restores. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { LOOPBACK, TestCluster } from '../support/cluster.ts'
import { testDirectory } from '../support/directories.ts'
import { eventually } from '../support/eventually.ts'
import { prepareStandalone, startStandalone, stopAfterTest } from '../support/fixtures.ts'
import { runCli } from '../support/run-cli.ts'
import { TextClient } from '../support/text-client.ts'

vi.setConfig({ testTimeout: 120_000 })

const SETTINGS = ['--keep', 'cart:', '--cache-mode']
const KEPT = ['cart:1']
const ALL = [...KEPT, 'mysession:1', 'page:1']

const run = async (...args: string[]) => (await runCli('store', args)).stdout

async function keysIn(path: string): Promise<string[]> {
  const lines = (await run('keystore', path)).trimEnd().split('\n')
  return lines.map((line) => line.split(' ')[0] ?? '').sort()
}

test('a single server whose cache is on disk', async () => {
  const server = await startStandalone(...SETTINGS)
  const client = await server.connect()
  for (const key of ALL) await client.set(key, 'x')
  const casOf = async (at: TextClient, key: string) =>
    BigInt((await at.request(`mg ${key} c\r\n`)).slice('HD c'.length))
  const [cartCas, pageCas] = [await casOf(client, 'cart:1'), await casOf(client, 'page:1')]
  const at = ['--server', server.address]
  const pathOf = (name: string) => join(server.directory, name)

  await run('backup', pathOf('kept'), ...at)
  expect(await keysIn(pathOf('kept'))).toEqual(KEPT)
  expect(await run('verify', pathOf('kept'))).toContain('all is well')
  await run('backup', pathOf('whole'), '--with-cache', ...at)
  expect(await keysIn(pathOf('whole'))).toEqual(ALL)
  expect(await run('backup', '-', ...at)).not.toContain('page:1')
  expect(await run('backup', '-', '--with-cache', ...at)).toContain('page:1')
  for (const [value, keys] of [
    ['0', KEPT],
    ['1', ALL],
  ] as const) {
    const env = { ...process.env, RAFTCACHED_BACKUP_WITH_CACHE: value }
    await runCli('store', ['backup', '--to', pathOf(value), ...at], { env })
    const name = readdirSync(pathOf(value)).find((each) => each.endsWith('.keystore'))
    expect(await keysIn(pathOf(`${value}/${name}`))).toEqual(keys)
  }
  expect((await runCli('client', ['export', '-', ...at])).stdout).toContain('page:1')

  await client.request('delete cart:1\r\n')
  await run('restore', pathOf('kept'), '--live', ...at)
  expect(await client.request('mg cart:1\r\n')).toBe('HD')
  client.close()

  const restored = await prepareStandalone()
  await run('restore', pathOf('kept'), '--data', restored.data)
  await restored.start(...SETTINGS)
  const later = await restored.connect()
  expect([...(await later.get(ALL)).keys()]).toEqual(KEPT)
  expect(await casOf(later, 'cart:1')).toBe(cartCas)
  await later.set('page:1', 'y')
  expect(await casOf(later, 'page:1')).toBeGreaterThan(pageCas)
  later.close()
})

test('the followers of two shards', async () => {
  const servers = Array.from({ length: 4 }, () => LOOPBACK)
  const cluster = stopAfterTest(
    await TestCluster.launch({ balancer: LOOPBACK, servers, shards: 2 }),
  )
  await cluster.ready()
  const at = ['--lbport', String(cluster.lbcport)]
  await run('config', 'keep', 'cart:', ...at)
  await run('config', 'evict', 'all', ...at)
  await run('config', 'cache-mode', 'on', ...at)
  const client = await eventually('a connection', () =>
    TextClient.connect(cluster.servers[0]?.cport ?? 0),
  )
  const keysUnder = (prefix: string) => Array.from({ length: 20 }, (_, n) => `${prefix}${n}`)
  for (const key of ['cart:', 'page:'].flatMap(keysUnder))
    expect(await client.set(key, 'x')).toBe('STORED')
  client.close()
  const path = join(testDirectory(), 'kept')
  expect(await run('backup', path, ...at)).toMatch(/^shard 0: .*\nshard 1: .*\n20 items/)
  expect(await keysIn(path)).toEqual(keysUnder('cart:').sort())
})
