import type { Command } from 'commander'
import { runCommand } from '../lib/errors.ts'
import { ESCAPES, printKeystore } from '../lib/inspect.ts'
import { io } from '../lib/io.ts'

export function register(program: Command): void {
  program
    .command('keystore <path>')
    .description(
      "print the items in a server's keystore file, or in a backup: key and value, a line each",
    )
    .option(
      '--full',
      'key, flags, when it expires or -, cas unique (,stale ,won where marked) and value',
    )
    .addHelpText(
      'after',
      `
Prints them in the order of the file, which differs between servers: sort before you
compare. The file is as of some entry of the log, and store verify says of which.

${ESCAPES}

Only reads, also while the server runs, and copies as well.

Examples:
  store keystore ./data/srv-7001 | grep '^user:'
  diff <(store keystore ./data/srv-7001 | sort) <(store keystore ./data/srv-7002 | sort)`,
    )
    .action((path: string, flags: { full?: boolean }) =>
      runCommand('store keystore', () => printKeystore(io, path, flags.full === true)),
    )
}
