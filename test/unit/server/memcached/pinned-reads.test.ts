/** Reads and writes that overlap on one connection, and the deadlines of requests that wait. */
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Loan } from '../../../../src/protocol/buffer-pool.ts'
import type { WriteOutcome } from '../../../../src/server/peers/peer-outcomes.ts'
import { ConnectionHarness } from '../../../support/server/memcached/client.ts'
import { Crowd, KIB, MIB, setOf } from '../../../support/server/memcached/crowd.ts'

const NO: WriteOutcome = { kind: 'notStored', why: 'no' }
const LOST: WriteOutcome = { kind: 'unknown', why: 'lost' }
const NOT_READ = 'SERVER_ERROR the read could not be executed before a later write'
const set = (value: string) => `set k 0 0 1\r\n${value}\r\n`
const hit = (value: string) => `VALUE k 0 1\r\n${value}\r\nEND\r\n`

function overlapping(client = new ConnectionHarness()) {
  const { store } = client
  store.mayOverlap = true
  store.apply(set('0'))
  return { client, store }
}

test('reads that arrive with writes need no barrier', () => {
  const { client, store } = overlapping()
  client.receive(`get k\r\n${set('1')}mg k v\r\n${set('2')}get k\r\n`)
  expect([store.writes.length, store.barriers.length]).toEqual([2, 0])
  store.apply(set('x')) // another client's
  store.finishWrite()
  store.finishWrite()
  expect(client.replies()).toBe(`${hit('x')}STORED\r\nVA 1\r\n1\r\nSTORED\r\n${hit('2')}`)
})

test('a write that was submitted before a read arrived does not confirm it', () => {
  const { client, store } = overlapping()
  client.receive(set('1'))
  client.receive('get k\r\n')
  store.finishWrite()
  expect(client.replies()).toBe('STORED\r\n')
  store.apply(set('x')) // acknowledged elsewhere before the read arrived
  store.confirm()
  expect(client.replies()).toBe(hit('x'))
})

test('a confirmed read waits for the write before it, and is confirmed again if that is not applied here', () => {
  const { client, store } = overlapping()
  client.receive(set('1'))
  client.receive('get k\r\n')
  store.confirm()
  store.finishWrite({ kind: 'applied', reply: 'STORED', index: 2 })
  expect(client.replies()).toBe('STORED\r\n')
  store.apply(set('1'))
  store.confirm()
  expect(client.replies()).toBe(hit('1'))
})

test('if a write is refused, the read is executed before the next one, or confirmed by itself', () => {
  const { client, store } = overlapping()
  client.receive(`get k\r\n${set('1')}${set('2')}get k\r\n${set('3')}`)
  store.finishWrite(NO)
  store.finishWrite()
  store.finishWrite(NO)
  const refused = 'SERVER_ERROR not stored: no\r\n'
  expect(client.settle()).toBe(`${hit('0')}${refused}STORED\r\n${hit('2')}${refused}`)
})

test.each([LOST, { kind: 'applied', reply: 'STORED', index: 2 } as const])(
  'a read fails if the write behind it ends unseen: %j',
  (outcome) => {
    const { client, store } = overlapping()
    client.receive(`get k\r\n${set('1')}${set('2')}`)
    store.apply(set('1')) // as if by a snapshot
    store.finishWrite(outcome)
    expect(client.settle()).toMatch(new RegExp(`^${NOT_READ}.*fell behind.*\r\n.*\r\nSTORED\r\n$`))
  },
)

test.each(['gat 100 k', 'mg k T100', 'get-local k'])('a write waits for %s', (read) => {
  const { client, store } = overlapping()
  client.receive(`get j\r\n${read}\r\n${set('1')}`)
  expect(store.writes).toHaveLength(0)
  expect(client.settle()).toMatch(/STORED\r\n$/)
})

