/**
 * Ensures that lagging followers catch up in bounded time under any write load. Pure.
 *
 * Each measure applies only if the previous one is not enough:
 *
 * 1. Retain the log after the follower's position or snapshot.
 * 2. Send the snapshot at full speed, at the expense of other traffic.
 * 3. Throttle writes to below the follower's throughput. A tenth of the previous write rate, and
 *    at least 1 MiB/s, is always allowed. The throttle also opens at least once a second, so that
 *    waiting writes do not time out.
 *
 * A follower that still makes no headway is abandoned for a while: its disk or link may be too slow
 * for the load, and it must not slow down the cluster forever.
 *
 * Each opening of the throttle admits all waiting writes. Clients with 8 MiB in flight can thus still
 * write 8 to 16 MiB/s, and a slower follower catches up only when the load falls.
 */

import { MIB } from '../../protocol/bytes.ts'
import type { ServerId } from '../raft/types.ts'

export interface CatchUpRules {
  /** The log is not retained for a follower that is unresponsive for longer than this. */
  readonly silentMs: number
  /** A follower that lags by at most this many bytes counts as caught up. */
  readonly nearBytes: number
  /** Writes are throttled if a follower would not catch up within this time at its current rate. */
  readonly soonMs: number
  /** A follower whose lag does not shrink for this long is abandoned. */
  readonly hopelessMs: number
  /** How long it stays abandoned. */
  readonly againMs: number
}

export const DEFAULT_CATCH_UP: CatchUpRules = {
  silentMs: 10_000,
  nearBytes: 16 * MIB,
  soonMs: 10_000,
  hopelessMs: 60_000,
  againMs: 600_000,
}

/** Interval between calls of `poll`. */
const POLL_MS = 500
/** Writes are not throttled for a follower that is unresponsive for longer than this. */
const LIVE_MS = 2_000
/** Throttle only for a follower that lagged in this many polls and still accepts entries. */
const POLLS_MIN = 3
/** The write limit relative to the follower's throughput, and its minimum relative to past load. */
const WRITTEN_RATIO = 0.5
const LEAST_RATIO = 0.1
/** Absolute minimum limit. After an idle period, the relative minimum would block every write. */
const LEAST_BYTES_PER_MS = MIB / 1_000
/** Token bucket size, as time at the allowed rate. */
const BURST_MS = 100
/**
 * How often and how long the throttle opens for all writes; longer than a write's retry interval.
 * Otherwise a few large values would block the writes behind them for seconds.
 */
const OPEN_EVERY_MS = 500
const OPEN_MS = 50
/**
 * Each opening admits all that the clients have in flight, with which a bulk load would defeat the
 * throttle. So while the only writes are large and come from this server's clients, openings are rarer,
 * and are charged. That would starve small writes, and forwarded batches, of which an opening admits few.
 */
const BULK = { bytesMin: 256 * 1024, aloneForMs: 5_000, openEveryMs: 1_000 } as const

export interface Follower {
  readonly id: ServerId
  readonly matchIndex: number
  /** The last index of the snapshot being sent to it; null if none is being sent. */
  readonly snapshotIndex: number | null
  readonly contactMs: number
}

export interface Log {
  /** How many bytes of the log come after an entry. */
  readonly bytesBehind: (index: number) => number
  /** The size of the newest snapshot. */
  readonly keystoreBytes: number
  /** The last index that the snapshot covers. */
  readonly keystoreIndex: number
  /** Whether the disk has space for more log than this server needs. */
  readonly hasRoom: boolean
}

/** The progress of a follower that is far behind. */
interface LagState {
  haveIndex: number
  /** The smallest lag so far, and when it was reached. */
  leastBytes: number
  leastMs: number
  pollCount: number
}

