import type { Command } from 'commander'
import { io } from '../lib/io.ts'
import { confirmMove } from '../moved.ts'
import { runCommand } from '../run.ts'

export function register(program: Command): void {
  program
    .command('moved <dir>')
    .description("confirm that a server's data directory was moved, and its original is stopped")
    .addHelpText(
      'after',
      `
A server whose data directory is a copy waits until every other voter confirms that no
other process has its id. Where some of them are gone, this says it in their place. The
server must not run. Of a copy that is older than what the original acknowledged, writes
may be lost that no majority of the others has: leave those to it, and start an empty one.

Example:
  store moved ./data/srv-7001`,
    )
    .action((directory: string) => runCommand('store moved', () => confirmMove(io, directory)))
}
