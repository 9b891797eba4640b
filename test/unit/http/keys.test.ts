/** Operations on a key over HTTP. */

import * as fc from 'fast-check'
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { encodePath } from '../../../src/http/routes.ts'
import { ITEM_SIZE_MAX } from '../../../src/protocol/bounds.ts'
import { PROTOCOL } from '../../../src/protocol/cluster/versions.ts'
import { StateMachine } from '../../../src/server/keystore/state-machine.ts'
import { expectSoon, Served } from '../../support/http/served.ts'
import { appliedEntry } from '../../support/server/keystore/applied-entry.ts'
import { START_MS } from '../../support/server/memcached/client.ts'

let served: Served
const ask: Served['ask'] = (...args) => served.ask(...args)
/** A key that no other test has. */
let key = ''
let keyCount = 0
let path = ''

beforeAll(async () => {
  served = await Served.start()
})

afterAll(() => served.stop())

beforeEach(() => {
  key = `k${++keyCount}`
  path = `/v1/keys/${key}`
})

const codeOf = (body: string) => JSON.parse(body).error

test('touch changes or removes the expiry of an existing key, and nothing else', async () => {
  expect((await ask('POST', `${path}?touch=60`)).status).toBe(404)
  const { etag } = (await ask('PUT', path, { body: 'hello' })).headers
  expect((await ask('POST', `${path}?touch=60`)).status).toBe(204)
  const { body, headers } = await ask('GET', path)
  expect([body, headers.etag]).toEqual(['hello', etag])
  expect(Date.parse(headers.expires ?? '')).toBe(START_MS + 60_000)
  expect((await ask('POST', `${path}?touch=0`)).status).toBe(204)
  expect((await ask('GET', path)).headers.expires).toBeUndefined()
  for (const query of ['touch', 'touch=-1', 'touch=1&incr=1']) {
    expect((await ask('POST', `${path}?${query}`)).status).toBe(400)
  }
  const conditional = await ask('POST', `${path}?touch=1`, { headers: { 'If-Match': etag } })
  expect(conditional.status).toBe(400)
})

