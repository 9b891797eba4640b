/** Key listings across all shards, among three servers whose messages the test delivers. */
import { beforeEach, expect, test } from 'vitest'
import type { Io } from '../../../../../src/io/io.ts'
import { rangeOf, shardOfHash, shardOfKey } from '../../../../../src/protocol/cluster/shard-map.ts'
import { StateMachine } from '../../../../../src/server/keystore/state-machine.ts'
import type { PeerMessage, ShardView } from '../../../../../src/server/peers/peer-messages.ts'
import { EMPTY_CONFIG } from '../../../../../src/server/raft/config.ts'
import type { Reader } from '../../../../../src/server/read/reads.ts'
import type { Replica } from '../../../../../src/server/replica/replica.ts'
import { type ListedPart, Lists } from '../../../../../src/server/shards/routing/lists.ts'
import { ManualTimers } from '../../../../support/io/manual-timers.ts'

const COUNT = 3
const TIMEOUT_MS = 2_000
const KEYS = Array.from({ length: 300 }, (_, at) => `key${at}\xff`)

let timers: ManualTimers
/** The servers that answer nothing. */
let silent: Set<string>
let sent: PeerMessage[]
let servers: Map<string, Lists>
/** What keeps the server of this shard from linearizable reads. */
let failures: Map<number, string>

function machineOf(index: number): StateMachine {
  const machine = new StateMachine()
  const config = { ...EMPTY_CONFIG, shard: { index, count: COUNT } }
  machine.restore({ index: 0, timeMs: 0, flushAtMs: 0, config })
  for (const key of KEYS) {
    if (shardOfKey(key, COUNT) !== index) continue
    const times = {
      expiresAtMs: key === KEYS[0] ? 50_000 + index * 1_000 : 0,
      casUnique: 2n ** 63n,
    }
    machine.restoreItem(key, { ...times, flags: 7, marks: 0, value: Buffer.from('hello') })
  }
  return machine
}

/** Server `s0` has shard 0, and so on; each other shard also has a member `t1`, `t2`. */
function createServer(index: number, machine = machineOf(index)): Lists {
  const replica = {
    machine,
    clocks: { logTimeAheadMs: index * 1_000 },
    canReadNow: () => false,
    barrier: (reader: Reader) => reader.done(failures.get(index) ?? null),
  } as unknown as Replica
  const clock = timers.clock
  const io = { clock, timers, random: { float: () => 0.5 } } as unknown as Io
  return new Lists({
    io,
    replica,
    self: `s${index}`,
    isHere: (shard) => shard === index,
    rangeFrom: (hash) => {
      const shard = shardOfHash(hash, COUNT)
      return { shard, last: rangeOf({ index: shard, count: COUNT })[1] }
    },
    requestTimeoutMs: TIMEOUT_MS,
    view: (shard) => viewOf(shard),
    send: (message) => sent.push(message) > 0,
    flush: deliver,
  })
}

function viewOf(shard: number): ShardView {
  const at = { cip: 'h', cport: 1, sip: 'h', sport: 1 }
  const members = [
    { id: `new${shard}`, ...at, voter: false },
    { id: `t${shard}`, ...at, voter: true },
    { id: `s${shard}`, ...at, voter: true },
  ]
  const known = { group: `c-${shard}`, term: 1, leader: `s${shard}`, configIndex: 1, members }
  return { ...known, state: null, stateIndex: 0, flush: 0 }
}

/** Hands over what was sent, as it comes out of JSON. */
function deliver(): void {
  for (const message of sent.splice(0)) {
    const copy = JSON.parse(JSON.stringify(message)) as PeerMessage
    const to = servers.get(copy.to)
    if (!to || silent.has(copy.to)) continue
    if (copy.type === 'list') to.answer(copy)
    if (copy.type === 'listResp') to.receive(copy)
  }
}

beforeEach(() => {
  timers = new ManualTimers()
  silent = new Set()
  sent = []
  failures = new Map()
  servers = new Map(Array.from({ length: COUNT }, (_, index) => [`s${index}`, createServer(index)]))
})

/** @returns all that it has been told by now. */
function ask(on: string, after: string | null, looksMax: number, isLocal = true) {
  const told: (ListedPart | string)[] = []
  servers.get(on)?.after({ after, looksMax, isLocal }, (result) => told.push(result))
  return told
}

function pass(ms: number): void {
  timers.advance(ms)
}

test.each([1, 7, 100, 150, 1_000])('%d at a time, each part from another server', (looksMax) => {
  const keys: string[] = []
  let after: string | null = null
  for (let turn = 0; ; turn++) {
    const [part] = ask(`s${turn % COUNT}`, after, looksMax)
    if (part === undefined || typeof part === 'string') throw new Error(part)
    expect(part.items.length).toBeLessThanOrEqual(looksMax)
    keys.push(...part.items.map(([key]) => key))
    after = part.last
    if (after === null) break
    expect(part.items.length).toBeGreaterThan(0)
  }
  expect(keys.sort()).toEqual([...KEYS].sort())
  expect(timers.waitingCount).toBe(0)
})

test('an item is described the same everywhere, in the time of the queried server', () => {
  const own = shardOfKey(KEYS[0] as string, COUNT)
  for (let at = 0; at < COUNT; at++) {
    const [part] = ask(`s${at}`, null, 1_000)
    const [, item] = (part as ListedPart).items.find(([key]) => key === KEYS[0]) ?? []
    // Log time is ahead by a second more in each shard.
    expect(item).toMatchObject({ flags: 7, expiresAtMs: 50_000 + at * 1_000, casUnique: 2n ** 63n })
    expect([item?.value.length, own]).toEqual([5, expect.any(Number)])
  }
})

test('unresponsive servers are skipped, and non-voters are not asked', () => {
  silent.add('s1')
  servers.set('t1', servers.get('s1') as Lists)
  const told = ask('s0', null, 1_000)
  expect(told).toEqual([])
  pass(500)
  expect((told[0] as ListedPart).items).toHaveLength(KEYS.length)
})

test('a shard that does not answer at all is named, once', () => {
  silent.add('s2')
  const told = ask('s0', null, 1_000)
  for (let at = 0; at < 10; at++) pass(500)
  expect(told).toEqual(['shard 2 did not answer within 2000 ms'])
  expect(timers.waitingCount).toBe(0)
})

test('a listing that must be current fails if that cannot be confirmed', () => {
  failures.set(1, 'no leader is known, waited 2000 ms')
  const told = ask('s0', null, 1_000, false)
  expect(told).toEqual([])
  for (let at = 0; at < 50; at++) pass(50)
  expect(told).toEqual(['shard 1: no leader is known, waited 2000 ms'])
  expect(ask('s0', null, 1_000, true)[0]).toMatchObject({ last: null })
})

test('a server that has just started, and applied nothing, does not list its shard as empty', () => {
  servers.set('t1', createServer(1))
  servers.set('s1', createServer(1, new StateMachine()))
  const told = ask('s0', null, 1_000)
  pass(50)
  expect((told[0] as ListedPart).items).toHaveLength(KEYS.length)
})

test('a stopping server leaves no request waiting', () => {
  silent.add('s1')
  const told = ask('s0', null, 1_000)
  servers.get('s0')?.stop()
  expect(told).toEqual(['this server is stopping'])
  expect(timers.waitingCount).toBe(0)
})
