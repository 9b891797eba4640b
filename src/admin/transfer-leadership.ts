/** Asks a leader to transfer leadership, and waits until another voter is the leader. */

import { changeShardOf, fetchShards, RefusedError, withEndMarker } from './ask-leader.ts'
import type { ClusterAccess } from './cluster.ts'

/**
 * @param id The server that should give up leadership; by default the current leader.
 * @param say Receives progress messages.
 * @returns a message that describes the outcome.
 */
export async function transferLeadership(
  cluster: ClusterAccess,
  id: string | undefined,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<string> {
  const { shards } = await fetchShards(cluster)
  if (id === undefined && shards.length > 1) {
    throw new RefusedError('each shard has a leader: name one, see raftcached status for the ids')
  }
  const known = shards.find(({ members }) => id === undefined || members.includes(id))
  if (!known) throw new RefusedError(`no server ${id} is known: see raftcached status for the ids`)
  const { shard, leader, whyNoLeader } = known
  if (leader === null) throw new RefusedError(`no leader: ${whyNoLeader}`)
  if (id !== undefined && id !== leader)
    return `server ${id} is not the leader; server ${leader} is`
  await changeShardOf(cluster, leader, withEndMarker(`hand-over ${leader}`), timeoutMs, say)
  const next = (await fetchShards(cluster)).shards[shard]?.leader
  return `server ${leader} has handed over${next ? ` to server ${next}` : ''}`
}
