/**
 * Serves reads of this shard for servers of other shards, in order of arrival.
 *
 * So while the disks stall, a read can wait for the expiry of another read's key, and fail with that
 * read.
 */

import { MIB } from '../../../protocol/bytes.ts'
import { hashOf } from '../../../protocol/key-hash.ts'
import { millisecondsLeft } from '../../keystore/expiry.ts'
import type { ReadsRequest, ReadsResp } from '../../peers/peer-messages.ts'
import { readerOf } from '../../read/reads.ts'
import type { Replica } from '../../replica/replica.ts'

/** Limit for the total size of the values in a response; a single value may exceed it. */
const ANSWER_BYTES = MIB

export type ReadsAnswer = Pick<ReadsResp, 'failure' | 'items'>

export class ReadsForOthers {
  readonly #replica: Replica
  /** The requests that have not been answered, and how each is once its barrier has ended. */
  readonly #waiting: { respond: (() => void) | null }[] = []

  constructor(replica: Replica) {
    this.#replica = replica
  }

  answer({ keys }: ReadsRequest, answer: (of: ReadsAnswer) => void): void {
    const replica = this.#replica
    const waiting = this.#waiting
    const isReady = () => replica.policy.isClear || replica.policy.forKeys(keys) === 'now'
    // Do not overtake a waiting request: its client could see the older state last.
    if (waiting.length === 0 && replica.canReadNow('keys') && isReady()) {
      return answer({ failure: null, items: itemsOf(replica, keys) })
    }
    const request: (typeof waiting)[number] = { respond: null }
    waiting.push(request)
    const done = (failure: string | null) => {
      request.respond = () => answer({ failure, items: failure ? [] : itemsOf(replica, keys) })
      while (waiting[0]?.respond) waiting.shift()?.respond?.()
    }
    replica.barrier(readerOf(done, undefined, () => keys, 0, isLater))
  }
}

/** Keeps a follower from fetching the items from its leader: the sender can ask the leader itself. */
const isLater = () => 'later' as const

function itemsOf(replica: Replica, keys: readonly string[]): ReadsResp['items'] {
  const { policy, raft } = replica
  const { wallS } = replica.clocks
  const items: ReadsResp['items'][number][] = []
  let bytes = 0
  for (const key of keys) {
    const source = replica.isLoadingSnapshot ? null : policy.itemsFor(key)
    // The sender asks again for a key with an obstacle, too.
    if (!replica.hasHash(hashOf(key)) || !source) {
      items.push('moved')
      continue
    }
    const item = source.get(key, wallS)
    bytes += item?.value.length ?? 0
    if (bytes > ANSWER_BYTES && items.length > 0) break
    if (!item) items.push(null)
    else {
      const { expiresAtMs, ...rest } = item
      items.push({ ...rest, leftMs: millisecondsLeft(expiresAtMs, raft.logTimeMs) })
    }
  }
  return items
}
