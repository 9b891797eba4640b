/** The records of a write on its way, and the state that keeps a connection's writes in order. */
import type { Once } from '../../protocol/commands/session-lines.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import type { ServerId } from '../raft/types.ts'
import { ClientPace } from './batch-delay.ts'

/**
 * Keeps one connection's writes in order. A refused write is resent and must not be overtaken, so
 * later writes wait too. A new leader is sent none until the previous one has answered them all.
 */
export class ClientState extends ClientPace {
  /**
   * How many writes wait for a leader. Invariant: this count and the next are never negative,
   * which would let a write overtake an earlier write.
   */
  waitingCount = 0
  /** How many writes were forwarded in a session, which keeps their order across leaders. */
  numberedCount = 0
  /** The last write that was forwarded in a session. */
  lastNumbered: Write | null = null
  #elsewhere: ClientState[] | null = null
  /** The version of the routing table with which the in-flight writes were sent. */
  routes = 0

  /** The last entry that this server has proposed for a write of the connection, fills excepted. */
  loggedIndex = 0
  /** The writes that change nothing, and wait for a confirmation; see unchanged-writes.ts. */
  unchanged: UnchangedWrite[] | null = null
  /** The last numbered write that was not logged. The next write may name it in `after`. */
  lastUnlogged: { readonly once: Once; readonly fate: 'unchanged' | 'refused' } | null = null

  /** Whether a cross-shard `flush_all` is in flight. */
  isFlushing = false
  /** Whether a write that has ended could still take effect after the connection's next writes. */
  isOrderLost = false
  readonly #connection: { endEarly(): void } | undefined

  constructor(connection?: { endEarly(): void }) {
    super()
    this.#connection = connection
  }

  /** Ends the connection, because nothing else would tell a client that has asked for no reply. */
  loseOrder(): void {
    if (!this.#connection) return
    this.isOrderLost = true
    this.#connection.endEarly()
  }

  /** How many writes are in flight to any shard, excluding those that this server has proposed. */
  get openCount(): number {
    let count = this.waitingCount + this.numberedCount
    if (this.isFlushing) count++
    if (this.unchanged) count += this.unchanged.length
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
  /** The number of commands. */
  readonly count: number
  /** When it times out; the forwarder sets it. */
  deadlineMs: number
  /** When it arrived, by the clock of `RequestMetrics`; the forwarder sets it. */
  arrivedUs: number
  /** Whether reads are pinned to it: its outcome then waits until this server has applied it. */
  readonly hasPinnedReads?: boolean
  /**
   * Set for a get whose reply does not include the value, such as a binary touch. The leader's outcome
   * then suffices, so a follower does not wait until it has applied the entry.
   */
  readonly omitsValue?: boolean
  /** Whether it may be acknowledged before it is durable, if it is a fill. */
  readonly mayBeProvisional?: boolean
  /** Whether it may be answered like a read if it changes nothing. It follows no logged write. */
  readonly mayBeUnlogged?: boolean
  /** Whether its client does not wait for a reply, and so takes it for done. */
  readonly isUnanswered?: boolean
  /** Whether its connection has other writes in flight. It must then have `defer`. */
  readonly followsWrites?: boolean
  /** Must call `apply` as soon as those writes have ended, before any later write is applied. */
  defer?(apply: () => void): void
  /**
   * Called when this server has applied everything before the write's position in the log. Not
   * called if the outcome arrives first, or if a snapshot covers that position.
   */
  beforeApply?(): void
  done(outcome: WriteOutcome): void
}

export function waiterOf(client: ClientState, done: Waiter['done'], count = 1): Waiter {
  return { client, count, deadlineMs: 0, arrivedUs: 0, done }
}

export interface UnchangedWrite {
  readonly command: Buffer
  readonly waiter: Waiter
  readonly reply: string
  /** The term in which this server evaluated it as the leader; null as a follower. */
  readonly term: number | null
  readonly nowMs: number
}

/** A write that has not been proposed here: it waits for a leader, or has been forwarded to one. */
export interface Write extends Outgoing {
  /** Its position in the order of arrival. */
  readonly number: number
  command: Buffer
  /** The hash of its key; null if it has none. */
  readonly hash: number | null
  readonly waiter: Waiter
  /** The connection's previous write, if any was in flight when this write was forwarded. */
  previous: Write | null
  /** Whether it was acknowledged as a fill. */
  isFilled: boolean
  /** Why it waits; null if it does not. */
  waitsFor: string | null
  /** Whether the `Outbox` has it. */
  isNumbered: boolean
  /** Whether it has its outcome, or was proposed here after all. */
  isDone: boolean
}

/** An in-flight write. */
export interface Outgoing {
  readonly command: Buffer
  /** The version of the group's hash ranges when the write arrived. */
  readonly epoch: number
  readonly isGet: boolean
  /** For a get, the size of the value that this server has for its key. */
  readonly valueBytes: number
  /** Whether its client may get a reply before the write is durable, if it is a fill. */
  readonly mayBeFill: boolean
  /** See `Waiter`. */
  readonly waiter: {
    readonly hasPinnedReads?: boolean
    readonly omitsValue?: boolean
    beforeApply?(): void
  }
  /** The leader's answer, while a write with pinned reads waits to be applied here. */
  answer: WriteOutcome | null
  /** Whether its client has an answer. */
  readonly isDone: boolean
  /**
   * How often it was sent, minus the times that a leader refused it. A repeated message can change
   * this count, so no assertion may check it.
   */
  openCount: number
  /** The reason for the last refusal. */
  whyNotTaken: string
}

/** A write that another server forwarded and that is proposed here. */
export interface RemoteWrite {
  readonly from: ServerId
  readonly id: number
  readonly count: 1
  /** The session of its batch; 0 if it has none. */
  readonly session: number
  readonly needsValue: boolean
  /** Why the command was replaced by `void`, if that has not been reported yet. */
  readonly refusal: WriteOutcome | null
  /** Set once it is acknowledged as a fill. Its logged outcome is still reported. */
  isAnswered?: true
}
