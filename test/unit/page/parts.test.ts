/** The decision logic of the web page, without a browser. */
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { keyString } from '../../../src/client/key-strings.ts'
import { isLibraryKey } from '../../../src/client/requests.ts'
import { encodePath } from '../../../src/http/routes.ts'
import { merged } from '../../../src/page/history.ts'
import { readItem, saveItem } from '../../../src/page/items.ts'
import { decodeListedKey, whyNoName } from '../../../src/page/key-names.ts'
import { effectOf, type HttpReply, NO_REPLY, NO_SERVER } from '../../../src/page/replies.ts'
import type { LeadershipPeriod, PageSnapshot } from '../../../src/page/snapshot.ts'
import { type Question, Sources } from '../../../src/page/sources.ts'
import { flatten, unbrokenWords } from '../../../src/page/tree.ts'
import { parseValue, SHOWN_BYTES_MAX, shownAs } from '../../../src/page/values.ts'

const WELL: PageSnapshot = {
  atMs: 0,
  cluster: 'c1',
  from: 'a',
  addresses: [],
  shards: [],
  move: null,
  requests: [],
  cache: null,
  events: [],
  access: { right: 'admin', prefix: '' },
  verdict: { tone: 'well', sentence: '', margin: '', advice: null, details: [] },
}
const DOWN = { verdict: { ...WELL.verdict, tone: 'down' } } as const

const bytes = (text: string) => new Uint8Array(Buffer.from(text))
const reply = (status: number, body: unknown): HttpReply => ({
  ...NO_REPLY,
  status,
  body: bytes(JSON.stringify(body)),
})

describe('choosing the server to poll', () => {
  /** Of the servers a to e these answer, with a snapshot or a status. */
  function among(answers: Record<string, Partial<PageSnapshot> | number>) {
    const asked: string[] = []
    const toldPassword: string[] = []
    const sources = new Sources('a', [...'abcde'], async (address, _, { method, headers }) => {
      if (headers?.authorization) toldPassword.push(address)
      asked.push(method ? `${method} ${address}` : address)
      const answer = answers[address] ?? 0
      return typeof answer === 'number'
        ? reply(answer, {})
        : reply(200, { ...WELL, from: address, ...answer })
    })
    const look = async () => {
      await sources.look(false)
      return asked.splice(0).join('')
    }
    return { sources, asked, look, answers, toldPassword }
  }

  test('a few at a time, skipping older ones, and then only the one that answers', async () => {
    const { look } = among({ b: 404, e: {} })
    expect([await look(), await look(), await look()]).toEqual(['abc', 'ade', 'e'])
  })

  test('a server that sees an outage is left only for one that sees none', async () => {
    const { look } = among({ a: DOWN, b: DOWN, c: 401, d: {} })
    expect([await look(), await look(), await look(), await look()]).toEqual([
      'ab',
      'ac',
      'ad',
      'd',
    ])
  })

  test('an error in place of a snapshot stands until its server is unreachable or another has one', async () => {
    const { sources, look, answers } = among({ a: 503, b: 421 })
    await look()
    answers.a = 0
    await look()
    expect([...sources.refusals.keys()]).toEqual(['b'])
    answers.a = {}
    await look()
    expect([...sources.refusals.keys()]).toEqual([])
  })

  test('never a server of another cluster', async () => {
    const { sources, look, answers } = among({ a: {}, b: { cluster: 'c2' } })
    await look()
    answers.a = 0
    expect(await sources.look(false)).toBeNull()
    expect(await sources.request('/', { method: 'PUT' })).toBe(NO_SERVER)
  })

  test('a load balancer gets no password, even after it was unreachable', async () => {
    const { sources, look, answers, toldPassword } = among({ a: { from: null } })
    await look()
    sources.authorization = 'secret'
    answers.a = 0
    await look()
    await look()
    expect(toldPassword).toEqual([...'bcde'])
  })

  test('one other server that refuses the login neither ends the login nor captures the page', async () => {
    expect(await among({ b: 401, c: {} }).sources.look(false)).toMatchObject({ from: 'c' })
    const { sources, answers } = among({ b: 401 })
    expect(await sources.look(false)).toBe('login')
    answers.a = {}
    expect(await sources.look(false)).toMatchObject({ from: 'a' })
  })

  test('a change is sent once, and not to a load balancer, a dead server or the server it removes', async () => {
    const { sources, look, asked } = among({ a: { from: null }, c: {}, d: {}, e: {} })
    await look()
    await sources.request('/', { method: 'POST' }, 'c')
    expect(asked).toEqual(['b', 'c', 'd', 'POST d'])
  })
})

