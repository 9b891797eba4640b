/** A key may leave for another shard after its read was confirmed, and before that is made. It is no miss then. */
import { expect, test } from 'vitest'
import { Client } from '../../../support/server/memcached/client.ts'

const LONG = 'v'.repeat(200_000)

test.each([
  ['get b\r\n', 1],
  ['gets b\r\n', 1],
  ['mg b v\r\n', 1],
  ['get a b\r\n', 2],
  ['gat 0 a b\r\n', 2],
])('%j asks for it again', (request, valueCount) => {
  const client = new Client()
  const { store } = client
  for (const key of ['a', 'b']) store.apply(`set ${key} 0 0 ${LONG.length}\r\n${LONG}\r\n`)
  store.leaves('b', 4)
  expect(client.say(request).split(LONG).length - 1).toBe(valueCount)
})
