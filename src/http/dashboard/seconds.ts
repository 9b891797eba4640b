/** Converts a server's cumulative counters into per-second counts. Pure. */
import { type Recent, type Requests, SECONDS_MAX } from '../../protocol/cluster/recent.ts'

/** Totals since startup or the last reset. */
export interface Counters {
  readonly reads: number
  readonly writes: number
  /** Keyed by reason. */
  readonly refused: Readonly<Record<string, number>>
  readonly syncs: number
  readonly syncS: number
}

export class Seconds {
  readonly #requests: Requests[] = []
  #last: Counters = { reads: 0, writes: 0, refused: {}, syncs: 0, syncS: 0 }
  #countedMs: number
  #syncUs: number | null = null

  constructor(nowMs: number) {
    this.#countedMs = nowMs
  }

  /** Call once per second. After a longer pause, requests are spread evenly over the pause. */
  count(nowMs: number, now: Counters): void {
    const seconds = Math.round((nowMs - this.#countedMs) / 1_000)
    if (seconds < 1) return
    const last = this.#last
    let errors = 0
    for (const [reason, count] of Object.entries(now.refused)) {
      errors += growth(last.refused[reason] ?? 0, count)
    }
    const each = (count: number) => Math.round(count / seconds)
    const reads = each(growth(last.reads, now.reads))
    const second: Requests = [reads, each(growth(last.writes, now.writes)), each(errors)]
    for (let left = Math.min(seconds, SECONDS_MAX); left > 0; left--) {
      if (this.#requests.push(second) > SECONDS_MAX) this.#requests.shift()
    }
    if (now.syncs > last.syncs && now.syncS >= last.syncS) {
      this.#syncUs = Math.round((1e6 * (now.syncS - last.syncS)) / (now.syncs - last.syncs))
    }
    this.#last = now
    this.#countedMs = nowMs
  }

  last(seconds: number, nowMs: number): Pick<Recent, 'requests' | 'countedMsAgo' | 'syncUs'> {
    return {
      requests: this.#requests.slice(-seconds),
      countedMsAgo: Math.round(nowMs - this.#countedMs),
      syncUs: this.#syncUs,
    }
  }
}

/** A counter that decreased was reset. */
export function growth(before: number, now: number): number {
  return now < before ? now : now - before
}
