/** Requirements of RFC 9110 and RFC 9112 for request targets, header fields and framing. */
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { redirects } from '../../../src/http/keys.ts'
import { httpDate } from '../../../src/io/http.ts'
import { expectSoon, Served } from '../../support/http/served.ts'

const KEY = '/v1/keys/k'
const PUT = `PUT ${KEY} HTTP/1.1`
const HOST = 'Host: localhost'
const LENGTH = 'Content-Length: 3'
const CHUNKS = '3\r\nnew\r\n0\r\n\r\n'
const DELETE = `DELETE ${KEY} HTTP/1.1\r\n${HOST}\r\n\r\n`

let served: Served

beforeEach(async () => {
  served = await Served.start()
  served.store.apply('set k 0 0 3\r\nold\r\n')
})

afterEach(() => served.stop())

const value = () => served.store.get('k')?.value.toString()

async function send(head: readonly string[], body = '') {
  const wire = await served.connect()
  wire.send(`${head.join('\r\n')}\r\n\r\n${body}`)
  return wire
}

test.each([
  [{ 'Content-Range': 'bytes 6-8/9' }, 400],
  [{ Host: 'localhost/x' }, 400],
  [{ Host: '[::1]x' }, 400],
])('a PUT with %j is refused with %i', async (headers, status) => {
  expect((await served.ask('PUT', KEY, { headers, body: 'new' })).status).toBe(status)
  expect(value()).toBe('old')
})

test('a PUT with a content coding stores the bytes as they are sent', async () => {
  const headers = { 'Content-Encoding': 'gzip' }
  expect((await served.ask('PUT', KEY, { headers, body: 'new' })).status).toBe(204)
  expect(value()).toBe('new')
})

test.each([
  ['an unknown transfer coding', [PUT, HOST, 'Transfer-Encoding: gzip, chunked'], CHUNKS, 501],
  ['a coding without chunked', [PUT, HOST, 'Transfer-Encoding: gzip'], 'new', 400],
  ['chunks in HTTP/1.0', [`PUT ${KEY} HTTP/1.0`, 'Transfer-Encoding: chunked'], CHUNKS, 400],
  ['no Host', [PUT, LENGTH], 'new', 400],
  ['two Hosts', [PUT, HOST, 'Host: other', LENGTH], 'new', 400],
  ['a blank before a colon', [PUT, HOST, LENGTH, 'If-Match : "0"'], 'new', 400],
  [
    'too many fields',
    [PUT, HOST, LENGTH, ...Array(2_100).fill('a:b'), 'If-Match: "0"'],
    'new',
    431,
  ],
])('%s: the connection is closed, and nothing is written', async (_, head, body, status) => {
  const wire = await send(head, body + DELETE)
  await expectSoon(() => wire.isEnded || wire.isClosed).toBe(true)
  expect(wire.statuses).toEqual([status])
  expect(wire.text).toMatch(/\r\nDate: .*"message":/s)
  await served.ask('GET', KEY)
  expect(value()).toBe('old')
})

test.each([
  ['the client', [`GET ${KEY} HTTP/1.1`, HOST, 'Connection: close'], 200],
  ['the server', [`GET ${KEY} HTTP/1.1`, HOST, 'Expect: 100-continue'], 200],
])('after %s has said close, no further request takes effect', async (_, head, status) => {
  const wire = await send(head, DELETE)
  await expectSoon(() => wire.isEnded || wire.isClosed).toBe(true)
  await served.ask('GET', KEY)
  expect([wire.statuses, value()]).toEqual([[status], 'old'])
})

test.each([
  [
    'a target in absolute form',
    [`PUT HTTP://localhost:1${KEY}?ttl=9 HTTP/1.1`, 'Host: other', LENGTH],
    'new',
  ],
  ['a key in the query', ['PUT /v1/keys/?ttl=9&key=%6B HTTP/1.1', HOST, LENGTH], 'new'],
  ['an expectation in HTTP/1.0', [`PUT ${KEY} HTTP/1.0`, 'Expect: 100-continue', LENGTH], 'new'],
  ['an offer to upgrade', [PUT, HOST, 'Connection: Upgrade', 'Upgrade: h2c', LENGTH], 'new'],
  [
    'chunk extensions and trailers',
    [PUT, HOST, 'Transfer-Encoding: Chunked'],
    '3;a=b\r\nnew\r\n0\r\nA: b\r\n\r\n',
  ],
])('%s is accepted', async (_, head, body) => {
  await (await send(head, body)).hearStatuses(204)
  expect(value()).toBe('new')
})

test.each([
  ['GET http://other/livez', 421],
  ['OPTIONS *', 204],
  ['DELETE /v1/keys/?key=', 404],
  ['DELETE /v1/keys/?key=k&key=j', 400],
  ['DELETE /v1/keys/k?key=j', 400],
])('%s gets %i', async (line, status) => {
  await (await send([`${line} HTTP/1.1`, HOST])).hearStatuses(status)
  expect(value()).toBe('old')
})

test('a redirect names the same key', async () => {
  const balancer = await Served.start({ routes: redirects(() => 'server:1') })
  onTestFinished(() => balancer.stop())
  for (const [asked, target] of [
    ['a/../b?ttl=1', 'a%2F..%2Fb?ttl=1'],
    ['%2E%2E?append', '?key=..&append'],
    ['?key=.', '?key=.'],
  ]) {
    const { headers } = await balancer.ask('PUT', `/v1/keys/${asked}`)
    expect(headers.location).toBe(`http://server:1/v1/keys/${target}`)
  }
})

test('a date has a year of four digits', () => {
  expect(httpDate(9e15)).toBe('Fri, 31 Dec 9999 23:59:59 GMT')
})
