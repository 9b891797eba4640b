/** Lists the machine's processes: from /proc on Linux, and with `ps` elsewhere. */
import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { MIB } from '../../../src/protocol/bytes.ts'

export interface ProcessEntry {
  readonly pid: number
  readonly parent: number
  /** Whether its group receives the signals that are typed on its terminal. */
  readonly isInForeground: boolean
  readonly isSuspended: boolean
  /** In a unit that depends on the system. It tells a process from a later one with the same ID. */
  readonly startTime: number
  /** Whether the environment that the process started with contains this text. */
  environmentIncludes(text: string): boolean
}

const ROUNDS_MAX = 20
const PS_OUTPUT_BYTES_MAX = 256 * MIB
const PS_TIMEOUT_MS = 5_000
const PS_LINE = /^ *(\d+) +(\d+) +(\S+) +(\w+ \w+ +\d+ [\d:]+ \d+)(.*)$/

/** Omits zombies, which have exited. Empty if the system offers no list. */
export function listProcesses(): Iterable<ProcessEntry> {
  return fs.existsSync('/proc/self/stat') ? listFromProc() : listWithPs()
}

/** @returns an empty string if the process is gone, belongs to another user, or there is no /proc. */
export function readProcFile(pid: number, name: string): string {
  try {
    return fs.readFileSync(`/proc/${pid}/${name}`, 'latin1')
  } catch {
    return ''
  }
}

/** The path of a process's open file; null if it is unknown. */
export function pathOfDescriptor(pid: number, fd: number): string | null {
  try {
    return fs.readlinkSync(`/proc/${pid}/fd/${fd}`)
  } catch {
    return null
  }
}

/** A process may fork and exit before it is read, so this continues with the IDs that are new. */
function* listFromProc(): Generator<ProcessEntry> {
  const seen = new Set<number>()
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const pids = fs.readdirSync('/proc').map(Number)
    const added = pids.filter((pid) => Number.isInteger(pid) && !seen.has(pid))
    if (added.length === 0) return
    for (const pid of added) {
      seen.add(pid)
      const entry = readProcess(pid)
      if (entry) yield entry
    }
  }
}

/** See proc_pid_stat(5). @returns null if the process has exited. */
export function readProcess(pid: number): ProcessEntry | null {
  const text = readProcFile(pid, 'stat')
  // The fields follow the program's name, which may contain anything.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  const [state, parent, group, , , foregroundGroup] = fields
  const [threadCount, , startTime] = fields.slice(17)
  // A process whose main thread has exited looks like a zombie while its other threads run.
  const hasExited = (state === 'Z' || state === 'X') && Number(threadCount) <= 1
  if (startTime === undefined || hasExited) return null
  return {
    pid,
    parent: Number(parent),
    isInForeground: group === foregroundGroup,
    isSuspended: state === 'T',
    startTime: Number(startTime),
    environmentIncludes: (part) => readProcFile(pid, 'environ').includes(part),
  }
}

export function listWithPs(): ProcessEntry[] {
  const withEnvironment = process.platform === 'darwin' ? '-E' : 'e'
  const columns = ['pid', 'ppid', 'stat', 'lstart', 'command'].map((name) => `-o${name}=`)
  const ps = spawnSync('/bin/ps', ['-A', '-ww', ...columns, withEnvironment], {
    encoding: 'latin1',
    env: { LC_ALL: 'C', TZ: 'UTC' },
    maxBuffer: PS_OUTPUT_BYTES_MAX,
    timeout: PS_TIMEOUT_MS,
  })
  if (ps.status !== 0) return []
  return ps.stdout.split('\n').flatMap((line) => {
    const [, pid, parent, state = '', started, command = ''] = PS_LINE.exec(line) ?? []
    if (pid === undefined || state.startsWith('Z')) return []
    return {
      pid: Number(pid),
      parent: Number(parent),
      isInForeground: state.includes('+'),
      isSuspended: state.startsWith('T'),
      startTime: Date.parse(`${started} UTC`),
      environmentIncludes: (part: string) => command.includes(part),
    }
  })
}
