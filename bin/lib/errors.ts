/** Reports the failure of a command. */
import { explain } from '../../src/admin/explain.ts'

/** Prints one line on standard error, and sets the exit status to 1. */
export function reportFailure(name: string, error: unknown): void {
  process.stderr.write(`${name}: ${explain(error)}\n`)
  process.exitCode = 1
}