export class CatchingUp {
  /** Entries after this one stay in the log. */
  keptFromIndex = Number.POSITIVE_INFINITY
  /** Whether snapshots are sent as fast as followers accept them. */
  isUrgent = false
  readonly #rules: CatchUpRules
  readonly #bulkOpenEveryMs: number
  /** When a small or forwarded write last met the throttle. */
  #otherWriteMs = Number.NEGATIVE_INFINITY
  #polledMs = 0
  #pollAtMs = 0
  readonly #lagging = new Map<ServerId, LagState>()
  /** Followers that received a snapshot and still need the entries written since. */
  readonly #snapshotted = new Set<ServerId>()
  readonly #abandonedUntilMs = new Map<ServerId, number>()
  /** The write rate limit; null for none. */
  #bytesPerMs: number | null = null
  /** The average unthrottled write rate, and the bytes written since the last poll. */
  #freeBytesPerMs = 0
  #writtenBytes = 0
  /** The token bucket: bytes that may be written now; negative after an overdraft. */
  #leftBytes = 0
  #leftMs = 0
  /** All writes pass until this time. */
  #openUntilMs = 0

  constructor(rules: CatchUpRules = DEFAULT_CATCH_UP, requestTimeoutMs = 0) {
    this.#rules = rules
    this.#bulkOpenEveryMs = Math.min(
      BULK.openEveryMs,
      Math.max(OPEN_EVERY_MS, requestTimeoutMs / 2),
    )
  }

  /** Call when this server loses leadership. */
  stop(): void {
    this.keptFromIndex = Number.POSITIVE_INFINITY
    this.isUrgent = false
    this.#bytesPerMs = null
    this.#lagging.clear()
    this.#snapshotted.clear()
    this.#abandonedUntilMs.clear()
  }

  /** Call with the size of entries appended to the log. */
  wrote(bytes: number): void {
    this.#writtenBytes += bytes
    this.#leftBytes -= bytes
  }

  /** Whether a write rate limit is in effect. */
  get isThrottling(): boolean {
    return this.#bytesPerMs !== null
  }

  /**
   * Whether a write must wait now; the caller retries it soon.
   * @param ownBytes The size of the write; 0 if another server has forwarded it.
   */
  mustWait(nowMs: number, ownBytes = 0): boolean {
    if (this.#bytesPerMs === null) return false
    if (ownBytes < BULK.bytesMin) this.#otherWriteMs = nowMs
    const isBulk = nowMs > this.#otherWriteMs + BULK.aloneForMs
    const openEveryMs = isBulk ? this.#bulkOpenEveryMs : OPEN_EVERY_MS
    // A debt that ended with one interval would admit a further burst just before the next opening.
    const debtBytesMax = isBulk ? 2 * this.#bytesPerMs * openEveryMs : 0
    if (this.#leftMs < this.#openUntilMs) this.#leftBytes = Math.max(-debtBytesMax, this.#leftBytes)
    const mostBytes = this.#bytesPerMs * BURST_MS
    const addedBytes = this.#bytesPerMs * (nowMs - this.#leftMs)
    this.#leftBytes = Math.min(mostBytes, this.#leftBytes + addedBytes)
    this.#leftMs = nowMs
    if (this.#leftBytes > 0) return false
    if (nowMs + OPEN_MS >= this.#openUntilMs + openEveryMs) this.#openUntilMs = nowMs + OPEN_MS
    return nowMs >= this.#openUntilMs
  }

  isDue(nowMs: number): boolean {
    return nowMs >= this.#pollAtMs
  }

  /**
   * Reevaluates the followers' progress.
   * @param followers Empty if this server is not the leader; then only the write rate is measured.
   */
  poll(nowMs: number, followers: readonly Follower[], log: Log): void {
    const passedMs = Math.max(POLL_MS, nowMs - this.#polledMs)
    this.#polledMs = nowMs
    this.#pollAtMs = nowMs + POLL_MS
    const { silentMs } = this.#rules
    const isAbandoned = (id: ServerId) => nowMs < (this.#abandonedUntilMs.get(id) ?? 0)
    const awaited = followers.filter(
      ({ id, contactMs }) => nowMs - contactMs < silentMs && !isAbandoned(id),
    )
    const kept = awaited.filter((follower) => this.#isFar(follower, log)).map(haveIndexOf)
    this.keptFromIndex = log.hasRoom ? Math.min(Number.POSITIVE_INFINITY, ...kept) : Infinity
    const live = awaited.filter(({ contactMs }) => nowMs - contactMs < LIVE_MS)
    for (const id of this.#lagging.keys()) {
      if (!live.some((follower) => follower.id === id)) this.#lagging.delete(id)
    }
    this.isUrgent = false
    const rates = live.map((follower) => this.#rateFor(nowMs, follower, log))
    this.#setLimit(nowMs, passedMs, Math.min(Number.POSITIVE_INFINITY, ...rates))
  }

  /**
   * Whether the log must be retained for this follower. A closer follower catches up before
   * compaction, or a snapshot costs it no more than the log would.
   */
  #isFar(follower: Follower, { bytesBehind, keystoreIndex }: Log): boolean {
    const { id, snapshotIndex } = follower
    const haveIndex = haveIndexOf(follower)
    if (snapshotIndex !== null) this.#snapshotted.add(id)
    else if (haveIndex >= keystoreIndex) this.#snapshotted.delete(id)
    return this.#snapshotted.has(id) || bytesBehind(haveIndex) > this.#rules.nearBytes
  }

  /** Sets the write limit. @param bytesPerMs The rate followers can sustain, or Infinity. */
  #setLimit(nowMs: number, passedMs: number, bytesPerMs: number): void {
    const writtenPerMs = this.#writtenBytes / passedMs
    this.#writtenBytes = 0
    const isFree = bytesPerMs === Number.POSITIVE_INFINITY
    if (this.#bytesPerMs === null) {
      this.#freeBytesPerMs += (writtenPerMs - this.#freeBytesPerMs) / 4
      if (isFree) return
      this.#leftBytes = 0
      this.#leftMs = nowMs
      this.#openUntilMs = nowMs
    }
    // Keep the limit until all followers have caught up; otherwise writes would come in bursts.
    if (isFree && this.#lagging.size > 0) return
    const leastBytesPerMs = Math.max(LEAST_BYTES_PER_MS, LEAST_RATIO * this.#freeBytesPerMs)
    this.#bytesPerMs = isFree ? null : Math.max(bytesPerMs, leastBytesPerMs)
  }

  /** Records a follower's progress. @returns the write rate that lets it catch up soon. */
  #rateFor(nowMs: number, follower: Follower, log: Log): number {
    const { nearBytes, soonMs, hopelessMs, againMs } = this.#rules
    const { id, snapshotIndex } = follower
    const { bytesBehind, keystoreBytes } = log
    const haveIndex = haveIndexOf(follower)
    const behindBytes = bytesBehind(haveIndex)
    if (snapshotIndex !== null) {
      this.#lagging.delete(id)
      this.isUrgent ||= behindBytes > keystoreBytes / 2
      // Otherwise the log written during the transfer would outgrow the snapshot itself.
      return behindBytes > Math.max(nearBytes, keystoreBytes) ? 0 : Number.POSITIVE_INFINITY
    }
    const lag = this.#lagging.get(id)
    if (behindBytes <= nearBytes) {
      this.#lagging.delete(id)
      return Number.POSITIVE_INFINITY
    }
    if (!lag) {
      this.#lagging.set(id, { haveIndex, leastBytes: behindBytes, leastMs: nowMs, pollCount: 1 })
      return Number.POSITIVE_INFINITY
    }
    lag.pollCount++
    const takenBytes = bytesBehind(lag.haveIndex) - behindBytes
    lag.haveIndex = haveIndex
    if (behindBytes < lag.leastBytes)
      Object.assign(lag, { leastBytes: behindBytes, leastMs: nowMs })
    if (nowMs - lag.leastMs > hopelessMs) {
      this.#lagging.delete(id)
      this.#abandonedUntilMs.set(id, nowMs + againMs)
      return Number.POSITIVE_INFINITY
    }
    const closerBytes = takenBytes - this.#writtenBytes
    const isSoon = closerBytes * soonMs >= behindBytes * POLL_MS
    if (isSoon || takenBytes === 0 || lag.pollCount < POLLS_MIN) return Number.POSITIVE_INFINITY
    return (WRITTEN_RATIO * takenBytes) / POLL_MS
  }
}

function haveIndexOf({ matchIndex, snapshotIndex }: Follower): number {
  return snapshotIndex ?? matchIndex
}
