/** Changes one of the cluster's eviction lists. */
import {
  type EvictionLists,
  type PrefixList,
  wordsOfList,
} from '../protocol/cluster/eviction-settings.ts'
import {
  askFirstShard,
  changeAllShards,
  RefusedError,
  waitUntil,
  whyNotDone,
  withEndMarker,
} from './ask-leader.ts'
import type { ClusterAccess } from './cluster.ts'

/**
 * Resolves once every shard has committed the change.
 * @throws Error if a member is too old for eviction, or on timeout.
 */
export async function changeEviction(
  cluster: ClusterAccess,
  name: keyof EvictionLists,
  list: PrefixList,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<void> {
  const awaitVersion = (version: string): Promise<void> =>
    changeAllShards(cluster, withEndMarker(`eviction version ${version}`), timeoutMs, say)
  await awaitVersion('0') // fails unless all shards support eviction
  let version = ''
  const change = (): Promise<string | null> =>
    askFirstShard(cluster, `eviction ${name} ${wordsOfList(list)}`, (lines) => {
      if (lines[0]?.includes('expected evict LIST')) {
        throw new RefusedError(`the servers are too old for ${name}: upgrade all of them first`)
      }
      version = lines[0]?.split(' ')[1] ?? ''
      return whyNotDone(lines)
    })
  await waitUntil(cluster, change, timeoutMs, say)
  await awaitVersion(version)
}
