/** Runs the steps of the release gate as child processes. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { ROOT } from '../support/root.ts'

export interface Step {
  readonly name: string
  /** The arguments of `node`. */
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

/** A step in the background gets only the CPU time that other processes leave. */
export type Lane = 'foreground' | 'background'

/**
 * Linux divides the CPU time equally among sessions before it looks at a process's priority, and every
 * service of a test machine is a session. So the step gets a session of its own, with the least weight.
 */
const AT_IDLE_PRIORITY = 'echo 19 2>/dev/null >/proc/self/autogroup; exec chrt --idle 0 "$@"'

/** @returns whether the step passed, or null if a signal has interrupted the step. */
export async function runStep({ args, env }: Step, lane: Lane): Promise<boolean | null> {
  const options = { cwd: ROOT, stdio: 'inherit', env: { ...process.env, ...env } } as const
  const child: ChildProcess =
    lane === 'foreground'
      ? spawn(process.execPath, args, options)
      : spawn('sh', ['-c', AT_IDLE_PRIORITY, 'sh', process.execPath, ...args], {
          ...options,
          detached: true,
        })
  let isInterrupted = false
  const interrupt = (signal: NodeJS.Signals): void => {
    isInterrupted = true
    if (lane === 'background' && child.pid) process.kill(-child.pid, 'SIGTERM')
    // The terminal signals its own session as well, and a second signal would cut a cleanup short.
    else if (signal === 'SIGTERM') child.kill(signal)
  }
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
  for (const signal of signals) process.on(signal, interrupt)
  const [status] = await once(child, 'exit')
  for (const signal of signals) process.off(signal, interrupt)
  return isInterrupted ? null : status === 0
}
