/**
 * Clients over HTTP that want much of a real server: others are served meanwhile, and its memory stays
 * within what clients may take.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { rssOf } from '../../../bench/measure.ts'
import type { ServerProcess } from '../../support/cluster.ts'
import { HttpCluster } from '../../support/http/cluster.ts'
import { ask, KIB, MIB, Wire } from '../../support/http/served.ts'

const CLIENT_MEMORY = 64 * MIB
/** What the garbage of requests may take besides, and what Node takes for connections. */
const MORE_BYTES = 192 * MIB
const LOOK_MS = process.env.LONG ? 5_000 : 1_500
const MANY = process.env.LONG ? 600 : 150

const KEY = '/v1/keys/long'
const LITTLE = '/v1/keys/little'

let served: HttpCluster
let leader: ServerProcess
const wires: Wire[] = []

beforeAll(async () => {
  served = await HttpCluster.start(
    '--client-memory',
    `${CLIENT_MEMORY}`,
    '--request-timeout',
    '10000',
  )
  leader = await served.cluster.leader()
  const port = served.portOf(leader)
  expect((await ask(port, 'PUT', KEY, { body: 'x'.repeat(MIB) })).status).toBe(204)
  expect((await ask(port, 'PUT', LITTLE, { body: 'x'.repeat(15 * KIB) })).status).toBe(204)
})

afterEach(() => {
  for (const wire of wires.splice(0)) wire.destroy()
})

afterAll(() => served?.cluster.stop())

test.each<[string, (wire: Wire) => void]>([
  [
    'bodies that stop',
    (wire) => {
      wire.ask('PUT', KEY, null, `Content-Length: ${MIB}`)
      wire.send(Buffer.alloc(MIB - 1))
    },
  ],
  ['replies that nobody takes', (wire) => wire.ask('GET', KEY)],
  [
    'short ones, pipelined',
    (wire) => {
      wire.send(`GET ${LITTLE}?read=local HTTP/1.1\r\nHost: localhost\r\n\r\n`.repeat(2_000))
    },
  ],
  [
    'writes, pipelined',
    (wire) => {
      const body = 'x'.repeat(15 * KIB)
      const head = `PUT ${LITTLE} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}`
      wire.send(`${head}\r\n\r\n${body}`.repeat(40))
    },
  ],
  ['heads that do not end', (wire) => wire.send(`GET / HTTP/1.1\r\nX: ${'x'.repeat(15 * KIB)}`)],
])('other clients are served and memory is bounded despite %s', async (kind, want) => {
  const port = served.portOf(leader)
  const before = rssOf(leader)
  const logStart = served.cluster.log.length
  for (let at = 0; at < MANY; at++) {
    const wire = await Wire.connect(port)
    wires.push(wire)
    wire.pause()
    want(wire)
  }
  const endMs = performance.now() + LOOK_MS
  let mostBytes = 0
  let slowestMs = 0
  while (performance.now() < endMs) {
    const startMs = performance.now()
    expect((await ask(port, 'PUT', '/v1/keys/k', { body: 'v' })).status).toBe(204)
    expect((await ask(port, 'GET', '/v1/keys/k')).body).toBe('v')
    slowestMs = Math.max(slowestMs, performance.now() - startMs)
    mostBytes = Math.max(mostBytes, rssOf(leader))
    await delay(10)
  }
  console.log(
    `${kind}: ${((mostBytes - before) / MIB).toFixed(0)} MiB more, slowest ${slowestMs.toFixed(0)} ms`,
  )
  expect(mostBytes - before).toBeLessThan(CLIENT_MEMORY + MORE_BYTES)
  const { cport } = await served.cluster.leader()
  expect(cport, served.cluster.log.slice(logStart)).toBe(leader.cport)
})
