/** How much work the end of pipelining HTTP connections causes in one turn of the event loop. */
import { once } from 'node:events'
import net from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { listenHttp } from '../../../src/io/http.ts'
import { freePorts } from '../../support/ports.ts'

const REQUEST = 'GET / HTTP/1.1\r\nHost: localhost\r\n\r\n'

/** Starts a listener that answers nothing. Like the real handler, it pauses only open connections. */
async function start() {
  const address = { host: '127.0.0.1', port: await freePorts(1) }
  const requestCounts = new Map<net.Socket, number>()
  const aborted = new Set()
  const listener = await listenHttp(address, 1_000, {
    onRequest(request) {
      const { socket } = request
      requestCounts.set(socket, (requestCounts.get(socket) ?? 0) + 1)
      request.once('close', () => aborted.add(request))
    },
    onAnswered() {},
    isFull: (socket) => socket.writable && (requestCounts.get(socket) ?? 0) >= 2,
    onBroken: (socket) => socket.destroy(),
  })
  onTestFinished(() => {
    listener.destroy()
    return listener.close()
  })
  const pipeline = (count: number) => {
    const client = net.connect(address).on('error', () => {})
    onTestFinished(() => void client.destroy())
    client.write(REQUEST.repeat(count))
    return client
  }
  return { listener, requestCounts, aborted, pipeline }
}

function countPipelines(requestCounts: Map<net.Socket, number>): number {
  return [...requestCounts.values()].filter((count) => count === 2).length
}

test('the pipelined requests of closed connections are aborted a few at a time', async () => {
  const { listener, requestCounts, aborted, pipeline } = await start()
  for (let at = 0; at < 100; at++) pipeline(2)
  await vi.waitUntil(() => countPipelines(requestCounts) === 100, 30_000)
  listener.destroy()
  while (aborted.size < 200) {
    const before = aborted.size
    await nextTurn()
    expect(aborted.size - before).toBeLessThanOrEqual(2 * 16)
  }
})

test('the remaining input of a broken connection is not parsed', async () => {
  const { requestCounts, pipeline } = await start()
  pipeline(1_000)
  const [socket, parsedCount] = await vi.waitUntil(() => [...requestCounts][0], 30_000)
  expect(socket.readableLength).toBeGreaterThan(0)
  const closed = new Promise((resolve) => socket.once('close', resolve))
  socket._write = (_chunk, _encoding, onWritten) => onWritten(new Error('write EPIPE'))
  socket.write('a response')
  socket.resume()
  await closed
  expect(requestCounts.get(socket)).toBe(parsedCount)
})

test('input that arrives while pipelining connections close is ignored', async () => {
  const { listener, requestCounts, pipeline } = await start()
  const clients = Array.from({ length: 100 }, () => pipeline(2))
  await vi.waitUntil(() => countPipelines(requestCounts) === 100, 30_000)
  const closed = [...requestCounts.keys()].map((socket) => once(socket, 'close'))
  listener.destroy()
  for (const client of clients) client.write(REQUEST)
  await Promise.all(closed)
  expect(countPipelines(requestCounts)).toBe(100)
})
