/**
 * `store shards N`: divides the keys of a cluster anew, while everything goes on.
 *
 * It says first what that means, and then how far it is. The cluster goes on by itself when this process
 * ends.
 */

import {
  changeFirstShard,
  changeShardOf,
  fetchShards,
  waitUntil,
} from '../../../src/admin/ask-leader.ts'
import { observe } from '../../../src/admin/observe.ts'
import { isMember, type Observation, overviewOf, shardsOf } from '../../../src/admin/overview.ts'
import { HASHES, overlap } from '../../../src/protocol/cluster/hash-ranges.ts'
import { equalFirsts, rangeOf } from '../../../src/protocol/cluster/shard-map.ts'
import type { Cluster } from '../../lib/cluster-flags.ts'
import { describeRanges } from './table.ts'

/** About so many keys, and bytes, move in a second where nothing else happens. */
const KEYS_PER_SECOND = 20_000
const BYTES_PER_SECOND = 15 * 1024 * 1024
/** A line that differs only in how much is left is written so often. */
const PROGRESS_MS = 2_000
/** So long it waits for servers that have left their shard. */
const JOINING_MS = 10_000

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

/**
 * Resolves when the keys are divided, and the servers that changed shards meanwhile are members again: until
 * then they count nowhere, and the next change would be refused for lack of them.
 */
export async function divideKeys(
  cluster: Cluster,
  count: number,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<void> {
  const liveCount = async () => {
    const { members } = overviewOf(await observe(cluster, new Map()))
    return members.filter((member) => isMember(member) && member.alive === true).length
  }
  const before = await liveCount().catch(() => 0)
  await changeFirstShard(cluster, `shard-count ${count}`, timeoutMs, say)
  const whyNotBack = async () => ((await liveCount()) < before ? 'servers join their shards' : null)
  await waitUntil(cluster, whyNotBack, JOINING_MS, say).catch(() => {}) // some may have died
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

/** What it means to have so many shards. */
export function describeMove(observation: Observation, count: number): string {
  const { members, isSingle } = overviewOf(observation)
  const shards = shardsOf(observation)
  const firsts = equalFirsts(count)
  let [movedKeys, movedBytes, movedWidth] = [0, 0, 0]
  for (const { shard, ranges, leader } of shards) {
    const first = firsts[shard]
    const last = (firsts[shard + 1] ?? HASHES) - 1
    let [width, staying] = [0, 0]
    for (const range of ranges) {
      const both = first === undefined ? null : overlap(range, [first, last])
      width += range[1] - range[0] + 1
      staying += both ? both[1] - both[0] + 1 : 0
    }
    const share = width === 0 ? 0 : (width - staying) / width
    const counts = members.find(({ id }) => id === leader)
    movedKeys += share * (counts?.items ?? 0)
    movedBytes += share * (counts?.itemBytes ?? 0)
    movedWidth += width - staying
  }
  if (movedWidth === 0 && shards.length === count) return 'every key is where it shall be'
  const seconds = Math.ceil(Math.max(movedKeys / KEYS_PER_SECOND, movedBytes / BYTES_PER_SECOND))
  const keys = Math.round(movedKeys).toLocaleString('en-US')
  const mebibytes = Math.ceil(movedBytes / 2 ** 20).toLocaleString('en-US')
  const live = members.filter(({ alive }) => alive === true).length
  const head = `${shards.length} to ${count} shards on ${live} servers: about ${keys} ${keys === '1' ? 'key moves' : 'keys move'}, ${mebibytes} MiB, in ${duration(seconds)} or more`
  const [least, most] = [Math.floor(live / count), Math.ceil(live / count)]
  const servers = least === most ? `${least}` : `${least} or ${most}`
  const parts = firsts.map((_, index) => {
    return `  shard ${index}: ${describeRanges([rangeOf({ index, count })])}, servers: ${servers}`
  })
  const ends = shards
    .slice(count)
    .map(({ shard }) => `  shard ${shard} ends, and its servers join the others`)
  // The leader is about to refuse it.
  const areTooFew = least < (isSingle ? 1 : 2)
  return areTooFew ? head : [head, ...parts, ...ends].join('\n')
}

function duration(seconds: number): string {
  return seconds < 120 ? `${Math.max(1, seconds)} s` : `${Math.round(seconds / 60)} min`
}
