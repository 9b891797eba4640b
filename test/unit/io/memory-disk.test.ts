import { expect, test } from 'vitest'
import { MemoryDisk } from '../../support/io/memory-disk.ts'

test('an unsynced write does not reappear over a later durable write', async () => {
  const disk = new MemoryDisk()
  await disk.makeDirectory('d')
  const file = await disk.open('d/f', { create: true })
  const durable = await disk.open('d/f', { create: false, isDurable: true })
  await disk.syncDirectory('d')
  await file.write([Buffer.from('..........')], 0)
  await durable.write([Buffer.from('new')], 4)
  expect(disk.crash({ contents: 'keep', names: 'keep' }).bytes('d/f').toString()).toBe('....new...')
  const lost = disk.crash({ contents: 'lose', names: 'keep' }).bytes('d/f')
  expect(lost.toString('latin1', 4)).toBe('new')
})
