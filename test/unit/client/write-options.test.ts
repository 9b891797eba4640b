/** The forms in which plain JavaScript gives an expiry or a condition. */
import { expect, test } from 'vitest'
import type { Client } from '../../../src/client/api.ts'
import { FakeCluster } from '../../support/client/fake-cluster.ts'

const ANSWERS: Readonly<Record<string, string>> = {
  gets: 'END\r\n',
  md: 'HD\r\n',
  delete: 'DELETED\r\n',
  flush_all: 'OK\r\n',
}

/** @returns the requests that the call has sent, or the error that it was rejected with. */
async function sentBy(call: (client: Client) => Promise<unknown>): Promise<string> {
  const cluster = new FakeCluster()
  cluster.balancer(1, [11], 11)
  const leader = cluster.node(
    11,
    (request) => ANSWERS[request.split(/\s/)[0] ?? ''] ?? 'STORED\r\n',
  )
  const client = await cluster.connect('host:1')
  const error = await cluster.run(
    call(client).then(
      () => '',
      ({ code, message }) => `${code}: ${message}`,
    ),
  )
  await cluster.run(client.close())
  return error + leader.requests.join('|')
}

test.each([60, { ttl: 60 }, { ttl: 60, expiresInS: 60 }])('%j means seconds', async (options) => {
  expect(await sentBy((client) => client.set('k', 'v', options))).toContain('set k 0 60 1')
  expect(await sentBy((client) => client.add('k', 'v', options))).toContain('add k 0 60 1')
  expect(await sentBy((client) => client.cas('k', 'v', 5n, options))).toContain('cas k 0 60 1 5')
  expect(await sentBy((client) => client.update('k', () => 'v', options))).toContain('add k 0 60 1')
})

test.each<unknown>([
  '60',
  new Date(0),
  -1,
  { ttl: '60' },
  { ttl: 60, expiresInS: 5 },
  { expires: 60 },
  { expiresIn: 60 },
  { EX: 60 },
  { ttlMs: 60 },
  { lifetime: 60 },
])('%j is refused, and nothing is sent', async (options) => {
  expect(await sentBy((client) => client.set('k', 'v', options as never))).toMatch(
    /^invalid: set[^|\n]*$/,
  )
})

test('one object of options serves reads and writes, and may hold undefined', async () => {
  const options = { timeoutMs: 100, read: 'linearizable', expiresAt: undefined, flags: 3 } as const
  expect(await sentBy((client) => client.set('k', 'v', options))).toContain('set k 3 0 1')
  expect(await sentBy((client) => client.gets('k', options))).toBe('gets k')
})

test('a number given to flushAll is its delay', async () => {
  expect(await sentBy((client) => client.flushAll(60 as never))).toContain('flush_all 60')
})

test.each<[string, ...unknown[]]>([
  ['delete', 'k', 5n],
  ['delete', 'k', 5],
  ['delete', 'k', '5'],
  ['delete', 'k', { cas: 5n }],
  ['delete', 'k', { ifMatch: '"5"' }],
  ['delete', 'k', {}, 5n],
  ['set', 'k', 'v', { casUnique: 5n }],
  ['set', 'k', 'v', { NX: true }],
  ['set', 'k', 'v', true],
  ['set', 'k', 'v', { expiresAt: 1_900_000_000 }],
  ['set', 'k', 'v', { expiresAt: null }],
  ['put', 'k', 'v', 1, 3_600],
  ['replace', 'k', 'v', { casUnique: 5n }],
  ['append', 'k', 'v', { casUnique: 5n }],
  ['cas', 'k', 'v', 5n, { casUnique: 6n }],
  ['update', 'k', () => 'v', { casUnique: 5n }],
  ['incr', 'k', 1, 5n],
  ['decr', 'k', 1, { casUnique: 5n }],
  ['touch', 'k', 1, 5n],
  ['getAndTouch', 'k', 1, { casUnique: 5n }],
  ['flushAll', 'cache:'],
  ['flushAll', ['k']],
  ['flushAll', new Date(2e12)],
  ['flushAll', { prefix: 'cache:' }],
  ['flushAll', { delay: 60 }],
  ['flushAll', { prefix: undefined }],
  ['delete', 'k', { version: 5n }],
  ['delete', 'k', { version: undefined }],
  ['set', 'k', 'v', { expectedValue: 'old' }],
  ['set', 'k', 'v', { overwrite: false }],
  ['set', 'k', 'v', { createOnly: true }],
  ['delete', 'k', { cas: undefined }],
  ['set', 'k', 'v', { overwrite: 0 }],
  ['set', 'k', 'v', { mode: 'NX' }],
  ['lock', 'k', { failFast: true }],
  ['lock', 'k', { wait: '5s' }],
  ['lock', 'k', { maxWaitMs: 5 }],
  ['lock', 'k', { wait: 0 }],
  ['lock', 'k', { blocking: false }],
  ['lock', 'k', { timeout: 500 }],
  ['lock', 'k', { noWait: true }],
])('the ambiguous call %#, of %s, is rejected, and nothing is sent', async (verb, ...args) => {
  const sent = await sentBy((client) => Reflect.apply(client[verb as 'set'], client, args))
  expect(sent).toMatch(/^invalid: [^|\n]*$/)
})

