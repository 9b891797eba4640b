/**
 * The `clock` file: a log time and the local clock readings taken at that moment. At startup it
 * yields the current log time, even if the wall clock was changed while the server ran.
 *
 *     clock <log time> <uptime> <wall clock> <boot ID, or -> <crc32>\n
 *
 * Times are in milliseconds. The uptime gives the age of the file; after a reboot the wall clock is
 * used instead. The file is rewritten only when it would yield a wrong log time, which is rare. If
 * it is missing or corrupt, log time starts at the wall clock, as in older versions.
 */
import type { Disk, Io } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { checkedLine, readCheckedLine } from '../../protocol/checked-line.ts'

export const CLOCK = 'clock'
/** Maximum error in the derived log time before the file is rewritten. */
const DRIFT_MS_MAX = 500

export interface ClockReading {
  readonly logTimeMs: number
  /** Machine uptime, from `Clock.passedMs`. */
  readonly passedMs: number
  readonly wallMs: number
  /** Boot ID; empty if the system provides none. */
  readonly boot: string
}

/** @returns null if the file is missing or corrupt. */
export async function readClock(disk: Disk, directory: string): Promise<ClockReading | null> {
  const bytes = await disk.readFile(`${directory}/${CLOCK}`).catch(() => null)
  const [line = ''] = bytes?.toString('latin1').split('\n') ?? []
  const [word, logTimeMs, passedMs, wallMs, boot = ''] = readCheckedLine(line)?.split(' ') ?? []
  if (word !== CLOCK) return null
  return {
    logTimeMs: Number(logTimeMs),
    passedMs: Number(passedMs),
    wallMs: Number(wallMs),
    boot: boot === '-' ? '' : boot,
  }
}

/** Computes the current log time from a saved reading and the current clocks. */
export function logTimeAt(
  saved: ClockReading | null,
  { passedMs, wallMs, boot }: Omit<ClockReading, 'logTimeMs'>,
): number {
  if (!saved) return Math.floor(wallMs)
  const isSameBoot = boot !== '' && boot === saved.boot && passedMs >= saved.passedMs
  const sinceMs = isSameBoot ? passedMs - saved.passedMs : wallMs - saved.wallMs
  return Math.floor(saved.logTimeMs + Math.max(0, sinceMs))
}

export function readingOf(io: Io): Omit<ClockReading, 'logTimeMs'> {
  const { clock } = io
  return { passedMs: clock.passedMs(), wallMs: clock.wallMs(), boot: io.process.boot }
}

export async function saveClock(
  io: Io,
  directory: string,
  logTimeMs: number,
): Promise<ClockReading> {
  const now = { ...readingOf(io), logTimeMs }
  const times = [logTimeMs, Math.floor(now.passedMs), Math.floor(now.wallMs)].join(' ')
  const line = checkedLine(`${CLOCK} ${times} ${now.boot || '-'}`)
  await replaceFile(io.disk, directory, CLOCK, [Buffer.from(line)])
  return now
}

/** Keeps the file accurate while the server runs. */
export class ClockFile {
  readonly #io: Io
  readonly #directory: string
  #saved: ClockReading | null
  #saving: Promise<void> | null = null

  constructor(io: Io, directory: string, saved: ClockReading | null) {
    this.#io = io
    this.#directory = directory
    this.#saved = saved
  }

  /** Rewrites the file if it has drifted. Call periodically; the next call retries a failure. */
  update(logTimeMs: number): void {
    const now = { ...readingOf(this.#io), logTimeMs }
    if (this.#saving || !this.#hasDrifted(now)) return
    this.#saving = saveClock(this.#io, this.#directory, logTimeMs)
      .then((saved) => {
        this.#saved = saved
      })
      .catch(() => {})
      .finally(() => {
        this.#saving = null
      })
  }

  /** Resolves once no write is in flight. */
  async settled(): Promise<void> {
    await this.#saving
  }

  /** Whether the file would yield a wrong log time at startup, with or without a reboot. */
  #hasDrifted(now: ClockReading): boolean {
    const saved = this.#saved
    if (saved?.boot !== now.boot) return true
    const driftMs = [
      logTimeAt(saved, now) - now.logTimeMs,
      logTimeAt(saved, { ...now, boot: '' }) - now.logTimeMs,
    ]
    return driftMs.some((ms) => Math.abs(ms) > DRIFT_MS_MAX)
  }
}
