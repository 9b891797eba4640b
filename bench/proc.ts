/** Process and machine counters from Linux's /proc and /sys. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'

/** USER_HZ, which is the same on all architectures that Linux supports. */
const TICKS_PER_S = 100
const SECTOR_BYTES = 512
/** Field index in a device's `stat` file. */
const SECTORS_WRITTEN = 6

export interface ProcessCounts {
  readonly cpuS: number
}

export interface MachineCounts {
  /** Summed over all cores. */
  readonly cpuS: number
  readonly loopbackBytes: number
  /**
   * Bytes written to all disks. The per-process counter would overstate this: it counts whole
   * dirtied page cache folios, which can be much larger than the write.
   */
  readonly diskBytes: number
}

export function readProcess(pid: number): ProcessCounts {
  const stat = readFileSync(`/proc/${pid}/stat`, 'latin1')
  // The second field is a name in parentheses, which may contain anything.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const cpuS = (Number(fields[11]) + Number(fields[12])) / TICKS_PER_S
  return { cpuS }
}

/** The CPU time of all threads, which is exact even for a fraction of a second. */
export function readRunNs(pid: number): number {
  const readNs = (thread: string): number =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1'), 10)
  return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + readNs(thread), 0)
}

export function readResidentBytes(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, 'latin1')
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1] ?? 0) * 1024
}

export function readMachine(): MachineCounts {
  const [, user, nice, system, , , irq, softirq] = (
    readFileSync('/proc/stat', 'latin1').split('\n')[0] ?? ''
  ).split(/\s+/)
  const ticks = [user, nice, system, irq, softirq].reduce((sum, text) => sum + Number(text), 0)
  const loopback = /^\s*lo:\s*(\d+)/m.exec(readFileSync('/proc/net/dev', 'latin1'))
  return {
    cpuS: ticks / TICKS_PER_S,
    loopbackBytes: Number(loopback?.[1] ?? 0),
    diskBytes: readDiskBytes(),
  }
}

/** Excludes virtual and memory-backed devices. */
function readDiskBytes(): number {
  const devices = readdirSync('/sys/block').filter((name) =>
    existsSync(`/sys/block/${name}/device`),
  )
  return devices.reduce((sum, name) => {
    const fields = readFileSync(`/sys/block/${name}/stat`, 'latin1').trim().split(/\s+/)
    return sum + Number(fields[SECTORS_WRITTEN]) * SECTOR_BYTES
  }, 0)
}
