/** `raftcached moved`: confirms that a relocated data directory is its server's only one in use. */
import type { Command } from 'commander'
import { printableMessage } from '../../src/protocol/printable.ts'
import { confirmMoved } from '../../src/server/discovery/relocation/moved.ts'
import { io } from '../lib/io.ts'
import { keepOwner } from '../lib/keep-owner.ts'

export function register(program: Command): void {
  program
    .command('moved <dir>')
    .description("confirm that a server's data directory was moved, and its original is stopped")
    .addHelpText(
      'after',
      `
A server whose data directory is a copy waits until every other voter confirms that no other
process uses its ID. If some voters are gone, use this command instead. Stop the server first.

Warning: do not confirm an out-of-date copy. Writes that the original acknowledged after the
copy was made can be lost. If in doubt, and the other servers are serving, start this server
with an empty data directory instead.

Example:
  raftcached moved ./data/srv-7001`,
    )
    .action((directory: string) => confirmMove(directory))
}

async function confirmMove(directory: string): Promise<void> {
  const { serverId, clusterId, why, refusal } = await confirmMoved(io, directory)
  keepOwner(directory)
  const next = refusal === null ? 'start the server' : printableMessage(`but ${refusal}`)
  if (why === null) {
    process.stdout.write(
      `nothing to confirm: the data directory of server ${serverId}, ${directory}, has not moved; ${next}\n`,
    )
    return
  }
  process.stdout.write(
    `confirmed: ${directory} is now the data directory of server ${serverId} of cluster ${clusterId}; ${next}. ` +
      `The original is stopped if it contacts the other members. Writes that it acknowledged after the copy was made are not in this directory.\n`,
  )
}
