/** The messages and limits of watches, on connections to a store that the test steps. */
import { describe, expect, test, vi } from 'vitest'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import type { ItemStore } from '../../../../src/server/keystore/item-store.ts'
import { Shared } from '../../../../src/server/memcached/shared.ts'
import { WATCH_LIMITS, Watches } from '../../../../src/server/watch/watches.ts'
import { ManualTimers } from '../../../support/io/manual-timers.ts'
import { ConnectionHarness, ReplicaStore } from '../../../support/server/memcached/client.ts'

const ALL = '0-4294967295'

function setUp(limits: Partial<typeof WATCH_LIMITS> = {}, memoryBytes?: number) {
  const store = new ReplicaStore()
  const timers = new ManualTimers()
  const replica = {
    allItems: store.machine,
    isLoadingSnapshot: false,
    clocks: { logTimeAheadMs: 0 },
    barrier: store.barrier.bind(store),
  }
  const io = { timers, clock: timers.clock }
  const shared = new Shared(io, memoryBytes)
  store.watches = new Watches({
    io,
    replica: () => replica,
    limits: { ...WATCH_LIMITS, ...limits },
  })
  const client = new ConnectionHarness(store, shared)
  const heartbeats = { count: 0 }
  /** Sends a line, lets time pass, and returns the messages other than `ALIVE`, which it counts. */
  const exchange = (line = '', ms = 0, isConfirmed = true): string[] => {
    if (line !== '') client.receive(`${line}\r\n`)
    timers.advance(ms)
    let text = ''
    for (let turn = 0; turn < 20; turn++) {
      timers.advance(0)
      text += isConfirmed ? client.settle() : client.replies()
    }
    heartbeats.count += text.split('ALIVE').length - 1
    return text.split('\r\n').filter((each) => each !== '' && each !== 'ALIVE')
  }
  const set = (key: string, value = 'v', exptime = 0) =>
    store.apply(`set ${key} 0 ${exptime} ${value.length}\r\n${value}\r\n`)
  return { store, replica, client, shared, heartbeats, exchange, set }
}

test('nothing is sent before the read barrier, and an unconfirmed server ends its watches', () => {
  const { store, exchange, set } = setUp()
  set('a%')
  expect(exchange('follow 7 key=a%25', 0, false)).toEqual([])
  const range = `${hashOf('a%')}-${hashOf('a%')}`
  expect(exchange()).toEqual([`RESET 7 ${range}`, 'VALUE a%25 0 1 1', 'v', 'PUT 7 0', 'SYNCED 7'])
  expect(exchange('', 2_000, false)).toEqual([])
  expect(exchange('', 1_000, false)).toEqual([expect.stringMatching(/^SERVER_ERROR watches ended/)])
  expect([store.watches.count, store.machine.items.observer]).toEqual([0, null])
})

test('malformed requests are rejected', () => {
  const { exchange } = setUp()
  const targets = ['', 'k', 'key=', `key=${'k'.repeat(251)}`, 'key=k 5-4', 'key=k 0-4294967296']
  for (const line of [...targets.map((each) => `follow 1 ${each}`), 'unfollow', 'follow-ack 1 x']) {
    expect(exchange(line)).toEqual(['CLIENT_ERROR bad command line format'])
  }
  exchange('follow 1 key=k')
  expect(exchange('follow 1 prefix=k')).toEqual([expect.stringMatching(/^FAILED 1 invalid/)])
})

test('a snapshot is followed by a scan, and not read while it loads', () => {
  const { store, replica, exchange, set } = setUp()
  set('k1')
  exchange('follow 1 prefix=k')
  replica.isLoadingSnapshot = true
  store.machine.items.clear()
  expect(exchange()).toEqual([])
  set('k2')
  replica.isLoadingSnapshot = false
  const scan = [`RESET 1 ${ALL}`, 'VALUE k2 0 1 2', 'v', 'PUT 1 0', 'SYNCED 1']
  expect(exchange('', 250)).toEqual(scan)
})

test('a client that does not acknowledge gets no more, and then a scan if too much changed', () => {
  const { exchange, set } = setUp({ changedKeys: 2 })
  exchange('follow 1 prefix=k')
  set('k', 'v'.repeat(300_000))
  expect(exchange()).toHaveLength(3)
  for (const key of ['k', 'k1', 'k2']) set(key)
  expect(exchange()).toEqual([])
  const lines = exchange('follow-ack 1 300065')
  expect([lines[0], lines.length, lines.at(-1)]).toEqual([`RESET 1 ${ALL}`, 11, 'SYNCED 1'])
})

