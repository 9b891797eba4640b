/** `raftcached keygen`: appends a new cluster key to a file. */
import type { Command } from 'commander'
import { printableMessage } from '../../src/protocol/printable.ts'
import { addKey } from '../lib/credentials/key-file.ts'
import { io } from '../lib/io.ts'

export function register(program: Command): void {
  program
    .command('keygen <file>')
    .description('append a new cluster key to a file, creating the file if necessary')
    .addHelpText(
      'after',
      `
Members send with the first key in the file, accept all of its keys, and reload it on change.
To rotate keys, complete each step on all machines: add the new key, move it to the first line,
and remove the old key. raftcached status --verbose shows when all members have completed a step.

Example:
  raftcached keygen /etc/raftcached/cluster.key`,
    )
    .action(async (path: string) => {
      process.stdout.write(`${printableMessage(await addKey(io, path))}\n`)
    })
}
