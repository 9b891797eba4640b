/** Backpressure in a load balancer: clients that ask much and read little, and their neighbours. */
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Address, Io, Stream, StreamHandler } from '../../../src/io/io.ts'
import { Balancer } from '../../../src/lb/lb.ts'
import { SERVERS_MAX } from '../../../src/protocol/cluster/balancer.ts'
import { ManualTimers, settle } from '../../support/io/manual-timers.ts'
import { MemoryDisk } from '../../support/io/memory-disk.ts'
import { registration } from '../../support/lb/reports.ts'

const ADDRESS = { host: 'lb', port: 1 }
const CONNECTIONS_MAX = 2_000
const CHUNK_BYTES = 64 * 1024
const KIB = 1024
/** From so much on `write` says that much is waiting, and `onDrain` is called later. */
const DRAIN_BYTES = 16 * KIB

let timers: ManualTimers
/** How much is to run in the next turn of the event loop. */
let soonCount: number
let balancer: Balancer
let accept: (stream: Stream) => void
let hear: (bytes: Buffer, from: Address) => void
/** Who has got an answer, in this order. */
let answered: FakeClientStream[]
/** How many datagrams the servers got. */
let datagramCount: number

beforeEach(async () => {
  timers = new ManualTimers()
  soonCount = 0
  answered = []
  datagramCount = 0
  const io: Io = {
    clock: timers.clock,
    random: { float: () => 0, hex: () => 'f00d' },
    timers: {
      after: (delayMs, fn) => timers.after(delayMs, fn),
      soon(fn) {
        soonCount++
        timers.soon(() => {
          soonCount--
          fn()
        })
      },
    },
    disk: new MemoryDisk(),
    network: {
      bindDatagrams: async (_, onDatagram) => {
        hear = onDatagram
        return { send: () => void datagramCount++, close: async () => {} }
      },
      listen: async (_, onStream) => {
        accept = onStream
        return { close: async () => {} }
      },
      listenAtFile: () => Promise.reject() as never,
      connect: () => Promise.reject() as never,
    },
    process: null as never,
  }
  const logger = { info() {}, warn() {}, error() {} } as never
  balancer = await Balancer.start({
    io,
    logger,
    client: ADDRESS,
    server: ADDRESS,
    directory: '/lb',
    connectionsMax: CONNECTIONS_MAX,
    onFailure: () => {},
  })
})

afterEach(() => balancer.stop())

class FakeClientStream implements Stream {
  readonly remote = ADDRESS
  bufferedBytes = 0
  text = ''
  isPaused = false
  isClosed = false
  isEnded = false
  /** Whether it takes every answer at once. */
  readonly #isQuick: boolean
  #handler: StreamHandler | null = null
  #unread = ''

  constructor(isQuick: boolean) {
    this.#isQuick = isQuick
    accept(this)
  }

  get answerCount(): number {
    return this.text.split('\r\nend\r\n').length - 1
  }

  /** Its bytes arrive in pieces, for as long as it is read from. */
  ask(lines: string): this {
    this.#unread += lines
    while (this.#unread !== '' && !this.isPaused && !this.isClosed) {
      const chunk = this.#unread.slice(0, CHUNK_BYTES)
      this.#unread = this.#unread.slice(CHUNK_BYTES)
      this.#handler?.onData(Buffer.from(chunk))
    }
    return this
  }

  /** It sends nothing more. */
  finish(): void {
    this.#handler?.onEnd()
  }

  take(bytes = this.bufferedBytes): void {
    const wasFull = this.bufferedBytes >= DRAIN_BYTES
    this.bufferedBytes -= Math.min(bytes, this.bufferedBytes)
    if (wasFull && this.bufferedBytes === 0) this.#handler?.onDrain?.()
  }

  handle(handler: StreamHandler): void {
    this.#handler = handler
  }

  write(chunk: Uint8Array | string): boolean {
    this.text += chunk
    if (!this.#isQuick) this.bufferedBytes += chunk.length
    for (let at = `${chunk}`.split('\r\nend\r\n').length; at > 1; at--) answered.push(this)
    return this.bufferedBytes < DRAIN_BYTES
  }

  writeAll(): boolean {
    throw new Error('not expected')
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
    queueMicrotask(() => this.ask(''))
  }

  end(): void {
    this.isEnded = true
  }

  destroy(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.bufferedBytes = 0
    queueMicrotask(() => this.#handler?.onClose(null))
  }
}

/** One turn of the event loop. */
async function turn(): Promise<void> {
  timers.advance(0)
  await settle()
}

/** As many turns as the load balancer wants. */
async function turns(): Promise<void> {
  do await turn()
  while (soonCount > 0)
}

async function pass(seconds: number, eachSecond = () => {}): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    timers.advance(1_000)
    eachSecond()
    await turns()
  }
}

/** A server registers. With many of them the answer to `status` is long. */
function register(id: string): void {
  hear(registration(id, null), { host: id, port: 1 })
}

test('a client that does not read gets no more replies until it does, and then all of them', async () => {
  const client = new FakeClientStream(false).ask('get-servers\n'.repeat(5_000))
  await turns()
  expect(client.isPaused).toBe(true)
  expect(client.bufferedBytes).toBeGreaterThan(32 * KIB)
  expect(client.bufferedBytes).toBeLessThan(80 * KIB)
  while (client.bufferedBytes > 0) {
    client.take()
    await turns()
  }
  expect(client.answerCount).toBe(5_000)
})

