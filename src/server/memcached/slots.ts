/**
 * Slots: each holds the place of one reply in the order in which a client is answered. For the most
 * common requests the slot itself is told the outcome, so each of them needs one object and no
 * function.
 */
import type { Packet } from '../../protocol/memcached/binary-replies.ts'
import type { MetaRequest } from '../../protocol/memcached/meta.ts'
import type { WriteOutcome } from '../peers/peer-messages.ts'
import type { ReadView } from '../requests/read-view.ts'
import type { Reader } from '../requests/reads.ts'
import type { ClientState, Waiter } from '../requests/writes.ts'
import type { WriteKind } from '../service/stats.ts'
import type { Piece } from './reply-buffer.ts'

/** The connection that the slots belong to. */
interface SlotOwner {
  settle(slot: WriteSlot, outcome: WriteOutcome): void
  settleSets(slot: SetsSlot, outcome: WriteOutcome): void
  settleGet(slot: GetSlot, failure: string | null, view?: ReadView): void
}

export type Reply = string | readonly Piece[]

/** A reply's place in the order. */
export class Slot {
  /** Null until it is known. */
  reply: Reply | null = null
  /** The slot whose reply leaves after this one. */
  next: Slot | null = null
  bytes: number
  /** How many requests it answers. */
  count: number

  constructor(bytes: number, count = 1) {
    this.bytes = bytes
    this.count = count
  }
}

/** The slot of a write. It is told the outcome, and is the only object that a write needs here. */
export class WriteSlot extends Slot implements Waiter {
  readonly client: ClientState
  deadlineMs = 0
  arrivedUs = 0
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

  done(outcome: WriteOutcome): void {
    this.#owner.settle(this, outcome)
  }
}

/** The slot of plain sets that came together, or of a single one. */
export class SetsSlot extends Slot implements Waiter {
  readonly client: ClientState
  deadlineMs = 0
  arrivedUs = 0
  /** What a client that speaks binary sent them in. */
  packets: readonly Packet[] | undefined
  readonly #owner: SlotOwner

  constructor(owner: SlotOwner, client: ClientState) {
    super(0)
    this.packets = undefined
    this.#owner = owner
    this.client = client
  }

  /** Prepares the slot for the next sets, once the reply to those before has left. */
  begin(bytes: number, count: number, packets: readonly Packet[] | undefined): this {
    this.bytes = bytes
    this.count = count
    this.packets = packets
    this.reply = null
    return this
  }

  done(outcome: WriteOutcome): void {
    this.#owner.settleSets(this, outcome)
  }
}

/** The slot of a plain get of one key that comes alone; used again once its reply has left. */
export class GetSlot extends Slot implements Reader {
  readonly pace: ClientState
  deadlineMs = 0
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
