/** Decides when `raftcached backup --every` runs. */
import { type Io, sleep } from '../../io/io.ts'
import { retryDelayMs } from '../../protocol/backoff.ts'

/** The wait after a failure. It doubles with each further one, up to the interval. */
const RETRY_MS = 10_000
/** A backup that is dated further ahead was named by a wrong clock, so its age is unknown. */
const AHEAD_MS_MAX = 60_000

export interface Schedule {
  readonly everyMs: number
  /** When the newest existing backup began, as Unix milliseconds; null if that is not known. */
  readonly newestMs: () => Promise<number | null>
  /** Resolves with whether the backup succeeded. */
  readonly backUp: () => Promise<boolean>
  readonly onWait: (waitMs: number) => void
}

/** Runs until the process exits. Backups never overlap: a late one delays the next. */
export async function runSchedule(
  { clock, timers }: Pick<Io, 'clock' | 'timers'>,
  { everyMs, newestMs, backUp, onWait }: Schedule,
): Promise<never> {
  const wait = async (waitMs: number): Promise<void> => {
    if (waitMs <= 0) return
    onWait(waitMs)
    await sleep(timers, waitMs)
  }
  // Without this wait, a process that keeps restarting would soon replace all older backups.
  const lastMs = await newestMs()
  const ageMs = lastMs === null ? null : clock.wallMs() - lastMs
  if (ageMs !== null && ageMs >= -AHEAD_MS_MAX) await wait(everyMs - Math.max(0, ageMs))
  for (let retryCount = 0; ;) {
    const startMs = clock.monotonicMs()
    if (await backUp()) {
      retryCount = 0
      await wait(startMs + everyMs - clock.monotonicMs())
    } else {
      await wait(retryDelayMs({ firstMs: RETRY_MS, maxMs: everyMs }, retryCount++))
    }
  }
}
