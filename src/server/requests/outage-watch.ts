/**
 * Finds the beginning and the end of a replica's outages, for outage-rule.ts. Neither depends on a
 * client's request. A pause of this process does not count, because the others may have worked.
 */
import type { Io, Timer } from '../../io/io.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { FileWatch } from '../log/file-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'
import { type Need, type Outage, waitLeftMs } from './outage-rule.ts'

/** How often an outage is observed, which tells a long outage from a pause. */
const POLL_MS = 250
/** A longer gap between two observations of an outage is a pause. */
const PAUSE_MS = 1_000

export interface OutageWatchOptions {
  readonly io: Pick<Io, 'clock' | 'timers'>
  readonly raft: Raft<LogEntry>
  readonly disk: DiskWatch
  readonly files: FileWatch
  /** See write/forwarder.ts. */
  readonly forwarder: { readonly answerCount: number; readonly awaitsAnswer: boolean }
  readonly timeoutMs: number
  /** A running server notices the loss of its leader within this time. */
  readonly noticeMs: number
  /** See `ReplicaOptions`. */
  readonly servedMs: number | null
  /** Called when waiting requests must fail. */
  readonly onTimeout: () => void
}

export class OutageWatch {
  readonly #options: OutageWatchOptions
  readonly #outage: Outage = { leaderlessSinceMs: null, stalledSinceMs: null }
  /** The last contact with a leader whose first entry was committed; null if there was none yet. */
  #servedMs: number | null
  #progress = 0
  #observedMs = 0
  #timer: Timer | null = null
  #isStopped = false

  constructor(options: OutageWatchOptions) {
    this.#options = options
    this.#servedMs = options.servedMs
  }

  /** Whether no leader has worked for longer than the timeout. Here, a pause of this process counts. */
  get isLong(): boolean {
    const { io, timeoutMs } = this.#options
    return this.#servedMs !== null && io.clock.monotonicMs() - this.#servedMs > timeoutMs
  }

  /** Whether such requests fail at once. It reads the clock only in a long outage. */
  fails(need: Need): boolean {
    if (this.#leftMs(need) > 0) return false
    this.observe(this.#options.io.clock.monotonicMs())
    return this.#leftMs(need) === 0
  }

  /** Call it whenever the leader or the log may have changed. */
  observe(nowMs: number): void {
    const { raft, forwarder } = this.#options
    const outage = this.#outage
    this.#skipPause(nowMs)
    const hasLeader = raft.leaderId !== null
    if (hasLeader) outage.leaderlessSinceMs = null
    else outage.leaderlessSinceMs ??= this.#lossMs(nowMs)
    // A leader that dies before its first commit must not end the outage, because its flush is lost.
    if (hasLeader && raft.log.termAt(raft.log.commitIndex) === raft.term)
      this.#servedMs = raft.contactMs
    // It changes with each commit, each answer of the leader, and each new term.
    const progress = raft.term + raft.log.commitIndex + forwarder.answerCount
    if (!hasLeader || !this.#isPending()) outage.stalledSinceMs = null
    else if (progress !== this.#progress) outage.stalledSinceMs = nowMs
    else outage.stalledSinceMs ??= nowMs
    this.#progress = progress
    if (!hasLeader || outage.stalledSinceMs !== null) this.#schedule()
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  /** Whether an entry is known to wait for its commit. */
  #isPending(): boolean {
    const { raft, disk, files, forwarder } = this.#options
    const { lastIndex, stableIndex, commitIndex } = raft.log
    // A full or lost disk has refusals of its own, which also invalidate cached values.
    if (raft.role === 'leader')
      return lastIndex > commitIndex && disk.acceptsWrites && files.loss === null
    // A follower is not told of commits beyond its own disk, which may be the only slow disk.
    return raft.settledIndex > commitIndex && (stableIndex > commitIndex || forwarder.awaitsAnswer)
  }

  #leftMs(need: Need): number {
    return waitLeftMs(need, this.#outage, this.#observedMs, this.#options.timeoutMs)
  }

  /** When the leader was lost. An older contact precedes a pause, or the start of this process. */
  #lossMs(nowMs: number): number {
    const { raft, noticeMs } = this.#options
    const { contactMs } = raft
    return nowMs - contactMs <= noticeMs + POLL_MS ? contactMs : nowMs
  }

  #skipPause(nowMs: number): void {
    const outage = this.#outage
    const gapMs = nowMs - this.#observedMs
    this.#observedMs = nowMs
    if (gapMs <= PAUSE_MS) return
    if (outage.leaderlessSinceMs !== null) outage.leaderlessSinceMs += gapMs
    if (outage.stalledSinceMs !== null) outage.stalledSinceMs += gapMs
  }

  #schedule(): void {
    if (this.#timer || this.#isStopped) return
    const { io, onTimeout } = this.#options
    const leftMs = Math.ceil(this.#leftMs('write'))
    this.#timer = io.timers.after(leftMs > 0 ? Math.min(leftMs, POLL_MS) : POLL_MS, () => {
      this.#timer = null
      this.observe(io.clock.monotonicMs())
      if (this.#leftMs('write') === 0) onTimeout()
    })
  }
}
