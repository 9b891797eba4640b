/** `raftcached usage` and `raftcached client delete --prefix`, against a real server. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startStandalone } from '../support/fixtures.ts'
import { tryCli } from '../support/run-cli.ts'
import { TestStandalone } from '../support/standalone.ts'

let served: TestStandalone
const store = (...args: string[]) => tryCli('store', [...args, '--server', served.address])
const client = (...args: string[]) => tryCli('client', [...args, '--server', served.address])

async function fill(prefix: string, count: number, valueBytes: number): Promise<void> {
  const connection = await served.connect()
  const value = 'v'.repeat(valueBytes)
  for (let at = 0; at < count; at++) await connection.set(prefix + at, value)
  connection.close()
}

beforeAll(async () => {
  served = await TestStandalone.prepare()
  await served.start('-m8', '--keep', 'session:,sesion:')
  await fill('session:', 30, 100)
  await fill('page:', 1_200, 200)
  await fill('report:', 1, 50_000)
})
afterAll(() => served.stop())

test('raftcached usage shows each prefix, whether it is kept, and the largest item', async () => {
  const usage = JSON.parse((await store('usage', '--json')).stdout)
  expect(usage).toMatchObject({ items: 1_231, isSampled: false })
  expect(usage.prefixes).toMatchObject([
    { prefix: 'page:', items: 1_200, isKept: false },
    { prefix: '', items: 1, isKept: false },
    { prefix: 'session:', items: 30, isKept: true },
  ])
  expect(usage.largest[0]).toEqual({ key: 'report:0', valueBytes: 50_000, isKept: false })
  expect((await store('usage')).stdout).toMatch(/ 30 .* kept +session:\n/)
})

test.each([
  [[]],
  [['key', '--prefix', 'p']],
  [['--prefix', '']],
  [['--prefix', 'page:*']],
  [['--prefix', 'x', '--prefix', 'page:']],
])('raftcached client delete %j is a usage error', async (args) => {
  expect((await client('delete', ...args)).code).toBe(2)
  expect((await served.stats()).curr_items).toBe('1231')
})

test('raftcached client keys lists all keys, or those with a prefix', async () => {
  const linesOf = async (...args: string[]) =>
    (await client('keys', ...args)).stdout.trimEnd().split('\n')
  expect(await linesOf()).toHaveLength(1_231)
  expect(await linesOf('page:')).toHaveLength(1_200)
  expect(await linesOf('page:1199', '--json')).toEqual(['{"key":"page:1199"}'])
  const stderr = 'raftcached client: no key begins with none\n'
  expect(await client('keys', 'none')).toMatchObject({ code: 1, stdout: '', stderr })
  expect((await client('keys', 'page:*')).code).toBe(2)
})

test('raftcached client delete --prefix removes only that prefix, and nothing in a dry run', async () => {
  const dry = await client('delete', '--prefix', 'page:', '--dry-run')
  expect(dry.stdout.trimEnd().split('\n')).toHaveLength(1_200)
  expect((await served.stats()).curr_items).toBe('1231')
  const done = await client('delete', '--prefix', 'page:')
  expect(done).toMatchObject({ code: 0, stdout: '1,200 keys deleted\n' })
  expect((await served.stats()).curr_items).toBe('31')
  expect((await client('delete', '--prefix', 'page:')).code).toBe(1)
})

test('raftcached client delete takes no prefix from the environment', async () => {
  const env = { ...process.env, RAFTCACHED_PREFIX: 'session:' }
  expect((await tryCli('client', ['delete', '--server', served.address], { env })).code).toBe(2)
  expect((await served.stats()).curr_items).toBe('31')
})

test('raftcached client delete --prefix removes keys with spaces and control characters too', async () => {
  const connection = await served.connect()
  for (const key of ['z:a b', 'z:\n', 'z:\t']) {
    expect(await connection.request(`ms ${btoa(key)} 1 b\r\nv\r\n`)).toMatch(/^HD/)
  }
  expect(await connection.set(`z:${'k'.repeat(248)}`, 'v')).toBe('STORED')
  connection.close()
  expect((await client('keys', 'z:')).stdout.split('\n')).toContain('z:\\n')
  expect(await client('delete', '--prefix', 'z:')).toMatchObject({ stdout: '4 keys deleted\n' })
})

test('raftcached verify accepts a log with flushes in cache mode and with evictions', async () => {
  const other = await startStandalone('-m1', '--cache-mode')
  const connection = await other.connect()
  for (let at = 0; at < 30; at++) await connection.set(`page:${at}`, 'v'.repeat(60_000))
  expect(Number((await other.stats()).evictions)).toBeGreaterThan(0)
  expect(await connection.request('flush_all\r\n')).toBe('OK')
  await other.kill()
  expect(await tryCli('store', ['verify', other.data])).toMatchObject({ code: 0 })
})

test('status notes a keep prefix without keys once items are evicted, and passes --check', async () => {
  expect((await store('status')).stdout).not.toContain('keep prefix')
  await fill('page:', 200, 60_000)
  const { code, stdout } = await store('status', '--check')
  expect(stdout.match(/keep prefix \S+/g)).toEqual(['keep prefix sesion:'])
  expect(code).toBe(0)
})
