import { beforeEach, expect, test } from 'vitest'
import type { World } from './harness/environment/world.ts'
import type { Operation, Reply } from './harness/linearizability/model.ts'
import { FLUSH, Recorder, setOf } from './harness/linearizability/recorder.ts'
import { findViolation, type HistoryEntry } from './harness/linearizability/search.ts'

const STORED = { status: 'STORED' }
const MISS = { status: 'END' }
const hit = (value: string) => ({ status: 'VALUE', value })

const world = { nowMs: 0 }
let history: HistoryEntry[]
let recorder: Recorder

beforeEach(() => {
  history = []
  recorder = new Recorder(world as World, history, 'client')
})

/** Sends the request at the instant of the previous reply. */
function ask(operation: Operation, reply: Reply): HistoryEntry {
  const entry = recorder.begin('k', operation)
  world.nowMs++
  recorder.end(entry, reply)
  return entry
}

const isLinearizable = () => findViolation(history) === null

test.each([
  { reply: hit('1'), isValid: true },
  { reply: MISS, isValid: false },
])('a read that is sent as a write completes follows the write: $reply.status', (row) => {
  ask(setOf(1, false), STORED)
  ask({ kind: 'get' }, row.reply)
  expect(isLinearizable()).toBe(row.isValid)
})

test('an evictable key may vanish, but its value does not return', () => {
  ask(setOf(1, true), STORED)
  ask({ kind: 'get' }, MISS)
  expect(isLinearizable()).toBe(true)
  ask({ kind: 'get' }, hit('1'))
  expect(isLinearizable()).toBe(false)
})

test('a discarded write has no effect', () => {
  const refused = recorder.begin('k', setOf(1, false))
  ask({ kind: 'get' }, hit('1'))
  expect(isLinearizable()).toBe(true)
  recorder.discard(refused)
  expect(isLinearizable()).toBe(false)
})

test.each([
  { reply: MISS, isValid: true },
  { reply: hit('1'), isValid: false },
])('a recovery that explains a delete precedes the delete: $reply.status', (row) => {
  ask(setOf(1, false), STORED)
  recorder.addFault('recovery', ask({ kind: 'delete' }, { status: 'DELETED' }), setOf(1, false))
  ask({ kind: 'get' }, row.reply)
  expect(isLinearizable()).toBe(row.isValid)
})

test('a flush that explains a miss does not remove the next write of the pipeline', () => {
  const first = recorder.begin('k', { kind: 'delete' })
  const second = recorder.begin('k', setOf(2, false), first)
  world.nowMs++
  recorder.end(first, { status: 'NOT_FOUND' })
  recorder.addFault('flush', first, FLUSH)
  recorder.end(second, STORED)
  expect(isLinearizable()).toBe(true)
  ask({ kind: 'get' }, MISS)
  expect(isLinearizable()).toBe(false)
})
