import type { Command } from 'commander'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../cluster.ts'
import { io } from '../lib/io.ts'
import { removeServer } from '../remove.ts'
import { parseCount, runCommand } from '../run.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('remove <id>'))
    .description('take a server out of the cluster; it stops, and its data stays where it is')
    .option('--timeout <ms>', 'give up after so long, and say why', parseCount, 30_000)
    .addHelpText('after', '\nExample:\n  store remove 4e1b20c7')
    .action((id: string, flags: ClusterFlags & { timeout: number }) =>
      runCommand('store remove', async () =>
        removeServer(await clusterOf(io, flags), id, flags.timeout),
      ),
    )
}