describe('PUT and GET', () => {
  test('a value comes back with its version, and as bytes', async () => {
    const put = await ask('PUT', path, { body: 'hello' })
    expect([put.status, put.body]).toEqual([204, ''])
    expect(put.headers.etag).toMatch(/^"\d+"$/)
    const got = await ask('GET', path)
    expect([got.status, got.body]).toEqual([200, 'hello'])
    expect(got.headers).toMatchObject({
      etag: put.headers.etag,
      'content-type': 'application/octet-stream',
      'content-length': '5',
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      'raftcached-flags': '0',
    })
    expect(got.headers).not.toHaveProperty('expires')
  })

  test('a key that migrates while it is read is read again', async () => {
    await ask('PUT', path, { body: 'hello' })
    served.store.leaves(key, 3)
    expect(await ask('GET', path)).toMatchObject({ status: 200, body: 'hello' })
  })

  test('an empty value, with flags', async () => {
    await ask('PUT', path, { headers: { 'Content-Length': 0, 'Raftcached-Flags': '4294967295' } })
    const { status, body, headers } = await ask('GET', path)
    expect([status, body, headers['raftcached-flags']]).toEqual([200, '', '4294967295'])
    const wrong = await ask('PUT', path, { headers: { 'Raftcached-Flags': 'blue' }, body: 'x' })
    expect([wrong.status, codeOf(wrong.body)]).toEqual([400, 'invalid'])
  })

  test('a missing key', async () => {
    const { status, body } = await ask('GET', path)
    expect([status, codeOf(body)]).toEqual([404, 'notFound'])
  })

  test('a time to live', async () => {
    expect((await ask('PUT', `${path}?ttl=60`, { body: 'x' })).status).toBe(204)
    const { headers } = await ask('GET', path)
    const leftMs = Date.parse(headers.expires ?? '') - START_MS
    expect(leftMs).toBeGreaterThan(57_000)
    expect(leftMs).toBeLessThanOrEqual(61_000)
    // Longer than memcached's 30 days, behind which it takes a number for a date.
    await ask('PUT', `${path}?ttl=31536000`, { body: 'x' })
    const later = Date.parse((await ask('GET', path)).headers.expires ?? '') - START_MS
    expect(Math.abs(later - 31_536_000_000)).toBeLessThan(2_000)
  })

  test('ttl=keep preserves the expiry, which Raftcached-TTL reports', async () => {
    const ttl = async () => (await ask('GET', path)).headers['raftcached-ttl']
    await ask('PUT', `${path}?ttl=keep`, { body: 'x', headers: { 'If-None-Match': '*' } })
    expect(await ttl()).toBe('-1')
    const { etag } = (await ask('PUT', `${path}?ttl=600`, { body: 'x' })).headers
    for (const headers of [{ 'If-Match': etag }, { 'If-Match': '*' }, {}]) {
      expect((await ask('PUT', `${path}?ttl=keep`, { body: 'y', headers })).status).toBe(204)
      expect(Number(await ttl())).toBeCloseTo(600, -1)
    }
  })

  test.each(['0', '-1', '1.5', '1e3', '', 'x', '99999999999'])(
    'no time to live: %j',
    async (ttl) => {
      const { status, body } = await ask('PUT', `${path}?ttl=${ttl}`, { body: 'x' })
      expect([status, codeOf(body)]).toEqual([400, 'invalid'])
      expect((await ask('GET', path)).status).toBe(404)
    },
  )

  test.each(['?tll=60', '?ttl=60&x', '?read=local'])('an unknown parameter: %s', async (query) => {
    const { status, body } = await ask('PUT', path + query, { body: 'x' })
    expect([status, codeOf(body)]).toEqual([400, 'invalid'])
    expect((await ask('GET', `${path}?read=remote`)).status).toBe(400)
    expect((await ask('GET', path)).status).toBe(404)
  })

  test('several faults in a request produce one error', async () => {
    const headers = { 'If-None-Match': '"1"', 'Raftcached-Flags': 'blue' }
    const { status, body } = await ask('PUT', `${path}?ttl=0`, { headers, body: 'x' })
    expect([status, codeOf(body)]).toEqual([400, 'invalid'])
  })

  test('HEAD is a GET without its body', async () => {
    await ask('PUT', path, { body: 'hello' })
    const { status, headers, body } = await ask('HEAD', path)
    expect([status, headers['content-length'], body]).toEqual([200, '5', ''])
    expect((await ask('HEAD', `${path}-none`)).status).toBe(404)
  })

  test('a local read contacts no other server', async () => {
    await ask('PUT', path, { body: 'hello' })
    served.store.isHeld = true
    try {
      expect((await ask('GET', `${path}?read=local`)).body).toBe('hello')
      served.store.whyNoLocalReads = 'it has not joined yet'
      const { status, body } = await ask('GET', `${path}?read=local`)
      expect([status, codeOf(body)]).toEqual([503, 'notRead'])
    } finally {
      served.store.whyNoLocalReads = null
      served.store.release()
    }
  })

  test('a local read of a key in another shard queries that shard', async () => {
    const itemsFor = vi.spyOn(served.store.localView, 'itemsFor').mockReturnValue(null)
    const barrier = vi.spyOn(served.store, 'barrier')
    barrier.mockImplementation((reader) => reader.done('shard 1 has no leader'))
    try {
      expect((await ask('GET', `${path}?read=local`)).status).toBe(503)
    } finally {
      itemsFor.mockRestore()
      barrier.mockRestore()
    }
  })

  test('no leader confirms a read', async () => {
    served.store.isHeld = true
    const reply = ask('GET', path)
    await expectSoon(() => served.store.barriers.length).toBe(1)
    served.store.confirm('no leader')
    served.store.release()
    const { status, body } = await reply
    expect([status, JSON.parse(body)]).toEqual([503, { error: 'notRead', message: 'no leader' }])
  })
})

