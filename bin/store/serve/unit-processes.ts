/** What this process can learn about the other processes of its unit. */
import { runProgram } from '../../../src/io/run-program.ts'
import { SERVICE } from '../../../src/procedures/names.ts'
import { readOrEmpty } from '../../lib/io.ts'

function groupOf(pid: number | 'self'): string | undefined {
  return /^0::(.*)/m.exec(readOrEmpty(`/proc/${pid}/cgroup`))?.[1]
}

/** The ID of a process that was killed may belong to another process by now. */
export function isInThisUnit(pid: number): boolean {
  const group = groupOf(pid)
  return group !== undefined && group === groupOf('self')
}

/**
 * Whether systemd neither runs nor plans another process. A stop between the two halves of a restart runs no
 * command of the unit, so only this question reveals that stop. @returns false if systemd does not answer.
 */
export async function isRestartCancelled(): Promise<boolean> {
  // Starting a program stalls a large server, so systemd is asked only if this process is alone.
  const pids = readOrEmpty(`/sys/fs/cgroup${groupOf('self')}/cgroup.procs`).trim()
  if (pids.includes('\n')) return false
  const job = await runProgram('systemctl', 'show', '--property=Job', SERVICE).catch(() => '')
  return job === 'Job='
}
