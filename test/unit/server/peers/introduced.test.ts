/** A server that has just joined another shard announces its address before its peers report it. */
import { expect, test } from 'vitest'
import { PeerTransport } from '../../../../src/auth/peer-transport.ts'
import { PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { Duplicates } from '../../../../src/server/peers/duplicates.ts'
import { Peers } from '../../../../src/server/peers/peers.ts'
import { Host } from '../../../simulation/harness/environment/host.ts'
import { SimNetwork } from '../../../simulation/harness/environment/network.ts'
import { World } from '../../../simulation/harness/environment/world.ts'

const PORT = 6001

const ack = { type: 'appendResp', term: 1, matchIndex: 1 } as const
const addressOf = (id: string) => new Map([[id, { host: id, port: PORT }]])

async function start() {
  const world = new World(1)
  const network = new SimNetwork(world)
  const nothing = () => {}
  const [a, b] = ['a', 'b'].map((id) => {
    const io = new Host(world, network, id).boot()
    const logger = { info: nothing, warn: nothing, error: nothing }
    const speaker = { id, sip: id, sport: PORT, protocol: PROTOCOL }
    return new Peers(
      { io, logger, transport: new PeerTransport(io, logger) },
      { host: id, port: PORT },
      speaker,
      new Duplicates(600),
      {
        refusalOf: () => null,
        onMessage: nothing,
        onBalancer: nothing,
        onNotice: nothing,
        onOutgoingLost: nothing,
        onOutgoingNeverOpened: nothing,
        onReceiving: nothing,
        onIncomingClosed: nothing,
        config: () => null,
        onLinkFailure: nothing,
      },
    )
  }) as [Peers, Peers]
  for (const each of [a, b]) await each.start()
  b.join('c', 0)
  a.setAddresses(addressOf('b'))
  return { world, a, b }
}

// An answer that does not leave is asked for again when its client's time is over.

test('the stream to a server stays open when peers report the address that it announced', async () => {
  const { world, a, b } = await start()
  a.join('c', 0)
  a.send({ ...ack, from: 'a', to: 'b' })
  await world.runUntil(10)
  b.setAddresses(addressOf('a'))
  await world.runUntil(20)
  expect(b.send({ ...ack, from: 'b', to: 'a' })).not.toBe(null)
})

test('a server is answered at once, although it refused a stream a moment ago', async () => {
  const { world, a, b } = await start()
  b.setAddresses(addressOf('a'))
  b.send({ ...ack, from: 'b', to: 'a' })
  await world.runUntil(10)
  a.join('c', 0)
  a.send({ ...ack, from: 'a', to: 'b' })
  await world.runUntil(20)
  expect(b.send({ ...ack, from: 'b', to: 'a' })).not.toBe(null)
})