describe('conditions', () => {
  test('only if the key is absent', async () => {
    const headers = { 'If-None-Match': '*' }
    expect((await ask('PUT', path, { headers, body: 'first' })).status).toBe(204)
    const { status, body } = await ask('PUT', path, { headers, body: 'second' })
    expect([status, codeOf(body)]).toEqual([412, 'condition'])
    expect((await ask('GET', path)).body).toBe('first')
  })

  test('only if the key exists', async () => {
    const headers = { 'If-Match': '*' }
    expect((await ask('PUT', path, { headers, body: 'x' })).status).toBe(412)
    expect((await ask('DELETE', path, { headers })).status).toBe(412)
    expect((await ask('POST', `${path}?append`, { headers, body: 'x' })).status).toBe(412)
    expect((await ask('POST', `${path}?incr=1`, { headers })).status).toBe(412)
    await ask('PUT', path, { body: '1' })
    expect((await ask('PUT', path, { headers, body: '2' })).status).toBe(204)
    expect((await ask('DELETE', path, { headers })).status).toBe(204)
  })

  test('only this version', async () => {
    const tag = async () => (await ask('GET', path)).headers.etag ?? ''
    const first = (await ask('PUT', path, { body: '1' })).headers.etag ?? ''
    const second = (await ask('PUT', path, { headers: { 'If-Match': first }, body: '2' })).headers
    expect(second.etag).toBe(await tag())
    expect(second.etag).not.toBe(first)
    const old = { headers: { 'If-Match': first } }
    expect((await ask('PUT', path, { ...old, body: '3' })).status).toBe(412)
    expect((await ask('DELETE', path, old)).status).toBe(412)
    expect((await ask('POST', `${path}?incr=1`, old)).status).toBe(412)
    expect((await ask('POST', `${path}?append`, { ...old, body: '3' })).status).toBe(412)
    const now = async () => ({ headers: { 'If-Match': await tag() } })
    const sum = await ask('POST', `${path}?incr=1`, await now())
    expect([sum.status, sum.body, sum.headers.etag]).toEqual([200, '3', await tag()])
    const appended = await ask('POST', `${path}?append`, { ...(await now()), body: '0' })
    expect([appended.status, appended.headers.etag]).toEqual([204, await tag()])
    expect((await ask('GET', path)).body).toBe('30')
    expect((await ask('DELETE', path, await now())).status).toBe(204)
    expect((await ask('PUT', path, { ...old, body: '3' })).status).toBe(412)
  })

  test('a GET of a version that the client already has', async () => {
    const tag = (await ask('PUT', path, { body: 'hello' })).headers.etag ?? ''
    const get = (known: string) => ask('GET', path, { headers: { 'If-None-Match': known } })
    for (const known of [tag, '*', `W/${tag}`, `"1", ${tag}`]) {
      const { status, headers, body } = await get(known)
      expect([status, headers.etag, body]).toEqual([304, tag, ''])
    }
    expect((await get('"1"')).body).toBe('hello')
  })

  test.each([
    ['DELETE', '', { 'If-None-Match': '*' }, 404],
    ['POST', '?incr=1', { 'If-None-Match': '*' }, 404],
    ['PUT', '', { 'If-None-Match': '"1"' }, 204],
    ['PUT', '', { 'If-None-Match': '1' }, 400],
    ['PUT', '', { 'If-None-Match': '*', 'If-Match': '*' }, 412],
    ['PUT', '', { 'If-Match': '"1", "2"' }, 412],
    ['GET', '', { 'If-Match': '"1"' }, 404],
    ['PUT', '', { 'If-Match': 'W/"1"' }, 412],
    ['PUT', '', { 'If-Match': '"abc"' }, 412],
  ])('%s%s with %j', async (method, query, headers, status) => {
    expect((await ask(method, path + query, { headers })).status).toBe(status)
  })

  describe.each([
    ['GET', '', 200],
    ['PUT', '', 204],
    ['DELETE', '', 204],
    ['POST', '?incr=1', 200],
    ['POST', '?append', 204],
  ])('%s%s of a key whose version is N', (method, query, success) => {
    const known = method === 'GET' ? 304 : 412
    test.each([
      [{ 'If-Match': '"0", "N"' }, success],
      [{ 'If-Match': ', "a,b" ,"N",' }, success],
      [{ 'If-Match': ['"0"', '"N"'] }, success],
      [{ 'If-Match': '"N"', 'If-None-Match': '"0"' }, success],
      [{ 'If-None-Match': '"0", "x"' }, success],
      [{ 'If-Match': '"0"' }, 412],
      [{ 'If-Match': '"0", W/"N"' }, 412],
      [{ 'If-Match': '"0N"' }, 412],
      [{ 'If-Match': 'N' }, 412],
      [{ 'If-Match': '"0"', 'If-None-Match': '"N"' }, 412],
      [{ 'If-None-Match': '"0", W/"N"' }, known],
      [{ 'If-Match': '*', 'If-None-Match': '*' }, known],
    ])('%j: %i', async (fields, status) => {
      const { etag = '' } = (await ask('PUT', path, { body: '1' })).headers
      const headers = JSON.parse(JSON.stringify(fields).replace(/N(?!one)/g, etag.slice(1, -1)))
      expect((await ask(method, path + query, { headers, body: '2' })).status).toBe(status)
      const isUnchanged = (await ask('GET', path)).headers.etag === etag
      expect(isUnchanged).toBe(method === 'GET' || status !== success)
    })
  })

  test.each([
    ['If-Match', 1, 412, 'theirs'],
    ['If-None-Match', 1, 204, 'mine'],
    ['If-None-Match', 10, 503, 'theirs'],
  ])('%s when the key changes %i times before the write', async (name, count, status, value) => {
    const { store } = served
    const { etag } = (await ask('PUT', path, { body: 'old' })).headers
    const write = store.write.bind(store)
    let left = count
    const spy = vi.spyOn(store, 'write').mockImplementation((...args) => {
      if (left-- > 0) store.apply(`set ${key} 0 0 6\r\ntheirs\r\n`)
      write(...args)
    })
    const headers = { [name]: name === 'If-Match' ? `"0", ${etag}` : '"0"' }
    const answer = await ask('PUT', path, { headers, body: 'mine' })
    spy.mockRestore()
    expect([answer.status, (await ask('GET', path)).body]).toEqual([status, value])
  })

  test('a 304 has the Expires of the 200', async () => {
    await ask('PUT', `${path}?ttl=600`, { body: 'x' })
    const { etag, expires } = (await ask('GET', path)).headers
    const { status, headers } = await ask('GET', path, { headers: { 'If-None-Match': etag } })
    expect([status, headers.expires]).toEqual([304, expires])
  })
})

