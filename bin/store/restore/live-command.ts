/** Runs `raftcached restore --live`, and shows its progress and result. */

import { stat } from 'node:fs/promises'
import type { Client } from '../../../src/client/api.ts'
import type { Inspector } from '../../../src/client/inspect.ts'
import { withoutIds } from '../../../src/protocol/programs/hidden-ids.ts'
import { counted } from '../../../src/protocol/words.ts'
import {
  type LiveCounts,
  type Pass,
  restoreLive,
  type Skip,
} from '../../../src/transfer/restore-live.ts'
import { describeTransient } from '../../../src/transfer/transient.ts'
import { withClient } from '../../client/connection.ts'
import { withBackupFile } from '../../lib/backup-pipe.ts'
import type { ClusterFlags } from '../../lib/cluster-flags.ts'
import { io } from '../../lib/io.ts'
import { describeProgress, ProgressLine, printing, printProgress } from '../../lib/output.ts'

/** Without a terminal, progress is printed as a line at this interval. */
const PROGRESS_LINE_MS = 10_000
/** Further unsupported keys are only counted. */
const UNSUPPORTED_NAMED_MAX = 10

const SKIP_REASONS: Readonly<Record<Skip, string>> = {
  unsupported: 'it has a space or a control character',
  oversized: 'its value is too large',
  locked: 'it is a held lock',
}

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
      const itemSizeMax = await itemSizeMaxOf(client).catch((error) => {
        if (isDryRun) throw error
        return Number.POSITIVE_INFINITY // the servers reject an oversized item themselves
      })
      let unsupportedCount = 0
      await printing(async (out) => {
        const counts = await restoreLive({
          io,
          client: client as Client & Inspector,
          itemSizeMax,
          path,
          keys,
          prefixes,
          overwrites,
          isDryRun,
          onRead(pass, byteCount) {
            progress.add(pass, byteCount)
            if (out.isEmpty) return
            progress.clear()
            return out.flush()
          },
          onKey(what, key) {
            if (what === 'create' || what === 'overwrite') return out.line(`would ${what} ${key}`)
            if (what === 'unsupported' && ++unsupportedCount > UNSUPPORTED_NAMED_MAX) return
            progress.clear()
            printProgress(`skipping the key ${withoutIds(key)}: ${SKIP_REASONS[what]}`)
          },
        }).finally(() => progress.clear())
        out.line(describe(counts, isDryRun))
        assertComplete(counts)
      })
    })
  })
}

async function itemSizeMaxOf(client: Client): Promise<number> {
  const settings = await client.stats('settings')
  return Number(settings.get('item_size_max') ?? Number.POSITIVE_INFINITY)
}

/** @throws Error if the cluster could not store some items. */
function assertComplete({ unsupported, oversized }: LiveCounts): void {
  const problems: string[] = []
  if (unsupported > 0) {
    problems.push(
      `keys with spaces or control characters were skipped (${unsupported}): only raftcached restore --data restores them`,
    )
  }
  if (oversized > 0) {
    problems.push(
      `values above the item size limit were skipped (${oversized}): raise it with raftcached config item-size, and restore their keys`,
    )
  }
  if (problems.length > 0) throw new Error(problems.join('; '))
}

/** The progress of the current pass: a bar on a terminal, and otherwise occasional lines. */
class PassProgress {
  readonly #totalBytes: number
  #bar = new ProgressLine(io.clock)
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
      this.#bar = new ProgressLine(io.clock)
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

function describe(counts: LiveCounts, isDryRun: boolean): string {
  const { restored, existing, expired, transient, locked, oversized } = counts
  return [
    `${isDryRun ? 'would restore' : 'restored'} ${counted(restored, 'item')}`,
    ...(expired > 0 ? [`${expired} expired`] : []),
    ...(existing > 0 ? [`${existing} existing left alone (--overwrite replaces them)`] : []),
    ...(locked > 0 ? [`${counted(locked, 'held lock')} left alone`] : []),
    ...(transient > 0 ? [`${describeTransient(transient)} skipped`] : []),
    ...(oversized > 0 ? [`${oversized} too large`] : []),
  ].join(', ')
}
