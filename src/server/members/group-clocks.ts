/**
 * Log time beside the clocks of people: how far apart the two are, and what that means for expiry times
 * that a client gave as Unix time.
 */
import type { Clock, Io } from '../../io/io.ts'
import { APART_MS, withTimeLeft } from '../../protocol/commands/absolute-times.ts'
import { ClockFile, type ClockReading } from '../log/clock-file.ts'
import type { LogEntry } from '../log/record.ts'
import { voterIds } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import { WallClocks } from './wall-clocks.ts'

export class GroupClocks {
  /** By how much log time is ahead of most voters' wall clocks, as of the last look. */
  aheadMs = 0
  readonly #raft: Raft<LogEntry>
  readonly #clock: Clock
  readonly #wallClocks: WallClocks
  readonly #file: ClockFile

  /** @param saved What the file of the last start said. */
  constructor(io: Io, directory: string, saved: ClockReading | null, raft: Raft<LogEntry>) {
    this.#raft = raft
    this.#clock = io.clock
    this.#wallClocks = new WallClocks(io.clock)
    this.#file = new ClockFile(io, directory, saved)
  }

  /** A voter said what its wall clock shows, or a leader what most of them show. */
  heard(id: ServerId, wallMs: number): void {
    this.#wallClocks.heard(id, wallMs)
  }

  /** Compares log time with the wall clocks, and notes it on the disk where a start would be misled. */
  look(): void {
    const { logTimeMs, config, id, log, leaderId } = this.#raft
    if (log.lastIndex > 0) this.#file.update(logTimeMs)
    this.aheadMs = logTimeMs - this.#wallClocks.nowMs(id, voterIds(config), leaderId)
  }

  /** What time it is by most voters' wall clocks, for a leader to tell its followers. */
  get wallMs(): number {
    const { config, id } = this.#raft
    return Math.floor(this.#wallClocks.nowMs(id, voterIds(config)))
  }

  /** Whether a Unix time can't be taken for log time. */
  get areApart(): boolean {
    return Math.abs(this.aheadMs) > APART_MS
  }

  /** How far log time, by which items expire, is ahead of the wall clocks; 0 if the difference is small. */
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

  /** A command with an expiry that means the same by log time. */
  byLogTime(command: Buffer): Buffer {
    if (!this.areApart) return command
    const wallMs = this.#raft.logTimeMs - this.aheadMs
    return withTimeLeft(command, { wallMs, aheadMs: this.aheadMs })
  }

  /** Ends once nothing is being written any more. */
  async settled(): Promise<void> {
    await this.#file.settled()
  }
}
