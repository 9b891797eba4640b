/**
 * `raftcached shards N`: previews resharding, then shows its progress. It outlives this process.
 */
import { changeShardOf, fetchShards } from '../../../src/admin/ask-leader.ts'
import type { ClusterAccess } from '../../../src/admin/cluster.ts'
import { observe } from '../../../src/admin/observe.ts'
import {
  describeResharding,
  reshardCluster,
  reshardingStage,
  stopResharding,
} from '../../../src/admin/reshard.ts'

/** The minimum interval between progress lines that differ only in the percentage. */
const PROGRESS_MS = 2_000

/** @throws Error with the reason why resharding did not complete. */
export async function runResharding(
  cluster: ClusterAccess,
  count: number,
  timeoutMs: number,
): Promise<void> {
  say(describeResharding(await observe(cluster, new Map()), count))
  let [printedMs, printed] = [0, '']
  await reshardCluster(cluster, count, timeoutMs, (why) => {
    const nowMs = cluster.io.clock.monotonicMs()
    const { stage } = reshardingStage(why)
    if (stage === printed && nowMs - printedMs < PROGRESS_MS) return
    printedMs = nowMs
    printed = stage
    say(why)
  })
  say(count === 1 ? 'done: one shard has all keys' : `done: ${count} shards have equal parts`)
}

/** Stops resharding after the current migration batch. */
export async function stopReshard(cluster: ClusterAccess, timeoutMs: number): Promise<void> {
  await stopResharding(cluster, timeoutMs, say)
  say('stopped: no more keys move; run raftcached shards N to resume')
}

export async function moveServer(
  cluster: ClusterAccess,
  id: string,
  shard: number,
  timeoutMs: number,
): Promise<void> {
  const { shards } = await fetchShards(cluster)
  // The leader would report an unknown server as already moved.
  const own = shards.find(({ members }) => members.includes(id))
  if (!own) throw new Error(`there is no server ${id}: raftcached shards lists the IDs`)
  if (own.shard === shard) return say(`server ${id} is in shard ${shard} already`)
  await changeShardOf(cluster, id, `move-server ${id} ${shard}`, timeoutMs, say)
  say(`server ${id} joins shard ${shard}, as a new server`)
}

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}
