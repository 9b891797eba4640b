/** Previews and runs a change of the shard count. */

import { MIB } from '../protocol/bytes.ts'
import { HASHES, widthOf } from '../protocol/cluster/hash-ranges.ts'
import { groupedDigits } from '../protocol/words.ts'
import { askFirstShard, waitUntil, whyNotDone } from './ask-leader.ts'
import type { ClusterAccess } from './cluster.ts'
import { secondsText } from './format.ts'
import type { Observation } from './observation.ts'
import { overviewOf, shardsOf } from './overview.ts'

/** The approximate migration rate of an idle cluster. */
const KEYS_PER_SECOND = 20_000
const BYTES_PER_SECOND = 15 * MIB

/** How long to wait for reassigned servers to join their new shards. */
const JOINING_MS = 10_000

/** Submits a plan, and from then on only watches it. */
export class PlanRequest {
  /** The running servers that the leader counted in its first and in its latest reply. */
  servers: { readonly before: number; readonly now: number } | null = null
  readonly #cluster: ClusterAccess
  readonly #wanted: number | 'stop'
  #number = '0'
  #percentMin = 100

  constructor(cluster: ClusterAccess, wanted: number | 'stop') {
    this.#cluster = cluster
    this.#wanted = wanted
  }

  /**
   * @returns the progress; null once the plan is complete.
   * @throws RefusedError if the plan is refused, or another command has cancelled or replaced it.
   */
  readonly ask = async (): Promise<string | null> => {
    const request = `shard-count ${this.#wanted} ${this.#number}`
    const why = await askFirstShard(this.#cluster, request, (lines) => {
      const [, number, servers] = /^plan (\d+) (\d+)/.exec(lines[1] ?? '') ?? []
      if (number !== undefined) {
        this.#number = number
        this.servers = { before: this.servers?.before ?? Number(servers), now: Number(servers) }
      }
      return whyNotDone(lines)
    })
    const { percent, stage } = reshardingStage(why ?? '')
    if (percent === null) return why
    // A new leader may have older reports of the other shards.
    this.#percentMin = Math.min(this.#percentMin, percent)
    return `${this.#percentMin.toFixed(1)} %${stage}`
  }
}

/** Splits the reply to `shard-count`, which has no field for the percentage left. */
export function reshardingStage(progress: string): { percent: number | null; stage: string } {
  const [head = '', percent] = /^([\d.]+) %/.exec(progress) ?? []
  return { percent: percent ? Number(percent) : null, stage: progress.slice(head.length) }
}

/** Resolves when no batch is in flight any more. */
export function stopResharding(
  cluster: ClusterAccess,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<void> {
  return waitUntil(cluster, new PlanRequest(cluster, 'stop').ask, timeoutMs, say, () => true)
}

/**
 * Resolves when the keys have migrated and the leader counts the reassigned servers again. Until
 * then, it would refuse the next change for lack of them.
 */
export async function reshardCluster(
  cluster: ClusterAccess,
  count: number,
  timeoutMs: number,
  say: (line: string) => void,
): Promise<void> {
  const request = new PlanRequest(cluster, count)
  await waitUntil(cluster, request.ask, timeoutMs, say, () => true)
  const areBack = () => !request.servers || request.servers.now >= request.servers.before
  const whyNotBack = async () => {
    if (!areBack()) await request.ask()
    return areBack() ? null : 'servers are joining their shards'
  }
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
  const keys = groupedDigits(movedKeys)
  const mebibytes = groupedDigits(Math.ceil(movedBytes / MIB))
  const live = members.filter(({ alive }) => alive === true).length
  const head = `${shards.length} to ${count} shards on ${live} servers: about ${keys} ${keys === '1' ? 'key moves' : 'keys move'}, ${mebibytes} MiB, in ${secondsText(Math.max(1, seconds))} or more`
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