describe('consecutive gets are one batch, but each has its own reply', () => {
  const GETS = 'get k\r\nget missing\r\nget k\r\n'

  test.each(['', set('1')])('if they succeed, before %j', (after) => {
    const { client, store } = overlapping()
    const replies = client.say(GETS + after)
    expect(replies).toBe(`${hit('0')}END\r\n${hit('0')}${after && 'STORED\r\n'}`)
    expect(store.stats.requestCount).toBe(after ? 4 : 3)
  })

  test('if their barrier fails', () => {
    const { client, store } = overlapping()
    client.receive(GETS)
    store.confirm('no')
    expect(client.replies()).toBe('SERVER_ERROR no\r\n'.repeat(3))
  })

  test('if the replies are sent in parts', () => {
    const { client, store } = overlapping()
    const big = setOf('big', 200 * KIB)
    store.apply(big)
    const value = `VALUE big 0 ${200 * KIB}\r\n${big.slice(big.indexOf('\n') + 1)}END\r\n`
    const replies = client.say(`get big\r\nget missing\r\n`.repeat(4))
    expect(replies === `${value}END\r\n`.repeat(4)).toBe(true)
  })

  test('if some values have outgrown the memory', () => {
    const crowd = new Crowd(4 * MIB)
    const { client, store } = overlapping(crowd.add(false))
    client.receive(`${'get big\r\n'.repeat(5)}get k\r\n${set('1')}`)
    store.apply(setOf('big', 900 * KIB))
    crowd.settle()
    const end = `END\r\n(${NOT_READ}.*outgrew.*\r\n)+${hit('0')}STORED\r\n$`
    expect(client.replies().slice(-1_000)).toMatch(new RegExp(end))
  })
})

describe('an mg of a stale item', () => {
  test('wins the right to refresh it, although a write follows', () => {
    const { client } = overlapping()
    expect(client.say(`md k I\r\nmg k\r\n${set('1')}`)).toBe('HD\r\nHD X W\r\nSTORED\r\n')
  })

  test('fails if it was already pinned, and no later one is pinned', () => {
    const { client, store } = overlapping()
    client.receive(`mg k\r\n${set('1')}`)
    store.apply('delete k stale\r\n')
    expect(client.settle()).toMatch(new RegExp(`^${NOT_READ}.*stale.*\r\nSTORED\r\n$`))
    client.receive(`mg k\r\n${set('2')}`)
    expect(store.writes).toHaveLength(0)
  })
})

describe('the memory for pinned reads', () => {
  test.each([
    ['an item', setOf('big', 500 * KIB), ''],
    ['a write in flight', '', setOf('big', 500 * KIB)],
  ])('is reserved for the size of %s, or the write waits', (_, before, inFlight) => {
    const { client, store } = overlapping()
    if (before) store.apply(before)
    client.receive(`${inFlight}${'get big\r\n'.repeat(20)}${set('1')}`)
    expect(store.writes).toHaveLength(inFlight ? 1 : 0)
    expect(client.settle().match(/VALUE big/g)).toHaveLength(20)
    expect(client.connection.budget.pinnedBytes).toBe(0)
  })

  test('bounds the replies if a value has grown since', () => {
    const crowd = new Crowd(4 * MIB)
    const { client, store } = overlapping(crowd.add(false))
    client.receive(`${'get k\r\n'.repeat(100)}${set('1')}`)
    store.apply(setOf('k', 100 * KIB))
    crowd.settle()
    expect(client.bufferedBytes).toBeLessThan(2 * MIB)
    const replies = client.replies()
    expect(replies).toMatch(new RegExp(`END\r\n(${NOT_READ}.*outgrew.*\r\n)+STORED\r\n$`))
    expect(replies.match(/VALUE k 0 102400|SERVER_ERROR/g)).toHaveLength(100)
  })

  test('bounds the reply to a single get of many keys', () => {
    const crowd = new Crowd(4 * MIB)
    const { client, store } = overlapping(crowd.add(false))
    client.receive(`get${' k'.repeat(100)}\r\n${set('1')}`)
    store.apply(setOf('k', 60 * KIB))
    crowd.settle()
    expect(client.bufferedBytes).toBeLessThan(2 * MIB)
    expect(client.replies()).toMatch(new RegExp(`^${NOT_READ}.*outgrew.*\r\nSTORED\r\n$`))
  })
})

