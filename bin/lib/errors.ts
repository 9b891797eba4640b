/** Reports the failure of a command. */
import { explain } from '../../src/admin/explain.ts'

/**
 * Runs a command. A failure is printed as one line on standard error, and the exit status is 1.
 * @param write Prints the failure, for processes that must not wait for a reader of standard error.
 */
export async function runCommand(
  name: string,
  command: () => Promise<void>,
  write: (text: string) => void = (text) => process.stderr.write(text),
): Promise<void> {
  try {
    await command()
  } catch (error) {
    write(`${name}: ${explain(error)}\n`)
    process.exitCode = 1
  }
}
