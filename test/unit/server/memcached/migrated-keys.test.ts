/** A key may migrate between the confirmation and the execution of its read. That is not a miss. */
import { expect, test } from 'vitest'
import { ConnectionHarness } from '../../../support/server/memcached/client.ts'

const LONG = 'v'.repeat(200_000)

test.each([
  ['get b\r\n', 1],
  ['gets b\r\n', 1],
  ['mg b v\r\n', 1],
  ['get a b\r\n', 2],
  ['gat 0 a b\r\n', 2],
])('%j reads the key again', (request, valueCount) => {
  const client = new ConnectionHarness()
  const { store } = client
  for (const key of ['a', 'b']) store.apply(`set ${key} 0 0 ${LONG.length}\r\n${LONG}\r\n`)
  store.leaves('b', 4)
  expect(client.say(request).split(LONG).length - 1).toBe(valueCount)
})

test('a read that waits for reply memory keeps the failure of its barrier', () => {
  const client = new ConnectionHarness()
  const { store } = client
  const long = 'v'.repeat(300_000)
  store.apply(`set remote 0 0 ${long.length}\r\n${long}\r\n`)
  store.apply('set own 0 0 5\r\nstale\r\n')
  store.leaves('remote', 1)
  store.barrier = (reader) => {
    const view = {
      itemsFor: (key: string) => (key === 'remote' ? store.machine : null),
      failureOf: (key: string) => (key === 'own' ? 'no leader' : null),
    }
    store.barriers.push(() => reader.done(null, view))
  }
  expect(client.say('get remote\r\nget own\r\n').split(long)[1]).toBe(
    '\r\nEND\r\nSERVER_ERROR no leader\r\n',
  )
})
