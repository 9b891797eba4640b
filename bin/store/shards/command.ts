import type { Command } from 'commander'
import { addClusterFlags, clusterOf } from '../../lib/cluster-flags.ts'
import { parseCount, parseShards } from '../../lib/flags.ts'
import { io } from '../../lib/io.ts'
import { moveServer, reshard, stopReshard } from './reshard.ts'
import { showShards } from './table.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('shards'))
    .argument('[count]', 'how many shards there shall be; or add, with a server and a shard')
    .argument('[id]', 'with add: the server')
    .argument('[shard]', 'with add: the shard that it is to join')
    .description('print which servers have which part of the keys, or divide the keys anew')
    .option('--json', 'print one JSON object; docs/reference/status.md has its fields')
    .option('--cancel', 'let no more keys move, after the piece on its way')
    .option('--timeout <ms>', 'give up after so long without any progress', parseCount, 60_000)
    .addHelpText(
      'after',
      `
Each shard has the keys whose hashes are in its range, a leader and servers of its own: two at
least, and three to survive a failure. With a number, keys and servers move until there are so
many, while clients read and write; the cluster goes on with it when this command ends.

Examples:
  store shards
  store shards 3
  store shards --cancel
  store shards add 4e1b20c7 1
  store shards --json | jq '.shards[] | select(.problem) | .shard'`,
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
        if (count !== 'add') return reshard(cluster, parseShards(count), flags.timeout)
        if (id === undefined || !/^\d{1,2}$/.test(shard ?? '')) {
          throw new Error('name a server and a shard: store shards add 4e1b20c7 1')
        }
        return moveServer(cluster, id, Number(shard), flags.timeout)
      },
    )
}
