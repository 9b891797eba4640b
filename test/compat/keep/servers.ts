/** The commands that raftcached prints, as a shell reads them. */
import { execFileSync } from 'node:child_process'
import { expect } from 'vitest'
import { runCli } from '../../support/run-cli.ts'

/** The arguments of a printed `store` command. */
export function argumentsOf(command: string): string[] {
  const words = execFileSync('sh', ['-c', `printf '%s\\n' ${command}`], { encoding: 'utf8' })
  const [program, ...args] = words.trimEnd().split('\n')
  expect(program).toBe('raftcached')
  return args
}

/** @returns the output, and the flags of `raftcached serve` in it, except the port and the data directory. */
export async function dryRun(memcachedPort: number): Promise<{ output: string; flags: string[] }> {
  const source = ['--from-memcached', `127.0.0.1:${memcachedPort}`]
  const { stdout, stderr } = await runCli('client', ['import', ...source, '--dry-run'])
  const args = argumentsOf(/^This command fits: (.*)/m.exec(stdout)?.[1] ?? '')
  expect(args.slice(0, 3)).toEqual(['serve', '-p', `${memcachedPort}`])
  return { output: stdout + stderr, flags: args.slice(3, args.indexOf('--data')) }
}
