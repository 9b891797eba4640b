import { beforeEach, expect, test } from 'vitest'
import type { SentItem } from '../../../../../src/server/peers/peer-messages.ts'
import { RemoteReads } from '../../../../../src/server/shards/routing/remote-reads.ts'

let sent: { to: string; id: number; keys: readonly string[] }[]
/** What became of each read, in the order in which they ended. */
let ended: string[]
let reads: RemoteReads
/** The client of the next reads. */
let client: object

beforeEach(() => {
  sent = []
  ended = []
  client = {}
  const send = (to: string, id: number, keys: readonly string[]) => {
    sent.push({ to, id, keys })
    return to !== 'gone'
  }
  reads = new RemoteReads({ firstId: 1, send })
})

function read(...keys: string[]): void {
  readUntil(2_000, ...keys)
}

function readUntil(deadlineMs: number, ...keys: string[]): void {
  const done = (result: ReadonlyMap<string, SentItem | null> | string) => {
    const found = typeof result === 'string' ? result : [...result.keys()].join('+')
    ended.push(`${keys.join(' ')}: ${found}`)
  }
  reads.add({ keys, client, deadlineMs, done })
}

function answer(id: number, count: number, failure: string | null = null, nowMs = 0): boolean {
  const items = Array.from({ length: count }, () => null)
  const response = { type: 'readsResp', from: 'a', to: 'b', id, failure, items } as const
  return reads.answered(response, nowMs)
}

test('all waiting reads are sent in one request, and each gets its part', () => {
  read('k1')
  read('k2', 'k3')
  expect(reads.ask('a', 0)).toBe(true)
  expect(sent).toEqual([{ to: 'a', id: 1, keys: ['k1', 'k2', 'k3'] }])
  answer(1, 3)
  expect(ended).toEqual(['k1: k1', 'k2 k3: k2+k3'])
})

test('keys that did not fit in the reply are requested again, with all later ones', () => {
  read('k1', 'k2', 'k3')
  read('k4')
  reads.ask('a', 0)
  read('k5')
  reads.ask('a', 1)
  expect(answer(1, 2)).toBe(false)
  expect(ended).toEqual(['k1 k2 k3: k1+k2'])
  answer(2, 1) // too late: k4 comes first
  reads.ask('a', 2)
  expect(sent.at(-1)?.keys).toEqual(['k4', 'k5'])
  answer(3, 2)
  expect(ended.slice(1)).toEqual(['k4: k4', 'k5: k5'])
})

test('a full reply does not repeat the later requests of other clients', () => {
  const first = client
  read('k1')
  read('k2')
  reads.ask('a', 0)
  read('k3')
  client = {}
  read('other')
  reads.ask('a', 1)
  expect(answer(1, 1)).toBe(false)
  client = first
  read('k4')
  reads.ask('a', 2)
  expect(sent.at(-1)?.keys).toEqual(['k2', 'k3', 'k4'])
  answer(2, 2)
  expect(ended).toEqual(['k1: k1', 'other: other'])
  answer(3, 3)
  expect(ended.slice(2)).toEqual(['k2: k2', 'k3: k3', 'k4: k4'])
})

test('replies that arrive out of order wait for each other', () => {
  for (const key of ['k1', 'k2']) {
    read(key)
    reads.ask('a', 0)
  }
  answer(2, 1)
  expect(ended).toEqual([])
  answer(1, 1)
  expect(ended).toEqual(['k1: k1', 'k2: k2'])
})

test('requests to a lost server go to another server, in order', () => {
  read('k1')
  reads.ask('a', 0)
  reads.lost('c')
  expect(reads.isAnyNew).toBe(false)
  reads.lost('a')
  read('k2')
  expect(reads.ask('gone', 1)).toBe(false)
  reads.ask('b', 1)
  expect(sent.at(-1)).toMatchObject({ to: 'b', keys: ['k1', 'k2'] })
})

test('an unanswered read is retried after a while, and finally fails', () => {
  read('k1')
  reads.ask('a', 0)
  reads.expire(999, 'late')
  expect(reads.isAnyNew).toBe(false)
  reads.expire(1_000, 'late')
  expect(reads.isAnyNew).toBe(true)
  reads.ask('a', 1_000)
  expect(reads.dueMs).toBe(2_000)
  reads.expire(2_000, 'late')
  expect(ended).toEqual(['k1: late'])
  expect(reads.dueMs).toBe(Number.POSITIVE_INFINITY)
})

test('keys that a server could not read are requested again', () => {
  read('k1')
  read('k2')
  reads.ask('a', 0)
  expect(answer(1, 0, 'this server is stopping')).toBe(false)
  reads.ask('b', 1)
  answer(2, 2)
  expect(ended).toEqual(['k1: k1', 'k2: k2'])
})

test('while replies keep arriving, the remaining ones are awaited', () => {
  for (const key of ['k1', 'k2', 'k3']) {
    read(key)
    reads.ask('a', 0)
  }
  answer(1, 1, null, 900)
  reads.expire(1_500, 'late')
  answer(2, 1, null, 1_600)
  expect(ended).toEqual(['k1: k1', 'k2: k2'])
  reads.expire(2_700, 'late')
  expect(ended.slice(2)).toEqual(['k3: late'])
})

test('nothing is retried while a long message is arriving from that server', () => {
  read('k1')
  reads.ask('a', 0)
  reads.receiving('b', 900)
  expect(reads.dueMs).toBe(1_000)
  reads.receiving('a', 900)
  reads.expire(1_899, 'late')
  expect(reads.isAnyNew).toBe(false)
  reads.expire(1_900, 'late')
  expect(reads.isAnyNew).toBe(true)
})

test('when one read times out, the others keep waiting for the same reply', () => {
  readUntil(500, 'k1')
  read('k2')
  reads.ask('a', 0)
  reads.expire(500, 'late')
  expect(ended).toEqual(['k1: late'])
  expect(reads.isAnyNew).toBe(false)
  answer(1, 2)
  expect(ended).toEqual(['k1: late', 'k2: k2'])
})

test('a lost response stops delaying later responses once its reads have timed out', () => {
  readUntil(2_000, 'k1')
  reads.ask('a', 0)
  readUntil(4_000, 'k2')
  reads.ask('a', 0)
  reads.receiving('a', 1_900) // the long response to the second request
  reads.expire(2_000, 'timed out')
  answer(2, 1, null, 2_100)
  expect(ended).toEqual(['k1: timed out', 'k2: k2'])
})

test('a response that waits behind a lost response is delivered when the lost reads time out', () => {
  readUntil(2_000, 'k1')
  reads.ask('a', 0)
  readUntil(2_800, 'k2')
  reads.ask('a', 0)
  reads.receiving('a', 1_900)
  answer(2, 1, null, 1_950)
  reads.expire(2_000, 'timed out')
  expect(ended).toEqual(['k1: timed out', 'k2: k2'])
})
