/** When unused buffers cause a forced collection. The check sets flags of V8, so it needs a process. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

/** Prints the collections that are forced after the buffers have grown by 16 MiB. */
const SCRIPT = `
  import vm from 'node:vm'
  import { expectGarbage, limitHeap } from './dist/src/io/heap.js'

  vm.runInNewContext = () => (options) => console.log(options?.type ?? 'major')
  globalThis.live = Array.from({ length: Number(process.argv[1]) }, () => Array(2 ** 17).fill(0.5))
  limitHeap(() => 0)
  globalThis.buffer = Buffer.alloc(2 ** 24)
  expectGarbage(buffer.length)`

test.each([
  ['a small heap is collected as a whole', 0, 'major\nminor\n'],
  ['of a large heap, only the young generation is collected', 64, 'minor\n'],
])('%s', async (_title, heapMib, collections) => {
  const args = ['--max-semi-space-size=4', '--input-type=module', '--eval', SCRIPT, `${heapMib}`]
  const { stdout } = await promisify(execFile)(process.execPath, args)
  expect(stdout).toBe(collections)
})
