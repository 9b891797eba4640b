/** Previews and runs a change of the shard count. */

import { HASHES, widthOf } from '../protocol/cluster/hash-ranges.ts'
import { askFirstShard, waitUntil, whyNotDone } from './ask-leader.ts'
import type { Cluster } from './cluster.ts'
import { reshardingStage } from './legacy-status.ts'
import type { Observation } from './observation.ts'
import { observe } from './observe.ts'
import { isMember } from './observed-shard.ts'
import { overviewOf, shardsOf } from './overview.ts'

/** The approximate migration rate of an idle cluster. */
const KEYS_PER_SECOND = 20_000
const BYTES_PER_SECOND = 15 * 1024 * 1024

/** How long to wait for reassigned servers to join their new shards. */
const JOINING_MS = 10_000

/**
 * Returns a function for `waitUntil` that submits a plan, and from then on only watches it: it
 * throws if another command has cancelled or replaced the plan.
 */
export function planRequest(
  cluster: Cluster,
  wanted: number | 'stop',
): () => Promise<string | null> {
  let [number, percentMin] = ['0', 100]
  return async () => {
    const why = await askFirstShard(cluster, `shard-count ${wanted} ${number}`, (lines) => {
      number = /^plan (\d+)$/.exec(lines[1] ?? '')?.[1] ?? number
      return whyNotDone(lines)
    })
    const { percent, stage } = reshardingStage(why ?? '')
    if (percent === null) return why
    // A new leader may have older reports of the other shards.
    percentMin = Math.min(percentMin, percent)
    return `${percentMin.toFixed(1)} %${stage}`
  }
}

/** Resolves when no batch is in flight any more. */
export function stopResharding(
  cluster: Cluster,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<void> {
  return waitUntil(cluster, planRequest(cluster, 'stop'), timeoutMs, say, true)
}

/**
 * Resolves when the keys have migrated and reassigned servers are members again. Until then those
 * servers count toward no shard, and the next change would be refused for lack of them.
 */
export async function reshardCluster(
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
  await waitUntil(cluster, planRequest(cluster, count), timeoutMs, say, true)
  const whyNotBack = async () =>
    (await liveCount()) < before ? 'servers are joining their shards' : null
  await waitUntil(cluster, whyNotBack, JOINING_MS, say).catch(() => {}) // some may have died
}

/** Estimates what resharding to `count` shards would migrate, and how long it would take. */
export function describeResharding(observation: Observation, count: number): string {
  const { members, isSingle } = overviewOf(observation)
  const shards = shardsOf(observation)
  let [movedKeys, movedBytes, movedWidth] = [0, 0, 0]
  for (const { shard, ranges, leader } of shards) {
    const width = widthOf(ranges)
    const staying = shard < count ? Math.min(width, Math.ceil(HASHES / count)) : 0
    const share = width === 0 ? 0 : (width - staying) / width
    const counts = members.find(({ id }) => id === leader)
    movedKeys += share * (counts?.items ?? 0)
    movedBytes += share * (counts?.itemBytes ?? 0)
    movedWidth += width - staying
  }
  if (movedWidth === 0 && shards.length === count) return 'no keys need to move'
  const seconds = Math.ceil(Math.max(movedKeys / KEYS_PER_SECOND, movedBytes / BYTES_PER_SECOND))
  const keys = Math.round(movedKeys).toLocaleString('en-US')
  const mebibytes = Math.ceil(movedBytes / 2 ** 20).toLocaleString('en-US')
  const live = members.filter(({ alive }) => alive === true).length
  const head = `${shards.length} to ${count} shards on ${live} servers: about ${keys} ${keys === '1' ? 'key moves' : 'keys move'}, ${mebibytes} MiB, in ${duration(seconds)} or more`
  const [least, most] = [Math.floor(live / count), Math.ceil(live / count)]
  const servers = least === most ? `${least}` : `${least} or ${most}`
  const each = `  each shard: ${(100 / count).toFixed(1)} % of the keys, servers: ${servers}`
  const ends = shards
    .slice(count)
    .map(({ shard }) => `  shard ${shard} is removed, and its servers join the others`)
  // The leader will reject this request, so omit the details.
  const areTooFew = least < (isSingle ? 1 : 2)
  return areTooFew ? head : [head, each, ...ends].join('\n')
}

function duration(seconds: number): string {
  return seconds < 120 ? `${Math.max(1, seconds)} s` : `${Math.round(seconds / 60)} min`
}
