/** The target's side of the relay, with a replica whose outcomes the test decides. */
import { beforeEach, describe, expect, test } from 'vitest'
import { MIB } from '../../../../src/protocol/bytes.ts'
import { encodeFrame } from '../../../../src/protocol/cluster/frames.ts'
import type { Reader } from '../../../../src/server/read/reads.ts'
import { RelayServer } from '../../../../src/server/relay/relay-server.ts'
import { ENDS, REPORT_MS } from '../../../../src/server/relay/relay-stream.ts'
import type { Waiter } from '../../../../src/server/requests/writes.ts'
import { ManualTimers, settle } from '../../../support/io/manual-timers.ts'
import { FarEnd, MEMBERS, STORED } from '../../../support/server/relay.ts'

class FakeReplica {
  readonly raft = { term: 1, role: 'leader', logTimeMs: 0, config: { members: MEMBERS } }
  readonly machine = { appliedIndex: 1 }
  readonly writes: Waiter[] = []
  onBarrier = (reader: Reader): void => reader.done(null)

  canReadNow(): boolean {
    return false
  }

  barrier(reader: Reader): void {
    this.onBarrier(reader)
  }

  write(_: Buffer, waiter: Waiter): void {
    this.writes.push(waiter)
  }
}

let time: ManualTimers
let replica: FakeReplica
let known: { replica: FakeReplica | null; cluster: string | null }
let server: RelayServer
let tunnel: FarEnd

beforeEach(() => {
  time = new ManualTimers()
  replica = new FakeReplica()
  known = { replica, cluster: 'c' }
  server = new RelayServer({
    io: { clock: time.clock, timers: time } as never,
    needsLogin: false,
    clusterId: () => known.cluster,
    replica: () => known.replica as never,
  })
  tunnel = open()
})

function open(): FarEnd {
  const end = new FarEnd(time)
  end.handler = server.accept(end.socket)
  return end
}

function report(isLoading = true): void {
  tunnel.send({ type: 'relaying', server: 'own', isLoading })
}

function passWithReports(ms: number): void {
  for (let leftMs = ms; leftMs > 0; leftMs -= REPORT_MS) {
    report()
    time.pass(REPORT_MS)
  }
}

function write(command: string): void {
  const requests = [{ id: 1, command: Buffer.from(command) }]
  tunnel.send({ type: 'forward', ...ENDS, term: 0, requests })
}

const isServing = () => tunnel.all('targetState').at(-1)?.isServing
const outcomes = () => tunnel.all('forwardResp').map(({ results }) => results[0]?.outcome)

describe('a member offers to serve', () => {
  test('only while its reads are confirmed', () => {
    expect(isServing()).toBe(true)
    replica.onBarrier = (reader) => reader.done('no leader')
    passWithReports(100)
    expect(isServing()).toBe(false)
  })

  test('for half a second while a confirmation is outstanding', () => {
    replica.onBarrier = () => {}
    passWithReports(500)
    expect(isServing()).toBe(true)
    passWithReports(100)
    expect(isServing()).toBe(false)
  })

  test('only while it receives from the tunnel, which may work in one direction', () => {
    time.pass(1_100)
    expect(isServing()).toBe(false)
    passWithReports(100)
    expect(isServing()).toBe(true)
  })

  test.each(['replica', 'cluster'] as const)('only while it has a %s', (what) => {
    replica.onBarrier = () => {}
    passWithReports(100)
    const { length } = tunnel.all('targetState')
    known[what] = null
    passWithReports(300)
    expect(tunnel.all('targetState')).toHaveLength(length)
  })
})

describe('a write', () => {
  test.each(['set k 0 0 1\r\nv\r\n', 'flush_range 0 9 1\r\n'])('%j is executed', (command) => {
    write(command)
    replica.writes[0]?.done(STORED)
    expect(outcomes()).toEqual([STORED])
  })

  test.each(['nonsense\r\n', 'set k 0 0 5\r\nv\r\n', 'flush_range x\r\n', 'sweep 1\r\n'])(
    '%j never reaches the log',
    (command) => {
      write(command)
      expect(replica.writes).toEqual([])
      expect(outcomes()).toEqual([{ kind: 'notStored', why: 'not a command' }])
    },
  )

  test('is refused without a replica', () => {
    known.replica = null
    write('delete k\r\n')
    expect(outcomes()).toMatchObject([{ kind: 'notStored' }])
  })
})

