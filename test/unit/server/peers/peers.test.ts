/** The life cycle of streams between two servers, on a simulated network. */

import { expect, test } from 'vitest'
import { PeerTransport } from '../../../../src/auth/peer-transport.ts'
import type { Stream } from '../../../../src/io/io.ts'
import type { Logger } from '../../../../src/io/logger.ts'
import { PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { RecordReader } from '../../../../src/server/log/record.ts'
import { Duplicates } from '../../../../src/server/peers/duplicates.ts'
import { PeerCodec } from '../../../../src/server/peers/peer-codec.ts'
import type { PeerMessage } from '../../../../src/server/peers/peer-messages.ts'
import { Peers } from '../../../../src/server/peers/peers.ts'
import { Host } from '../../../simulation/harness/environment/host.ts'
import { SimNetwork } from '../../../simulation/harness/environment/network.ts'
import { World } from '../../../simulation/harness/environment/world.ts'

const PORT = 6001

const addressOf = (id: string) => new Map([[id, { host: id, port: PORT }]])

/** Two servers that have not started, and know neither their cluster nor each other. */
function create(...protocols: number[]) {
  const world = new World(1)
  const network = new SimNetwork(world)
  const received: string[] = []
  const closed: string[] = []
  const lost: string[] = []
  const receiving: string[] = []
  const warnings: string[] = []
  const peers = ['a', 'b'].map((id, at) => {
    const host = new Host(world, network, id)
    const bind = { host: id, port: PORT }
    const io = host.boot()
    const logger: Logger = {
      info: () => {},
      warn: (_, text) => void warnings.push(text),
      error: () => {},
    }
    return new Peers(
      { io, logger, transport: new PeerTransport(io, logger) },
      bind,
      { id, sip: id, sport: PORT, protocol: protocols[at] ?? PROTOCOL },
      new Duplicates(600),
      {
        onMessage: (message) => void received.push(`${id} ${message.type}`),
        refusalOf: () => null,
        onBalancer: () => {},
        onNotice: (notice) => void received.push(`${id} ${notice.type}`),
        onOutgoingLost: (peer) => void lost.push(`${id} ${peer}`),
        onReceiving: (peer) => void receiving.push(`${id} ${peer}`),
        onOutgoingNeverOpened: () => {},
        onIncomingClosed: (peer) => void closed.push(`${id} ${peer}`),
        config: () => null,
        onLinkFailure: () => {},
      },
    )
  })
  const [a, b] = peers
  if (!a || !b) throw new Error('two expected')
  return {
    world,
    network,
    a,
    b,
    closed,
    lost,
    receiving,
    warnings,
    run: (ms: number) => world.runUntil(world.nowMs + ms),
    take: () => received.splice(0),
  }
}

async function start(...protocols: number[]) {
  const pair = create(...protocols)
  pair.a.setAddresses(addressOf('b'))
  pair.b.setAddresses(addressOf('a'))
  for (const one of [pair.a, pair.b]) {
    one.join('c', 0)
    await one.start()
  }
  return pair
}

const ack: PeerMessage = { type: 'appendResp', from: 'a', to: 'b', term: 1, matchIndex: 1 }
const beat = (from: string, to: string): PeerMessage => {
  return { type: 'heartbeatResp', from, to, term: 1, round: 0 }
}

test('a stalled stream is replaced when its peer responds again', async () => {
  const { network, a, b, run, take, closed } = await start()
  b.send(beat('b', 'a'))
  a.send(ack)
  await run(100)
  expect(take()).toEqual(['a heartbeatResp', 'b appendResp'])

  // The link was cut, and TCP has not noticed yet that it is whole again.
  for (const stream of network.streams) stream.isStalled = true
  await run(2_000)
  a.send(ack)
  await run(500)
  expect(take()).toEqual([])
  b.send(beat('b', 'a'))
  await run(100)
  a.send(ack)
  await run(100)
  expect(take()).toEqual(['a heartbeatResp', 'b appendResp'])
  expect(closed).toEqual([])
})

test('a server whose peer has replaced its stream is told that answers may be lost', async () => {
  const { a, b, run, lost } = await start()
  a.send(ack)
  b.send(beat('b', 'a'))
  await run(2_000)
  a.send(ack)
  await run(100)
  expect(lost).toEqual([])
  b.send(beat('b', 'a'))
  await run(100)
  expect(lost.sort()).toEqual(['a b', 'b a'])
})

test('progress is reported while a slow message arrives, but not for short ones', async () => {
  const { network, a, run, take, receiving } = await start()
  a.send(ack)
  await run(100)
  take()
  network.thinTo.set('b', 100)
  const route = { from: 'a', to: 'b', term: 1 } as const
  const large = Buffer.alloc(50_000)
  a.send({ type: 'snap', ...route, id: 'x', size: 50_000, offset: 0, piece: large })
  await run(490)
  expect(take()).toEqual([])
  expect(receiving).toEqual(Array(4).fill('b a'))
  await run(50)
  expect(take()).toEqual(['b snap'])
  receiving.length = 0
  for (let nth = 0; nth < 1_000; nth++) a.send(ack)
  await run(2_000)
  expect(take()).toHaveLength(1_000)
  expect(receiving).toEqual([])
})

test('a peer that was only quiet keeps its stream', async () => {
  const { network, a, b, run } = await start()
  b.send(beat('b', 'a'))
  a.send(ack)
  await run(100)
  const before = [...network.streams]
  await run(5_000)
  b.send(beat('b', 'a'))
  await run(100)
  expect([...network.streams]).toEqual(before)
})

test('a stream whose hello arrives after that of a newer stream is rejected', async () => {
  const { world, network, b, run, take, closed } = await start()
  const codec = new PeerCodec('c', 0, new RecordReader('c'))
  const io = new Host(world, network, 'x').boot()
  const open = (stream: number): Stream => {
    const one = io.network.connect(
      { host: 'b', port: PORT },
      { onData: () => {}, onEnd: () => {}, onClose: () => {} },
    )
    const hello = { type: 'hello', from: 'x', to: 'b', protocol: 6, sip: 'x', sport: 1 } as const
    one.writeAll(codec.encodeFrame({ ...hello, life: 'one', stream }))
    one.writeAll(codec.encodeFrame({ ...ack, from: 'x', term: stream }))
    return one
  }
  expect(b).toBeDefined()
  open(2)
  await run(50)
  expect(take()).toEqual(['b appendResp'])
  open(1)
  await run(50)
  expect(take()).toEqual([])
  expect(closed).toEqual([])
  open(3)
  await run(50)
  expect(take()).toEqual(['b appendResp'])
  expect(closed).toEqual([])
})

const pull = { type: 'pull', gift: 1, after: null } as const

test.each([
  [6, PROTOCOL],
  [PROTOCOL, 6],
])(
  'neither peer sends messages that the older one does not support: %d and %d',
  async (...protocols) => {
    const { a, b, run, take } = await start(...protocols)
    a.send(ack)
    b.send({ ...ack, from: 'b', to: 'a' })
    await run(100)
    expect(take().sort()).toEqual(['a appendResp', 'b appendResp'])
    expect(a.send({ ...pull, from: 'a', to: 'b' })).toBe(null)
    expect(b.send({ ...pull, from: 'b', to: 'a' })).toBe(null)
  },
)

test('a message of a later version is sent once the peer has announced support', async () => {
  const { a, b, run, take } = await start(PROTOCOL, 10)
  expect(a.send({ ...pull, from: 'a', to: 'b' })).toBe(null)
  b.send({ ...ack, from: 'b', to: 'a' })
  await run(100)
  expect(a.send({ ...pull, from: 'a', to: 'b' })).toBeGreaterThan(0)
  await run(100)
  expect(take()).toEqual(['a appendResp', 'b pull'])
})

test.each([2, 3, 4, 5, 7, 8, 9])(
  'a peer of protocol %d is refused, with a warning',
  async (protocol) => {
    const { a, run, take, warnings } = await start(protocol)
    a.send(ack)
    await run(100)
    a.send(beat('a', 'b'))
    await run(100)
    expect(take()).toEqual([])
    expect(warnings).toEqual([
      expect.stringContaining(`server a speaks unsupported peer protocol ${protocol}; upgrade it`),
    ])
  },
)

test('a server that knows no peers can reply to one that contacts it', async () => {
  const { a, b, run, take } = await start()
  b.setAddresses(new Map())
  expect(b.send(beat('b', 'a'))).toBe(null)
  a.send(beat('a', 'b'))
  await run(50)
  expect(b.send(beat('b', 'a'))).toBe(0)
  await run(50)
  expect(take()).toEqual(['b heartbeatResp', 'a heartbeatResp'])
})

test('data queued in a stream counts as unsent, even after the stream is replaced', async () => {
  const { network, a, b, run } = await start()
  expect(a.isDrained).toBe(true)
  b.send(beat('b', 'a'))
  a.send(ack)
  expect(a.isDrained).toBe(false)
  await run(100)
  expect(a.isDrained).toBe(true)

  for (const stream of network.streams) stream.isStalled = true
  await run(2_000)
  a.send(ack)
  await run(500)
  expect(a.isDrained).toBe(false)
  b.send(beat('b', 'a'))
  while (!a.isDrained) await run(0.1)
  const own = [...network.streams].filter(({ host }) => host.name === 'a')
  expect(own.map(({ bufferedBytes }) => bufferedBytes)).toEqual([0, 0])
})

test.each([
  ['a machine that is gone does not keep what was sent to it for ever', false],
  ['a slow but responsive peer keeps its stream', true],
])('%s', async (_, isHeard) => {
  const { network, a, b, run } = await start()
  b.send(beat('b', 'a'))
  a.send(ack)
  await run(100)
  for (const stream of network.streams) stream.isStalled = true
  a.send(ack)
  await run(500)
  expect(a.isDrained).toBe(false)
  for (let ms = 0; ms < 5_000; ms += 100) {
    if (isHeard) b.send(beat('b', 'a'))
    await run(100)
  }
  expect(a.isDrained).toBe(!isHeard)
})

/** Server a is about to join another shard, and announces its address before its peers report it. */
async function startIntroduced() {
  const { world, a, b } = create()
  for (const one of [a, b]) await one.start()
  b.join('c', 0)
  a.setAddresses(addressOf('b'))
  return { world, a, b }
}

// An answer that does not leave is asked for again when its client's time is over.

test('the stream to a server stays open when peers report the address that it announced', async () => {
  const { world, a, b } = await startIntroduced()
  a.join('c', 0)
  a.send(ack)
  await world.runUntil(10)
  b.setAddresses(addressOf('a'))
  await world.runUntil(20)
  expect(b.send({ ...ack, from: 'b', to: 'a' })).not.toBe(null)
})

test('a server is answered at once, although it refused a stream a moment ago', async () => {
  const { world, a, b } = await startIntroduced()
  b.setAddresses(addressOf('a'))
  b.send({ ...ack, from: 'b', to: 'a' })
  await world.runUntil(10)
  a.join('c', 0)
  a.send(ack)
  await world.runUntil(20)
  expect(b.send({ ...ack, from: 'b', to: 'a' })).not.toBe(null)
})