test('only a refusal from a server means that nothing was stored', () => {
  const replies = [
    reply(204, ''),
    reply(503, { error: 'notStored' }),
    reply(403, { error: 'denied' }),
    reply(504, { error: 'unknown' }),
    reply(503, 'of a proxy'),
    reply(502, { error: 'Bad Gateway' }),
    NO_REPLY,
  ]
  expect(replies.map(effectOf).join(' ')).toBe('done never never unknown unknown unknown unknown')
})

describe('a save', () => {
  const item = {
    path: '/v1/keys/k',
    value: bytes('old'),
    etag: '"1"',
    flags: '0',
    expiresAtMs: null,
    leftS: -1,
    kind: null,
    isLocal: false,
  }
  const found = { status: 200, headers: new Headers({ etag: item.etag }), body: item.value }

  test.each([
    ['fails', NO_REPLY],
    ['may be out of date', found],
  ])(
    'that the browser may have sent twice has an unknown outcome if the read after it %s',
    async (_, local) => {
      let isSent = false
      const request = async (path: string, { method }: Question = {}) => {
        isSent ||= method === 'PUT'
        if (method === 'PUT') return reply(412, {})
        if (!isSent) return found
        return path.endsWith('local') ? local : reply(503, {})
      }
      expect((await saveItem({ request }, item, item.value, null, { nowMs: 0 })).outcome).toBe(
        'unknown',
      )
    },
  )
})

test.each([
  ['?key=..', '?key=..&ttl=keep'],
  ['a%2F..%2Fb', '?key=a%2F..%2Fb&ttl=keep'],
  ['a//b+c&d', '?key=a%2F%2Fb%2Bc%26d&ttl=keep'],
  ['a/b', 'a%2Fb?ttl=keep'],
])('the key listed as %s is saved at %s', async (listed, saved) => {
  const paths: string[] = []
  const headers = new Headers({ etag: '"1"', expires: new Date(60_000).toUTCString() })
  const request = async (path: string) => {
    paths.push(path)
    return { ...reply(200, 'v'), headers }
  }
  const item = await readItem({ request }, `/v1/keys/${listed}`)
  if (typeof item === 'string') throw new Error(item)
  await saveItem({ request }, item, item.value, null, { nowMs: 0 })
  expect(paths.at(-1)).toBe(`/v1/keys/${saved}`)
})

test.each([
  [null, 'k?ttl=keep'],
  [90, 'k?ttl=90'],
  [0, 'k'],
])('with a wrong clock, a save with the TTL %s goes to %s', async (ttlS, saved) => {
  const puts: string[] = []
  const expires = new Date(60_000).toUTCString()
  const headers = new Headers({ etag: '"1"', expires, 'raftcached-ttl': '60' })
  const request = async (path: string, { method }: Question = {}) => {
    if (method === 'PUT') puts.push(path)
    return { ...reply(200, 'v'), headers }
  }
  const item = await readItem({ request }, '/v1/keys/k')
  if (typeof item === 'string') throw new Error(item)
  await saveItem({ request }, item, item.value, ttlS, { nowMs: 3_600_000 })
  expect(puts).toEqual([`/v1/keys/${saved}`])
})

describe('key names', () => {
  test('a new key may have exactly the names that the client accepts', () => {
    const characters = Array.from({ length: 300 }, (_, code) => String.fromCharCode(code))
    const long = ['a'.repeat(250), 'a'.repeat(251), 'é'.repeat(125), `a${'é'.repeat(125)}`]
    const names = [...characters, ...long, '😀', '\ud83d', 'a\u200cb']
    expect(names.filter((name) => whyNoName(name) === null)).toEqual(names.filter(isLibraryKey))
  })

  test('a listed path is decoded to the key of the library, which the usage shows', () => {
    const unit = fc.constantFrom(...'a%\x80\x9f\xa0\xbf\xc0\xc3\xe0\xed\xf0\xf4\xff')
    fc.assert(
      fc.property(
        fc.string({ unit }),
        (key) => decodeListedKey(encodePath(key)) === keyString(key),
      ),
      { numRuns: 1_000 },
    )
  })
})

