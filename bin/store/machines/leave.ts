/** `raftcached leave`: takes this machine out of its token cluster. */
import type { Command } from 'commander'
import { STANDALONE } from '../../../src/options/defaults.ts'
import { parseServer } from '../../../src/options/values.ts'
import { leaveCluster, leaveWithoutService } from '../../../src/procedures/leave.ts'
import {
  addCredentialFlags,
  type ClusterFlags,
  clusterOf,
  readCredentials,
} from '../../lib/cluster-flags.ts'
import { readTokenFile } from '../../lib/credentials/key-file.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import {
  assertManagesServices,
  createRun,
  withSignalsDeferred,
} from '../../lib/terminal-operator.ts'
import { refuseServerWithoutCluster } from './server-flag.ts'

interface LeaveFlags extends ClusterFlags {
  readonly cluster?: string
}

export function register(program: Command): void {
  const command = program
    .command('leave')
    .description('take this machine out of its cluster; the other machines keep all items')
    .option('--cluster <path>', 'without systemd: the file with the token')
    .option(
      '--server <host:port>',
      'with --cluster: the server (default: 127.0.0.1:11211)',
      parseServer,
    )
  addCredentialFlags(command)
    .addHelpText(
      'after',
      `
The server stops, so take this machine's application out of service first. The last machine goes on
as a single server, with all items. For a dead machine, run raftcached remove ID on another.

Example:
  sudo raftcached leave`,
    )
    .action(async (flags: LeaveFlags) => {
      refuseServerWithoutCluster(command)
      if (flags.cluster !== undefined) {
        const token = await readTokenFile(io.disk, flags.cluster, printWarning)
        return leaveWithoutService(
          createRun(),
          await clusterOf(io, { server: STANDALONE, ...flags }),
          token,
        )
      }
      assertManagesServices('name the file with the token in --cluster')
      await withSignalsDeferred({ security: await readCredentials(io.disk, flags) }, leaveCluster)
    })
}
