/**
 * Forwards the requests of this server's clients to another shard.
 *
 * Writes go to the leader and are deduplicated across failovers (write/outbox.ts). Reads go to
 * the leader if it is known, otherwise to any member. Both are sent together with the local shard's
 * requests. Each shard has its own queue limits, so an unavailable shard does not block the others.
 */
import type { Io, Timer } from '../../../io/io.ts'
import type { ForwardResp, ReadsResp, ShardView } from '../../peers/peer-messages.ts'
import { firstRequestId } from '../../peers/pending-requests.ts'
import type { ServerId } from '../../raft/types.ts'
import type { ClientPace } from '../../requests/batch-delay.ts'
import type { Waiter } from '../../requests/writes.ts'
import { Forwarder, type ForwarderOptions } from '../../write/forwarder.ts'
import { type FoundItems, RemoteReads } from './remote-reads.ts'

/** How often members are asked for their leader while requests are waiting for one. */
const ASK_MS = 50

export interface RemoteShardOptions
  extends Pick<ForwarderOptions, 'metrics' | 'requestTimeoutMs' | 'epoch' | 'onMoved' | 'send'> {
  readonly io: Io
  readonly shard: number
  readonly self: ServerId
  readonly view: () => ShardView | null
  /** Writes all buffered messages to the network. */
  readonly flush: () => void
  readonly discoverLeader: () => void
  /** Called when no more requests can be answered for now. */
  readonly onSettled: () => void
}

export class RemoteShard {
  readonly #options: RemoteShardOptions
  readonly #writes: Forwarder
  readonly #reads: RemoteReads
  readonly #leadership: { readonly id: ServerId; term: number; leaderId: ServerId | null }
  /** Rotates through the members while no leader is known. */
  #turn = 0
  #isTurnDue = false
  #timer: Timer | null = null
  #timerAtMs = Number.POSITIVE_INFINITY
  #askAtMs = 0
  #isStopped = false

