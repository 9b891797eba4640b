import { expect, test } from 'vitest'
import { FlushQueue } from '../../../../src/server/memcached/flush-queue.ts'

test('queued connections are flushed early once there are many, and the last few wait', () => {
  const flushes = new FlushQueue({ soon: () => {}, after: () => ({ cancel: () => {} }) })
  const written: number[] = []
  for (let connection = 0; connection < 50; connection++) {
    flushes.add({ flush: () => void written.push(connection) })
    flushes.runIfMany()
  }
  expect(written).toEqual(Array.from({ length: 40 }, (_, connection) => connection))
  flushes.run()
  expect(written).toHaveLength(50)
})
