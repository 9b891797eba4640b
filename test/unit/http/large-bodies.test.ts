/** Bodies that wait for their turn, on real sockets. No timer ends a turn or a wait. */
import { afterEach, expect, test } from 'vitest'
import type { FrontOptions } from '../../../src/http/front.ts'
import { cheapHash, usersOf } from '../../support/auth/users.ts'
import { ask, expectSoon, MIB, Served, type Wire } from '../../support/http/served.ts'
import { ManualTimers } from '../../support/io/manual-timers.ts'
import { io } from '../../support/processes.ts'

const KEY = '/v1/keys/k'
const VALUE = '0123456789'.repeat(50_000)
const LENGTH = `Content-Length: ${VALUE.length}`
const basic = (user: string) => `Basic ${btoa(`${user}:secret`)}`
const headers = { Authorization: basic('plain') }

let served: Served
let timers: ManualTimers

afterEach(async () => {
  const ticks = setInterval(() => timers.fire(), 10)
  await served.stop().finally(() => clearInterval(ticks))
})

/** Starts a server whose turns all belong to unanswered writes. @returns a further connection. */
async function connectToBusy(options: Partial<FrontOptions> = {}): Promise<Wire> {
  timers = new ManualTimers()
  const after = timers.after.bind(timers)
  served = await Served.start({ timers: { ...io.timers, after }, ...options })
  served.store.isHeld = true
  for (let at = 0; at < 4; at++) {
    const wire = await served.connect()
    wire.ask('PUT', `${KEY}${at}`, 'x'.repeat(MIB), `Authorization: ${headers.Authorization}`)
  }
  await expectSoon(() => served.store.writes.length).toBe(4)
  return served.connect()
}

async function expectWaiting(count: number): Promise<void> {
  // Enough turns of the event loop to read a body that does not wait.
  for (let at = 0; at < 20; at++) await ask(served.port, 'OPTIONS', KEY)
  await expectSoon(() => timers.waitingCount + served.store.writes.length).toBe(4 + count)
  expect(served.store.writes.length).toBe(4)
}

async function expectStored(): Promise<void> {
  const { body } = await served.ask('GET', KEY, { headers })
  expect([body.length, body === VALUE]).toEqual([VALUE.length, true])
}

test.each<[string, (wire: Wire) => void]>([
  ['has a length', (wire) => wire.ask('PUT', KEY, VALUE)],
  [
    'is chunked',
    (wire) => {
      wire.ask('PUT', KEY, null, 'Transfer-Encoding: chunked')
      wire.send(`${VALUE.length.toString(16)}\r\n${VALUE}\r\n0\r\n\r\n`)
    },
  ],
  [
    'ends the input',
    (wire) => {
      wire.ask('PUT', KEY, VALUE)
      wire.end()
    },
  ],
])('a body that %s waits, and is stored whole', async (_, send) => {
  const wire = await connectToBusy()
  send(wire)
  await expectWaiting(1)
  served.store.release()
  await wire.hearStatuses(204)
  await expectStored()
})

test('a body also waits after its password has been hashed', async () => {
  const users = usersOf('users 2', 'plain write * secret', `hashed write * ${cheapHash('secret')}`)
  const wire = await connectToBusy({ login: { users, audit: { denied() {}, refusedLogin() {} } } })
  wire.ask('PUT', KEY, VALUE, `Authorization: ${basic('hashed')}`)
  await expectWaiting(1)
  served.store.release()
  await wire.hearStatuses(204)
  await expectStored()
})

test('pipelined requests stay behind a waiting body', async () => {
  const wire = await connectToBusy()
  wire.ask('PUT', KEY, VALUE)
  wire.ask('GET', KEY)
  wire.ask('PUT', KEY, VALUE)
  await expectWaiting(1)
  served.store.release()
  await wire.hearStatuses(204, 200, 204)
  expect(wire.text.includes(VALUE)).toBe(true)
  await expectStored()
})

test('100 Continue is sent when the turn begins', async () => {
  const wire = await connectToBusy()
  wire.ask('PUT', KEY, null, LENGTH, 'Expect: 100-continue')
  await expectWaiting(1)
  expect(wire.text).toBe('')
  served.store.release()
  await wire.hearStatuses(100)
  wire.send(VALUE)
  await wire.hearStatuses(100, 204)
  await expectStored()
})

test.each([1, VALUE.length - 1])(
  'a client that leaves after %i bytes, while it waits, stores nothing and keeps no turn',
  async (bytes) => {
    const wire = await connectToBusy()
    wire.ask('PUT', KEY, null, LENGTH)
    wire.send(VALUE.slice(0, bytes))
    await expectWaiting(1)
    wire.destroy()
    served.store.release()
    await expectSoon(() => timers.waitingCount).toBe(0)
    expect((await served.ask('GET', KEY)).status).toBe(404)
  },
)
