/** The proxy's counters since it started. A request with several keys counts once per part. */
import { Durations } from '../io/durations.ts'
import { Stats } from '../server/service/stats.ts'

export class ProxyMetrics {
  /** Counts connections, logins and bytes, as on a server. */
  readonly stats = new Stats()
  readonly reads = new Durations()
  readonly writes = new Durations()
  retryCount = 0
  /** Requests that failed without effect, and writes whose outcome is unknown. */
  failedCount = 0
  unknownCount = 0
  /** Requests that have a connection of their own now. */
  relayCount = 0

  /** @param line The reply. */
  settled(isWrite: boolean, line: string, elapsedMs: number): void {
    const durations = isWrite ? this.writes : this.reads
    durations.add(1000 * elapsedMs)
    if (!line.startsWith('SERVER_ERROR ')) return
    if (line.startsWith('SERVER_ERROR outcome unknown')) this.unknownCount++
    else this.failedCount++
  }
}
