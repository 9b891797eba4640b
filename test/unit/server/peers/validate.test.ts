/** A faulty follower in a simulated cluster sends messages that no correct member would. */
import { describe, expect, test } from 'vitest'
import { encodeFrame } from '../../../../src/protocol/cluster/frames.ts'
import { PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { RecordWriter } from '../../../../src/server/log/record.ts'
import type { PeerMessage } from '../../../../src/server/peers/peer-messages.ts'
import { MessageValidator, TERMS_AHEAD } from '../../../../src/server/peers/validate.ts'
import type { ServerProcess } from '../../../simulation/harness/clusters/processes.ts'
import { SmallCluster } from '../../../simulation/harness/clusters/small-cluster.ts'
import { Host } from '../../../simulation/harness/environment/host.ts'

const SET = 'set k 0 0 1\r\nv\r\n'
const termOf = ({ replica }: ServerProcess) => replica?.raft.term ?? 0
const droppedBy = ({ server }: ServerProcess) => server?.reports.transport.status.dropped

async function start() {
  const cluster = new SmallCluster()
  await cluster.settle()
  await cluster.ask(SET)
  const leader = cluster.leader as ServerProcess
  const [broken, other] = cluster.servers.filter((each) => each !== leader) as [
    ServerProcess,
    ServerProcess,
  ]
  broken.retire()
  const { network } = new Host(cluster.world, cluster.network, 'broken').boot()
  const socket = await network.bindDatagrams({ host: 'broken', port: 6001 }, () => {})
  const textOf = (to: ServerProcess, fields: object) =>
    JSON.stringify({ cluster: to.group, group: 0, from: broken.id, to: to.id, ...fields })
  const datagram = (to: ServerProcess, fields: object) => {
    socket.send(Buffer.from(textOf(to, fields)), { host: to.host.name, port: 6001 })
    return cluster.pass(50)
  }
  let streamCount = 0
  const open = (to: ServerProcess, from = broken.id) => {
    const state = { isClosed: false }
    const onClose = () => void Object.assign(state, { isClosed: true })
    const stream = network.connect(
      { host: to.host.name, port: 6001 },
      { onData: () => {}, onEnd: () => {}, onClose },
    )
    const hello = { type: 'hello', from, protocol: PROTOCOL, sip: 'broken', sport: 6001, life: 'x' }
    stream.writeAll(encodeFrame(textOf(to, { ...hello, stream: ++streamCount })))
    return Object.assign(state, { stream })
  }
  /** @returns whether its stream was closed. */
  const frame = async (to: ServerProcess, fields: object, ...payload: Buffer[]) => {
    const opened = open(to)
    opened.stream.writeAll(encodeFrame(textOf(to, fields), payload))
    await cluster.pass(100)
    return opened.isClosed
  }
  return { cluster, leader, other, datagram, frame, open }
}

test('a term that would exhaust the term counter is dropped', async () => {
  const { cluster, leader, datagram } = await start()
  const term = termOf(leader)
  await datagram(leader, { type: 'heartbeatResp', term: Number.MAX_SAFE_INTEGER, round: 1 })
  expect([termOf(leader), droppedBy(leader)]).toEqual([term, { senseless: 1 }])
  expect(await cluster.ask(SET, leader)).toBe('STORED\r\n')
})

test('a server that is behind by more than the allowed number of terms recovers', async () => {
  const { cluster, leader, other, datagram } = await start()
  other.kill(1_000)
  for (let jump = 0; jump < 3; jump++) {
    await datagram(leader, { type: 'heartbeatResp', term: termOf(leader) + TERMS_AHEAD, round: 1 })
  }
  await cluster.pass(15_000)
  expect(await cluster.ask(SET, other)).toBe('STORED\r\n')
  expect(termOf(other)).toBeGreaterThan(3 * TERMS_AHEAD)
})

test('only the leader can tell a server that it was removed', async () => {
  const { cluster, leader, other, frame } = await start()
  const before = [leader, other].map(({ id, host }) => [id, host.epoch])
  for (const to of [leader, other]) {
    await frame(to, { type: 'leave', term: termOf(to) - 1 })
    await frame(to, { type: 'leave', term: termOf(to) })
    await frame(to, { type: 'release', step: 'done' })
    expect(droppedBy(to)).toEqual({ foreign: 3 })
  }
  await cluster.pass(3_000)
  expect([leader, other].map(({ id, host }) => [id, host.epoch])).toEqual(before)
})

test('an invalid message closes its stream and has no effect', async () => {
  const { cluster, leader, other, frame } = await start()
  const term = termOf(leader)
  const writer = new RecordWriter(leader.group ?? '')
  const { record } = writer.createEntry({ term: term + 1, index: 1 }, 1, { kind: 'time' })
  const append = { type: 'append', term: term + 1, prev: { term: 0, index: 0 }, commitIndex: 0 }
  expect(await frame(leader, { type: 'appendResp', term, matchIndex: 1 })).toBe(false)
  expect(await frame(leader, { type: 'appendResp', term, matchIndex: 1e9 })).toBe(true)
  expect(await frame(leader, { type: 'confirmResp', term, round: 1e9 })).toBe(true)
  expect(await frame(other, { type: 'timeoutNow', term })).toBe(true)
  expect(await frame(other, { type: 'leave', from: leader.id, term })).toBe(true)
  expect(await frame(other, append, record)).toBe(true)
  expect([leader, other].map(droppedBy)).toEqual([{ senseless: 2 }, { senseless: 3 }])
  expect([await cluster.ask(SET, other), termOf(other)]).toEqual(['STORED\r\n', term])
})

test('an endless series of new IDs uses a bounded number of streams', async () => {
  const { cluster, leader, other, open } = await start()
  const streams = []
  for (let at = 0; at < 1_000; at++) {
    streams.push(open(leader, `id${at}`))
    await cluster.pass(1)
  }
  expect(await cluster.ask(SET, other)).toBe('STORED\r\n')
  expect(streams.filter(({ isClosed }) => !isClosed).length).toBeLessThan(600)
})

const ROUTE = { from: 'a', to: 'b' }
const inTerm5 = (role: string, leaderId: string | null) => ({ term: 5, role, leaderId }) as never

test('a partitioned leader is removed by a later leader', () => {
  const leave = { type: 'leave', ...ROUTE, term: 6 } as const
  expect(new MessageValidator().refusalOf(leave, inTerm5('leader', 'b'))).toBeNull()
})

test('the last chunk of a snapshot may have the term in which its sender was deposed', () => {
  const piece = { id: 'x', size: 1, offset: 0, piece: Buffer.alloc(1) }
  const snap = { type: 'snap', ...ROUTE, term: 5, ...piece } as const
  expect(new MessageValidator().refusalOf(snap, inTerm5('follower', 'c'))).toBeNull()
})

describe('the messages of leases', () => {
  const head = { ...ROUTE, term: 5, holder: 77 }
  const whyRefused = (message: PeerMessage, role: string, leaderId: string | null) => {
    const raft = { term: 5, role, leaderId, log: { lastIndex: 41 } } as never
    return new MessageValidator().refusalOf(message, raft)?.why ?? null
  }
  const receipts = [
    { type: 'receipt', ...head, index: 41 },
    { type: 'lease', ...head, index: 41, id: 9 },
  ] as const
  const fromLeader = [
    { type: 'leaseResp', ...head, id: 9, floorIndex: 50, ms: 200 },
    { type: 'leaseRecall', ...head },
  ] as const
  const leaseReturn = { type: 'leaseReturn', ...head } as const

  test.each(receipts)('$type cannot name an entry that the leader lacks', (message) => {
    expect(whyRefused(message, 'leader', 'b')).toBeNull()
    expect(whyRefused({ ...message, index: 42 }, 'leader', 'b')).toContain('entry 42 of 41')
  })

  test.each(receipts)('a late $type may name an entry that was truncated since', (message) => {
    const late = { ...message, term: 4, index: 42 }
    expect(whyRefused(late, 'leader', 'b')).toBeNull()
    expect(whyRefused(late, 'follower', 'c')).toBeNull()
  })

  test.each(fromLeader)('$type cannot come from a second leader of the term', (message) => {
    expect(whyRefused(message, 'follower', 'a')).toBeNull()
    expect(whyRefused(message, 'follower', null)).toBeNull()
    expect(whyRefused({ ...message, term: 4 }, 'follower', 'c')).toBeNull()
    expect(whyRefused(message, 'follower', 'c')).toContain('a second leader in term 5')
    expect(whyRefused(message, 'leader', 'b')).toContain('a second leader in term 5')
  })

  test('a lease may be returned to a leader that has stepped down', () => {
    expect(whyRefused(leaseReturn, 'leader', 'b')).toBeNull()
    expect(whyRefused(leaseReturn, 'follower', null)).toBeNull()
  })

  test.each([...receipts, ...fromLeader, leaseReturn])(
    '$type cannot exhaust the terms',
    (message) => {
      const term = Number.MAX_SAFE_INTEGER
      expect(whyRefused({ ...message, term }, 'follower', 'a')).toContain(`term ${term} after 5`)
    },
  )
})
