/** Runs the built commands to completion. */
import { type ExecFileOptions, execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { commandPath } from './processes.ts'

type Name = Parameters<typeof commandPath>[0]
type Args = readonly (string | number)[]

export interface Ended<Output = string> {
  /** The exit status; null if a signal ended the process. */
  readonly code: number | null
  readonly stdout: Output
  readonly stderr: string
}

/** @throws Error with the fields of `Ended`, unless the exit status is 0. */
export function runCli(
  name: Name,
  args: Args,
  options: ExecFileOptions = {},
): Promise<Omit<Ended, 'code'>> {
  const argv = [commandPath(name), ...args.map(String)]
  return promisify(execFile)(process.execPath, argv, { ...options, encoding: 'utf8' })
}

/** Like `runCli`, but resolves whatever the exit status is. */
export function tryCli(name: Name, args: Args, options?: ExecFileOptions): Promise<Ended> {
  return runCli(name, args, options).then(
    ({ stdout, stderr }) => ({ code: 0, stdout, stderr }),
    ({ code, stdout, stderr }: Ended) => ({ code, stdout, stderr }),
  )
}
