/** Typed values, `getOrSet`, tracing and a lock's holder, against an embedded server. */
import { tracingChannel } from 'node:diagnostics_channel'
import { setTimeout as delay } from 'node:timers/promises'
import { inspect } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type RunningServer, serve } from '../../../bin/embedded.ts'
import { type Client, connect } from '../../../src/client/client.ts'

let server: RunningServer
let client: Client
let other: Client

beforeAll(async () => {
  server = await serve()
  client = await connect({ servers: [server.address] }, { keyPrefix: 'app:' })
  other = await connect({ servers: [server.address] }, { keyPrefix: 'app:' })
})

afterAll(async () => {
  await Promise.all([client.close(), other.close()])
  await server.close()
})

describe('typed values', () => {
  test('JSON is read, written, updated and watched', async () => {
    const users = client.json<{ visits: number }>()
    expect(await users.add('user:1', { visits: 0 })).toBe(true)
    const item = await users.gets('user:1')
    expect(await users.cas('user:1', { visits: 1 }, item?.casUnique ?? 0n)).toBe('stored')
    expect(await users.update('user:1', (user) => user && { visits: user.visits + 1 })).toEqual({
      visits: 2,
    })
    expect(await users.get(['user:1', 'none'])).toEqual(new Map([['user:1', { visits: 2 }]]))
    expect(await client.strings().getAndTouch('user:1', 60)).toBe('{"visits":2}')
    const expected = { value: { visits: 2 } }
    expect((await users.watch('user:1').next()).value).toMatchObject(expected)
    expect((await users.watch({ prefix: 'user:' }).next()).value).toMatchObject({
      key: 'user:1',
      item: expected,
    })
    expect(await users.update('user:1', () => null)).toBeNull()
  })

  test.each([0, false, '', null])('%j is a value like any other', async (value) => {
    const [values, key] = [client.json(), `falsy:${value}`]
    expect(await values.getOrSet(key, () => value)).toBe(value)
    expect(await values.getOrSet(key, () => 'again')).toBe(value)
    expect(await values.get(key)).toBe(value)
  })

  test('a value that is not JSON is an error that names the key, but not the value', async () => {
    await client.set('text', 'secret')
    const values = client.json()
    for (const read of [
      () => values.get('text'),
      () => values.update('text', () => 1),
      () => values.watch('text').next(),
    ]) {
      await expect(read()).rejects.toMatchObject({
        code: 'notJson',
        message: 'the value of text is not JSON: read it without json(), or overwrite it',
      })
    }
    for (const value of [undefined, 1n]) {
      await expect(values.set('text', value)).rejects.toMatchObject({ code: 'invalid' })
    }
    expect(await client.strings().get('text')).toBe('secret')
  })
})

describe('getOrSet', () => {
  test.each(['short', 'é'.repeat(123)])(
    'computes once for the callers of two clients: %#',
    async (key) => {
      let count = 0
      const compute = () => delay(30, `value ${++count}`)
      const calls = [client, other, client, other].map((each) =>
        each.strings().getOrSet(key, compute, 60),
      )
      expect(await Promise.all(calls)).toEqual(Array(4).fill('value 1'))
      expect(await client.ttl(key)).toBeGreaterThan(50)
    },
  )

  test('a hit is one read', async () => {
    await client.set('hit', 'v')
    const counts = async () => {
      const stats = await client.stats()
      return [Number(stats.get('cmd_get')), Number(stats.get('cmd_set'))]
    }
    const [gets = 0, sets] = await counts()
    await client.getOrSet('hit', () => 'other')
    expect(await counts()).toEqual([gets + 1, sets])
  })

  test('after a computation has failed, another client computes', async () => {
    let waiting: Promise<string> | undefined
    const failing = client.getOrSet('fails', async () => {
      waiting = other.strings().getOrSet('fails', () => 'second')
      await delay(30)
      throw new Error('no database')
    })
    await expect(failing).rejects.toThrow('no database')
    expect(await waiting).toBe('second')
  })

  test('a later delete is not undone, and the lock is not listed', async () => {
    const filling = client.strings().getOrSet('outdated', async () => {
      expect(await Array.fromAsync(client.keys({ prefix: 'outdated' }))).toEqual([])
      return 'old'
    })
    await client.delete('outdated')
    expect(await filling).toBe('old')
    expect(await client.get('outdated')).toBeNull()
  })

  test('a touch of the missing key does not discard the computed value', async () => {
    await client.getOrSet('touched', async () => {
      await Promise.all([client.touch('touched', 60), client.getAndTouch('touched', 60)])
      return 'computed'
    })
    expect(await client.strings().get('touched')).toBe('computed')
  })

  test('a client that is closing keeps the lock until its computation has ended', async () => {
    const leaving = await connect({ servers: [server.address] }, { keyPrefix: 'app:' })
    let waiting: Promise<string> | undefined
    await leaving.getOrSet('closing', () => {
      void leaving.close()
      waiting = other.strings().getOrSet('closing', () => 'second')
      return delay(300, 'first')
    })
    await leaving.close()
    expect(await waiting).toBe('first')
  })

  test('a caller that gives up does not end the computation for the others', async () => {
    const gate = Promise.withResolvers<string>()
    const impatient = client.getOrSet('slow', () => gate.promise, { timeoutMs: 200 })
    const patient = client.getOrSet('slow', () => 'unused')
    await expect(impatient).rejects.toMatchObject({ code: 'timeout' })
    gate.resolve('first')
    expect(String(await patient)).toBe('first')
  })
})

test('others can read who holds a lock', async () => {
  await using _lock = await client.lock('leader', { holder: 'wëb-1' })
  expect(await other.strings().get('leader')).toBe('wëb-1')
})

test('each call is traced once, without its value, its key or its error message', async () => {
  const traces: unknown[] = []
  const ignore = () => {}
  const handlers = {
    start: ignore,
    end: ignore,
    asyncStart: ignore,
    error: ignore,
    asyncEnd: (trace: unknown) => traces.push(trace),
  }
  const channel = tracingChannel('raftcached:call')
  channel.subscribe(handlers)
  try {
    await client.update('session:secret', () => 'secret')
    expect(String(await client.get('session:secret'))).toBe('secret')
    await client.get('secret')
    await expect(client.incr('session:secret')).rejects.toThrow('session:secret')
  } finally {
    channel.unsubscribe(handlers)
  }
  expect(traces).toMatchObject([
    { operation: 'update', keyGroup: 'session:' },
    { operation: 'get', keyGroup: 'session:' },
    { operation: 'get', keyGroup: '' },
    { operation: 'incr', error: { code: 'notNumber' } },
  ])
  expect(inspect(traces)).not.toContain('secret')
})
