/** Runs a benchmark, and reports a failure in one line. */
import { reportFailure } from '../bin/lib/errors.ts'

export function runCommand(name: string, command: () => Promise<void>): Promise<void> {
  return command().catch((error) => reportFailure(name, error))
}
