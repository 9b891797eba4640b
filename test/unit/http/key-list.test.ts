/** Lists of keys over HTTP. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { Served } from '../../support/http/served.ts'
import { settle } from '../../support/io/manual-timers.ts'

const COUNT = 500
/** Every third belongs to a. */
const nameOf = (at: number) => `${at % 3 === 0 ? 'a' : 'b'}/${at}`
const ALL = Array.from({ length: COUNT }, (_, at) => nameOf(at))

let served: Served

beforeAll(async () => {
  served = await Served.start()
  for (const key of ALL) served.store.apply(`set ${key} 7 0 5\r\nhello\r\n`)
})

afterAll(() => served.stop())

interface Listed {
  readonly keys: { readonly key: string | null; readonly path: string }[]
  readonly next: string | null
}

/** @param between Called after each page. */
async function listAll(query: string, between = (): void => {}): Promise<string[]> {
  const found: string[] = []
  for (let next: string | null = ''; next !== null; between()) {
    const after = next === '' ? '' : `&after=${next}`
    const { status, body } = await served.ask('GET', `/v1/keys?${query}${after}`)
    expect(status).toBe(200)
    const page: Listed = JSON.parse(body)
    found.push(...page.keys.map(({ key }) => key ?? ''))
    next = page.next
  }
  return found
}

test('all keys, page by page', async () => {
  expect((await listAll('limit=7')).sort()).toEqual([...ALL].sort())
  expect((await listAll('limit=1000')).sort()).toEqual([...ALL].sort())
})

test('by prefix', async () => {
  const expected = ALL.filter((key) => key.startsWith('a/')).sort()
  expect((await listAll('prefix=a/&limit=50')).sort()).toEqual(expected)
  expect(await listAll('prefix=none')).toEqual([])
})

test('a listing yields to other clients after every 128 items', async () => {
  const { machine } = served.store
  const itemsAfter = machine.itemsAfter.bind(machine)
  /** The number of items scanned before each return to the event loop. */
  const scanned: number[] = []
  let count = 0
  const spy = vi.spyOn(machine, 'itemsAfter').mockImplementation((after, looksMax) => {
    if (count === 0) {
      // A tick queued by a microtask runs after all microtasks. Unlike setImmediate, it also
      // precedes the timer of the next step on a slow machine.
      queueMicrotask(() =>
        process.nextTick(() => {
          scanned.push(count)
          count = 0
        }),
      )
    }
    const part = itemsAfter(after, looksMax)
    count += part.items.length
    return part
  })
  onTestFinished(() => spy.mockRestore())
  expect(await listAll('prefix=none')).toEqual([])
  await settle()
  expect(scanned).toEqual([128, 128, 128, COUNT - 3 * 128])
})

test('a key that exists throughout is listed once, despite concurrent writes', async () => {
  let count = 0
  const found = await listAll('prefix=a/&limit=5', () => {
    for (let more = 0; more < 50; more++) served.store.apply(`set c/${count++} 0 0 1\r\nx\r\n`)
    for (let more = 0; more < 20; more++) served.store.apply(`delete c/${count - 1 - more}\r\n`)
  })
  expect(found.sort()).toEqual(ALL.filter((key) => key.startsWith('a/')).sort())
  served.store.apply('flush_all 0\r\n')
  for (const key of ALL) served.store.apply(`set ${key} 7 0 5\r\nhello\r\n`)
})

test('the fields of a listed key, and keys that are not text', async () => {
  const path = '/v1/keys/odd%FF%20key'
  const { headers } = await served.ask('PUT', `${path}?ttl=60`, { body: 'abc' })
  const { body } = await served.ask('GET', '/v1/keys?prefix=odd%FF')
  expect(JSON.parse(body).keys).toEqual([
    {
      key: null,
      path,
      size: 3,
      flags: 0,
      etag: headers.etag,
      expiresAtMs: expect.any(Number),
      kind: 'kept',
    },
  ])
  expect((await served.ask('GET', JSON.parse(body).keys[0].path)).body).toBe('abc')
})

test('as text', async () => {
  const headers = { Accept: 'text/plain' }
  const first = await served.ask('GET', '/v1/keys?prefix=b/&limit=10', { headers })
  expect(first.headers['content-type']).toBe('text/plain; charset=utf-8')
  expect(first.body).toMatch(/^(b\/\d+\n){10}$/)
  const after = first.headers['raftcached-next']
  const second = await served.ask('GET', `/v1/keys?prefix=b/&after=${after}&limit=1000`, {
    headers,
  })
  const expected = ALL.filter((key) => key.startsWith('b/')).sort()
  expect(`${first.body}${second.body}`.trim().split('\n').sort()).toEqual(expected)
})

test.each(['limit=0', 'limit=1001', 'limit=x', 'limit=1.5', 'prefix=%zz', 'perfix=a'])(
  'refused: %s',
  async (query) => {
    expect((await served.ask('GET', `/v1/keys?${query}`)).status).toBe(400)
  },
)

test.each([
  ['text/plain, */*', 'text/plain'],
  ['TEXT/*', 'text/plain'],
  ['application/json;q=0.5, text/plain', 'text/plain'],
  ['text/plain; q=0, */*', 'application/json'],
  ['text/plain;q=0.5, application/json', 'application/json'],
  ['application/json, text/plain, */*', 'application/json'],
  ['text/html, */*;q=0.8', 'application/json'],
])('Accept: %s gets %s', async (accept, type) => {
  const { headers } = await served.ask('GET', '/v1/keys?limit=1', { headers: { accept } })
  expect(headers['content-type']).toBe(`${type}; charset=utf-8`)
})

test('each listed path names its own key in a client that resolves dot segments', async () => {
  const own = await Served.start()
  onTestFinished(() => own.stop())
  const keys = [
    '.',
    '..',
    '...',
    './a',
    'a',
    'a/',
    'a/.',
    'a/..',
    'b/../a',
    '../../livez',
    '%2e',
    '?key=a',
  ]
  for (const key of keys) own.store.apply(`set ${key} 0 0 ${key.length}\r\n${key}\r\n`)
  const ask = async (path: string, init?: RequestInit) =>
    (await fetch(`http://127.0.0.1:${own.port}${path}`, init)).text()
  const listed: Listed = JSON.parse(await ask('/v1/keys'))
  const lines = await ask('/v1/keys', { headers: { Accept: 'text/plain' } })
  expect(listed.keys.map(({ path }) => `${path.slice('/v1/keys/'.length)}\n`).join('')).toBe(lines)
  expect(listed.keys).toHaveLength(keys.length)
  for (const { key, path } of listed.keys) {
    expect(await ask(path)).toBe(key)
    await ask(path, { method: 'DELETE' })
    expect(own.store.get(key ?? '')).toBeUndefined()
  }
})
