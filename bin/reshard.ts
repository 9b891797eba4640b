/**
 * `store shards N`: divides the keys of a cluster anew, while everything goes on.
 *
 * It says first what that means, and then how far it is. The cluster goes on by itself when this process
 * ends.
 */
import { HASHES, overlap } from '../src/protocol/hash-ranges.ts'
import { equalFirsts, rangeOf } from '../src/protocol/shards.ts'
import { changeFirstShard, changeShardOf } from './ask-leader.ts'
import type { Cluster } from './cluster.ts'
import { observe } from './observe.ts'
import { type Observation, overviewOf, shardsOf } from './overview.ts'
import { describeRanges } from './shards.ts'

/** About so many keys, and bytes, move in a second where nothing else happens. */
const KEYS_PER_SECOND = 20_000
const BYTES_PER_SECOND = 15 * 1024 * 1024
/** A line that differs only in how much is left is written so often. */
const PROGRESS_MS = 2_000

/** @throws Error with the reason why the keys are not divided like that. */
export async function reshard(cluster: Cluster, count: number, timeoutMs: number): Promise<void> {
  say(describeMove(await observe(cluster, new Map()), count))
  let [saidMs, said] = [0, '']
  await changeFirstShard(cluster, `shard-count ${count}`, timeoutMs, (why) => {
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
  const head = `${shards.length} to ${count} shards on ${live} servers: about ${keys} keys move, ${mebibytes} MiB, in ${duration(seconds)} or more`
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
