/** A stopping server leaves its connections between two requests. The test reads on, as the next process would. */
import { once } from 'node:events'
import { rmSync, writeSync } from 'node:fs'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { readPageFiles } from '../../../../bin/lib/page-files.ts'
import { withHttp } from '../../../../src/http/app.ts'
import { EventLog } from '../../../../src/http/events.ts'
import type { DetachedStream } from '../../../../src/io/io.ts'
import { defaultsOf } from '../../../../src/options/table.ts'
import { standaloneRole, startServer } from '../../../../src/server/start.ts'
import { makePair } from '../../../support/auth/certificates.ts'
import { usersOf } from '../../../support/auth/users.ts'
import { suiteDirectory } from '../../../support/directories.ts'
import { eventually } from '../../../support/eventually.ts'
import { freePorts } from '../../../support/ports.ts'
import { io, makeDirectory } from '../../../support/processes.ts'

const VALUE = 'v'.repeat(777)
const TEXT_SET = Buffer.from(`set k 0 0 777\r\n${VALUE}\r\n`)
const BINARY_SET = Buffer.concat([
  Buffer.from('800100010800000000000312'.padEnd(64, '0'), 'hex'),
  Buffer.from(`k${VALUE}`),
])

async function start(setup = {}) {
  const [client, directory] = [{ host: '127.0.0.1', port: await freePorts(1) }, makeDirectory()]
  const ignore = () => {}
  const server = await startServer(defaultsOf('serve'), {
    ...standaloneRole(client, {}),
    io,
    client,
    directory,
    version: 'test',
    logger: { info: ignore, warn: ignore, error: ignore },
    areSocketsKept: true,
    onLeave: ignore,
    onFailure: (error) => expect.unreachable(error.message),
    ...setup,
  })
  const socket = net.connect(client).on('error', ignore)
  onTestFinished(() => {
    socket.destroy()
    rmSync(directory, { recursive: true })
  })
  let received = ''
  socket.setEncoding('latin1').on('data', (text) => {
    received += text
  })
  /** @returns how many connections were passed on. */
  const stop = async (next = async (_: DetachedStream) => {}) => {
    server.keepsConnections = true
    await server.stop()
    for (const stream of server.keptConnections) {
      await next(stream)
      new net.Socket({ handle: stream.handle, manualStart: true } as object).destroy()
    }
    return server.keptConnections.length
  }
  return { server, client, socket, stop, received: () => received }
}

test.each([
  ['text', TEXT_SET, 'STORED\r\n'.length],
  ['binary', BINARY_SET, 24],
])(
  'each request of a deep %s pipeline is either answered or unread',
  async (_, set, replyBytes) => {
    const { socket, stop, received } = await start()
    const count = 50_000
    socket.write(Buffer.concat([...Array(count).fill(set), Buffer.from('!')]))
    await once(socket, 'data')
    let unreadBytes = -1
    await stop(async (stream) => {
      for (let chunk: Buffer = Buffer.alloc(0); chunk.at(-1) !== '!'.charCodeAt(0);) {
        if (chunk.length === 0) await sleep(1)
        chunk = stream.read(2 ** 16)
        unreadBytes += chunk.length
      }
      writeSync((stream.handle as { fd: number }).fd, 'next')
    })
    await eventually('the last reply', () => received().endsWith('next'))
    expect(unreadBytes).toBeGreaterThan(0)
    expect((received().length - 'next'.length) / replyBytes + unreadBytes / set.length).toBe(count)
  },
)

test.each([
  ['a line', 'set k 0', ' 0 1 noreply\r\nv\r\n'],
  ['a value that has not begun', 'set  k 0 0 1 noreply\r\n', 'v\r\n'],
  ['a rejected value', 'set k 0 0 1100000\r\n', `${'v'.repeat(1_100_000)}\r\n`],
])('the rest of %s is awaited, and nothing beyond it is read', async (_, first, rest) => {
  const { socket, stop } = await start()
  socket.write(`mn\r\n${first}`)
  await once(socket, 'data')
  let unread = ''
  const stopped = stop(async (stream) => {
    socket.write('get k\r\n')
    unread = await eventually('the request', () => stream.read(100).toString())
  })
  await sleep(30)
  socket.write(rest)
  await stopped
  expect(unread).toBe('get k\r\n')
})

