/** Runs the steps of the release gate as child processes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { ROOT } from '../support/root.ts'

export interface Step {
  readonly name: string
  /** The arguments of `node`. */
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

const IN_GROUP = '[ -z "$0" ] || echo $$ >"$0/cgroup.procs" && exec "$@"'

/**
 * @param group The step's CPU group; empty if it has none.
 * @returns whether the step passed, or null if a signal has interrupted the step.
 */
export async function runStep({ args, env }: Step, group: string): Promise<boolean | null> {
  const child = spawn('sh', ['-c', IN_GROUP, group, process.execPath, ...args], {
    cwd: ROOT,
    stdio: 'inherit',
    env: { ...process.env, ...env },
  })
  let isInterrupted = false
  // The terminal sends SIGINT to the child as well, and a second signal would cut its cleanup short.
  const interrupt = (signal: NodeJS.Signals): void => {
    isInterrupted = true
    if (signal === 'SIGTERM') child.kill(signal)
  }
  process.on('SIGINT', interrupt).on('SIGTERM', interrupt)
  const [status] = await once(child, 'exit')
  process.off('SIGINT', interrupt).off('SIGTERM', interrupt)
  return isInterrupted ? null : status === 0
}
