import { expect, test } from 'vitest'
import { FlushQueue } from '../../../../src/server/memcached/flush-queue.ts'

test('while others are being answered, many connections flush their replies but a few wait', () => {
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
