/** Latencies and refusal counts. The clock is read per input or entry, not for each request. */
import { Durations } from '../../io/durations.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { isUnaware } from '../peers/refusals.ts'

export type RefusalReason = 'memory' | 'disk' | 'no_leader' | 'outcome_unknown' | 'other'

/** How long a refusal counts as recent. */
export const RECENT_MS = 5_000

export class RequestMetrics {
  readonly writeTimes = new Durations()
  /** How long reads waited to be confirmed. Reads that arrive together count once. */
  readonly readTimes = new Durations()
  /** Who confirmed the leader's term for those reads. */
  readonly readsConfirmedBy = { client: 0, server: 0 }
  /** Those that a lease confirmed at once, by this server's role. */
  readonly leasedReads = { leader: 0, follower: 0 }
  /** Fills that were acknowledged before they were durable. */
  earlyFillCount = 0
  readonly #refused = { memory: 0, disk: 0, no_leader: 0, outcome_unknown: 0, other: 0 }
  readonly #refusedAtMs = new Map<RefusalReason, number>()
  #nowMs = 0
  #nowUs = 0

  get refused(): Readonly<Record<RefusalReason, number>> {
    return this.#refused
  }

  /** Records the time. Returns it as 32-bit microseconds, because V8 boxes larger numbers. */
  at(nowMs: number): number {
    this.#nowMs = nowMs
    this.#nowUs = (nowMs * 1_000) | 0
    return this.#nowUs
  }

  /** @param arrivedUs What `at` returned when these writes arrived. */
  wrote(arrivedUs: number, count: number, outcome: WriteOutcome, knowsLeader: boolean): void {
    this.writeTimes.add((this.#nowUs - arrivedUs) >>> 0, count)
    if (outcome.kind === 'applied') {
      if (outcome.isProvisional && outcome.reply === 'STORED') this.earlyFillCount += count
      return
    }
    // A healthy cluster gives this refusal, so it is only counted.
    if (isUnaware(outcome)) this.#refused.other += count
    else if (outcome.kind === 'unknown') this.refuse('outcome_unknown', count)
    else if (outcome.kind === 'notStored' && outcome.lacks) this.refuse(outcome.lacks, count)
    else this.refuse(knowsLeader ? 'other' : 'no_leader', count)
  }

  /** @param arrivedUs What `at` returned when the read arrived. */
  read(arrivedUs: number): void {
    this.readTimes.add(Math.max(0, (this.#nowUs - arrivedUs) | 0))
  }

  refuse(reason: RefusalReason, count = 1): void {
    this.#refused[reason] += count
    if (count > 0) this.#refusedAtMs.set(reason, this.#nowMs)
  }

  recentRefusals(nowMs: number): RefusalReason[] {
    return [...this.#refusedAtMs].flatMap(([why, atMs]) => (nowMs - atMs < RECENT_MS ? why : []))
  }
}
