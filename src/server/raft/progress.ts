/**
 * The leader's replication state and flow control for one peer:
 *
 * - probe: one append at a time, until the peer reports where its log matches the leader's.
 * - replicate: appends are pipelined, with limits on unacknowledged messages and bytes. While an
 *   append is in flight, new entries are batched for the next, as in Nagle's algorithm. Batches
 *   thus grow with load and sync latency, which amortizes the fixed cost per message. Until the
 *   peer has been sent all committed entries, catch-up-window.ts adds a lower limit.
 * - snapshot: the entries that the peer needs were compacted. No entries are sent until the driver
 *   has delivered a snapshot.
 *
 * Source: etcd's raft, tracker; Ongaro's thesis, 10.2.1 on pipelining.
 */

import { MIB } from '../../protocol/bytes.ts'
import { CatchUpWindow } from './catch-up-window.ts'
import type { LogRead } from './types.ts'

const INFLIGHT_APPENDS_MAX = 256
const INFLIGHT_BYTES_MAX = 16 * MIB
const APPEND_BYTES_MAX = MIB
/** Size of the driver's log reads; larger than an append, to amortize their latency. */
const READ_BYTES_MAX = 4 * APPEND_BYTES_MAX
/** A peer whose disk has stalled acknowledges nothing, but its clients may wait for the next entries. */
const BATCH_MS_MAX = 100
const BACKOFF_MAX = 16
const ROUND_TRIP_SAMPLES = 8
/** Maximum size of the entries in a probe, though a single entry may be larger. */
export const PROBE_BYTES_MAX = 64 * 1024

export class Progress {
  state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  /** Entries up to here are known to be durable on the peer. */
  matchIndex = 0
  /** The next entry to send. Invariant: matchIndex < nextIndex <= the leader's lastIndex + 1. */
  nextIndex: number
  /** The highest commit index sent to the peer. */
  commitSent = 0
  /** Deadline for piggybacking a newer commit index on entries; null if none is pending. */
  commitDueMs: number | null = null
  /** Approximately how many of all the bytes that the leader has appended were sent to the peer. */
  sentBytes = 0
  /** When the outstanding probe was sent; null if a probe may be sent. */
  probeSentMs: number | null = null
  /** The driver's pending read from the log files for this peer. */
  logRead: LogRead | null = null
  /** When the peer last made progress or responded while up to date (CheckQuorum in raft.ts). */
  contactMs: number
  /** The most bytes of a snapshot that the peer has had since it fell behind, and when it last got further. */
  snapshotBytes = 0
  snapshotAdvancedMs = Number.NEGATIVE_INFINITY
  /** When the peer last reported that it is still receiving or writing entries. */
  busyMs = Number.NEGATIVE_INFINITY
  /** When the peer last answered a heartbeat, which shows that datagrams pass in both directions. */
  heartbeatAnsweredMs = Number.NEGATIVE_INFINITY
  /** Since when the peer has had unacknowledged entries without reporting that it is busy. */
  idleSinceMs: number | null = null
  /** Whether the outstanding probe is large enough to take a while on a slow link. */
  isProbeLarge = false
  /** Multiplier for the retransmission timeout. */
  backoff = 1
  /** The newest heartbeat round that the peer has acknowledged. */
  round = 0
  readonly #roundTripsMs: number[] = []
  #inflight: { readonly lastIndex: number; readonly bytes: number }[] = []
  #inflightBytes = 0
  /** When the newest append in flight was sent. */
  #sentMs = 0
  /** null unless the peer catches up. */
  #window: CatchUpWindow | null = null

  constructor(nextIndex: number, nowMs: number) {
    this.nextIndex = nextIndex
    this.contactMs = nowMs
  }

