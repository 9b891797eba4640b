/** Asks fill-policy.ts about each write that the leader proposes, and looks up the facts that it needs. */
import { acceptsHash } from '../../protocol/cluster/shard-map.ts'
import type { Once } from '../../protocol/commands/session-lines.ts'
import type { Fill, Fills } from '../cache/fills.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'
import type { UnappliedKeys } from '../requests/unapplied.ts'
import type { Waiter } from '../requests/writes.ts'
import {
  acceptsEarlyReply,
  type FillFacts,
  fillOf,
  fillsOfRun,
  logAdmitsFills,
} from './fill-policy.ts'

export interface FillRecognizerOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly unapplied: UnappliedKeys
  readonly fills: Fills
}

export class FillRecognizer implements FillFacts {
  readonly #options: FillRecognizerOptions

  constructor(options: FillRecognizerOptions) {
    this.#options = options
  }

  /** Call it just before proposing. See `fillOf`. */
  recognize(bytes: Buffer, waiter: Waiter, epoch = Number.POSITIVE_INFINITY): Fill | null {
    const { state, fills } = this.#options
    if (!acceptsEarlyReply(waiter, state.machine.isCacheMode) || !logAdmitsFills(this)) return null
    fills.forgetSettled()
    return fillOf(this, bytes, waiter, epoch)
  }

  /** See `fillsOfRun`. The follower has asked `acceptsEarlyReply`. */
  recognizeRun(commands: readonly Buffer[], epoch: number): (number | null)[] {
    const { state, fills } = this.#options
    if (!state.machine.isCacheMode || !logAdmitsFills(this)) return []
    fills.forgetSettled()
    return fillsOfRun(this, commands, epoch)
  }

  // ---------------------------------------------------------------- facts

  get isSettled(): boolean {
    return this.#options.unapplied.isSettled
  }

  get unappliedMs(): number | null {
    const { log } = this.#options.raft
    const { appliedIndex } = this
    if (log.lastIndex === appliedIndex) return null
    const [oldest] = log.slice(appliedIndex + 1, appliedIndex + 1, Number.POSITIVE_INFINITY)
    return oldest ? this.logTimeMs - oldest.timeMs : Number.POSITIVE_INFINITY
  }

  get unappliedBytes(): number {
    return this.#options.raft.unappliedBytes
  }

  get appliedIndex(): number {
    return this.#options.state.machine.appliedIndex
  }

  get logTimeMs(): number {
    return this.#options.raft.logTimeMs
  }

  acceptsHash(hash: number, epoch: number): boolean {
    const { shard } = this.#options.state.machine.config
    return !shard || acceptsHash(shard, hash, epoch)
  }

  isEvictableKey(key: string): boolean {
    return this.#options.state.machine.items.isEvictableKey(key)
  }

  hasItem(key: string): boolean {
    return this.#options.state.machine.look(key) !== undefined
  }

  isAnyInFlight(hashes: readonly number[]): boolean {
    return this.#options.unapplied.hasAny(hashes)
  }

  willBeApplied(once: Once): boolean {
    return this.#options.fills.willBeApplied(once)
  }
}
