/** Turns a server's counters into what happened in each of the last seconds. Pure. */
import { type Recent, type Requests, SECONDS_MAX } from '../../protocol/cluster/recent.ts'

/** Since the start of the server, or since they were reset. */
export interface Counters {
  readonly reads: number
  readonly writes: number
  /** By their reason. */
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

  /** To be called each second. After a longer pause the requests are spread over its seconds. */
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

/** A counter that has become smaller began anew. */
function growth(before: number, now: number): number {
  return now < before ? now : now - before
}
