/** HTTP connections: pipelining, and clients that stall, disconnect or send invalid requests. */
import { once } from 'node:events'
import net from 'node:net'
import { Worker } from 'node:worker_threads'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { expectSoon, KIB, MIB, Served } from '../../support/http/served.ts'
import { ManualTimers, settle } from '../../support/io/manual-timers.ts'

const KEY = '/v1/keys/k'

let served: Served

beforeEach(async () => {
  served = await Served.start()
})

afterEach(() => served.stop())

const value = () => served.store.get('k')?.value.toString()

describe('pipelined requests', () => {
  test('are executed and answered in order', async () => {
    const wire = await served.connect()
    const all = ['one', 'two', 'three'].flatMap((body) => [
      `PUT ${KEY} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
      `GET ${KEY} HTTP/1.1\r\nHost: localhost\r\n\r\n`,
    ])
    wire.send(all.join(''))
    await wire.hearStatuses(204, 200, 204, 200, 204, 200)
    await wire.hear(/one.*two.*three$/s)
  })

  test('wait for the preceding request', async () => {
    served.store.isHeld = true
    const wire = await served.connect()
    wire.ask('PUT', KEY, 'x')
    wire.ask('GET', KEY)
    wire.ask('DELETE', KEY)
    await expectSoon(() => served.store.writes.length).toBe(1)
    expect(served.store.barriers).toHaveLength(0)
    served.store.finishWrite()
    await expectSoon(() => served.store.barriers.length).toBe(1)
    expect(served.store.writes).toHaveLength(0)
    served.store.release()
    await wire.hearStatuses(204, 200, 204)
  })

  test('by the thousand are accepted only as capacity frees up', async () => {
    served.store.isHeld = true
    const wire = await served.connect()
    const count = 16_000
    const padding = 'x'.repeat(1_000)
    for (let at = 0; at < count; at++) wire.ask('GET', KEY, null, `X-Padding: ${padding}`)
    await expectSoon(() => served.store.barriers.length).toBe(1)
    // What is neither here nor there is in the system's own buffers, which take some megabytes.
    await settled(() => wire.unsentBytes)
    expect(wire.unsentBytes).toBeGreaterThan(4 * MIB)
    wire.destroy()
  })

  test('with bodies buffer no more than one socket read', async () => {
    served.store.isHeld = true
    const wire = await served.connect()
    const body = 'x'.repeat(60 * KIB)
    for (let at = 0; at < 300; at++) wire.ask('PUT', KEY, body)
    await expectSoon(() => served.store.writes.length).toBe(1)
    await settled(() => wire.unsentBytes)
    expect(wire.unsentBytes).toBeGreaterThan(4 * MIB)
    served.store.release()
    await expectSoon(() => wire.statuses.length).toBe(300)
  })
})

/** Waits until a number stays what it is. */
async function settled(number: () => number): Promise<void> {
  for (let before = Number.NaN; before !== number();) {
    before = number()
    await new Promise((resolve) => setTimeout(resolve, 500))
  }
}

describe('bodies', () => {
  test('with chunked encoding', async () => {
    const wire = await served.connect()
    wire.ask('PUT', KEY, null, 'Transfer-Encoding: chunked')
    wire.send('3\r\nabc\r\n')
    wire.send('2\r\nde\r\n0\r\n\r\n')
    await wire.hearStatuses(204)
    expect(value()).toBe('abcde')
  })

  test('that stall write nothing and block no other client', async () => {
    const wire = await served.connect()
    wire.ask('PUT', KEY, null, 'Content-Length: 10')
    wire.send('abc')
    expect((await served.ask('PUT', '/v1/keys/j', { body: 'x' })).status).toBe(204)
    wire.destroy()
    expect((await served.ask('GET', KEY)).status).toBe(404)
  })

  test('that end before their length write nothing', async () => {
    const wire = await served.connect()
    wire.ask('PUT', KEY, null, 'Content-Length: 10')
    wire.send('abc')
    wire.end()
    await expectSoon(() => wire.isEnded).toBe(true)
    expect(wire.statuses.filter((status) => status !== 400)).toEqual([])
    expect(value()).toBeUndefined()
  })

  test('of the maximum size', async () => {
    const body = 'x'.repeat(MIB)
    expect((await served.ask('PUT', KEY, { body })).status).toBe(204)
    expect((await served.ask('GET', KEY)).body).toBe(body)
  })

  test('that are too large are refused before they arrive, and the connection stays open', async () => {
    const wire = await served.connect()
    wire.ask('PUT', KEY, null, `Content-Length: ${MIB + 1}`)
    await wire.hearStatuses(413)
    await wire.hear(/"error":"tooLarge"/)
    wire.send('x'.repeat(MIB + 1))
    wire.ask('PUT', KEY, 'small')
    await wire.hearStatuses(413, 204)
  })

  test('that are too large can be sent to their end despite Connection: close', async () => {
    const socket = net.connect({ host: '127.0.0.1', port: served.port, allowHalfOpen: true })
    socket.write(`PUT ${KEY} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n`)
    socket.write(`Content-Length: ${8 * MIB}\r\n\r\n`)
    const [[reply]] = await Promise.all([once(socket, 'data'), once(socket, 'end')])
    expect(`${reply}`).toMatch(/^HTTP\/1.1 413/)
    // Python's urllib reads the response only if this succeeds.
    socket.end(Buffer.alloc(8 * MIB))
    await once(socket, 'close')
  })

  test('that are too large, with chunked encoding', async () => {
    const wire = await served.connect()
    wire.ask('PUT', KEY, null, 'Transfer-Encoding: chunked')
    const chunk = `${(64 * KIB).toString(16)}\r\n${'x'.repeat(64 * KIB)}\r\n`
    for (let at = 0; at < 17; at++) wire.send(chunk)
    await wire.hearStatuses(413)
    for (let at = 0; at < 17; at++) wire.send(chunk)
    wire.send('0\r\n\r\n')
    wire.ask('PUT', KEY, 'small')
    await wire.hearStatuses(413, 204)
  })

  test('that wait for 100-continue', async () => {
    const wire = await served.connect()
    const expecting = 'Expect: 100-continue'
    wire.ask('PUT', KEY, null, 'Content-Length: 5', expecting)
    await wire.hearStatuses(100)
    wire.send('hello')
    await wire.hearStatuses(100, 204)
    // Too large: it is refused without a 100, and nobody knows whether its body will come.
    wire.ask('PUT', KEY, null, `Content-Length: ${MIB + 1}`, expecting)
    await wire.hearStatuses(100, 204, 413)
    await expectSoon(() => wire.isEnded).toBe(true)
    expect(value()).toBe('hello')
  })

  test('in requests that expect no body', async () => {
    const wire = await served.connect()
    wire.ask('GET', KEY, 'x'.repeat(100 * KIB))
    wire.ask('DELETE', KEY, 'x')
    wire.ask('POST', `${KEY}?incr=1`, 'x')
    await wire.hearStatuses(404, 404, 404)
  })
})

describe('clients that disconnect', () => {
  test('get all their replies after a half-close', async () => {
    served.store.isHeld = true
    const wire = await served.connect()
    wire.ask('PUT', KEY, 'hello')
    wire.ask('GET', KEY)
    wire.end()
    await expectSoon(() => served.store.writes.length).toBe(1)
    served.store.release()
    await wire.hearStatuses(204, 200)
    await wire.hear(/hello$/)
    await expectSoon(() => wire.isClosed).toBe(true)
  })

  test('have their started requests completed after a full close', async () => {
    served.store.isHeld = true
    const wire = await served.connect()
    wire.ask('PUT', KEY, 'hello')
    await expectSoon(() => served.store.writes.length).toBe(1)
    wire.destroy()
    await new Promise((resolve) => setTimeout(resolve, 100))
    served.store.release()
    expect((await served.ask('GET', KEY)).body).toBe('hello')
  })
})

describe('invalid requests', () => {
  test.each([
    ['junk', 'junk\r\n\r\n', 400],
    ['no host', 'GET /livez HTTP/1.1\r\n\r\n', 400],
    [
      'a long head',
      `GET /livez HTTP/1.1\r\nHost: localhost\r\nX: ${'x'.repeat(40_000)}\r\n\r\n`,
      431,
    ],
    ['another expectation', 'GET /livez HTTP/1.1\r\nHost: localhost\r\nExpect: more\r\n\r\n', 417],
    [
      'two lengths',
      `PUT ${KEY} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nx`,
      400,
    ],
    [
      'a length and chunks',
      `PUT ${KEY} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\nx`,
      400,
    ],
  ])('%s', async (_, text, status) => {
    const wire = await served.connect()
    wire.send(text)
    await wire.hearStatuses(status)
    expect(value()).toBeUndefined()
    expect((await served.ask('GET', '/livez')).status).toBe(200)
  })

  test('after a write, the error is not sent as the reply to the write', async () => {
    served.store.isHeld = true
    const wire = await served.connect()
    wire.ask('PUT', KEY, 'hello')
    wire.send('junk\r\n\r\n')
    await expectSoon(() => served.store.writes.length).toBe(1)
    served.store.release()
    await expectSoon(() => wire.isEnded || wire.isClosed).toBe(true)
    expect(wire.statuses[0] ?? 204).toBe(204)
    expect(value()).toBe('hello')
  })

  test('memcached commands', async () => {
    const wire = await served.connect()
    wire.send('get k\r\n')
    await wire.hearStatuses(400)
  })
})

describe('shutdown', () => {
  test('answers requests in flight and closes idle connections', async () => {
    const resting = await served.connect()
    resting.ask('GET', '/livez')
    await resting.hearStatuses(200)
    served.store.isHeld = true
    const wire = await served.connect()
    wire.ask('PUT', KEY, 'hello')
    await expectSoon(() => served.store.writes.length).toBe(1)
    const stopped = served.front.stop()
    await expectSoon(() => resting.isEnded).toBe(true)
    served.store.release()
    await wire.hearStatuses(204)
    await stopped
    await expectSoon(() => wire.isEnded).toBe(true)
  })

  test('does not truncate a reply that a client is reading', async () => {
    const body = 'x'.repeat(16 * MIB)
    served.store.itemSizeMax = 16 * MIB
    expect((await served.ask('PUT', KEY, { body })).status).toBe(204)
    const wire = await served.connect()
    wire.pause()
    wire.ask('GET', KEY)
    await expectSoon(() => served.store.stats.requestCount).toBe(2)
    await new Promise((resolve) => setTimeout(resolve, 100))
    const stopped = served.front.stop()
    wire.resume()
    await stopped
    await expectSoon(() => wire.isEnded || wire.isClosed).toBe(true)
    expect(wire.text.length).toBeGreaterThan(16 * MIB)
  })

  test('leaves time to report an unknown outcome', async () => {
    served.store.isHeld = true
    const wire = await served.connect()
    wire.ask('PUT', KEY, 'hello')
    await expectSoon(() => served.store.writes.length).toBe(1)
    await served.front.drain()
    served.store.finishWrite({ kind: 'unknown', why: 'this server is stopping' })
    await served.front.stop()
    await wire.hearStatuses(504)
  })

  test('waits one second for an incomplete request, and then closes its connection', async () => {
    await served.stop()
    const timers = new ManualTimers()
    served = await Served.start({ timers })
    const wire = await served.connect()
    wire.ask('PUT', KEY, null, 'Content-Length: 10')
    await served.ask('GET', '/livez')
    let isDrained = false
    void served.front.drain().then(() => {
      isDrained = true
    })
    let waitedMs = 0
    while (!isDrained && waitedMs < 5_000) {
      timers.advance(10)
      waitedMs += 10
      await settle()
    }
    expect(waitedMs).toBe(1_000)
    await served.front.stop()
    await expectSoon(() => wire.isEnded || wire.isClosed).toBe(true)
  })
})

test('a failed accept does not stop the listener', async () => {
  const listen = vi.spyOn(net.Server.prototype, 'listen')
  const other = await Served.start()
  const listener = listen.mock.contexts.at(-1) as net.Server
  listen.mockRestore()
  // the first error would still find the listener that waits for the port
  for (let count = 0; count < 2; count++) listener.emit('error', new Error('accept ENOBUFS'))
  expect((await other.ask('GET', '/livez')).status).toBe(200)
  await other.stop()
})

/** Sends bodies in chunks of a byte, from a thread of its own. */
const SENDER = `
  const { workerData: port } = require('node:worker_threads')
  const piece = '1\\r\\nx\\r\\n'.repeat(100000)
  for (let at = 0; at < 8; at++) {
    const socket = require('node:net').connect(port, '127.0.0.1')
    socket.write('DELETE /v1/keys/k HTTP/1.1\\r\\nHost: localhost\\r\\nTransfer-Encoding: chunked\\r\\n\\r\\n')
    const send = () => { while (socket.write(piece)); }
    socket.on('drain', send).on('error', () => {}).resume()
    send()
  }`

test('bodies that arrive one byte at a time do not starve other clients', async () => {
  let bytes = 0
  const prototype = net.Socket.prototype as { emit: (...event: never[]) => boolean }
  const { emit } = prototype
  const spy = vi.spyOn(prototype, 'emit').mockImplementation(function (
    this: unknown,
    ...event: never[]
  ) {
    const [name, chunk] = event as unknown as [string, Buffer]
    if (name === 'data' && (this as net.Socket).localPort === served.port) bytes += chunk.length
    return emit.apply(this, event)
  })
  const sender = new Worker(SENDER, { eval: true, workerData: served.port })
  let [most, total] = [0, 0]
  while (total < 8 * MIB) {
    bytes = 0
    await new Promise((resolve) => setImmediate(resolve))
    most = Math.max(most, bytes)
    total += bytes
  }
  await sender.terminate()
  spy.mockRestore()
  expect(most).toBeLessThan(200 * KIB)
})

describe('a client beyond a limit', () => {
  /** Sends all of the request before it reads. @returns the response, or the socket's error. */
  function sendThenRead(port: number, request: string): Promise<string> {
    return new Promise((resolve) => {
      const socket = net.connect(port, '127.0.0.1').setEncoding('latin1').pause()
      let text = ''
      socket.on('error', (error) => resolve(error.message)).on('close', () => resolve(text))
      socket.write(request, () => socket.on('data', (chunk) => (text += chunk)).resume())
    })
  }

  test('reads the error for a head that it was still sending', async () => {
    const request = `GET /${'x'.repeat(16 * MIB)} HTTP/1.1\r\nHost: localhost\r\n\r\n`
    expect(await sendThenRead(served.port, request)).toMatch(/^HTTP\/1.1 431 /)
  })

  test('is told that there are too many connections', async () => {
    const full = await Served.start({ connectionsMax: 0 })
    const response = await sendThenRead(full.port, 'GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n')
    await full.front.stop()
    expect(response).toMatch(/^HTTP\/1.1 503 .*"error":"busy"/s)
  })
})
