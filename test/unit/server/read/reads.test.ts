/** Reads that wait for a read index, without a replica. */
import { expect, test } from 'vitest'
import type { ReadPolicy } from '../../../../src/server/read/read-policy.ts'
import { Reads, readerOf } from '../../../../src/server/read/reads.ts'

const TIMEOUT_MS = 1_000
const RETRY_MS = 250

/** Reads of which each says by its name what became of it. */
function setUp() {
  const asked: number[] = []
  const outcomes: Record<string, string | null> = {}
  let hasLeader = true
  const reads = new Reads({
    firstId: 100,
    ask: (id) => {
      if (hasLeader) asked.push(id)
      return hasLeader
    },
    policy: { isClear: true } as ReadPolicy,
    onDelayed: () => {},
    onPending: () => {},
    onRefused: () => {},
    onServed: () => {},
  })
  const add = (name: string, nowMs: number) => {
    const done = (failure: string | null) => {
      outcomes[name] = failure
    }
    reads.add({ ...readerOf(done), deadlineMs: nowMs + TIMEOUT_MS })
  }
  const setLeader = (isThere: boolean) => {
    hasLeader = isThere
  }
  return { reads, asked, outcomes, add, setLeader }
}

test('one request serves all earlier reads, and later reads wait for the next', () => {
  const { reads, asked, outcomes, add } = setUp()
  add('a', 0)
  add('b', 0)
  expect(reads.ask(0)).toHaveLength(2)
  add('c', 1)
  expect(reads.ask(1)).toHaveLength(0)
  expect(asked).toEqual([100])

  reads.indexKnown(100, 7)
  reads.serve(6)
  expect(outcomes).toEqual({})
  reads.serve(7)
  expect(outcomes).toEqual({ a: null, b: null })

  reads.ask(2)
  expect(asked).toEqual([100, 101])
})

test('a request is repeated if its reply seems lost, and either reply is accepted', () => {
  const { reads, asked, outcomes, add } = setUp()
  add('a', 0)
  reads.ask(0)
  expect(reads.dueMs).toBe(RETRY_MS)
  reads.expire(RETRY_MS, 'late')
  expect(asked).toEqual([100, 100])

  reads.indexKnown(100, 3)
  reads.indexKnown(100, 9) // the second reply is ignored
  reads.serve(3)
  expect(outcomes).toEqual({ a: null })
  expect(reads.dueMs).toBe(Number.POSITIVE_INFINITY)
})

test('a reader that timed out can wait again at once', () => {
  const { reads, outcomes, add } = setUp()
  const again = readerOf(() => {
    again.deadlineMs = 2 * TIMEOUT_MS
    reads.add(again)
    add('b', TIMEOUT_MS)
  })
  reads.add(Object.assign(again, { deadlineMs: TIMEOUT_MS }))
  reads.expire(TIMEOUT_MS, 'late')
  expect(reads.ask(TIMEOUT_MS)).toHaveLength(2)
  reads.expire(2 * TIMEOUT_MS, 'late')
  expect(outcomes).toEqual({ b: 'late' })
})

test('requests are repeated to a new leader, oldest first', () => {
  const { reads, asked, outcomes, add } = setUp()
  add('a', 0)
  reads.ask(0)
  add('b', 5)
  reads.forgetAsked()
  expect(reads.dueMs).toBe(TIMEOUT_MS)
  reads.indexKnown(100, 1) // of the one before
  reads.serve(1)
  expect(outcomes).toEqual({})

  reads.ask(6)
  reads.indexKnown(101, 1)
  reads.serve(1)
  expect(asked).toEqual([100, 101])
  expect(outcomes).toEqual({ a: null, b: null })
})

test('reads fail at their timeout, wherever they wait', () => {
  const { reads, outcomes, add, setLeader } = setUp()
  add('unapplied', 0)
  reads.ask(0)
  reads.indexKnown(100, 50)
  add('asked', 1)
  reads.ask(1)
  setLeader(false)
  add('new', 2)
  reads.expire(TIMEOUT_MS, 'late')
  expect(outcomes).toEqual({ unapplied: 'late' })
  reads.expire(TIMEOUT_MS + 1, 'late')
  expect(outcomes).toEqual({ unapplied: 'late', asked: 'late' })
  add('after', TIMEOUT_MS)
  reads.failAll('stopping')
  expect(outcomes).toMatchObject({ new: 'stopping', after: 'stopping' })
  reads.serve(50)
  expect(outcomes).toMatchObject({ unapplied: 'late' })
})
