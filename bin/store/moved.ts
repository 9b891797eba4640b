/**
 * `store moved`: lets a person confirm that a copied or moved data directory is the only one of its
 * server.
 */

import type { Command } from 'commander'
import { confirmMoved } from '../../src/server/relocation/moved.ts'
import { io } from '../lib/io.ts'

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
    .action((directory: string) => confirmMove(directory))
}

async function confirmMove(directory: string): Promise<void> {
  const { serverId, clusterId, why } = await confirmMoved(io, directory)
  if (why === null) {
    process.stdout.write(
      `nothing to confirm: ${directory} is where server ${serverId} had it; start the server\n`,
    )
    return
  }
  process.stdout.write(
    `confirmed: ${directory} is the data of server ${serverId} of cluster ${clusterId} from now on; start it. ` +
      `Its original is stopped where the others hear it. What that one acknowledged after the copy was made is not here.\n`,
  )
}
