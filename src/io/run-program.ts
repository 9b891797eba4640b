/** Runs programs of the system. */
import { spawn, spawnSync } from 'node:child_process'

/** @returns the standard output. @throws Error with the first line of standard error, and the `status`. */
export async function runProgram(program: string, ...args: string[]): Promise<string> {
  const child = spawn(program, args, {
    // In a session of its own, Ctrl-C or a lost connection cannot interrupt a step.
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, LC_ALL: 'C', SYSTEMD_COLORS: '0', SYSTEMCTL_SKIP_SYSV: '1' },
  })
  const [status, output, errors] = await Promise.all([
    new Promise((resolve, reject) => child.on('close', resolve).on('error', reject)),
    child.stdout.setEncoding('utf8').toArray(),
    child.stderr.setEncoding('utf8').toArray(),
  ])
  if (status === 0) return output.join('').trim()
  const [why] = errors.join('').split('\n')
  const message = `${[program, ...args].join(' ')} has failed${why ? ` (${why})` : ''}`
  throw Object.assign(new Error(message), { status })
}

/** Node cannot look up other users; `id` knows every source of them, such as LDAP. */
export function idOf(flag: '-u' | '-g', name: string): number {
  const { stdout, error } = spawnSync('id', [flag, '--', name], { encoding: 'utf8' })
  if (error) throw new Error(`-u needs the program id (${error.message}): install it, or remove -u`)
  if (!/^\d+\n$/.test(stdout)) throw new Error(`there is no user ${name}: create it, or change -u`)
  return Number(stdout)
}
