/** `keyPrefix` in every method, against an embedded server. */
import { expect, test } from 'vitest'
import { serve } from '../../../bin/embedded.ts'
import { type Client, connect } from '../../../src/client/client.ts'
import { IS_LISTED } from '../../../src/client/list-keys.ts'

const keysOf = async (client: Client, prefix = '') =>
  (await Array.fromAsync(client.keys({ prefix }))).sort()

test('every method stays within the prefix, and yields only keys that it accepts', async () => {
  await using server = await serve()
  await using plain = await connect({ servers: [server.address] })
  await using client = await connect({ servers: [server.address] }, { keyPrefix: 'ä:' })
  const listed = { flags: 0, [IS_LISTED]: true }
  for (const key of ['k', 'ä:', 'ä:with space']) await plain.set(key, 'other', listed)

  expect(await client.add('k', '1')).toBe(true)
  await client.set('k', '2')
  await client.replace('k', '3')
  await client.append('k', '0')
  await client.prepend('k', '1')
  expect([await client.incr('k', 2), await client.decr('k')]).toEqual([132n, 131n])
  const item = (await client.gets(['k', 'missing'])).get('k')
  expect(await client.cas('k', 'a', item?.casUnique ?? 0n)).toBe('stored')
  await client.update('k', (value) => `${value}b`)
  await client.touch('k', 50)
  expect(String(await client.getAndTouch('k', 100))).toBe('ab')
  expect(await client.ttl('k')).toBeGreaterThan(50)
  expect(String(await plain.get('ä:k'))).toBe('ab')
  await expect(client.get('')).rejects.toMatchObject({ code: 'invalid' })

  const lock = await client.lock('lock')
  expect(await keysOf(plain)).toEqual(['k', 'ä:', 'ä:k', 'ä:lock'])
  expect([await keysOf(client), await keysOf(client, 'l')]).toEqual([['k', 'lock'], ['lock']])
  await lock.release()
  const events = client.watch({ prefix: '' })
  expect((await events.next()).value).toMatchObject({ type: 'put', key: 'k' })
  expect((await events.next()).value).toEqual({ type: 'synced' })
  expect(String((await client.watch('k').next()).value?.value)).toBe('ab')
  expect(await client.delete('k')).toBe(true)

  await Promise.all([client.set('old', 'v'), client.flushAll(), client.set('new', 'v')])
  expect(await keysOf(plain)).toEqual(['k', 'ä:new'])
  expect(String(await plain.get('k'))).toBe('other')
  await expect(client.flushAll({ delayS: 5 })).rejects.toThrow('omit delayS')
})

test('in cache mode, a flush of a prefix deletes kept keys only if asked to', async () => {
  await using server = await serve({ keep: ['app:session:'] })
  await using client = await connect({ servers: [server.address] }, { keyPrefix: 'app:' })
  await client.set('session:1', 'alice')
  await expect(client.flushAll()).rejects.toThrow('{ all: true }')
  expect(await keysOf(client)).toEqual(['session:1'])
  await client.flushAll({ all: true })
  expect(await keysOf(client)).toEqual([])
})

test.each(['a b', 'x'.repeat(250), 7])('the prefix %j is refused', async (keyPrefix) => {
  await expect(connect('host:1', { keyPrefix } as never)).rejects.toThrow('keyPrefix must be')
})

test("a lock's queue stays within the prefix", async () => {
  await using server = await serve()
  await using holder = await connect({ servers: [server.address] }, { keyPrefix: 'app:' })
  await using waiter = await connect({ servers: [server.address] }, { keyPrefix: 'app:' })
  const held = await holder.lock('lock')
  const waiting = waiter.lock('lock')
  await expect.poll(() => keysOf(holder, 'raftcached:queue:')).not.toEqual([])
  await held.release()
  await waiting
})
