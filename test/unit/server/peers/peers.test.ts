/** The life cycle of streams between two servers, on a simulated network. */

import { expect, test } from 'vitest'
import { PeerTransport } from '../../../../src/auth/peer-transport.ts'
import type { Stream } from '../../../../src/io/io.ts'
import type { Logger } from '../../../../src/io/logger.ts'
import {
  OLDEST_PEER_PROTOCOL,
  PROTOCOL,
  UPGRADE_ADVICE,
} from '../../../../src/protocol/cluster/versions.ts'
import { RecordReader } from '../../../../src/server/log/record.ts'
import { Duplicates } from '../../../../src/server/peers/duplicates.ts'
import type { HistoryChecks } from '../../../../src/server/peers/history-checks.ts'
import { PeerCodec } from '../../../../src/server/peers/peer-codec.ts'
import type { PeerMessage } from '../../../../src/server/peers/peer-messages.ts'
import { Peers } from '../../../../src/server/peers/peers.ts'
import { Host } from '../../../simulation/harness/environment/host.ts'
import { SimNetwork } from '../../../simulation/harness/environment/network.ts'
import { World } from '../../../simulation/harness/environment/world.ts'

const PORT = 6001
const NO_HISTORIES = {
  reportFor: () => undefined,
  receive: () => {},
  differs: () => false,
} as unknown as HistoryChecks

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
        histories: NO_HISTORIES,
        onMessage: (message) => void received.push(`${id} ${message.type}`),
        refusalOf: () => null,
        onBalancer: () => {},
        onNotice: (notice) => void received.push(`${id} ${notice.type}`),
        onOutgoingLost: (peer) => void lost.push(`${id} ${peer}`),
        onReceiving: (peer) => void receiving.push(`${id} ${peer}`),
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
    const hello = {
      type: 'hello',
      from: 'x',
      to: 'b',
      protocol: PROTOCOL,
      sip: 'x',
      sport: 1,
    } as const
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

const ENVELOPE = { from: 'a', to: 'b', term: 1 }
const WITH_ENTRIES: PeerMessage[] = [
  { type: 'append', ...ENVELOPE, prev: { term: 0, index: 0 }, commitIndex: 0, entries: [] },
  { type: 'snap', ...ENVELOPE, id: 'x', size: 1, offset: 0, piece: Buffer.alloc(1) },
]

test.each(WITH_ENTRIES)('$type waits for the hello of its receiver', async (message) => {
  const { a, run, take } = await start(PROTOCOL, OLDEST_PEER_PROTOCOL)
  expect(a.send(message)).toBe(false)
  await run(100)
  expect(a.send(message)).toBe(true)
  await run(100)
  expect(take()).toEqual([`b ${message.type}`])
})

test('a peer that is too old is sent nothing, is not heard, and is reported', async () => {
  const { a, b, run, take, warnings } = await start(PROTOCOL, OLDEST_PEER_PROTOCOL - 1)
  for (const message of WITH_ENTRIES) a.send(message)
  await run(100)
  for (const message of [...WITH_ENTRIES, ack, beat('a', 'b')]) expect(a.send(message)).toBe(false)
  b.send(beat('b', 'a'))
  b.send({ ...ack, from: 'b', to: 'a' })
  await run(100)
  expect(take()).toEqual([])
  const advice = expect.stringContaining(UPGRADE_ADVICE)
  expect(warnings).toEqual([advice])
  expect(a.conditions).toEqual([{ code: 'versionTooOld', text: advice }])
})

test('a server that knows no peers can reply to one that contacts it', async () => {
  const { a, b, run, take } = await start()
  b.setAddresses(new Map())
  expect(b.send(beat('b', 'a'))).toBe(false)
  a.send(beat('a', 'b'))
  await run(50)
  expect(b.send(beat('b', 'a'))).toBe(true)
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
  expect(b.send({ ...ack, from: 'b', to: 'a' })).toBe(true)
})

test('a server is answered at once, although it refused a stream a moment ago', async () => {
  const { world, a, b } = await startIntroduced()
  b.setAddresses(addressOf('a'))
  b.send({ ...ack, from: 'b', to: 'a' })
  await world.runUntil(10)
  a.join('c', 0)
  a.send(ack)
  await world.runUntil(20)
  expect(b.send({ ...ack, from: 'b', to: 'a' })).toBe(true)
})