describe('DELETE and POST', () => {
  test('delete', async () => {
    await ask('PUT', path, { body: 'x' })
    expect((await ask('DELETE', path)).status).toBe(204)
    expect((await ask('DELETE', path)).status).toBe(404)
    expect((await ask('GET', path)).status).toBe(404)
  })

  test('count', async () => {
    expect((await ask('POST', `${path}?incr=1`)).status).toBe(404)
    await ask('PUT', path, { body: '10' })
    const { status, body, headers } = await ask('POST', `${path}?incr=5`)
    expect([status, body, headers['content-type']]).toEqual([
      200,
      '15',
      'text/plain; charset=utf-8',
    ])
    expect((await ask('POST', `${path}?decr=100`)).body).toBe('0')
    expect((await ask('POST', `${path}?incr=18446744073709551615`)).body).toBe(`${2n ** 64n - 1n}`)
    for (const wrong of ['-1', '', 'x', `${2n ** 64n}`]) {
      expect((await ask('POST', `${path}?incr=${wrong}`)).status).toBe(400)
    }
    await ask('PUT', path, { body: 'ten' })
    const failed = await ask('POST', `${path}?incr=1`)
    expect([failed.status, codeOf(failed.body)]).toEqual([409, 'notNumber'])
  })

  test('append and prepend', async () => {
    expect((await ask('POST', `${path}?append`, { body: 'x' })).status).toBe(404)
    await ask('PUT', path, { body: 'b' })
    expect((await ask('POST', `${path}?append`, { body: 'c' })).status).toBe(204)
    expect((await ask('POST', `${path}?prepend`, { body: 'a' })).status).toBe(204)
    expect((await ask('GET', path)).body).toBe('abc')
  })

  test('no known operation, or two operations', async () => {
    expect((await ask('POST', `${path}?incr=1&append`, { body: 'x' })).status).toBe(400)
    const { status, body } = await ask('POST', path, { body: 'x' })
    expect([status, codeOf(body)]).toEqual([400, 'invalid'])
  })
})

describe('writes that fail', () => {
  test.each([
    [{ kind: 'notStored', why: 'no leader' }, 503, 'notStored'],
    [{ kind: 'unknown', why: 'no majority answered' }, 504, 'unknown'],
    [{ kind: 'notStored', why: 'out of memory storing object', lacks: 'memory' }, 503, 'noRoom'],
    [{ kind: 'refused', why: 'no leader' }, 503, 'notStored'],
  ] as const)('%j', async (outcome, status, code) => {
    served.store.isHeld = true
    const reply = ask('PUT', path, { body: 'x' })
    await expectSoon(() => served.store.writes.length).toBe(1)
    served.store.finishWrite(outcome)
    served.store.release()
    const answer = await reply
    expect([answer.status, codeOf(answer.body)]).toEqual([status, code])
  })
})

