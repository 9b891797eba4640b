/**
 * Makes sure that followers that come back, or fall behind, catch up in a bounded time, whatever
 * load the leader takes. Pure: positions and times in, decisions out.
 *
 * In: how far each follower is, and how much is written. Out, each only if the one before it was
 * not enough:
 *
 * 1. from where on the log has to be kept: a follower still needs what comes after its snapshot;
 * 2. whether a snapshot is sent faster than is good for everybody else;
 * 3. whether writes wait, so that less is written than the follower takes in. A tenth of what was
 *    written before may always be written, and 1 MiB a second; and for a tenth of the time all
 *    writes pass, so that none waits until its time is over.
 *
 * A follower that comes no closer even so is given up for a while: its disk or its link may be too
 * slow for this load, and it must not slow down the others forever.
 */
import type { ServerId } from '../raft/types.ts'

export interface ReturningRules {
  /** The log is not kept for a follower that is silent for longer. */
  readonly silentMs: number
  /** A follower that lacks no more bytes than this has as good as caught up. */
  readonly nearBytes: number
  /** Writes wait if a follower would not catch up within this time at its present rate. */
  readonly soonMs: number
  /** A follower that comes no closer for this long is given up. */
  readonly hopelessMs: number
  /** How long it stays given up. */
  readonly againMs: number
}

export const DEFAULT_RETURNING: ReturningRules = {
  silentMs: 10_000,
  nearBytes: 16 * 1024 * 1024,
  soonMs: 10_000,
  hopelessMs: 60_000,
  againMs: 600_000,
}

/** How often `look` is due. */
const LOOK_MS = 500
/** Writes do not wait for a follower that is silent for longer. */
const LIVE_MS = 2_000
/**
 * Writes wait for a follower only if it was behind at this many looks, and still takes entries: one
 * that has just died is no reason to wait.
 */
const LOOKS_MIN = 3
/**
 * Of what the follower takes in, this share may be written; of what was written before, this share
 * may be written in any case.
 */
const WRITTEN_RATIO = 0.5
const LEAST_RATIO = 0.1
/**
 * This much may be written in any case, too. After a quiet time a tenth of what was written before
 * would be next to nothing, and hold back every write.
 */
const LEAST_BYTES_PER_MS = (1024 * 1024) / 1_000
/** After a pause, as much may be written at once as is allowed in this time. */
const BURST_MS = 100
/**
 * All writes pass this often, and for this long, which is longer than a waiting write takes to be tried again.
 * Otherwise a few long values would hold up those behind them for seconds.
 */
const OPEN_EVERY_MS = 500
const OPEN_MS = 50

export interface Follower {
  readonly id: ServerId
  /** The follower has the log up to this entry. */
  readonly matchIndex: number
  /** The last entry of the snapshot that it is being sent; null if it is sent none. */
  readonly snapshotIndex: number | null
  readonly contactMs: number
}

export interface Log {
  /** How many bytes of the log come after an entry. */
  readonly bytesBehind: (index: number) => number
  /** The size of the newest keystore file, which is also that of a snapshot. */
  readonly keystoreBytes: number
  /** The last entry that is in that file. */
  readonly keystoreIndex: number
  /** Whether the disk has room for more of the log than this server needs. */
  readonly hasRoom: boolean
}

/** The progress of a follower that is far behind. */
interface Way {
  haveIndex: number
  /** The least number of bytes that it has lacked so far, and since when. */
  leastBytes: number
  leastMs: number
  lookCount: number
}

export class CatchingUp {
  /** Entries after this one stay in the log. */
  keptFromIndex = Number.POSITIVE_INFINITY
  /** Whether snapshots are sent as fast as followers take them. */
  isUrgent = false
  readonly #rules: ReturningRules
  #lookedMs = 0
  #lookAtMs = 0
  readonly #ways = new Map<ServerId, Way>()
  /** Followers that got a snapshot, and still need what was written since. */
  readonly #brought = new Set<ServerId>()
  readonly #givenUpUntilMs = new Map<ServerId, number>()
  /** How much may be written; null for no limit. */
  #bytesPerMs: number | null = null
  /** How much was written on average while there was no limit, and how much since the last look. */
  #freeBytesPerMs = 0
  #writtenBytes = 0
  /** How many bytes may be written now; less than 0 if more than allowed were written. */
  #leftBytes = 0
  #leftMs = 0
  /** All writes pass until this time. */
  #openUntilMs = 0

  constructor(rules: ReturningRules = DEFAULT_RETURNING) {
    this.#rules = rules
  }

  /** To be called when this server does not lead any more. */
  stop(): void {
    this.keptFromIndex = Number.POSITIVE_INFINITY
    this.isUrgent = false
    this.#bytesPerMs = null
    this.#ways.clear()
    this.#brought.clear()
    this.#givenUpUntilMs.clear()
  }

  /** To be called with the bytes of entries that were appended to the log. */
  wrote(bytes: number): void {
    this.#writtenBytes += bytes
    this.#leftBytes -= bytes
  }

  /** Whether there is a limit, so that writes may have to wait. */
  get isHolding(): boolean {
    return this.#bytesPerMs !== null
  }

