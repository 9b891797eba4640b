/** Runs the programs that building a package needs. */
import { execFileSync } from 'node:child_process'

/** @returns the standard output. */
export function run(program: string, ...args: string[]): string {
  try {
    return execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    throw new Error(`${program} is not installed: install it, or build on Debian`)
  }
}