describe('keys', () => {
  test('may contain any byte, and match those on the memcached port', async () => {
    const byte = fc.integer({ min: 0, max: 255 }).map((code) => String.fromCharCode(code))
    const keys = fc.string({ unit: byte, minLength: 1, maxLength: 186 })
    // Node's client takes a path as it is; others take these two as steps to another folder.
    await fc.assert(
      fc.asyncProperty(keys, async (key) => {
        const path = `/v1/keys/${encodePath(key)}`
        expect((await ask('PUT', path, { body: 'v' })).status).toBe(204)
        expect(served.store.get(key)?.value.toString()).toBe('v')
        expect((await ask('GET', path)).body).toBe('v')
        expect((await ask('POST', `${path}?append`, { body: 'w' })).status).toBe(204)
        expect((await ask('GET', path)).body).toBe('vw')
        expect((await ask('DELETE', path)).status).toBe(204)
        expect(served.store.get(key)).toBeUndefined()
      }),
      { numRuns: 60, examples: [['.'], ['..'], ['a/../b'], ['/'], ['%'], ['?'], ['a b'], ['\0']] },
    )
  })

  test('that are too long, badly encoded or empty', async () => {
    expect((await ask('PUT', `/v1/keys/${'a'.repeat(250)}`, { body: 'x' })).status).toBe(204)
    expect((await ask('PUT', `/v1/keys/${'%20'.repeat(186)}`, { body: 'x' })).status).toBe(204)
    // In base64, as the log has it, it would be longer than a key may be.
    expect((await ask('PUT', `/v1/keys/${'%20'.repeat(187)}`, { body: 'x' })).status).toBe(400)
    for (const wrong of ['a'.repeat(251), '%20'.repeat(251), '%', '%4', '%zz']) {
      const { status, body } = await ask('GET', `/v1/keys/${wrong}`)
      expect([wrong, status, codeOf(body)]).toEqual([wrong, 400, 'invalid'])
    }
    expect((await ask('PUT', '/v1/keys/', { body: 'x' })).status).toBe(404)
  })
})

test('a write whose parameter has two values is rejected', async () => {
  expect((await ask('PUT', `${path}?ttl=1&ttl=600`, { body: 'v' })).status).toBe(400)
  expect((await ask('GET', path)).status).toBe(404)
  expect((await ask('PUT', `${path}?ttl=60&ttl=60`, { body: 'v' })).status).toBe(204)
})

describe('with a recorded protocol, and eviction on', () => {
  beforeAll(() => {
    const { machine } = served.store
    const eviction = { version: 1, evict: ['k'], keep: [] }
    const config = { ...machine.config, protocol: PROTOCOL, eviction }
    machine.apply(
      appliedEntry(machine.appliedIndex + 1, served.store.timeMs, 'config {}\r\n', config),
    )
  })

  test('append to a value that would get too long', async () => {
    await ask('PUT', path, { body: 'x'.repeat(ITEM_SIZE_MAX - 1) })
    const { etag } = (await ask('GET', path)).headers
    for (const headers of [{}, { 'If-Match': '*' }, { 'If-Match': etag }]) {
      const { status, body } = await ask('POST', `${path}?append`, { headers, body: 'xy' })
      expect([status, JSON.parse(body).error]).toEqual([413, 'tooLarge'])
    }
    expect((await ask('POST', `${path}?append`, { body: 'x' })).status).toBe(204)
  })

  test('the reason for a failed append is that of its result, not of the local items', async () => {
    await ask('PUT', path, { body: 'x'.repeat(ITEM_SIZE_MAX) })
    expect((await ask('POST', `${path}?append`, { body: 'y' })).status).toBe(413)
    const outdated = new StateMachine()
    outdated.restoreItem(key, served.store.machine.get(key) as never)
    await ask('DELETE', path)
    const spy = vi.spyOn(served.store.localView, 'itemsFor').mockReturnValue(outdated)
    const { status } = await ask('POST', `${path}?append`, { body: 'y' })
    spy.mockRestore()
    expect(status).toBe(404)
  })

  test('a PUT that is too large removes the old value, unless it is conditional', async () => {
    const body = 'x'.repeat(ITEM_SIZE_MAX + 1)
    await ask('PUT', path, { body: 'old' })
    expect((await ask('PUT', path, { body, headers: { 'If-None-Match': '*' } })).status).toBe(413)
    expect((await ask('GET', path)).status).toBe(200)
    expect((await ask('PUT', path, { body })).status).toBe(413)
    expect((await ask('GET', path)).status).toBe(404)
  })
})
