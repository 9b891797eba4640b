import type { Command } from 'commander'
import { runCommand } from '../lib/errors.ts'
import { ESCAPES, type LogFlags, printLog } from '../lib/inspect.ts'
import { io } from '../lib/io.ts'

export function register(program: Command): void {
  program
    .command('log <dir>')
    .description("print the writes in a server's log: index, key and value, a line each")
    .option('--full', 'every entry: index, term, time, command and value')
    .option('-f, --follow', 'the newest ten lines, and then what is written, until Ctrl-C')
    .addHelpText(
      'after',
      `
Prints the set, add and cas entries that are in effect, in order; what a later leader
replaced is left out. An add or cas stands here whether or not it stored anything, and
deletes only with --full, as all other entries. The newest ones may not be committed yet:
with --follow a line on standard error says so when a later leader has replaced some.

${ESCAPES}

Only reads, also while the server runs, and copies as well.

Examples:
  store log ./data/srv-7001 | tail
  store log --follow ./data/srv-7001 | grep greeting
  diff <(store log ./data/srv-7001) <(store log ./data/srv-7002)`,
    )
    .action((directory: string, flags: LogFlags) =>
      runCommand('store log', () => printLog(io, directory, flags)),
    )
}
