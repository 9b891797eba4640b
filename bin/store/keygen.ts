import type { Command } from 'commander'
import { printableMessage } from '../../src/protocol/printable.ts'
import { addKey } from '../lib/credentials/key-file.ts'
import { io } from '../lib/io.ts'

export function register(program: Command): void {
  program
    .command('keygen <file>')
    .description('add a new cluster key to a file, which is made if it is not there')
    .addHelpText(
      'after',
      `
Members send with the first key of the file, accept all, and read it again when it changes.
To replace a key: add one on all machines; then make it the first on all; then remove the
old one. store status shows when all have taken a step.

Example:
  store keygen /etc/raftcached/cluster.key`,
    )
    .action(async (path: string) => {
      process.stdout.write(`${printableMessage(await addKey(io, path))}\n`)
    })
}