  constructor(options: RemoteShardOptions) {
    const { io, self, send } = options
    this.#options = options
    const leadership = { id: self, term: 0, leaderId: null }
    const firstId = firstRequestId(io.random)
    this.#leadership = leadership
    this.#writes = new Forwarder({ ...options, leadership, firstId, clock: io.clock })
    this.#reads = new RemoteReads({
      firstId,
      send: (to, id, keys) => send({ type: 'reads', from: self, to, id, keys }),
    })
    this.viewChanged()
  }

  /** @param command A canonical command; valid only during the call. */
  write(command: Buffer, waiter: Waiter, nowMs: number, deadlineMs?: number): void {
    this.#writes.write(command, waiter, nowMs, deadlineMs)
    if (this.isUnavailable) this.#wake() // to discover the leader
  }

  /** @param done Receives the results for at least some keys, or the reason for a failure. */
  read(
    keys: readonly string[],
    client: ClientPace,
    nowMs: number,
    done: (result: FoundItems | string) => void,
  ): void {
    this.#reads.add({ keys, client, deadlineMs: nowMs + this.#options.requestTimeoutMs, done })
  }

  get isIdle(): boolean {
    return this.#writes.isIdle && this.#reads.isIdle
  }

  get isAnyToSend(): boolean {
    return this.#reads.isAnyNew || this.#writes.isAnyToForward
  }

  send(nowMs: number): void {
    this.#writes.dispatchWaiting(nowMs)
    this.#writes.sendForwards()
    this.#ask(nowMs)
    this.#arm()
  }

  get isUnavailable(): boolean {
    return this.#leadership.leaderId === null
  }

  receive(message: ForwardResp | ReadsResp): void {
    if (message.type === 'readsResp') {
      if (!this.#reads.answered(message, this.#nowMs)) this.#wake()
    } else {
      this.#writes.receiveOutcomes(message)
      // If the local shard is idle, nothing else would send the writes that are now due.
      if (this.#writes.isAnyToForward) this.#wake()
      else this.#arm()
    }
    this.#options.onSettled()
  }

  /** A long message from server `id` is still arriving. */
  receiving(id: ServerId): void {
    this.#reads.receiving(id, this.#nowMs)
  }

  /** Call when the shard's leader may have changed. */
  viewChanged(): void {
    const { term = 0, leader = null } = this.#options.view() ?? {}
    const leadership = this.#leadership
    if (leadership.term === term && leadership.leaderId === leader) return
    leadership.term = term
    leadership.leaderId = leader
    this.#reads.leaderChanged(leader)
    this.#writes.retrySoon()
    this.#wake()
  }

  /** Messages to server `id` may be lost. */
  outgoingLost(id: ServerId): void {
    this.#writes.linkLost(id)
    this.#lost(id)
  }

  /** Messages from server `id` may be lost. */
  incomingClosed(id: ServerId): void {
    this.#writes.linkLost(id)
    this.#lost(id)
  }

  /** The server may still be the leader; the members are asked again. */
  #lost(id: ServerId): void {
    this.#reads.lost(id)
    if (id === this.#leadership.leaderId) this.#leadership.leaderId = null
    this.#wake()
  }

  /** The shard owns no keys and may never respond: returns its requests for rerouting. */
  giveBack(): void {
    this.#writes.giveBack()
    this.#reads.endAll(new Map())
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    const why = 'this server is stopping'
    this.#writes.finishAll(why)
    this.#reads.endAll(why)
  }

  // ---------------------------------------------------------------- turns

  get #nowMs(): number {
    return this.#options.io.clock.monotonicMs()
  }

  #wake(): void {
    if (this.#isTurnDue || this.#isStopped) return
    this.#isTurnDue = true
    this.#options.io.timers.soon(this.#takeTurn)
  }

  readonly #takeTurn = (): void => {
    this.#isTurnDue = false
    if (this.#isStopped) return
    const nowMs = this.#nowMs
    this.#writes.expire(nowMs)
    const { requestTimeoutMs, shard } = this.#options
    const failedCount = this.#reads.expire(
      nowMs,
      `shard ${shard} did not confirm the read within ${requestTimeoutMs} ms`,
    )
    this.#options.metrics.refuse('no_leader', failedCount)
    this.send(nowMs)
    this.#options.flush()
    this.#options.onSettled()
  }

  #ask(nowMs: number): void {
    const { view, discoverLeader } = this.#options
    const { leaderId } = this.#leadership
    if (this.#reads.isAnyNew) {
      const members = view()?.members ?? []
      const any = members[this.#turn++ % Math.max(1, members.length)]?.id
      const to = leaderId ?? any
      if (to !== undefined) this.#reads.ask(to, nowMs)
    }
    if (leaderId !== null || !this.#isAnyWaiting || nowMs < this.#askAtMs) return
    this.#askAtMs = nowMs + ASK_MS
    discoverLeader()
  }

  get #isAnyWaiting(): boolean {
    return this.#writes.dueMs < Number.POSITIVE_INFINITY || this.#reads.isAnyNew
  }

  /** Sets the timer for the next deadline. */
  #arm(): void {
    const nowMs = this.#nowMs
    const isLeaderless = this.#leadership.leaderId === null && this.#isAnyWaiting
    const atMs = Math.min(
      this.#writes.dueMs,
      this.#writes.retryAtMs,
      this.#writes.sendAtMs,
      this.#reads.dueMs,
      isLeaderless ? this.#askAtMs : Number.POSITIVE_INFINITY,
      this.#reads.isAnyNew ? nowMs + ASK_MS : Number.POSITIVE_INFINITY,
    )
    if (atMs === Number.POSITIVE_INFINITY || (this.#timer && this.#timerAtMs <= atMs)) return
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = this.#options.io.timers.after(Math.max(1, atMs - nowMs), () => {
      this.#timer = null
      this.#wake()
    })
  }
}
