/** The real clock, disk and network, for all commands. */
import { createNodeIo } from '../../src/io/node-js.ts'

export const io = createNodeIo()

export { limitHeap } from '../../src/io/heap.ts'
export { machineMemoryBytes, openFilesMax } from '../../src/io/node-js.ts'