test('lines may be split anywhere, and the last needs no newline', async () => {
  const client = new FakeClientStream(true)
  for (const piece of ['sta', 'tus\r', '\nget-servers\n\nget-', 'servers']) {
    client.ask(piece)
    await turns()
  }
  expect(client.answerCount).toBe(3)
  client.finish()
  await turns()
  const [status = '', ...rest] = client.text.split('\r\nend\r\n')
  expect(JSON.parse(status)).toMatchObject({ cluster: null, members: [] })
  const noServer = 'SERVER_ERROR no leader: no server has registered'
  const unknown = 'ERROR unknown command, use get-servers or status'
  expect(rest).toEqual([noServer, unknown, noServer, ''])
  expect(client.isEnded).toBe(true)
})

test('an unterminated line gets an error, and its rest is read before the connection closes', async () => {
  const client = new FakeClientStream(true).ask('x'.repeat(1_025))
  await turns()
  client.ask(`${'x'.repeat(200_000)}\nstatus\n`)
  await turns()
  expect(client.text).toMatch(/^CLIENT_ERROR line too long: .*\r\nend\r\n$/)
  expect(client.isPaused).toBe(false)
  await pass(6)
  expect(client.isClosed).toBe(true)
})

test('a busy client is answered a few lines at a time, interleaved with others', async () => {
  const greedy = Array.from({ length: 10 }, () =>
    new FakeClientStream(true).ask('status\n'.repeat(1_000)),
  )
  const modest = new FakeClientStream(true).ask('get-servers\n')
  await turns()
  expect(answered.indexOf(modest)).toBeLessThan(10 * 20)
  for (const client of greedy) expect(client.answerCount).toBe(1_000)
})

test('under any client load, server reports are handled every few hundred lines', async () => {
  for (let count = 0; count < 200; count++) new FakeClientStream(true).ask('status\n'.repeat(8_000))
  await turn()
  expect(answered.length).toBeGreaterThan(0)
  expect(answered.length).toBeLessThan(500)
  register('s1')
  expect(datagramCount).toBe(1)
})

test('unread replies are bounded in total, and clients that read are still served', async () => {
  for (let count = 0; count < SERVERS_MAX; count++) register(`server-${count}`)
  const greedy = Array.from({ length: CONNECTIONS_MAX - 2 }, () =>
    new FakeClientStream(false).ask('status\n'.repeat(20)),
  )
  const heldBytes = () => greedy.reduce((sum, { bufferedBytes }) => sum + bufferedBytes, 0)
  await turns()
  expect(heldBytes()).toBeGreaterThan(32 * KIB * KIB)
  expect(heldBytes()).toBeLessThan(100 * KIB * KIB)
  const modest = new FakeClientStream(true).ask('status\n'.repeat(20))
  const slow = new FakeClientStream(false).ask('status\n'.repeat(20))
  await turns()
  expect(modest.answerCount).toBe(20)
  expect(slow.answerCount).toBeGreaterThan(0)
  // Once others have taken theirs, or are gone, it is answered as before.
  for (const client of greedy) client.destroy()
  await pass(1)
  expect(slow.bufferedBytes).toBeGreaterThan(64 * KIB)
})

test('a client that reads nothing for a minute is closed, but a slow reader is not', async () => {
  const stuck = new FakeClientStream(false).ask('get-servers\n'.repeat(8_000))
  const slow = new FakeClientStream(false).ask('get-servers\n'.repeat(8_000))
  const idle = new FakeClientStream(true).ask('get-servers\n')
  await pass(58, () => slow.take(100))
  expect([stuck.isClosed, slow.isClosed, idle.isClosed]).toEqual([false, false, false])
  await pass(4, () => slow.take(100))
  expect([stuck.isClosed, slow.isClosed, idle.isClosed]).toEqual([true, false, true])
  await pass(60, () => slow.take(100))
  expect(slow.isClosed).toBe(false)
})

test('a connection over the limit gets the reason, and closing one frees a slot', async () => {
  const clients = Array.from({ length: CONNECTIONS_MAX }, () => new FakeClientStream(true))
  const refused = Array.from({ length: 100 }, () => new FakeClientStream(true).ask('status\n'))
  await turns()
  expect(refused.filter(({ isClosed }) => !isClosed).length).toBeLessThan(50)
  for (const { text } of refused) expect(text).toBe('ERROR Too many open connections\r\nend\r\n')
  await pass(6)
  expect(refused.filter(({ isClosed }) => !isClosed)).toEqual([])
  clients[0]?.destroy()
  await turns()
  const next = new FakeClientStream(true).ask('status\n')
  await turns()
  expect(next.text).toMatch(/^\{/)
})

test('no timer retains a closed connection', async () => {
  timers.advance(0)
  const before = timers.waitingCount
  const client = new FakeClientStream(true)
  client.finish()
  timers.advance(0)
  expect(timers.waitingCount).toBe(before + 1)
  client.destroy()
  await settle()
  timers.advance(0)
  expect(timers.waitingCount).toBe(before)
})
