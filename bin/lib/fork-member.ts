/** Starts `raftcached` commands as child processes, which stop when their parent exits. */
import { type ChildProcess, fork } from 'node:child_process'
import { environmentWithout } from './environment.ts'
import { wantsPlainLog } from './launch.ts'

/**
 * Node flags that reduce tail latency when members share CPUs.
 * The threads of a minor collection would wait for a CPU that another member is using, and a smaller
 * young generation reuses its memory sooner. Major collections keep their threads, without which
 * they would stop a leader for long enough to cause an election.
 */
export const MEMBER_NODE_FLAGS = ['--no-parallel-scavenge', '--max-semi-space-size=4']

/** @param isRead Whether the member's log is piped here, instead of sharing standard error. */
export function forkMember(
  command: string,
  args: readonly string[],
  isRead: boolean,
): ChildProcess {
  return fork(command, [...args, ...argumentsOf({ plainLog: wantsPlainLog() })], {
    execArgv: [...MEMBER_NODE_FLAGS, ...process.execArgv], // flags that were typed override these
    detached: true,
    // otherwise RAFTCACHED_LB could connect it to another cluster
    env: { ...environmentWithout(process.env), NOTIFY_SOCKET: undefined },
    stdio: isRead ? ['ignore', 'ignore', 'pipe', 'ipc'] : ['ignore', 1, 2, 'ipc'],
  })
}

export type FlagValues = Readonly<Record<string, string | number | boolean | null | undefined>>

/** `{ lbport: 1, singleCopy: true }` gives `--lbport 1 --single-copy`. Unset flags are left out. */
export function argumentsOf(flags: FlagValues): string[] {
  return Object.entries(flags).flatMap(([name, value]) => {
    if (value === undefined || value === null || value === false) return []
    const flag = `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`
    return value === true ? [flag] : [flag, String(value)]
  })
}
