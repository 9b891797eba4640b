import type { Command } from 'commander'
import { backUp } from '../lib/backup.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { runCommand } from '../lib/errors.ts'
import { io } from '../lib/io.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('backup <file>'), 'take it from this server')
    .description('write all items of a live cluster, as of one entry of its log, to a file')
    .option('--force', 'replace a file that is there')
    .addHelpText(
      'after',
      `
Everything that was acknowledged before it began is in it, and the cluster goes on meanwhile.
A follower is asked where there is one. The file is checked before it takes its name;
store keystore prints it, store verify checks it again, store restore makes a cluster of it.

Example:
  store backup ./backup-$(date +%F)`,
    )
    .action((path: string, flags: ClusterFlags & { force?: boolean }) =>
      runCommand('store backup', async () =>
        backUp(await clusterOf(io, flags), path, flags.force === true),
      ),
    )
}
