/**
 * Control groups that divide the CPU time among the tests of the release gate. Without them, Linux gives
 * an equal share to each service of a test machine, so that a fleet starves the tests beside it.
 */
import { existsSync, mkdtempSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const TOP = existsSync('/sys/fs/cgroup/cpu/cpu.shares') ? '/sys/fs/cgroup/cpu' : '/sys/fs/cgroup'

/**
 * Creates a group, which is removed when this process exits. The groups of all calls have equal shares.
 * @param isIdle Whether the group gets only the CPU time that the others leave.
 * @returns the group's directory.
 */
export function createCpuGroup(isIdle = false): string {
  const group = mkdtempSync(join(TOP, 'raftcached-gate-'))
  process.on('exit', () => remove(group))
  writeFileSync(join(group, 'cpu.idle'), isIdle ? '1' : '0', { flag: 'r+' })
  return group
}

function remove(group: string): void {
  try {
    rmdirSync(group)
  } catch {
    console.error(`a test has left a process behind: see ${group}/cgroup.procs`)
  }
}
