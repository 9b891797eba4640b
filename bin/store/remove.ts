/**
 * `raftcached remove`: asks the shard's leader to remove a server, and retries until the timeout.
 */
import type { Command } from 'commander'
import { requestRemoval } from '../../src/admin/ask-leader.ts'
import type { ClusterAccess } from '../../src/admin/cluster.ts'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import {
  assertLoaded,
  awaitSettled,
  describeTolerance,
  leaderStatus,
  whyCannotRemove,
} from '../../src/admin/machines.ts'
import { lostServersOf } from '../../src/admin/missing-servers.ts'
import { observe } from '../../src/admin/observe.ts'
import { observedShards } from '../../src/admin/observed-shard.ts'
import { parseCount } from '../../src/options/values.ts'
import { addClusterFlags, type ClusterFlags, clusterOf } from '../lib/cluster-flags.ts'
import { io } from '../lib/io.ts'
import { printProgress } from '../lib/output.ts'

export function register(program: Command): void {
  addClusterFlags(program.command('remove <id>'))
    .description('remove a server from the cluster; the server stops, and its data is kept')
    .option('--timeout <ms>', 'fail after this long, and print the reason', parseCount, 30_000)
    .addHelpText(
      'after',
      '\nFor a server that failed and was removed automatically, it clears the problem serverLost.\n\nExample:\n  raftcached remove 4e1b20c7',
    )
    .action(async (id: string, flags: ClusterFlags & { timeout: number }) =>
      removeServer(await clusterOf(io, flags), id, flags.timeout),
    )
}

/** @throws Error with the reason why the server is still a member. */
async function removeServer(cluster: ClusterAccess, id: string, timeoutMs: number): Promise<void> {
  const asked = await fetchStatus(cluster.io, cluster.asked, cluster.whom)
  assertLoaded(asked)
  const { members, hasToken, server } = asked
  if (hasToken && id === server)
    throw new Error(`server ${id} runs on this machine: run raftcached leave instead`)
  // Without a leader, the request below waits for an election.
  const status = hasToken ? await leaderStatus(cluster).catch(() => null) : null
  const why = status && whyCannotRemove(status, id)
  if (why) throw new Error(why)
  const isListed = members.some((member) => member.id === id)
  const formerShard = isListed ? undefined : await shardThatLost(cluster, id)
  await requestRemoval(cluster, id, timeoutMs, printProgress, formerShard)
  process.stdout.write(`server ${id} is out of the cluster\n`)
  if (hasToken)
    process.stdout.write(`${describeTolerance(await awaitSettled(cluster, null, printProgress))}\n`)
}

/** @throws Error if no shard reports the server as lost. */
async function shardThatLost(cluster: ClusterAccess, id: string): Promise<number> {
  const observation = await observe(cluster, new Map())
  const found = observedShards(observation).find((shard) => {
    return lostServersOf(shard, observation).some((server) => server.id === id)
  })
  if (!found) throw new Error(`no server ${id} is known: see raftcached status for the ids`)
  return found.shard ?? 0
}
