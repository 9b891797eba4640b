/** Reads items of this server's shard for servers of other ones, in the order in which they ask. */
import { hashOf } from '../../../protocol/key-hash.ts'
import type { Reads, ReadsResp } from '../../peers/peer-messages.ts'
import type { Replica } from '../../replica/replica.ts'
import { readerOf } from '../../requests/reads.ts'

/** An answer has no more values once they are this long together. */
const ANSWER_BYTES = 1024 * 1024

export type ReadsAnswer = Pick<ReadsResp, 'failure' | 'items'>

export class ReadsForOthers {
  readonly #node: Replica
  /** How many questions wait until they may be answered. */
  #waitingCount = 0

  constructor(node: Replica) {
    this.#node = node
  }

  answer({ keys }: Reads, answer: (of: ReadsAnswer) => void): void {
    const node = this.#node
    const read = (failure: string | null) => {
      if (failure === null) answer({ failure, items: itemsOf(node, keys) })
      else answer({ failure, items: [] })
    }
    // A client that has asked twice would see the older state last if this one did not wait as well.
    if (this.#waitingCount === 0 && node.canReadNow()) return read(null)
    this.#waitingCount++
    const done = (failure: string | null) => {
      this.#waitingCount--
      read(failure)
    }
    node.barrier(readerOf(done))
  }
}

function itemsOf(node: Replica, keys: readonly string[]): ReadsResp['items'] {
  const { machine } = node
  const { wallS } = node.clocks
  const items: ReadsResp['items'][number][] = []
  let bytes = 0
  for (const key of keys) {
    if (!node.hasHash(hashOf(key))) {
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
