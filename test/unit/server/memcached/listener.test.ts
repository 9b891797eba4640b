/** Allocation of connection slots. */

import { expect, test } from 'vitest'
import type { Io, Stream, StreamHandler } from '../../../../src/io/io.ts'
import { Clients } from '../../../../src/server/memcached/listener.ts'
import { usersOf } from '../../../support/auth/users.ts'
import { ManualTimers } from '../../../support/io/manual-timers.ts'
import { ReplicaStore } from '../../../support/server/memcached/client.ts'

const LOGIN = 'set auth 0 0 4\r\nme x\r\n'
const REFUSED = 'ERROR Too many open connections\r\n'

/** A server with that many places, in a time that passes as a test says. */
async function serverWith(connectionsMax: number, users: ReadonlyMap<string, string> | null) {
  const timers = new ManualTimers()
  let nowMs = 0
  let accept = (_: Stream) => {}
  const io = {
    timers,
    clock: { monotonicMs: () => nowMs, passedMs: () => nowMs, wallMs: () => nowMs },
    network: {
      listen: async (_: unknown, onStream: (stream: Stream) => void) => {
        accept = onStream
        return { close: async () => {} }
      },
    },
  } as unknown as Io
  const address = { host: 'server', port: 1 }
  const store = Object.assign(new ReplicaStore(), {
    users: users && usersOf(...[...users].map((login) => login.join(':'))),
  })
  const clients = new Clients(
    { io, addresses: [address], connectionsMax, idleTimeoutMs: 0 },
    store.services,
  )
  await clients.listen()
  return {
    store,
    clients,
    timers,
    /** Lets time pass as if the process were computing. */
    work(ms: number) {
      nowMs += ms
    },
    pass(seconds: number) {
      for (; seconds > 0; seconds--) {
        nowMs += 1_000
        timers.advance(1_000)
      }
    },
    connect() {
      let handler: StreamHandler | null = null
      const client = {
        text: '',
        isOpen: true,
        isPaused: false,
        say(text: string) {
          client.text = ''
          handler?.onData(Buffer.from(text))
          timers.advance(0)
          return client.text
        },
        close() {
          handler?.onEnd()
          timers.advance(0)
          handler?.onClose(null)
        },
      }
      const write = (chunk: Uint8Array | string) => {
        client.text += Buffer.from(chunk as string).toString()
        return true
      }
      accept({
        remote: { host: 'client', port: 1 },
        handle: (given) => {
          handler = given
        },
        write,
        writeAll: (chunks) => write(Buffer.concat(chunks)),
        bufferedBytes: 0,
        pause: () => {
          client.isPaused = true
        },
        resume: () => {
          client.isPaused = false
        },
        end: () => {},
        destroy: () => {
          if (client.isOpen) timers.soon(() => handler?.onClose(null))
          client.isOpen = false
        },
      })
      return client
    },
  }
}

const USERS = new Map([['me', 'x']])

test('when all slots are in use, the oldest unauthenticated connection is evicted', async () => {
  const server = await serverWith(3, USERS)
  const user = server.connect()
  expect(user.say(LOGIN)).toBe('STORED\r\n')
  const strangers = [server.connect(), server.connect(), server.connect(), server.connect()]
  expect(strangers.map(({ isOpen }) => isOpen)).toEqual([false, false, true, true])
  const others = [server.connect(), server.connect()]
  expect(others.map((other) => other.say(LOGIN))).toEqual(['STORED\r\n', 'STORED\r\n'])
  expect(strangers.some(({ isOpen }) => isOpen)).toBe(false)
  // Now all have logged in.
  expect(server.connect().text).toBe(REFUSED)
  server.pass(60)
  for (const each of [user, ...others]) expect(each.say('version\r\n')).toMatch(/^VERSION/)
  expect(server.store.stats.counts.rejected_connections).toBe(5)
})

test('a client has only seconds to log in, whatever else is configured', async () => {
  const server = await serverWith(3, USERS)
  const [silent, busy, slow] = [server.connect(), server.connect(), server.connect()]
  server.pass(9)
  busy.say('version\r\n')
  expect(slow.say(LOGIN)).toBe('STORED\r\n')
  expect([silent, busy, slow].map(({ isOpen }) => isOpen)).toEqual([true, true, true])
  server.pass(2)
  expect([silent, busy, slow].map(({ isOpen }) => isOpen)).toEqual([false, false, true])
  expect(server.store.stats.counts.idle_kicks).toBe(2)
})

test('without authentication, existing connections are never evicted', async () => {
  const server = await serverWith(2, null)
  const first = [server.connect(), server.connect()]
  server.pass(60)
  expect(server.connect().text).toBe(REFUSED)
  expect(first.map(({ isOpen }) => isOpen)).toEqual([true, true])
})

test('every connection of a burst beyond the limit gets the error, and few stay open', async () => {
  const server = await serverWith(1, null)
  server.connect()
  const refused = Array.from({ length: 100 }, () => server.connect())
  expect(refused.filter(({ text }) => text !== REFUSED)).toEqual([])
  expect(refused.filter(({ isOpen }) => isOpen).length).toBeLessThan(50)
})

test('a shutdown accepts the whole backlog although another client keeps the server busy', async () => {
  const server = await serverWith(100, null)
  const busy = server.connect()
  const accepted = []
  let isClosed = false
  void server.clients.close().then(() => {
    isClosed = true
  })
  // Node accepts one connection in each turn of its loop.
  while (!isClosed) {
    if (accepted.length < 30) accepted.push(server.connect())
    server.work(busy.isPaused ? 1 : 200)
    server.timers.advance(0)
    await new Promise(setImmediate)
  }
  expect(accepted).toHaveLength(30)
  expect([busy, ...accepted].filter(({ isPaused }) => isPaused)).toEqual([])
})

test.each([
  ['has quit', 2, 'quit\r\n'],
  ['was refused', 1, ''],
  ['got no tunnel', 2, 'relay other:1\r\n'],
])('no timer retains a closed connection that %s', async (_, connectionsMax, request) => {
  const { connect, timers } = await serverWith(connectionsMax, null)
  connect()
  timers.advance(0)
  const before = timers.waitingCount
  const client = connect()
  client.say(request)
  expect(timers.waitingCount).toBe(before + 1)
  client.close()
  expect(timers.waitingCount).toBe(before)
})
