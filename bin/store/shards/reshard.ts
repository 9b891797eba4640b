/**
 * `store shards N`: divides the keys of a cluster anew, while everything goes on.
 *
 * It says first what that means, and then how far it is. The cluster goes on by itself when this process
 * ends.
 */

import { changeFirstShard, changeShardOf, fetchShards } from '../../../src/admin/ask-leader.ts'
import type { Cluster } from '../../../src/admin/cluster.ts'
import { observe } from '../../../src/admin/observe.ts'
import { describeMove, divideKeys } from '../../../src/admin/reshard.ts'

/** A line that differs only in how much is left is written so often. */
const PROGRESS_MS = 2_000

/** @throws Error with the reason why the keys are not divided like that. */
export async function reshard(cluster: Cluster, count: number, timeoutMs: number): Promise<void> {
  say(describeMove(await observe(cluster, new Map()), count))
  let [saidMs, said] = [0, '']
  await divideKeys(cluster, count, timeoutMs, (why) => {
    const nowMs = cluster.io.clock.monotonicMs()
    const news = why.replace(/^[\d.]+ %/, '')
    if (news === said && nowMs - saidMs < PROGRESS_MS) return
    saidMs = nowMs
    said = news
    say(why)
  })
  say(count === 1 ? 'done: one shard has all keys' : `done: ${count} shards have equal parts`)
}

/** Ends a move after the piece that is on its way. */
export async function stopReshard(cluster: Cluster, timeoutMs: number): Promise<void> {
  await changeFirstShard(cluster, 'shard-count stop', timeoutMs, say)
  say('stopped: no more keys move; store shards N goes on')
}

/** Lets a server become a member of another shard. */
export async function moveServer(
  cluster: Cluster,
  id: string,
  shard: number,
  timeoutMs: number,
): Promise<void> {
  const { shards } = await fetchShards(cluster)
  // A leader would say that it has left.
  const own = shards.find(({ members }) => members.includes(id))
  if (!own) throw new Error(`there is no server ${id}: store shards names all`)
  if (own.shard === shard) return say(`server ${id} is in shard ${shard} already`)
  await changeShardOf(cluster, id, `move-server ${id} ${shard}`, timeoutMs, say)
  say(`server ${id} joins shard ${shard}, as a new server`)
}

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}