test.each([
  ['an unfinished request', 'mn\r\nset k 0 0 5\r\nab', {}],
  ["a question about the server's identity", 'status\r\n', {}],
  ['a numbered write', 'once 1 1 0\r\ndelete k\r\n', {}],
  ['a login', 'set auth 0 0 4\r\nme x\r\n', { users: usersOf('me:x') }],
])('a connection with %s is closed', async (_, requests, setup) => {
  const { socket, stop } = await start(setup)
  socket.write(requests)
  await once(socket, 'data')
  expect(await stop()).toBe(0)
  await eventually('the end', () => socket.destroyed)
})

test.each([
  ['that could be passed on', ''],
  ['that has to close', 'status\r\n'],
])('a connection %s does not hold up the others by not reading', async (_, first) => {
  const { server, socket, stop, received } = await start()
  socket.write(`set big 0 0 500000\r\n${'v'.repeat(500_000)}\r\n`)
  await once(socket, 'data')
  const slow = net.connect(socket.remotePort ?? 0, '127.0.0.1').on('error', () => {})
  onTestFinished(() => void slow.destroy())
  slow.write(`${first}${'get big\r\n'.repeat(50)}`)
  await sleep(2_100) // it no longer counts as a page
  expect(server.connectionCount).toBe(2)
  const stopped = stop()
  for (let count = 0; count < 5; count++) {
    await sleep(20)
    socket.write('mn\r\n')
    await Promise.race([once(socket, 'data'), stopped])
  }
  expect(await stopped).toBe(1)
  expect(received()).toBe(`STORED\r\n${'MN\r\n'.repeat(5)}`)
})

const LOGIN = 'set auth 0 0 4\r\nme x\r\n'
const BIG = `set big 0 0 500000\r\n${'v'.repeat(500_000)}\r\n`
const { cert, key } = makePair(suiteDirectory(), 'server')

/** Each sends its first bytes, and then takes a step every 20 ms. */
const SLOW_CLIENTS = [
  ['an idle login', { users: usersOf('me:x') }, LOGIN, () => {}],
  ['a busy login', { users: usersOf('me:x') }, LOGIN, (link) => link.write('mn\r\n')],
  ['a TLS handshake', { tls: { current: { cert, key }, acceptsPlain: false } }, '\x16', () => {}],
  ['a slow value', {}, 'set k 0 0 9999\r\n', (link) => link.write('v')],
  ['a slow reader', {}, 'get big\r\n'.repeat(50), (link) => link.read()],
  ['a slow reader with state', {}, `status\r\n${'get big\r\n'.repeat(50)}`, (link) => link.read()],
] satisfies [string, object, string, (link: net.Socket) => unknown][]

test.each(SLOW_CLIENTS)(
  'once the port has closed, %s is not awaited',
  async (_, setup, first, step) => {
    const { server, client, socket, stop } = await start(setup)
    if (Object.keys(setup).length === 0) await once(socket.end(BIG), 'data')
    socket.destroy()
    const links: net.Socket[] = []
    const steps = setInterval(() => links.forEach(step), 20)
    onTestFinished(() => {
      clearInterval(steps)
      for (const link of links) link.destroy()
    })
    const connect = async () => {
      const link = net.connect(client).on('error', () => {})
      await once(link, 'connect')
      link.write(first)
      links.push(link)
      await sleep(200)
    }
    await connect()
    const stopped = stop()
    // A client has begun recently whenever the port closes.
    await expect(async () => {
      for (;;) await connect()
    }).rejects.toThrow()
    // The server's timers share this event loop, and each of the slower limits is above 2 s.
    for (let count = 0; count < 20 && server.connectionCount > 0; count++) await sleep(50)
    expect(server.connectionCount).toBe(0)
    await stopped
  },
)

test('the port for metrics is drained before clients wait', async () => {
  const { server, client, stop } = await start()
  const metricsAddress = { host: '127.0.0.1', port: await freePorts(1) }
  const logger = new EventLog({ info() {}, warn() {}, error() {} }, io.clock)
  const http = await withHttp(server, {
    io,
    logger,
    events: logger,
    pageFiles: readPageFiles(),
    client,
    flags: { hport: 0, metricsAddress },
    httpConnectionsMax: 10,
    clientMemoryBytes: undefined,
  })
  onTestFinished(http.stop)
  const connect = async () => {
    const link = net.connect(metricsAddress)
    await once(link, 'connect')
    return link.destroy()
  }
  await eventually('the port for metrics', connect)
  await stop()
  await expect(connect()).rejects.toThrow('ECONNREFUSED')
})
