import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { BodyTurns } from '../../../src/http/body-turns.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Requests turns for bodies of 2 MiB. */
function request(count: number) {
  const queue = new BodyTurns({
    after: (ms, run) => {
      const timer = setTimeout(run, ms)
      return { cancel: () => clearTimeout(timer) }
    },
  })
  const read: number[] = []
  const turns = Array.from({ length: count }, (_, at) => queue.take(2 ** 21, () => read.push(at)))
  return { read, turns }
}

test('a reply lets the oldest waiting body be read, unless its client is gone', () => {
  const { read, turns } = request(5)
  expect(read).toEqual([0, 1])
  turns[2]?.end()
  turns[0]?.end()
  turns[0]?.end()
  expect(read).toEqual([0, 1, 3])
})

test('a client that sends slowly loses its turn', () => {
  const { read, turns } = request(5)
  turns[0]?.received()
  vi.advanceTimersByTime(250)
  expect(read).toEqual([0, 1, 2])
})

test('a body waits at most 5 s for unanswered requests', () => {
  const { read, turns } = request(3)
  for (const at of read) turns[at]?.received()
  vi.advanceTimersByTime(4_999)
  expect(read).toEqual([0, 1])
  vi.advanceTimersByTime(1)
  expect(read).toEqual([0, 1, 2])
})

test('an ended turn leaves no timer', () => {
  for (const turn of request(5).turns) turn.end()
  expect(vi.getTimerCount()).toBe(0)
})