  /** Whether no append may be sent now. */
  get isPaused(): boolean {
    if (this.logRead !== null || this.state === 'snapshot') return true
    if (this.state === 'probe') return this.probeSentMs !== null
    if (this.#window?.isFull) return true
    return (
      this.#inflight.length >= INFLIGHT_APPENDS_MAX || this.#inflightBytes >= INFLIGHT_BYTES_MAX
    )
  }

  /** Maximum size of the entries in the next append, though a single entry may be larger. */
  get appendBytes(): number {
    if (this.state === 'probe') return PROBE_BYTES_MAX
    return Math.min(APPEND_BYTES_MAX, this.#window?.appendBytes ?? APPEND_BYTES_MAX)
  }

  /** The same for the next read from the log files, all of which is sent at once. */
  get readBytes(): number {
    if (this.state === 'probe') return PROBE_BYTES_MAX
    const roomBytes = this.#window?.roomBytes ?? READ_BYTES_MAX
    return Math.min(READ_BYTES_MAX, Math.max(this.appendBytes, roomBytes))
  }

  /** Handles the message `processed`. Such a peer is busy, although it may have acknowledged everything. */
  processed(index: number, nowMs: number): void {
    this.contactMs = nowMs
    this.idleSinceMs = null
    this.#window?.processed(index, nowMs)
  }

  /** Commits may wait for the entries after `commitIndex`, so no window delays those. */
  maybeEndCatchUp(commitIndex: number): void {
    if (this.nextIndex > commitIndex) this.#window = null
  }

  /**
   * Whether new entries are held for batching because an append is in flight.
   * @param appendedBytes Total bytes appended by the leader.
   * @param batchBytes A batch of this size is sent without waiting.
   */
  mustBatch(appendedBytes: number, batchBytes: number, nowMs: number): boolean {
    const isAwaited = this.#inflight.length > 0 && nowMs < this.#sentMs + BATCH_MS_MAX
    return isAwaited && this.isLittle(appendedBytes, batchBytes)
  }

  /** Whether fewer than `batchBytes` remain to be sent. */
  isLittle(appendedBytes: number, batchBytes: number): boolean {
    return appendedBytes - this.sentBytes < batchBytes
  }

  /** The shortest recent round trip of a heartbeat. Measured only with leases. */
  get roundTripMs(): number {
    return Math.min(...this.#roundTripsMs)
  }

  addRoundTrip(ms: number): void {
    if (this.#roundTripsMs.push(ms) > ROUND_TRIP_SAMPLES) this.#roundTripsMs.shift()
  }

  get inflightCount(): number {
    return this.#inflight.length
  }

  /** Whether the peer made contact within `withinMs`. State `replicate` proves it has responded. */
  isLive(nowMs: number, withinMs: number): boolean {
    return this.state === 'replicate' && nowMs - this.contactMs <= withinMs
  }

  /**
   * By default, a peer that is already being probed keeps its `nextIndex`, because its `matchIndex`
   * may simply be unknown. Any other peer is probed from `matchIndex + 1`.
   */
  becomeProbe(nextIndex = this.state === 'probe' ? this.nextIndex : this.matchIndex + 1): void {
    this.state = 'probe'
    this.nextIndex = nextIndex
    this.probeSentMs = null
    this.commitSent = 0
    this.commitDueMs = null
    this.logRead = null
    this.idleSinceMs = null
    this.isProbeLarge = false
    this.#inflight = []
    this.#inflightBytes = 0
  }

  /**
   * Treats in-flight appends as lost and doubles the retransmission timeout. On a slow link they
   * may only be late, and retransmitting without backoff would saturate the link with duplicates.
   */
  backOff(): void {
    this.backoff = Math.min(BACKOFF_MAX, 2 * this.backoff)
    this.becomeProbe()
  }

  becomeSnapshot(): void {
    this.becomeProbe()
    this.state = 'snapshot'
  }

  /** Records that an append with entries up to `lastIndex` was sent. */
  sent(lastIndex: number, bytes: number, nowMs: number): void {
    if (this.state === 'probe') {
      this.probeSentMs = nowMs
      this.isProbeLarge = bytes > PROBE_BYTES_MAX
      return
    }
    if (lastIndex < this.nextIndex) return // no entries, nothing to wait for
    this.nextIndex = lastIndex + 1
    this.#inflight.push({ lastIndex, bytes })
    this.#inflightBytes += bytes
    this.#sentMs = nowMs
    this.#window?.sent(lastIndex, bytes, nowMs)
  }

  /** The peer has acknowledged entries up to `matchIndex`. @returns whether that is new. */
  maybeMatch(matchIndex: number): boolean {
    const isAdvanced = matchIndex > this.matchIndex
    if (isAdvanced) this.matchIndex = matchIndex
    this.idleSinceMs = null
    if (this.state !== 'replicate') {
      this.becomeProbe(this.matchIndex + 1)
      this.state = 'replicate'
      this.snapshotBytes = 0
      this.#window = new CatchUpWindow()
    }
    this.nextIndex = Math.max(this.nextIndex, this.matchIndex + 1)
    let freed = 0
    for (const { lastIndex, bytes } of this.#inflight) {
      if (lastIndex > this.matchIndex) break
      this.#inflightBytes -= bytes
      freed++
    }
    if (freed > 0) this.#inflight.splice(0, freed)
    return isAdvanced
  }
}
