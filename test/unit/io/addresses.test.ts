/** Real sockets on loopback, with any mix of names, IPv4 and IPv6. */
import dns from 'node:dns'
import { syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import os from 'node:os'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { PeerTransport } from '../../../src/auth/peer-transport.ts'
import { isFreePort, listenHttp } from '../../../src/io/http.ts'
import type { Address } from '../../../src/io/io.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { createNodeIo } from '../../../src/io/node-js.ts'
import { freePorts } from '../../support/ports.ts'

const V4 = { address: '127.0.0.1', family: 4 }
const V6 = { address: '::1', family: 6 }
const NAMES: Readonly<Record<string, readonly object[]>> = {
  'v6-first.test': [V6, V4],
  'v4-first.test': [V4, V6],
  'v6-only.test': [V6],
  // Only ever bound. No machine has the first address, which is reserved for documentation.
  'half-local.test': [{ address: '2001:db8::1', family: 6 }, V4],
}

const { lookup } = dns
function setLookup(replacement: unknown): void {
  Object.assign(dns, { lookup: replacement })
  syncBuiltinESMExports()
}
beforeAll(() =>
  setLookup((host: string, options: dns.LookupAllOptions, done: (...all: unknown[]) => void) => {
    if (net.isIP(host) !== 0) return lookup(host, options, done)
    const error = Object.assign(new Error(`getaddrinfo ENOTFOUND ${host}`), { code: 'ENOTFOUND' })
    setImmediate(() => done(NAMES[host] ? null : error, NAMES[host]))
  }),
)
afterAll(() => setLookup(lookup))

const hasIpv6 = Object.values(os.networkInterfaces()).some((addresses) =>
  addresses?.some(({ address }) => address === '::1'),
)
const io = createNodeIo()
const opened: { close(): unknown }[] = []
afterEach(() => Promise.all(opened.splice(0).map((each) => each.close())))

async function bind(host: string, wantedPort?: number) {
  const port = wantedPort ?? (await freePorts(1))
  const received: { text: string; from: Address }[] = []
  const errors: Error[] = []
  const socket = await io.network.bindDatagrams(
    { host, port },
    (bytes, from) => received.push({ text: String(bytes), from }),
    (error) => errors.push(error),
  )
  opened.push(socket)
  return {
    port,
    received,
    errors,
    send: (text: string, to: Address) => socket.send(Buffer.from(text), to),
    /** @returns the sender. */
    receive: (wanted: string) =>
      vi.waitUntil(() => received.find(({ text }) => text === wanted)?.from, {
        interval: 2,
        timeout: 5_000,
      }),
  }
}

/** @returns the error with which the stream ends; null if it opens. */
function connect(remote: Address): Promise<Error | null> {
  return new Promise((resolve) => {
    const stream = io.network.connect(remote, {
      onData() {},
      onEnd() {},
      onClose: resolve,
      onOpen() {
        resolve(null)
        stream.destroy()
      },
    })
  })
}

/** A host to bind, and the hosts that must lead there. */
const REACHED_AT: Readonly<Record<string, readonly string[]>> = {
  '127.0.0.1': ['127.0.0.1', 'v6-first.test', 'v4-first.test'],
  '0.0.0.0': ['127.0.0.1', 'v6-first.test'],
  '::1': ['::1', '0:0:0:0:0:0:0:1', 'v6-first.test', 'v4-first.test', 'v6-only.test'],
  '::': ['127.0.0.1', '::1', 'v6-first.test'],
  'v6-first.test': ['127.0.0.1', '::1', 'v4-first.test'],
  'half-local.test': ['127.0.0.1'],
}

describe.skipIf(!hasIpv6)('IPv4 and IPv6', () => {
  test.each(Object.keys(REACHED_AT))('datagrams from %s arrive and are answered', async (own) => {
    const sender = await bind(own)
    for (const [bound, hosts] of Object.entries(REACHED_AT)) {
      const receiver = await bind(bound)
      for (const host of hosts) {
        const text = `to ${bound} as ${host}`
        sender.send(text, { host, port: receiver.port })
        const from = await receiver.receive(text)
        expect(['127.0.0.1', '::1']).toContain(from.host)
        receiver.send(text, from)
        await sender.receive(text)
      }
    }
    expect(sender.errors).toEqual([])
  })

  test.each(Object.entries(REACHED_AT))('streams reach a listener on %s', async (bound, hosts) => {
    const port = await freePorts(1)
    const listener = await io.network.listen({ host: bound, port }, (stream) =>
      stream.handle({ onData() {}, onEnd: () => stream.destroy(), onClose() {} }),
    )
    opened.push(listener)
    for (const host of hosts) expect(await connect({ host, port }), host).toBeNull()
  })

  test('HTTP is served at both addresses of a name, with one limit of connections', async () => {
    const local = { host: 'v6-first.test', port: await freePorts(1) }
    const listener = await listenHttp(local, 2, {
      onAnswered() {},
      onBroken() {},
      isFull: () => false,
      onRequest: (_, response) => void response.end('ok'),
    })
    opened.push(listener, { close: listener.destroy })
    const get = (host: string) =>
      new Promise<string>((resolve) => {
        const socket = net.connect(local.port, host).on('error', () => {})
        socket.once('data', (reply) => resolve(String(reply))).on('close', () => resolve('closed'))
        socket.write('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n')
      })
    for (const host of ['127.0.0.1', '::1']) expect(await get(host)).toMatch(/^HTTP\/1.1 200/)
    expect(await get('::1')).toMatch(/^HTTP\/1.1 503 /)
    expect(await isFreePort(local)).toBe(false)
  })

  test('a name gets each datagram once while one of its addresses answers', async () => {
    const [sender, receiver] = [await bind('::'), await bind('::')]
    const to = { host: 'v6-first.test', port: receiver.port }
    sender.send('first', to)
    receiver.send('answer', await receiver.receive('first'))
    await sender.receive('answer')
    for (const text of ['second', 'third']) sender.send(text, to)
    await receiver.receive('third')
    expect(receiver.received.filter(({ text }) => text === 'second')).toHaveLength(1)
  })

  test('the socket for the other family accepts only replies', async () => {
    const [sender, receiver, other] = [
      await bind('127.0.0.1'),
      await bind('::1'),
      await bind('::1'),
    ]
    sender.send('question', { host: '::1', port: receiver.port })
    const from = await receiver.receive('question')
    other.send('unasked', from)
    receiver.send('answer', from)
    await sender.receive('answer')
    expect(sender.received.map(({ text }) => text)).toEqual(['answer'])
  })

  test('a name whose port is taken in one family is not bound in the other', async () => {
    const { port } = await bind('127.0.0.1')
    await expect(bind('v6-first.test', port)).rejects.toMatchObject({ code: 'EADDRINUSE' })
    await bind('::1', port)

    const taken = net.createServer()
    await new Promise<void>((resolve) => taken.listen(port, '127.0.0.1', resolve))
    opened.push(taken)
    const listening = io.network.listen({ host: 'v6-first.test', port }, () => {})
    await expect(listening).rejects.toMatchObject({ code: 'EADDRINUSE' })
    expect(await connect({ host: '::1', port })).toMatchObject({ code: 'ECONNREFUSED' })
  })

  test('a stream that reaches no address of a name says why', async () => {
    const error = await connect({ host: 'v6-first.test', port: await freePorts(1) })
    expect(error?.message).toMatch(/ECONNREFUSED ::1.*ECONNREFUSED 127\.0\.0\.1/)
  })
})

test('send errors are logged with their cause, once a minute for each', async () => {
  let nowMs = 0
  const lines: string[] = []
  const logger = { warn: (_: object, line: string) => lines.push(line) } as unknown as Logger
  const gate = new PeerTransport(
    { ...io, clock: { ...io.clock, monotonicMs: () => nowMs } },
    logger,
  )
  const local = { host: '127.0.0.1', port: await freePorts(1) }
  const socket = await gate.bindDatagrams(local, () => {})
  opened.push(socket)
  const sendAll = () => {
    for (let count = 0; count < 10; count++) {
      socket.send(Buffer.alloc(70_000), local)
      socket.send(Buffer.alloc(1), { host: 'unknown.test', port: 5001 })
    }
  }
  sendAll()
  await vi.waitUntil(() => lines.length >= 2)
  expect([...lines].sort()).toEqual([
    expect.stringMatching(/^cannot send UDP to 127\.0\.0\.1:\d+ \(.*EMSGSIZE.*--sip 127\.0\.0\.1/),
    expect.stringMatching(/^cannot send UDP to unknown\.test:5001 \(.*ENOTFOUND.*host name/),
  ])
  nowMs += 60_000
  sendAll()
  await vi.waitUntil(() => lines.length >= 4)
  expect(lines).toHaveLength(4)
})
