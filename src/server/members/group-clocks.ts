/** Tracks the offset between log time and wall clocks, and converts absolute expiry times. */
import type { Clock, Io } from '../../io/io.ts'
import { APART_MS, withTimeLeft } from '../../protocol/commands/absolute-times.ts'
import { ClockFile, type ClockReading } from '../log/clock-file.ts'
import type { LogEntry } from '../log/record.ts'
import { voterIds } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import { WallClocks } from './wall-clocks.ts'

export class GroupClocks {
  /** How far log time is ahead of the voters' median wall clock, as of the last poll. */
  aheadMs = 0
  readonly #raft: Raft<LogEntry>
  readonly #clock: Clock
  readonly #wallClocks: WallClocks
  readonly #file: ClockFile

  /** @param saved The reading in the clock file at startup. */
  constructor(io: Io, directory: string, saved: ClockReading | null, raft: Raft<LogEntry>) {
    this.#raft = raft
    this.#clock = io.clock
    this.#wallClocks = new WallClocks(io.clock)
    this.#file = new ClockFile(io, directory, saved)
  }

  /** Records a voter's wall clock, or the median reported by the leader. */
  heard(id: ServerId, wallMs: number): void {
    this.#wallClocks.heard(id, wallMs)
  }

  /** Compares log time with the wall clocks, and persists it if a restart would misjudge it. */
  poll(): void {
    const { logTimeMs, config, id, log, leaderId } = this.#raft
    if (log.lastIndex > 0) this.#file.update(logTimeMs)
    this.aheadMs = logTimeMs - this.#wallClocks.nowMs(id, voterIds(config), leaderId)
  }

  /** The median of the voters' wall clocks, which the leader sends to its followers. */
  get wallMs(): number {
    const { config, id } = this.#raft
    return Math.floor(this.#wallClocks.nowMs(id, voterIds(config)))
  }

  /** Whether the offset is too large to use a Unix time as log time. */
  get areApart(): boolean {
    return Math.abs(this.aheadMs) > APART_MS
  }

  /** How far log time, by which items expire, is ahead of the wall clocks; 0 if negligible. */
  get logTimeAheadMs(): number {
    return this.areApart ? this.aheadMs : 0
  }

  /** The current time by the clocks that clients' Unix times refer to. */
  get unixMs(): number {
    return this.#raft.logTimeMs - this.logTimeAheadMs
  }

  /** Unix time in seconds, by this machine's clock. */
  get wallS(): number {
    return Math.floor(this.#clock.wallMs() / 1000)
  }

  /** Converts a command's absolute expiry time to log time. */
  byLogTime(command: Buffer): Buffer {
    if (!this.areApart) return command
    const wallMs = this.#raft.logTimeMs - this.aheadMs
    return withTimeLeft(command, { wallMs, aheadMs: this.aheadMs })
  }

  /** Resolves when no write is in flight. */
  async settled(): Promise<void> {
    await this.#file.settled()
  }
}
