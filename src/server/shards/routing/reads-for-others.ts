/** Serves reads of this shard for servers of other shards, in order of arrival. */

import { MIB } from '../../../protocol/bytes.ts'
import { hashOf } from '../../../protocol/key-hash.ts'
import type { ReadsRequest, ReadsResp } from '../../peers/peer-messages.ts'
import type { Replica } from '../../replica/replica.ts'
import { readerOf } from '../../requests/reads.ts'

/** Limit for the total size of the values in a response; a single value may exceed it. */
const ANSWER_BYTES = MIB

export type ReadsAnswer = Pick<ReadsResp, 'failure' | 'items'>

export class ReadsForOthers {
  readonly #replica: Replica
  /** How many requests are waiting for a read barrier. */
  #waitingCount = 0

  constructor(replica: Replica) {
    this.#replica = replica
  }

  answer({ keys }: ReadsRequest, answer: (of: ReadsAnswer) => void): void {
    const replica = this.#replica
    const read = (failure: string | null) => {
      if (failure === null) answer({ failure, items: itemsOf(replica, keys) })
      else answer({ failure, items: [] })
    }
    // Do not overtake a waiting request: its client could see the older state last.
    if (this.#waitingCount === 0 && replica.canReadNow()) return read(null)
    this.#waitingCount++
    const done = (failure: string | null) => {
      this.#waitingCount--
      read(failure)
    }
    replica.barrier(readerOf(done))
  }
}

function itemsOf(replica: Replica, keys: readonly string[]): ReadsResp['items'] {
  const { machine } = replica
  const { wallS } = replica.clocks
  const items: ReadsResp['items'][number][] = []
  let bytes = 0
  for (const key of keys) {
    if (!replica.hasHash(hashOf(key))) {
      items.push('moved')
      continue
    }
    const item = machine.get(key, wallS)
    bytes += item?.value.length ?? 0
    if (bytes > ANSWER_BYTES && items.length > 0) break
    if (!item) items.push(null)
    else {
      const { expiresAtMs, ...rest } = item
      items.push({ ...rest, leftMs: expiresAtMs === 0 ? 0 : expiresAtMs - machine.timeMs })
    }
  }
  return items
}
