import type { Command } from 'commander'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../cluster.ts'
import { io } from '../lib/io.ts'
import { createLogger, throwOf } from '../lib/service.ts'
import { recoverServer, recoverShard } from '../recover.ts'
import { runCommand } from '../run.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('recover'))
    .description('when a majority of the disks is lost for good: let one survivor go on alone')
    .requiredOption('--data <dir>', "the survivor's data directory; the server must not run")
    .option(
      '--lost <shard>',
      'no server of this shard is left: ask the cluster, and begin it anew in an empty --data',
    )
    .option('--force', 'do it; without, it only says what would be lost')
    .addHelpText(
      'after',
      `
Examples:
  store recover --data ./data/srv-7001 --force
  store recover --lost 1 --data ./data/srv-7004 --force`,
    )
    .action((flags: ClusterFlags & { data: string; lost?: string; force?: boolean }) =>
      runCommand('store recover', async () => {
        const { data, lost, force = false } = flags
        const recovering =
          lost === undefined
            ? recoverServer(io, await createLogger('recover'), data, force)
            : recoverShard(await clusterOf(io, flags), lost, data, force)
        return recovering.catch(throwOf(data))
      }),
    )
}