test('an idle connection holds no pooled buffers after input that was received ahead', () => {
  const [take, release] = [vi.spyOn(Loan, 'take'), vi.spyOn(Loan.prototype, 'release')]
  onTestFinished(() => void vi.restoreAllMocks())
  const client = new ConnectionHarness()
  client.receive(`get k\r\n${set('1')}`)
  const sets = setOf('big', 20 * KIB).repeat(10)
  for (let at = 0; at < sets.length; at += 16 * KIB) client.receive(sets.slice(at, at + 16 * KIB))
  expect(client.settle()).toBe(`END\r\n${'STORED\r\n'.repeat(11)}`)
  expect(release).toHaveBeenCalledTimes(take.mock.calls.length)
})

describe('behind a request that has timed out', () => {
  const DEAD = 'set dead 0 0 1\r\nx\r\n'
  const REFUSED = 'SERVER_ERROR not stored: no leader is known, waited 2000 ms\r\n'

  /** A get that arrived at 0 s has failed at 2 s. The requests arrived at 1 s. */
  function waiting(requests: string) {
    const { client, store } = overlapping()
    store.unavailable.add('dead')
    client.receive('get dead\r\n')
    client.receive(DEAD)
    client.pass(1, 0)
    expect(client.isPaused).toBe(false)
    client.receive(requests)
    client.pass(1, 0)
    store.confirm('timed out')
    expect(client.replies()).toBe(`SERVER_ERROR timed out\r\n${REFUSED}`)
    return { client, store }
  }

  test('only requests for an unavailable shard fail, a timeout after their arrival', () => {
    const { client, store } = waiting(`get dead\r\nget dead\r\n${DEAD}${set('1')}get k\r\n`)
    client.end()
    client.pass(1, 0)
    const notRead = 'SERVER_ERROR no leader confirmed the read within 2000 ms\r\n'
    expect(client.settle()).toBe(`${notRead}${notRead}${REFUSED}STORED\r\n${hit('1')}`)
    expect([store.timeoutCount, client.isEnded]).toEqual([4, true])
  })

  test('input that stayed in the socket counts from when reading was paused', () => {
    const { client, store } = overlapping()
    store.unavailable.add('dead')
    const input = `get dead\r\n${setOf('dead', 500 * KIB)}`.repeat(4)
    let at = 0
    const send = () => {
      for (; at < input.length && !client.isPaused; at += 64 * KIB) {
        client.receive(input.slice(at, at + 64 * KIB))
      }
    }
    client.receive('get-local dead\r\ngat 0 dead\r\n')
    send()
    expect(client.isPaused).toBe(true)
    client.pass(2, 0)
    while (store.barriers.length > 0) store.confirm('timed out')
    const replies = client.replies()
    send()
    expect((replies + client.replies()).match(/SERVER_ERROR/g)).toHaveLength(9)
    expect([store.barriers.length, store.writes.length]).toEqual([0, 0])
  })

  test('a request is executed if its shard returns in time', () => {
    const { client, store } = waiting(DEAD)
    store.unavailable.clear()
    client.pass(1, 0)
    expect(client.settle()).toBe('STORED\r\n')
  })

  test('input is received ahead only up to a limit', () => {
    const { client } = overlapping()
    client.receive('get k\r\n')
    client.receive(set('1'))
    let bytes = 0
    for (; !client.isPaused && bytes < MIB; bytes += 4 * KIB) client.receive('mn\r\n'.repeat(KIB))
    expect(bytes).toBeLessThanOrEqual(256 * KIB)
    expect(client.settle()).toBe(`${hit('0')}STORED\r\n${'MN\r\n'.repeat(bytes / 4)}`)
  })
})
