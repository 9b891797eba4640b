/**
 * A slot reserves one reply's position in a connection's reply order. For common requests the slot
 * is also the completion callback, so each request allocates one object and no closure.
 */

import type { Packet } from '../../protocol/memcached/binary-replies.ts'
import type { MetaRequest } from '../../protocol/memcached/meta.ts'
import type { ReplyError } from '../../protocol/memcached/replies.ts'
import type { Sets } from '../../protocol/memcached/requests.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import type { ReadView } from '../read/read-view.ts'
import type { Reader } from '../read/reads.ts'
import type { ClientState, Waiter } from '../requests/writes.ts'
import type { Invalidated } from '../service/missed-invalidations.ts'
import { isUnanswered, type NoreplyWrite } from '../service/noreply-writes.ts'
import type { WriteKind } from '../service/stats.ts'
import type { Fragment } from './reply-buffer.ts'
import type { WriteOrder } from './write-order.ts'

/** The connection that the slots belong to. */
interface SlotOwner {
  readonly writes: WriteOrder
  beforeApply(slot: WriteSlot | SetsSlot): void
  settle(slot: WriteSlot, outcome: WriteOutcome): void
  settleSets(slot: SetsSlot, outcome: WriteOutcome): void
  settleGet(slot: GetSlot, failure: string | null, view?: ReadView): void
}

export type Reply = string | readonly Fragment[]

export class Slot {
  /** null until the reply is ready. */
  reply: Reply | null = null
  next: Slot | null = null
  bytes: number
  /** The number of requests that it answers. */
  count: number

  constructor(bytes: number, count = 1) {
    this.bytes = bytes
    this.count = count
  }
}

export class WriteSlot extends Slot implements Waiter {
  readonly client: ClientState
  deadlineMs = 0
  arrivedUs = 0
  /** Its number in the connection's `WriteOrder`. */
  number = 0
  hasPinnedReads = false
  mayBeProvisional = true
  mayBeUnlogged = false
  followsWrites = false
  /** Set if its client does not wait for a reply. */
  unanswered: NoreplyWrite | null = null
  /** Set if its failure may leave cached values outdated. */
  invalidated: Invalidated | null = null
  /** Whether it has a `once` line. Its reply then says whether it is provisional. */
  isNumbered = false
  /** The error of the refused `set` that it stands for; null for any other write. */
  refusal: ReplyError | null = null
  /** Records the reply in the audit trail; null for most writes. */
  audit: ((line: string) => void) | null = null
  readonly kind: WriteKind
  readonly noreply: boolean
  readonly meta: MetaRequest | undefined
  readonly packet: Packet | undefined
  readonly #owner: SlotOwner

  constructor(
    owner: SlotOwner,
    client: ClientState,
    bytes: number,
    kind: WriteKind,
    noreply: boolean,
    meta: MetaRequest | undefined,
    packet: Packet | undefined,
  ) {
    super(bytes)
    this.#owner = owner
    this.client = client
    this.kind = kind
    this.noreply = noreply
    this.meta = meta
    this.packet = packet
  }

  get isUnanswered(): boolean {
    return isUnanswered(this)
  }

  beforeApply(): void {
    this.#owner.beforeApply(this)
  }

  defer(apply: () => void): void {
    this.#owner.writes.defer(this.number, apply)
  }

  done(outcome: WriteOutcome): void {
    this.#owner.settle(this, outcome)
  }
}

/** The slot of a batch of one or more plain sets. */
export class SetsSlot extends Slot implements Waiter {
  readonly client: ClientState
  deadlineMs = 0
  arrivedUs = 0
  number = 0
  /** False if reads are pinned to it. */
  mayBeProvisional = true
  packets: Sets['packets'] = undefined
  metas: Sets['metas'] = undefined
  /** Set if its client does not wait for a reply. */
  unanswered: NoreplyWrite | null = null
  /** Set if its failure may leave cached values outdated. */
  invalidated: Invalidated | null = null
  readonly #owner: SlotOwner

  constructor(owner: SlotOwner, client: ClientState) {
    super(0)
    this.#owner = owner
    this.client = client
  }

  /** Resets the slot for reuse. The previous reply must have been written. */
  begin(bytes: number, { count, packets, metas }: Sets): this {
    this.bytes = bytes
    this.count = count
    this.packets = packets
    this.metas = metas
    this.reply = null
    return this
  }

  beforeApply(): void {
    this.#owner.beforeApply(this)
  }

  done(outcome: WriteOutcome): void {
    this.#owner.settleSets(this, outcome)
  }
}

/** The slot of a fast-path get. It is reused once its reply has been written. */
export class GetSlot extends Slot implements Reader {
  readonly pace: ClientState
  deadlineMs = 0
  arrivedUs = 0
  key = ''
  readonly #owner: SlotOwner

  constructor(owner: SlotOwner, client: ClientState) {
    super(0)
    this.#owner = owner
    this.pace = client
  }

  begin(key: string, bytes: number): this {
    this.key = key
    this.bytes = bytes
    this.reply = null
    return this
  }

  done(failure: string | null, view?: ReadView): void {
    this.#owner.settleGet(this, failure, view)
  }
}
