/** The proxy's counters since it started. A request with several keys counts once per part. */
import { ReadCounts } from '../client/cluster/read-gate.ts'
import { Durations } from '../io/durations.ts'
import { errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { Stats } from '../server/service/stats.ts'

export class ProxyMetrics {
  /** Counts connections, logins and bytes, as on a server. */
  readonly stats = new Stats()
  readonly reads = new Durations()
  readonly writes = new Durations()
  readonly readCounts = new ReadCounts()
  retryCount = 0
  /** Requests that failed without effect, and writes whose outcome is unknown. */
  failedCount = 0
  unknownCount = 0
  /** Requests that have a connection of their own now. */
  passthroughCount = 0

  /** @param line The reply. */
  settled(isWrite: boolean, line: string, elapsedMs: number): void {
    const durations = isWrite ? this.writes : this.reads
    durations.add(1000 * elapsedMs)
    const error = errorReplyOf(line)
    if (!error || error.isClientError || error.kind === 'unknownCommand') return
    if (error.kind === 'unknown') this.unknownCount++
    else this.failedCount++
  }
}
