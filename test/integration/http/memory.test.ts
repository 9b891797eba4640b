/**
 * Clients that together exceed the client memory limit are refused while others are served. LONG=1
 * adds stalled clients that hold memory, which takes ten seconds.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { expectSoon, KIB, MIB, Served } from '../../support/http/served.ts'
import { longTest } from '../../support/long.ts'

setFlagsFromString('--expose-gc')
const gc = runInNewContext('gc') as () => void

const KEY = '/v1/keys/k'
/** Half is for bodies and half for replies. */
const MEMORY = 16 * MIB

let served: Served

beforeEach(async () => {
  served = await Served.start({ memoryBytes: MEMORY })
})

afterEach(() => served.stop())

const expectOthersGoOn = async () => {
  expect((await served.ask('PUT', '/v1/keys/j', { body: 'small' })).status).toBe(204)
  expect((await served.ask('GET', '/v1/keys/j')).body).toBe('small')
}

/** Many that ask for the value and take nothing of it. */
async function greedy(count: number) {
  const wires = await Promise.all(Array.from({ length: count }, () => served.connect()))
  for (const wire of wires) {
    wire.pause()
    wire.ask('GET', KEY)
  }
  await expectSoon(() => served.store.stats.requestCount).toBeGreaterThanOrEqual(count)
  return wires
}

test('replies that are never read', async () => {
  served.store.itemSizeMax = 8 * MIB
  await served.ask('PUT', KEY, { body: 'x'.repeat(8 * MIB) })
  const wires = await greedy(10)
  await expectOthersGoOn()
  const refused = await served.ask('GET', KEY)
  expect([refused.status, refused.headers['retry-after']]).toEqual([503, '1'])
  expect(JSON.parse(refused.body).error).toBe('busy')
  expect((await served.ask('HEAD', KEY)).status).toBe(200)
  for (const wire of wires) wire.destroy()
  await expectSoon(async () => (await served.ask('GET', KEY)).status).toBe(200)
})

test('replies to pipelined requests of clients that have left', async () => {
  served.store.itemSizeMax = 8 * MIB
  await served.ask('PUT', KEY, { body: 'x'.repeat(8 * MIB) })
  for (let at = 0; at < 5; at++) {
    const wire = await served.connect()
    wire.pause()
    wire.ask('GET', KEY)
    wire.ask('GET', KEY)
    await expectSoon(() => served.store.stats.requestCount).toBeGreaterThan(at)
    wire.destroy()
  }
  await expectSoon(async () => (await served.ask('GET', KEY)).status).toBe(200)
})

test('many bodies that stall before their end', async () => {
  const wires = await Promise.all(Array.from({ length: 40 }, () => served.connect()))
  for (const wire of wires) {
    wire.ask('PUT', KEY, null, `Content-Length: ${MIB}`)
    wire.send('x'.repeat(MIB - 1))
  }
  const refusedCount = () => wires.filter(({ text }) => text.includes('"busy"')).length
  // Each of those that are refused gives back what it had.
  await expectSoon(refusedCount).toBeGreaterThan(25)
  await expectOthersGoOn()
  for (const wire of wires) wire.send('x')
  const storedCount = () => wires.filter(({ text }) => text.includes('204')).length
  await expectSoon(() => refusedCount() + storedCount()).toBe(40)
  expect(storedCount()).toBeGreaterThanOrEqual(6)
  expect((await served.ask('PUT', KEY, { body: 'x'.repeat(MIB) })).status).toBe(204)
})

test('bodies that were only announced use no memory', async () => {
  const wires = await Promise.all(Array.from({ length: 40 }, () => served.connect()))
  for (const wire of wires) {
    wire.ask('PUT', KEY, null, `Content-Length: ${MIB}`)
    wire.send('x')
  }
  expect((await served.ask('PUT', KEY, { body: 'x'.repeat(MIB) })).status).toBe(204)
})

longTest('a stalled client that holds scarce memory is disconnected', async () => {
  const wires = await Promise.all(Array.from({ length: 40 }, () => served.connect()))
  for (const wire of wires) {
    wire.ask('PUT', KEY, null, `Content-Length: ${MIB}`)
    wire.send('x'.repeat(MIB - 64 * KIB))
  }
  const isClosed = () => wires.some((wire) => wire.isClosed || wire.isEnded)
  await expectSoon(isClosed).toBe(true)
})

test('a value larger than the memory limit, with no other client', async () => {
  served.store.itemSizeMax = 16 * MIB
  const body = 'x'.repeat(12 * MIB)
  expect((await served.ask('PUT', KEY, { body })).status).toBe(204)
  expect((await served.ask('GET', KEY)).body.length).toBe(body.length)
})

const heldBytes = () => {
  gc()
  return process.memoryUsage().heapUsed
}

/** How much more is held once the server takes nothing more of what these send. */
async function heldFor(wireCount: number, text: string): Promise<number> {
  served.store.isHeld = true
  const wires = await Promise.all(Array.from({ length: wireCount }, () => served.connect()))
  const bytes = Buffer.from(text)
  const before = heldBytes()
  for (const wire of wires) wire.send(bytes)
  let last = 0
  for (let held = before; held - last > MIB; held = heldBytes()) {
    last = held
    await new Promise((resolve) => setTimeout(resolve, 1_000))
  }
  return last - before
}

test.each([
  ['of a value', `PUT ${KEY}`, 200_000, 4],
  ['that is never read', `POST ${KEY}?incr=1`, 15_000, 20],
])('a body %s that arrives one byte at a time uses no extra memory', async (_, ...sent) => {
  const [line, byteCount, wireCount] = sent
  const head = `${line} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n`
  const held = await heldFor(wireCount, head + '1\r\nx\r\n'.repeat(byteCount))
  expect(held).toBeLessThan(8 * MIB)
})

test('few requests with thousands of headers wait on a connection', async () => {
  const request = `GET ${KEY} HTTP/1.1\r\nHost: localhost\r\n${'a:\r\n'.repeat(1_900)}\r\n`
  expect(await heldFor(20, request.repeat(40))).toBeLessThan(16 * MIB)
})
