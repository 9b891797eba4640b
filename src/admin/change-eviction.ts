/** Changes one of the cluster's eviction lists. */

import {
  LISTS,
  type ListName,
  type PrefixList,
  type Reclassified,
  WRITING_KEPT,
  wordsOfList,
} from '../protocol/cluster/eviction-settings.ts'
import {
  askAllLeaders,
  askFirstShard,
  changeAllShards,
  RefusedError,
  waitUntil,
  whyNotDone,
  withEndMarker,
} from './ask-leader.ts'
import type { ClusterAccess } from './cluster.ts'

export interface ListEdit {
  readonly name: ListName
  readonly how: 'replace' | 'add' | 'remove'
  readonly prefixes: PrefixList
}

/**
 * Resolves once every shard has committed the change.
 * @returns how many stored items have changed class; null if a leader cannot tell.
 * @throws Error if a member is too old for the change, or on timeout.
 */
export async function changeEviction(
  cluster: ClusterAccess,
  { name, how, prefixes }: ListEdit,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<Reclassified | null> {
  const awaitVersion = (version: string): Promise<void> =>
    changeAllShards(cluster, withEndMarker(`eviction version ${version}`), timeoutMs, say)
  await awaitVersion('0') // nothing is changed while a shard has no leader
  const { word } = LISTS[name]
  const request = `eviction ${how === 'replace' ? '' : `${how} `}${word} ${wordsOfList(prefixes)}`
  let version = ''
  let replyCount = 0
  const change = (): Promise<string | null> =>
    askFirstShard(cluster, request, (lines) => {
      // The caller has checked the forms, so only a leader of 0.9.0 can reject them.
      if (lines[0]?.includes('is not the form of a key'))
        throw new RefusedError('the servers are too old for this form: upgrade all of them first')
      replyCount++
      version = lines[0]?.split(' ')[1] ?? ''
      return whyNotDone(lines)
    })
  // A volatile cache may have many items to write, and reports its progress.
  await waitUntil(cluster, change, timeoutMs, say, (why) => why.startsWith(WRITING_KEPT))
  await awaitVersion(version)
  // Only a request that changes nothing is complete at once.
  if (replyCount === 1) return { keptCount: 0, evictableCount: 0 }
  return countReclassified(cluster, timeoutMs, say).catch(() => null)
}

async function countReclassified(
  cluster: ClusterAccess,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<Reclassified | null> {
  let replies: string[][] = []
  const ask = async (): Promise<string | null> => {
    replies = await askAllLeaders(cluster, 'eviction changes', ([line = '']) => line.split(' '))
    return replies.some(([word]) => word === 'waiting') ? 'counting the items' : null
  }
  await waitUntil(cluster, ask, timeoutMs, say)
  if (replies.some(([word]) => word !== 'done')) return null
  const total = (at: number): number => replies.reduce((sum, words) => sum + Number(words[at]), 0)
  return { keptCount: total(1), evictableCount: total(2) }
}