test('a read that is not confirmed gets the failure, under its own ID', () => {
  replica.onBarrier = (reader) => reader.done('no leader')
  tunnel.send({ type: 'reads', ...ENDS, id: 7, keys: ['k'] })
  expect(tunnel.all('readsResp')).toMatchObject([{ id: 7, failure: 'no leader', items: [] }])
})

describe('a tunnel', () => {
  test('is closed by a read without a replica, so that another member gets the read', () => {
    known.replica = null
    passWithReports(100)
    tunnel.send({ type: 'reads', ...ENDS, id: 1, keys: ['k'] })
    expect(tunnel.isDestroyed).toBe(true)
  })

  test.each([
    ['no frame', [Buffer.alloc(64, 0xff)]],
    ['an unknown line', encodeFrame('nonsense')],
    ['an incomplete report', encodeFrame('{"type":"relaying"}')],
  ])('is closed if it carries %s', (_, chunks) => {
    tunnel.handler?.onData(Buffer.concat(chunks))
    expect(tunnel.isDestroyed).toBe(true)
  })

  test('is closed after five silent seconds', () => {
    write('delete k\r\n')
    time.pass(5_000)
    expect(tunnel.isDestroyed).toBe(false)
    time.pass(100)
    expect(tunnel.isDestroyed).toBe(true)
  })

  test('is paused, but not closed, while too many of its writes are in flight', () => {
    for (let count = 0; count < 9; count++) write(`set k 0 0 1000000\r\n${'v'.repeat(1e6)}\r\n`)
    time.pass(10_000)
    expect([tunnel.isPaused, tunnel.isDestroyed]).toEqual([true, false])
    replica.writes[0]?.done(STORED)
    expect(tunnel.isPaused).toBe(false)
  })

  test('is paused while its responses are not read, and closed in the end', () => {
    tunnel.bufferedBytes = 8 * MIB
    time.pass(100)
    expect(tunnel.isPaused).toBe(true)
    time.pass(5_000)
    expect(tunnel.isDestroyed).toBe(true)
  })
})

describe('a stop', () => {
  test('withdraws the offer, refuses new tunnels, and waits for the open tunnels', async () => {
    let isDrained = false
    void server.drain().then(() => (isDrained = true))
    expect(tunnel.all('targetState').at(-1)).toMatchObject({ isServing: false, isStopping: true })
    expect(open().isDestroyed).toBe(true)
    await settle()
    expect([tunnel.isDestroyed, isDrained]).toEqual([false, false])
    tunnel.close()
    time.pass(5)
    await settle()
    expect(isDrained).toBe(true)
  })

  test('waits no longer than a second', async () => {
    let isDrained = false
    void server.drain().then(() => (isDrained = true))
    time.pass(1_000)
    await settle()
    expect(isDrained).toBe(true)
  })

  test('does not wait again after the port has closed', async () => {
    void server.drain()
    time.pass(1_000)
    await settle()
    let isDrained = false
    void server.drain().then(() => (isDrained = true))
    await settle()
    expect([tunnel.isDestroyed, isDrained]).toEqual([false, true])
  })

  test('closes the tunnels at once without a replica', () => {
    known.replica = null
    void server.drain()
    expect(tunnel.isDestroyed).toBe(true)
  })
})

test.each([
  ['says so', () => report(false)],
  ['closes its tunnel', () => tunnel.close()],
])('a member has just loaded once it %s', (_, finish) => {
  const facts = () => [server.isLoading('own'), server.hasJustLoaded('own')]
  passWithReports(200)
  expect(facts()).toEqual([true, false])
  finish()
  time.pass()
  expect(facts()).toEqual([false, true])
  time.pass(2_000)
  expect(facts()).toEqual([false, false])
})
