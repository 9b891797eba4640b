/** Drains the requests of a member that is to leave its shard, and then lets the member go. */
import type { Release } from '../peers/peer-messages.ts'
import type { Peers } from '../peers/peers.ts'
import type { MemberOptions } from './member-options.ts'
import type { MemberState } from './member-state.ts'

/** How long new requests are held while the server drains for a reassignment that may not come. */
const HOLD_MS = 1_000
const DRAIN_POLL_MS = 5

export interface ReassignmentParts {
  readonly state: MemberState
  readonly peers: Peers
}

export class Reassignment {
  readonly #options: MemberOptions
  readonly #parts: ReassignmentParts
  /** Set while new requests are held because the server may leave. `done` is called once. */
  #holding: { untilMs: number; done: (() => void) | null; mustGo: boolean } | null = null

  constructor(options: MemberOptions, parts: ReassignmentParts) {
    this.#options = options
    this.#parts = parts
  }

  /** The shard was retired, or bootstrapped but never used. */
  leaveEndedShard(): void {
    this.#drain(() => this.#leaveIfStillDue(), true)
  }

  /** While its requests drained, the server may have become a voter on which a quorum depends. */
  #leaveIfStillDue(): void {
    if (this.#parts.state.shards?.mustLeave) this.#options.onReleased()
  }

  receive(message: Release): void {
    const { state, peers } = this.#parts
    if (message.step === 'ready') state.shards?.rebalancer.receive(message)
    else if (message.step === 'done') {
      this.#drain(() => this.#options.onReleased(message.shard), true)
    } else {
      this.#drain(() => {
        peers.send({ type: 'release', from: state.id, to: message.from, step: 'ready' })
        peers.flush()
      })
    }
  }

  /**
   * Holds new requests, and calls `done` once those in flight are answered. The server resumes
   * serving unless it is then released or asked again.
   * @param mustGo After `HOLD_MS`, wait only for requests to other shards, which have deadlines: a
   *   retired shard may have no quorum to answer.
   */
  #drain(done: () => void, mustGo = false): void {
    const { io, gateway } = this.#options
    if (this.#parts.state.isStopped) return
    const isBegun = this.#holding !== null
    // The order to leave is repeated, which must not extend the deadline.
    const untilMs = this.#holding?.mustGo ? this.#holding.untilMs : io.clock.monotonicMs() + HOLD_MS
    this.#holding = { untilMs, done, mustGo: mustGo || this.#holding?.mustGo === true }
    gateway.isHolding = true
    if (!isBegun) this.#pollDrained()
  }

  #pollDrained(): void {
    const { state } = this.#parts
    const { io, gateway } = this.#options
    if (state.isStopped || !this.#holding) return
    const { untilMs, done, mustGo } = this.#holding
    const isLate = io.clock.monotonicMs() >= untilMs
    const isOwnOver = isLate ? mustGo : (state.replica?.isIdle ?? true)
    if (done && isOwnOver && (state.shards?.isIdle ?? true)) {
      this.#holding.done = null
      done()
    }
    if (state.isStopped) return
    if (!isLate || (mustGo && this.#holding.done)) {
      io.timers.after(DRAIN_POLL_MS, () => this.#pollDrained())
    } else {
      this.#holding = null
      gateway.isHolding = false
      gateway.resumeWaiting()
    }
  }
}
