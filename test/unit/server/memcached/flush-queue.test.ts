import { expect, test } from 'vitest'
import { FlushQueue } from '../../../../src/server/memcached/flush-queue.ts'

function setUp() {
  const loop = { nowMs: 0, scheduled: [] as (() => void)[] }
  const flushes = new FlushQueue({
    timers: { soon: (run) => void loop.scheduled.push(run), after: () => ({ cancel: () => {} }) },
    clock: { monotonicMs: () => loop.nowMs, passedMs: () => 0, wallMs: () => 0 },
  })
  return { loop, flushes }
}

test('queued connections are flushed early once there are many, and the last few wait', () => {
  const { flushes } = setUp()
  const written: number[] = []
  for (let connection = 0; connection < 50; connection++) {
    flushes.add({ flush: () => void written.push(connection) })
    flushes.runIfMany()
  }
  expect(written).toEqual(Array.from({ length: 40 }, (_, connection) => connection))
  flushes.run()
  expect(written).toHaveLength(50)
})

test('slow flushes are spread over iterations of the event loop, in their order', () => {
  const { loop, flushes } = setUp()
  const written: number[] = []
  const add = (connection: number): void =>
    flushes.add({
      flush: () => {
        loop.nowMs += 20
        written.push(connection)
        if (connection === 0) add(8)
      },
    })
  for (let connection = 0; connection < 8; connection++) add(connection)

  const iterations = []
  while (loop.scheduled.length > 0) {
    for (const run of loop.scheduled.splice(0)) run()
    flushes.run() // an early run shares the limit
    iterations.push(written.splice(0))
  }
  expect(iterations).toEqual([
    [0, 1, 2],
    [3, 4, 5],
    [6, 7, 8],
  ])
})
