/** The real clock, disk and network, for all commands. */
import { createNodeIo } from '../../src/io/node-js.ts'

export const io = createNodeIo()

export { compileSooner } from '../../src/io/compiler.ts'
export { assertFree, assertLocal, freePort } from '../../src/io/free-addresses.ts'
export { limitHeap } from '../../src/io/heap.ts'
export { inheritSockets } from '../../src/io/inherited-sockets.ts'
export {
  machineMemoryBytes,
  openFilesMax,
  readOrEmpty,
  spareMemoryBytes,
} from '../../src/io/node-js.ts'
export { assertSocketPath } from '../../src/io/socket-file.ts'
