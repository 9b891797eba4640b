/** Each relayed read gets the answer to its own request. */
import { beforeEach, expect, test } from 'vitest'
import type { ReadsResp } from '../../../../src/server/peers/peer-messages.ts'
import { FETCHED_KEYS_MAX, WHY_OBSOLETE } from '../../../../src/server/read/leader-reads.ts'
import { type Reader, readerOf } from '../../../../src/server/read/reads.ts'
import { ENDS } from '../../../../src/server/relay/relay-stream.ts'
import {
  type FakeTarget,
  REQUEST_TIMEOUT_MS,
  StartingMember,
} from '../../../support/server/relay.ts'

const TIMED_OUT = expect.stringContaining('no leader confirmed the read')

let member: StartingMember
let a: FakeTarget
let b: FakeTarget

beforeEach(() => {
  member = new StartingMember()
  a = member.at('a')
  b = member.at('b')
  a.report()
  b.report()
})

/** Uses one reader for all its reads, as a connection does. */
class Connection {
  /** For each read, its failure or its values. */
  readonly replies: string[] = []
  position: ReturnType<NonNullable<Reader['position']>> = 'first'
  /** How many of the fetched keys it uses. */
  usedCount = Number.POSITIVE_INFINITY
  #keys: readonly string[] = []
  readonly #reader = readerOf(
    (failure, view) => {
      const used = this.#keys.slice(0, this.usedCount)
      const values = used.map((key) => view?.itemsFor(key)?.get(key, 0)?.value)
      this.replies.push(failure ?? values.join())
    },
    undefined,
    () => this.#keys,
    0,
    () => this.position,
  )

  get(...keys: string[]): this {
    this.#keys = keys
    member.relay.reads.add(this.#reader)
    member.time.pass()
    return this
  }
}

function askedOf(target: FakeTarget): (readonly string[])[] {
  return target.all('reads').map(({ keys }) => keys)
}

/** Answers the target's request at this position. Each value is its key in capitals. */
function answer(target: FakeTarget, at: number, changes: Partial<ReadsResp> = {}): void {
  const { id = 0, keys = [] } = target.all('reads').at(at) ?? {}
  const item = { flags: 0, leftMs: 0, casUnique: 1, marks: 0, isFetched: false, accessedS: 0 }
  const items = keys.map((key) => ({ ...item, value: Buffer.from(key.toUpperCase()) }))
  target.send({ type: 'readsResp', ...ENDS, id, failure: null, items, ...changes })
}

test('the reads that arrive during a request share the next', () => {
  const connections = ['x', 'y', 'z'].map((key) => new Connection().get(key))
  expect(askedOf(a)).toEqual([['x']])
  answer(a, 0)
  answer(a, 1)
  expect(askedOf(a)).toEqual([['x'], ['y', 'z']])
  expect(connections.map(({ replies }) => replies)).toEqual([['X'], ['Y'], ['Z']])
})

test("the former target's late answer is not taken for another connection's read", () => {
  const alice = new Connection().get('alice')
  b.report({ isLeader: true })
  answer(b, 0)
  const bob = new Connection().get('bob')
  answer(a, 0)
  answer(b, 1)
  expect([alice.replies, bob.replies]).toEqual([['ALICE'], ['BOB']])
})

test('an answer is ignored if there is no target any more, and the read is repeated later', () => {
  const connection = new Connection().get('x')
  for (const target of [b, a]) target.report({ isServing: false })
  answer(a, 0)
  expect(connection.replies).toEqual([])
  b.report({ isServing: true })
  answer(b, 0)
  expect(connection.replies).toEqual(['X'])
})

test("the answer to a read that has timed out is not taken for the connection's next read", () => {
  const connection = new Connection().get('x')
  member.pass(REQUEST_TIMEOUT_MS - 100)
  expect([connection.replies, askedOf(a)]).toEqual([[], [['x']]])
  member.pass(100)
  connection.get('x')
  answer(a, 0, { items: [null] })
  answer(a, 1)
  expect(connection.replies).toEqual([TIMED_OUT, 'X'])
})

test("the target's failure is the read's failure", () => {
  const connection = new Connection().get('x')
  answer(a, 0, { failure: 'no leader', items: [] })
  expect(connection.replies).toEqual(['no leader'])
})

test('a key that the target has not sent is no miss, and is fetched again after a pause', () => {
  const connection = new Connection().get('x')
  answer(a, 0, { items: ['moved'] })
  expect([connection.replies, askedOf(a)]).toEqual([[], [['x']]])
  member.time.pass(20)
  answer(a, 1)
  expect(connection.replies).toEqual(['X'])
})

test('a read behind another request of its connection is not fetched, and does not time out', () => {
  const connection = Object.assign(new Connection(), { position: 'later' }).get('x')
  member.pass(2 * REQUEST_TIMEOUT_MS)
  expect([connection.replies, askedOf(a)]).toEqual([[], []])
  connection.position = 'first'
  member.pass(100)
  answer(a, 0)
  expect(connection.replies).toEqual(['X'])
})

test('a read that is obsolete or has no keys ends without a request', () => {
  const obsolete = Object.assign(new Connection(), { position: 'obsolete' }).get('x')
  const empty = new Connection().get()
  expect([obsolete.replies, empty.replies, askedOf(a)]).toEqual([[WHY_OBSOLETE], [''], []])
})

test('a read for which a request has no room waits for the next', () => {
  new Connection().get('first')
  new Connection().get(...Array.from({ length: FETCHED_KEYS_MAX }, (_, at) => `k${at}`))
  const last = new Connection().get('x')
  for (const at of [0, 1, 2]) answer(a, at)
  expect(last.replies).toEqual(['X'])
})

test('a connection that uses only part of a fetch gets fewer keys, until it uses them all', () => {
  const connection = new Connection()
  for (const usedCount of [8, 1, 8, 8, 8]) {
    Object.assign(connection, { usedCount }).get(...'stuvwxyz')
    answer(a, -1)
  }
  expect(askedOf(a).map(({ length }) => length)).toEqual([8, 8, 2, 4, 8])
})
