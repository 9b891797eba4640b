import type { Command } from 'commander'
import { io } from '../lib/io.ts'
import { runCommand } from '../run.ts'
import { verifyPath } from '../verify.ts'

export function register(program: Command): void {
  program
    .command('verify <path>')
    .description(
      "check every checksum and index in a server's data, or a backup; exit 1 if damaged",
    )
    .addHelpText(
      'after',
      `
Prints a line for each file, and for all that is off its file, byte, entry and what it is.
What a crash leaves, such as a torn end of the log, is a note and no damage.

Only reads, also while the server runs, and copies as well. A server that runs may write
its keystore and cut its log meanwhile; what does not fit then does at the next look, or
in the next copy.

Example:
  store verify ./data/srv-7001`,
    )
    .action((path: string) => runCommand('store verify', () => verifyPath(io, path)))
}
