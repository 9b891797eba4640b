import { expect, test } from 'vitest'
import { PendingRequests } from '../../../../src/server/peers/pending-requests.ts'

function twoRequests() {
  const pending = new PendingRequests<string>(70)
  return { pending, first: pending.add('x', 'a', 100), second: pending.add('y', 'b', 200) }
}

test('a response ends its request once', () => {
  const { pending, first } = twoRequests()
  expect([first.id, pending.take(70), pending.take(70)]).toEqual([70, 'x', undefined])
  expect([pending.oldest?.request, pending.dueMs]).toEqual(['y', 200])
})

test('IDs are not reused after all requests have ended', () => {
  const { pending } = twoRequests()
  expect(pending.takeAll()).toEqual(['x', 'y'])
  expect([pending.isEmpty, pending.dueMs]).toEqual([true, Number.POSITIVE_INFINITY])
  expect(pending.add('z', null, 0).id).toBe(72)
})

test("a peer's activity or loss moves only its own deadlines, and only in one direction", () => {
  const { pending, first, second } = twoRequests()
  pending.postpone('a', 300)
  pending.postpone('b', 150)
  expect([first.dueMs, second.dueMs]).toEqual([300, 200])
  pending.expedite('a', 250)
  pending.expedite('b', 250)
  expect([first.dueMs, second.dueMs]).toEqual([250, 200])
})

test('long messages cannot postpone an attempt indefinitely', () => {
  const pending = new PendingRequests<string>(1)
  const request = pending.add('pull', 'a', 500)
  pending.postpone('a', 600_000)
  expect(request.dueMs).toBe(60_500)
})

test('an attempt that is known to be lost is not postponed, but the next attempt is', () => {
  const pending = new PendingRequests<string>(1)
  const request = pending.add('pull', 'a', 500)
  pending.expedite('a', 50)
  pending.postpone('a', 900)
  expect(request.dueMs).toBe(50)
  pending.sendAgain(request, 'a', 550)
  pending.postpone('a', 900)
  expect(request.dueMs).toBe(900)
})
