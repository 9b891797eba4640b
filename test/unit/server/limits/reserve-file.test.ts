/** Operations on the reserve file that overlap, on a disk that delays one of them. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { ReserveFile } from '../../../../src/server/limits/reserve-file.ts'
import { MemoryDisk } from '../../../support/io/memory-disk.ts'

const BYTES = 1_000

async function allocate(delayed: 'rename' | 'remove') {
  const disk = new MemoryDisk()
  await disk.makeDirectory('data')
  const reserve = new ReserveFile(disk, 'data', BYTES)
  await reserve.allocate()
  const operation = disk[delayed].bind(disk)
  disk[delayed] = async (path: string, newPath: string = '') => {
    await nextTurn()
    return operation(path, newPath)
  }
  const names = async () => (await disk.list('data')).toSorted()
  return { reserve, names }
}

test('a release does not delete the file that is becoming a segment', async () => {
  const { reserve, names } = await allocate('rename')
  expect(await Promise.all([reserve.moveTo('data/segment'), reserve.release()])).toEqual([true, 0])
  expect(await names()).toEqual(['segment'])
})

test('a new file is not written into the one that is becoming a segment', async () => {
  const { reserve, names } = await allocate('rename')
  await Promise.all([reserve.moveTo('data/segment'), reserve.allocate()])
  expect(await names()).toEqual(['reserve', 'segment'])
})

test('a release does not delete the next file', async () => {
  const { reserve, names } = await allocate('remove')
  expect(await Promise.all([reserve.release(), reserve.allocate()])).toEqual([BYTES, BYTES])
  expect(await names()).toEqual(['reserve'])
  expect(reserve.isAllocated).toBe(true)
})
