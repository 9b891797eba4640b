/** Runs `store restore --live`, and shows its progress and result. */
import { stat } from 'node:fs/promises'
import { withClient } from '../../client/connection.ts'
import { withBackupFile } from '../../lib/backup-pipe.ts'
import type { ClusterFlags } from '../../lib/cluster-flags.ts'
import { io } from '../../lib/io.ts'
import { describeProgress, Progress, printing, printProgress } from '../../lib/output.ts'
import { type LiveCounts, type Pass, restoreLive } from './live.ts'

/** Without a terminal, progress is printed as a line at this interval. */
const PROGRESS_LINE_MS = 10_000
/** Further unsupported keys are only counted. */
const UNSUPPORTED_NAMED_MAX = 10

export interface LiveFlags extends ClusterFlags {
  readonly key?: readonly string[]
  readonly prefix?: readonly string[]
  readonly overwrite?: boolean
  readonly dryRun?: boolean
}

export function runLiveRestore(named: string, flags: LiveFlags): Promise<void> {
  const { key: keys = [], prefix: prefixes = [] } = flags
  const { overwrite: overwrites = false, dryRun: isDryRun = false } = flags
  return withClient(io, flags, async ({ client, status }) => {
    await status() // fails at once if the address is wrong
    await withBackupFile(named, async (path) => {
      const fileBytes = (await stat(path).catch(() => null))?.size ?? 0
      const progress = new PassProgress(fileBytes)
      let namedCount = 0
      await printing(async (out) => {
        const counts = await restoreLive({
          ...{ io, client, path, keys, prefixes, overwrites, isDryRun },
          onRead(pass, byteCount) {
            progress.add(pass, byteCount)
            if (out.isEmpty) return
            progress.clear()
            return out.flush()
          },
          onKey(what, key) {
            if (what !== 'unsupported') return out.line(`would ${what} ${key}`)
            progress.clear()
            if (++namedCount <= UNSUPPORTED_NAMED_MAX) printProgress(`skipping the key ${key}`)
          },
        }).finally(() => progress.clear())
        out.line(describe(counts, isDryRun))
        if (counts.unsupported === 0) return
        throw new Error(
          `keys that are not text without spaces were skipped (${counts.unsupported}): only store restore --data restores them`,
        )
      })
    })
  })
}

/** The progress of the current pass: a bar on a terminal, and otherwise occasional lines. */
class PassProgress {
  readonly #totalBytes: number
  #bar = new Progress(io.clock)
  #pass: Pass | null = null
  #bytes = 0
  #startMs = 0
  #printedMs = io.clock.monotonicMs()

  constructor(totalBytes: number) {
    this.#totalBytes = totalBytes
  }

  add(pass: Pass, byteCount: number): void {
    const nowMs = io.clock.monotonicMs()
    if (pass !== this.#pass) {
      this.clear()
      this.#bar = new Progress(io.clock)
      this.#bar.begin(this.#totalBytes)
      this.#pass = pass
      this.#bytes = 0
      this.#startMs = nowMs
    }
    this.#bar.add(byteCount)
    this.#bytes += byteCount
    if (process.stderr.isTTY || nowMs < this.#printedMs + PROGRESS_LINE_MS) return
    this.#printedMs = nowMs
    printProgress(
      `${pass} ${describeProgress(this.#bytes, this.#totalBytes, nowMs - this.#startMs)}`,
    )
  }

  clear(): void {
    this.#bar.clear()
  }
}

function describe({ restored, existing, expired }: LiveCounts, isDryRun: boolean): string {
  return [
    `${isDryRun ? 'would restore' : 'restored'} ${restored} item${restored === 1 ? '' : 's'}`,
    ...(expired > 0 ? [`${expired} expired`] : []),
    ...(existing > 0 ? [`${existing} existing left alone (--overwrite replaces them)`] : []),
  ].join(', ')
}