  /** Whether writes are to wait now; they are tried again soon. */
  mustWait(nowMs: number): boolean {
    if (this.#bytesPerMs === null) return false
    // What was written while all passed does not count.
    if (this.#leftMs < this.#openUntilMs) this.#leftBytes = Math.max(0, this.#leftBytes)
    const mostBytes = this.#bytesPerMs * BURST_MS
    const addedBytes = this.#bytesPerMs * (nowMs - this.#leftMs)
    this.#leftBytes = Math.min(mostBytes, this.#leftBytes + addedBytes)
    this.#leftMs = nowMs
    if (this.#leftBytes > 0) return false
    if (nowMs + OPEN_MS >= this.#openUntilMs + OPEN_EVERY_MS) this.#openUntilMs = nowMs + OPEN_MS
    return nowMs >= this.#openUntilMs
  }

  isDue(nowMs: number): boolean {
    return nowMs >= this.#lookAtMs
  }

  /**
   * Checks how the followers get on, and decides anew.
   * @param followers None if this server does not lead. Then it only measures how much is written.
   */
  look(nowMs: number, followers: readonly Follower[], log: Log): void {
    const passedMs = Math.max(LOOK_MS, nowMs - this.#lookedMs)
    this.#lookedMs = nowMs
    this.#lookAtMs = nowMs + LOOK_MS
    const { silentMs } = this.#rules
    const isGivenUp = (id: ServerId) => nowMs < (this.#givenUpUntilMs.get(id) ?? 0)
    const awaited = followers.filter(
      ({ id, contactMs }) => nowMs - contactMs < silentMs && !isGivenUp(id),
    )
    const kept = awaited.filter((follower) => this.#isFar(follower, log)).map(haveIndexOf)
    this.keptFromIndex = log.hasRoom ? Math.min(Number.POSITIVE_INFINITY, ...kept) : Infinity
    const live = awaited.filter(({ contactMs }) => nowMs - contactMs < LIVE_MS)
    for (const id of this.#ways.keys()) {
      if (!live.some((follower) => follower.id === id)) this.#ways.delete(id)
    }
    this.isUrgent = false
    const rates = live.map((follower) => this.#rateFor(nowMs, follower, log))
    this.#hold(nowMs, passedMs, Math.min(Number.POSITIVE_INFINITY, ...rates))
  }

  /**
   * Whether the log has to be kept for this follower. A nearer one catches up before the log is
   * cut, or a snapshot costs it no more.
   */
  #isFar(follower: Follower, { bytesBehind, keystoreIndex }: Log): boolean {
    const { id, snapshotIndex } = follower
    const haveIndex = haveIndexOf(follower)
    if (snapshotIndex !== null) this.#brought.add(id)
    else if (haveIndex >= keystoreIndex) this.#brought.delete(id)
    return this.#brought.has(id) || bytesBehind(haveIndex) > this.#rules.nearBytes
  }

  /**
   * Sets how much may be written.
   * @param bytesPerMs What the followers can keep up with; Infinity if none asks for a limit.
   */
  #hold(nowMs: number, passedMs: number, bytesPerMs: number): void {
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
    // The limit stays until all followers are near. Otherwise writes would come in bursts.
    if (isFree && this.#ways.size > 0) return
    const leastBytesPerMs = Math.max(LEAST_BYTES_PER_MS, LEAST_RATIO * this.#freeBytesPerMs)
    this.#bytesPerMs = isFree ? null : Math.max(bytesPerMs, leastBytesPerMs)
  }

  /**
   * Notes the progress of a follower.
   * @returns how much may be written so that it catches up soon.
   */
  #rateFor(nowMs: number, follower: Follower, log: Log): number {
    const { nearBytes, soonMs, hopelessMs, againMs } = this.#rules
    const { id, snapshotIndex } = follower
    const { bytesBehind, keystoreBytes } = log
    const haveIndex = haveIndexOf(follower)
    const behindBytes = bytesBehind(haveIndex)
    if (snapshotIndex !== null) {
      this.#ways.delete(id)
      this.isUrgent ||= behindBytes > keystoreBytes / 2
      // Otherwise more would be written until the snapshot is there than the snapshot holds.
      return behindBytes > Math.max(nearBytes, keystoreBytes) ? 0 : Number.POSITIVE_INFINITY
    }
    const way = this.#ways.get(id)
    if (behindBytes <= nearBytes) {
      this.#ways.delete(id)
      return Number.POSITIVE_INFINITY
    }
    if (!way) {
      this.#ways.set(id, { haveIndex, leastBytes: behindBytes, leastMs: nowMs, lookCount: 1 })
      return Number.POSITIVE_INFINITY
    }
    way.lookCount++
    const takenBytes = bytesBehind(way.haveIndex) - behindBytes
    way.haveIndex = haveIndex
    if (behindBytes < way.leastBytes)
      Object.assign(way, { leastBytes: behindBytes, leastMs: nowMs })
    if (nowMs - way.leastMs > hopelessMs) {
      this.#ways.delete(id)
      this.#givenUpUntilMs.set(id, nowMs + againMs)
      return Number.POSITIVE_INFINITY
    }
    const closerBytes = takenBytes - this.#writtenBytes
    const isSoon = closerBytes * soonMs >= behindBytes * LOOK_MS
    if (isSoon || takenBytes === 0 || way.lookCount < LOOKS_MIN) return Number.POSITIVE_INFINITY
    return (WRITTEN_RATIO * takenBytes) / LOOK_MS
  }
}

function haveIndexOf({ matchIndex, snapshotIndex }: Follower): number {
  return snapshotIndex ?? matchIndex
}
