import type { WriteOutcome } from '../peers/peer-messages.ts'
import type { ServerId } from '../raft/types.ts'
import { ClientPace } from './batch-delay.ts'
import type { Outgoing } from './outbox.ts'

/**
 * Keeps the writes of one connection in order. A refused write is sent again and must not be
 * overtaken, so those behind it wait as well. And a new leader gets none as long as an earlier one
 * has not answered all of its writes.
 */
export class ClientState extends ClientPace {
  waitingCount = 0
  /** How many were forwarded in runs of a session: other leaders get those in their order. */
  numberedCount = 0
  forwardedCount = 0
  /** The term in which they were forwarded. */
  term = 0
  #elsewhere: ClientState[] | null = null
  /** The version of the routes by which those that are in flight were sent (shards/routes.ts). */
  routes = 0

  /** Whether a `flush_all` of it is in flight, which goes to one shard after the other. */
  isFlushing = false

  /** How many of its writes are in flight, to any shard, besides those that this server has proposed. */
  get openCount(): number {
    let count = this.waitingCount + this.numberedCount + this.forwardedCount
    if (this.isFlushing) count++
    if (this.#elsewhere) for (const other of this.#elsewhere) count += other?.openCount ?? 0
    return count
  }

  /** The state of this connection's writes to another shard, which keep an order of their own. */
  at(shard: number): ClientState {
    this.#elsewhere ??= []
    this.#elsewhere[shard] ??= new ClientState()
    return this.#elsewhere[shard]
  }
}

/** Receives the outcome of a write. While this server leads, a write needs no other object. */
export interface Waiter {
  /** The state of its connection. */
  readonly client: ClientState
  /** How many commands these are. */
  readonly count: number
  /** When it times out; the forwarder sets it. */
  deadlineMs: number
  /** When it arrived, by the clock of `Tally`; the forwarder sets it. */
  arrivedUs: number
  done(outcome: WriteOutcome): void
}

export function waiterOf(client: ClientState, done: Waiter['done'], count = 1): Waiter {
  return { client, count, deadlineMs: 0, arrivedUs: 0, done }
}

/** A write that has not been proposed here: it waits for a leader, or has been forwarded to one. */
export interface Write extends Outgoing {
  /** Its position in the order of arrival. */
  readonly number: number
  command: Buffer
  readonly waiter: Waiter
  /** Why it waits; null if it does not. */
  waitsFor: string | null
  /** Whether the `Outbox` has it. */
  isNumbered: boolean
  /** Whether the `LegacyForwarder` has it; if so, its request ID and where it was last sent. */
  isForwarded: boolean
  id: number
  sentTo: ServerId | null
  stream: number
  /** Whether it has its outcome, or was proposed here after all. */
  isDone: boolean
}
