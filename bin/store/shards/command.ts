/** Declares `raftcached shards`, which prints the shards or changes them. */
import type { Command } from 'commander'
import { parseCount, parseShards } from '../../../src/options/values.ts'
import { addClusterFlags, clusterOf } from '../../lib/cluster-flags.ts'
import { io } from '../../lib/io.ts'
import { moveServer, runResharding, stopReshard } from './reshard.ts'
import { showShards } from './table.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('shards'))
    .argument('[count]', 'the new number of shards; or add, to move a server to another shard')
    .argument('[id]', 'with add: the server to move')
    .argument('[shard]', 'with add: the target shard')
    .description("print each shard's hash ranges and servers, or reshard the cluster")
    .option('--json', 'print one JSON object, described in docs/reference/status.md')
    .option('--cancel', 'stop resharding after the current migration batch')
    .option('--timeout <ms>', 'fail after this long without progress', parseCount, 60_000)
    .addHelpText(
      'after',
      `
Each shard owns a range of key hashes, and has its own leader and servers: at least two, or
three to survive a failure. Resharding migrates keys and rebalances servers while clients read
and write. It continues in the cluster if this command is interrupted.

Examples:
  raftcached shards
  raftcached shards 3
  raftcached shards --cancel
  raftcached shards add 4e1b20c7 1
  raftcached shards --json | jq '.shards[] | select(.problem) | .shard'`,
    )
    .action(
      async (
        count: string | undefined,
        id: string | undefined,
        shard: string | undefined,
        flags,
      ) => {
        const cluster = await clusterOf(io, flags)
        if (flags.cancel) return stopReshard(cluster, flags.timeout)
        if (count === undefined) return showShards(cluster, flags)
        if (count !== 'add') return runResharding(cluster, parseShards(count), flags.timeout)
        if (id === undefined || !/^\d{1,2}$/.test(shard ?? '')) {
          throw new Error('name a server and a shard: raftcached shards add 4e1b20c7 1')
        }
        return moveServer(cluster, id, Number(shard), flags.timeout)
      },
    )
}
