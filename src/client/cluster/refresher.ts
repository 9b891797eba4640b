/**
 * Decides when the directory is asked for one shard's leader: regularly, soon after a failure, and
 * continually while the leader is silent. It has no timer, so an idle client sends nothing.
 */
import type { Io } from '../../io/io.ts'
import { backoffMs } from '../backoff.ts'
import type { ShardServers } from './status-reply.ts'

/** The minimum delay between a reply and the next query: usually, and while the leader is silent. */
const PAUSE_MS = 100
const SUSPECT_PAUSE_MS = { least: 25, most: 500 } as const
/** Slow replies lengthen the pause, so that many clients cannot crowd out an election. */
const PAUSE_PER_QUERY_MS = 3

export interface RefresherOptions {
  readonly io: Io
  /** The maximum delay between a reply and the next query. */
  readonly intervalMs: number
  refresh(signal: AbortSignal): Promise<ShardServers>
  /**
   * @param suspect A silent leader. It is asked last, and only if a regular query `isDue`.
   * @returns null if there was no address to ask.
   */
  search(suspect: string, isDue: boolean, signal: AbortSignal): Promise<ShardServers | null>
  onRefreshed(): void
}

export class Refresher {
  /** Why the last query failed; null if it did not. */
  error: Error | null = null
  readonly #options: RefresherOptions
  /** Cancels the query in flight; null if there is none. */
  #running: AbortController | null = null
  /** The leader that was last found silent, and when. */
  #suspect: string | null = null
  #suspectedMs = 0
  /** Whether the last query began with a suspect. */
  #isSearching = false
  #isClosed = false
  /** Consecutive queries that found no leader. */
  #failureCount = 0
  #endedMs = Number.NEGATIVE_INFINITY
  #pauseMs = 0
  #suspectPauseMs = 0
  #dueMs = 0

  constructor(options: RefresherOptions) {
    this.#options = options
  }

  /** Asks as soon as the pause after the last query has passed. */
  soon(): void {
    if (this.#running) return
    this.#dueMs = Math.min(this.#dueMs, this.#endedMs + this.#pauseMs)
    this.poll(this.#options.io.clock.monotonicMs())
  }

  /** Call repeatedly while the leader is silent. */
  suspect(server: string, nowMs: number): void {
    this.#suspect = server
    this.#suspectedMs = nowMs
    if (this.#isSearching || this.#isClosed) return
    // An ordinary query may be waiting for that server.
    this.#running?.abort()
    this.#running = null
  }

  /** Starts a query if one is due. @returns when to call again. */
  poll(nowMs: number): number {
    if (this.#running || this.#isClosed) return Number.POSITIVE_INFINITY
    if (nowMs > this.#suspectedMs + PAUSE_MS) this.#suspect = null
    const suspectMs = this.#suspect === null ? this.#dueMs : this.#endedMs + this.#suspectPauseMs
    const dueMs = Math.min(this.#dueMs, suspectMs)
    if (nowMs < dueMs) return dueMs
    void this.run()
    return Number.POSITIVE_INFINITY
  }

  /** Queries the directory now. No query may be in flight. */
  async run(): Promise<void> {
    const { io, intervalMs, refresh, search, onRefreshed } = this.#options
    const running = new AbortController()
    const suspect = this.#suspect
    const startedMs = io.clock.monotonicMs()
    this.#running = running
    this.#isSearching = suspect !== null
    const { signal } = running
    const isDue = startedMs >= this.#dueMs
    const query = suspect === null ? refresh(signal) : search(suspect, isDue, signal)
    const learned = await query.catch((error: Error) => error)
    if (signal.aborted) return
    this.#running = null
    this.#endedMs = io.clock.monotonicMs()
    const { least, most } = SUSPECT_PAUSE_MS
    const scaledMs = PAUSE_PER_QUERY_MS * (this.#endedMs - startedMs)
    this.#suspectPauseMs = Math.min(most, Math.max(least, scaledMs))
    if (learned !== null) {
      this.error = learned instanceof Error ? learned : null
      const hasLeader = !(learned instanceof Error) && learned.leader !== null
      this.#failureCount = hasLeader ? 0 : this.#failureCount + 1
      this.#pauseMs = hasLeader ? PAUSE_MS : backoffMs(this.#failureCount, io.random)
      this.#dueMs = this.#endedMs + (hasLeader ? intervalMs : this.#pauseMs)
    }
    onRefreshed()
  }

  /** Cancels the query in flight, and starts no other. */
  close(): void {
    this.#isClosed = true
    this.#running?.abort()
  }
}