test('a client that does not read gets a bounded amount, and the rest once it reads', () => {
  const { client, exchange, set } = setUp()
  const ids = Array.from({ length: 12 }, (_, at) => at)
  for (const id of ids) exchange(`follow ${id} key=k`)
  client.isReading = false
  set('k', 'v'.repeat(200_000))
  const sentCount = exchange().length / 3
  expect(client.bufferedBytes).toBeLessThan(1_300_000)
  client.drain()
  expect(sentCount + exchange().length / 3).toBe(ids.length)
})

test('a watch that waits for memory is not reported as current', () => {
  const { shared, heartbeats, exchange, set } = setUp({}, 2_000_000)
  exchange('follow 1 key=k')
  exchange('', 1_000)
  shared.replies.add(1_000_000)
  set('k', 'v'.repeat(100_000))
  const { count } = heartbeats
  expect([exchange(), exchange('', 1_000), heartbeats.count]).toEqual([[], [], count])
  shared.replies.add(-1_000_000)
  expect([exchange('', 1_000).length, heartbeats.count]).toEqual([3, count + 1])
})

test('a watch of keys alone sends no values, and tracks no expiry times', () => {
  const { exchange, set } = setUp({ expiringKeys: 0 })
  set('k', 'v'.repeat(300_000), 60)
  const scan = [`RESET 1 ${ALL}`, 'VALUE k 0 0 0', 'PUT 1 0', 'SYNCED 1']
  expect([exchange('follow 1 keys=k'), exchange('', 250)]).toEqual([scan, []])
  expect(exchange('follow 2 prefix=k')).toContain('VALUE k 0 300000 1')
})

test('the numbers of watches and of expiring keys are limited', () => {
  const { exchange, set } = setUp({ subscriptions: 2, prefixSubscriptions: 1, expiringKeys: 1 })
  const busy = (id: number) => [expect.stringMatching(`^FAILED ${id} busy`)]
  exchange('follow 1 prefix=k')
  expect(exchange('follow 2 prefix=k')).toEqual(busy(2))
  exchange('follow 3 key=a')
  expect(exchange('follow 4 key=b')).toEqual(busy(4))
  exchange('unfollow 3')
  expect(exchange('follow 4 key=b').at(-1)).toBe('SYNCED 4')
  for (const key of ['k1', 'k2']) set(key, 'v', 60)
  exchange()
  expect(exchange('', 250)).toEqual(busy(1))
})

describe.each([
  ['the cache', (items: ItemStore) => void items.flush()],
  ['a volatile cache, or all items', (items: ItemStore) => items.flushAll()],
])('a flush of %s', (kind, flush) => {
  function withCache() {
    const run = setUp()
    run.store.machine.items.setEviction({ evict: ['all'], keep: ['app:session'] })
    return { ...run, flush: () => flush(run.store.machine.items) }
  }

  test('reaches only the watches of the keys that it removes, and sends no value', () => {
    const { exchange, set, flush } = withCache()
    set('app:page')
    if (kind === 'the cache') set('app:session')
    const targets = ['key=app:page', 'prefix=app:', 'key=app:session', 'prefix=app:s', 'prefix=x']
    for (const [id, target] of targets.entries()) exchange(`follow ${id} ${target}`)
    flush()
    expect(exchange().sort()).toEqual(['DELETE 0 app:page', 'DELETE 1 app:page'])
  })

  test('that removes many watched keys causes one scan', () => {
    const { exchange, set, flush } = withCache()
    for (let id = 0; id < 100; id++) exchange(`follow ${id} prefix=page`)
    for (let at = 0; at < 200; at++) set(`page${at}`)
    exchange()
    flush()
    const verbs = exchange().map((line) => line.split(' ')[0])
    expect(verbs).toEqual([...Array(100).fill('RESET'), ...Array(100).fill('SYNCED')])
    set('page')
    exchange()
    flush()
    expect(exchange()[0]).toBe('DELETE 0 page')
  })
})

test('many watches send in steps', () => {
  const { store, exchange, set } = setUp()
  set('k')
  exchange(Array.from({ length: 3_000 }, (_, id) => `follow ${id} key=k`).join('\r\n'))
  const { machine } = store
  const look = machine.look.bind(machine)
  const looksByTurn: number[] = []
  const reclaim = vi.spyOn(machine.items, 'reclaim')
  machine.look = (key) => {
    const turn = reclaim.mock.calls.length
    looksByTurn[turn] = (looksByTurn[turn] ?? 0) + 1
    return look(key)
  }
  store.apply('flush_all 0\r\n')
  expect(exchange()).toHaveLength(3_000)
  expect(looksByTurn.filter(Boolean)).toEqual([1_024, 1_024, 952])
})
