/** The sockets of a server that has not started. */
import net from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import type { Stream } from '../../../../src/io/io.ts'
import { createNodeIo } from '../../../../src/io/node-js.ts'
import { HeldSockets } from '../../../../src/server/memcached/held-sockets.ts'
import { freePorts } from '../../../support/ports.ts'

const REFUSAL = 'SERVER_ERROR cannot start: /données is locked\r\n'

function greet(stream: Stream): void {
  stream.handle({ onData: () => {}, onEnd: () => {}, onClose: () => {} })
  stream.write('served')
  stream.end()
}

test.each([
  ['go to the server once it listens', false, 'served'],
  ['are withheld from a server whose start has failed', true, REFUSAL],
])('sockets that refuse clients %s', async (_, isWithheld, expected) => {
  const { network, timers } = createNodeIo()
  const address = { host: '127.0.0.1', port: await freePorts(1) }
  const reply = async () => Buffer.concat(await net.connect(address).toArray()).toString()
  const sockets = new HeldSockets(network, timers, [address])
  await sockets.refuse('/données is locked')
  expect(await reply()).toBe(REFUSAL)

  if (isWithheld) sockets.withhold()
  const listener = await sockets.network.listen(address, greet, true)
  onTestFinished(() => listener.close())
  expect(await reply()).toBe(expected)
})