test.each([{ match: 'a*' }, ['a'], /a/])('keys(%o) does not list all keys', async (options) => {
  expect(await sentBy((client) => client.keys(options as never).next())).toMatch(/^invalid: keys/)
})

test('false, as in `isUrgent && { timeoutMs }`, stands for no options', async () => {
  expect(await sentBy((client) => client.set('k', 'v', false as never))).toContain('set k 0 0 1')
  expect(await sentBy((client) => client.delete('k', false as never))).toBe('delete k')
})

test('an item from gets, null and a callback are accepted as options', async () => {
  const item = { value: Buffer.from('v'), flags: 3, casUnique: 5n }
  expect(await sentBy((client) => client.delete('k', item))).toBe('md k C5')
  expect(await sentBy((client) => client.cas('k', 'v', 5n, item))).toContain('cas k 3 0 1 5')
  expect(await sentBy((client) => client.delete('k', null as never))).toBe('delete k')
  expect(await sentBy((client) => client.delete('k', (() => {}) as never))).toBe('delete k')
})

test.each<[string, ...unknown[]]>([
  ['get', 'k'],
  ['gets', ['k']],
  ['set', 'k', 'v'],
  ['add', 'k', 'v'],
  ['delete', 'k'],
  ['incr', 'k', 1],
  ['ttl', 'k'],
  ['update', 'k', () => 'v'],
  ['stats', ''],
  ['flushAll'],
  ['lock', 'k'],
])('%s names an unknown option, and sends nothing', async (verb, ...args) => {
  const sent = await sentBy((client) =>
    Reflect.apply(client[verb as 'set'], client, [...args, { retries: 3 }]),
  )
  expect(sent).toMatch(/^invalid: \w+: there is no option retries: use [^|\n]*$/)
})

test('watch and connect reject unknown options too', async () => {
  const unknown = { db: 3 } as never
  expect(await sentBy((client) => client.watch('k', unknown).next())).toMatch(/no option db/)
  const cluster = new FakeCluster()
  await expect(cluster.connect('host:1', unknown)).rejects.toThrow('no option db')
  await expect(cluster.connect('host:1', { tls: unknown })).rejects.toThrow('no option db')
  const misplaced = { servers: ['host:1'], keyPrefix: 'a:' }
  await expect(cluster.connect(misplaced)).rejects.toThrow('keyPrefix cannot stand beside servers')
})

test('a Uint8Array is a value, of which only the viewed part is sent', async () => {
  const value = new TextEncoder().encode('<hello>').subarray(1, -1)
  expect(await sentBy((client) => client.set('k', value))).toBe('set k 0 0 5\r\nhello')
  expect(await sentBy((client) => client.set('k', new Uint16Array(1) as never))).toMatch(/^invalid/)
})
