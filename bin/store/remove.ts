/** `store remove`: asks the shard's leader to remove a server, and retries until the timeout. */
import type { Command } from 'commander'
import { changeShardOf } from '../../src/admin/ask-leader.ts'
import type { Cluster } from '../../src/admin/cluster.ts'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { parseCount } from '../lib/flags.ts'
import { io } from '../lib/io.ts'
import { printProgress } from '../lib/output.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('remove <id>'))
    .description('remove a server from the cluster; the server stops, and its data is kept')
    .option('--timeout <ms>', 'fail after this long, and print the reason', parseCount, 30_000)
    .addHelpText('after', '\nExample:\n  store remove 4e1b20c7')
    .action(async (id: string, flags: ClusterFlags & { timeout: number }) =>
      removeServer(await clusterOf(io, flags), id, flags.timeout),
    )
}

/** @throws Error with the reason why the server is still a member. */
async function removeServer(cluster: Cluster, id: string, timeoutMs: number): Promise<void> {
  const { members } = await fetchStatus(cluster.io, cluster.asked, cluster.whom)
  if (members.every((member) => member.id !== id)) {
    throw new Error(`no server ${id} is known: see store status for the ids`)
  }
  await changeShardOf(cluster, id, `remove-server ${id}`, timeoutMs, printProgress)
  process.stdout.write(`server ${id} is out of the cluster\n`)
}
