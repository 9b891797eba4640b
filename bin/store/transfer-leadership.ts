/** `raftcached transfer-leadership`: makes another voter the leader. */
import type { Command } from 'commander'
import { transferLeadership } from '../../src/admin/transfer-leadership.ts'
import { parseCount } from '../../src/options/values.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { io } from '../lib/io.ts'
import { printProgress } from '../lib/output.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('transfer-leadership'))
    .alias('hand-over')
    .argument('[id]', "the current leader's ID; required in a sharded cluster")
    .description('make another voter the leader; the old leader becomes a follower')
    .option('--timeout <ms>', 'fail after this long, and print the reason', parseCount, 30_000)
    .addHelpText(
      'after',
      '\nExamples:\n  raftcached transfer-leadership\n  raftcached transfer-leadership 4e1b20c7',
    )
    .action(async (id: string | undefined, flags: ClusterFlags & { timeout: number }) => {
      const cluster = await clusterOf(io, flags)
      process.stdout.write(
        `${await transferLeadership(cluster, id, flags.timeout, printProgress)}\n`,
      )
    })
}
