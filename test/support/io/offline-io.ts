/** The I/O of code that needs only a disk: the clocks stand still, and no timer fires. */
import type { Io } from '../../../src/io/io.ts'
import type { MemoryDisk } from './memory-disk.ts'

export function offlineIo(disk: MemoryDisk, wallMs = 5_000): Io {
  return {
    clock: { monotonicMs: () => 0, passedMs: () => 0, wallMs: () => wallMs },
    random: { float: () => 0, hex: () => 'b0b0' },
    timers: { after: () => ({ cancel: () => {} }), soon: queueMicrotask },
    disk,
    network: null as never,
    process: { pid: 1, boot: 'boot', machine: 'machine', cpuMs: () => ({ user: 0, system: 0 }) },
  }
}
