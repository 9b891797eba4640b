/** When unused buffers cause a collection. The check sets flags of V8, so it needs a process. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

/** Lets the buffers grow by 16 MiB, and then by 4 MiB. V8 prints its collections. */
const SCRIPT = `
  import { collectGarbage, expectGarbage, limitHeap } from './dist/src/io/heap.js'

  globalThis.live = Array.from({ length: Number(process.argv[1]) }, () => Array(2 ** 17).fill(0.5))
  collectGarbage('major')
  limitHeap(() => 0)
  for (const mib of [16, 4]) {
    live.push(Buffer.alloc(mib * 2 ** 20))
    expectGarbage(mib * 2 ** 20)
  }`

test.each([
  ['a small heap gets one incremental collection', 0, ['Incremental Mark-Compact', 'Scavenge']],
  ['of a large heap, only the young generation is collected', 64, ['Scavenge', 'Scavenge']],
])('%s', async (_title, heapMib, expected) => {
  const flags = ['--max-semi-space-size=4', '--heap-growing-percent=200', '--trace-gc']
  const args = [...flags, '--input-type=module', '--eval', SCRIPT, `${heapMib}`]
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args)
  const collections: string[] = stdout.match(/(?<= ms: )[A-Za-z -]+(?= )/g) ?? []
  // The script's own call of `collectGarbage` comes first, and ends with a minor collection.
  const caused = collections.slice(collections.indexOf('Mark-Compact') + 2)
  expect(caused.toSorted()).toEqual(expected)
  expect(stderr).toBe('')
})