describe('history', () => {
  const at = (atS: number, reads = 1): PageSnapshot => ({
    ...WELL,
    atMs: 1_000 * atS,
    requests: [[atS, reads, 0, 0]],
    events: [{ atMs: atS, number: atS, server: 'a', address: '', level: 'info', text: '' }],
  })

  test('keeps the newest records, within bounds', () => {
    let all = at(0)
    for (let atS = 1; atS <= 1_100; atS++) all = merged(all, at(atS), 1_000)
    expect([
      all.requests.length,
      all.requests[0]?.[0],
      all.events.length,
      all.events[0]?.number,
    ]).toEqual([900, 201, 1_000, 101])
  })

  test('keeps the requests of a server that has died, and no event twice', () => {
    expect(merged(at(5, 30), at(5, 20), 0)).toEqual(at(5, 30))
  })

  test('keeps a gap that a leader reported before it died', () => {
    const shard = { shard: 0, leader: null, membership: '', items: null, ranges: [], servers: [] }
    const told = { term: 2, leader: 'b', fromMs: 700, untilMs: null, gapMs: 700 }
    const vague = { ...told, fromMs: 9_000, untilMs: 9_500, gapMs: 9_000, seenBy: 'a' }
    const of = (reign: LeadershipPeriod) => ({ ...WELL, shards: [{ ...shard, reigns: [reign] }] })
    expect(merged(of(told), of(vague), 0)).toEqual(of({ ...told, untilMs: 9_500 }))
  })

  test('is kept while the polled server knows no cluster, and is reset for another cluster', () => {
    const after = (cluster: string | null) =>
      merged(merged(at(1), { ...at(2), cluster }, 1_000), at(3), 1_000).events.length
    expect([null, 'c2'].map(after)).toEqual([3, 1])
  })

  test('does not merge seconds from different clocks', () => {
    expect(merged(at(500), at(5), 1_000).requests).toEqual(at(5).requests)
  })
})

describe('values', () => {
  test('an editable value survives a text field byte for byte', () => {
    const texts = fc.string({ unit: fc.constantFrom('\ufeff', '\r', '\n', 'a', '☃', '\0') })
    const values = fc.oneof(
      fc.uint8Array().map((value) => new Uint8Array(value)),
      texts.map(bytes),
    )
    const property = fc.property(
      values,
      fc.constantFrom('text' as const, 'bytes' as const),
      (value, form) => {
        const { text, whyFixed } = shownAs(form, value)
        if (form === 'bytes' || whyFixed === null)
          expect(parseValue(form, text.replace(/\r\n?/g, '\n'))).toEqual(value)
      },
    )
    fc.assert(property, { numRuns: 1_000 })
  })

  test('JSON is indented as usual', () => {
    fc.assert(
      fc.property(fc.jsonValue({ maxDepth: 5 }), (value) => {
        expect(shownAs('json', bytes(JSON.stringify(value))).text).toBe(
          JSON.stringify(value, null, 2),
        )
      }),
    )
  })

  test('half a byte is invalid, and a partially loaded value cannot be edited', () => {
    expect(['0', '0 a', 'zz'].map((text) => parseValue('bytes', text))).toEqual([null, null, null])
    expect(shownAs('bytes', new Uint8Array(SHOWN_BYTES_MAX + 1)).whyFixed).toContain(
      'first 256 KiB',
    )
  })
})

test('a command wraps neither inside a flag nor after --', () => {
  const parts = flatten(unbrokenWords('keep --add -- -a'))
  const texts = parts.map((part) => (typeof part === 'string' ? part : `[${part.children}]`))
  expect(texts.join('')).toBe('[keep] [--add] [-- -a]')
})
