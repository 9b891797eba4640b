/** Tells a cluster the result of a backup, which it then shows in its status and metrics. */
import { type BackupResult, wordsOfResult } from '../protocol/cluster/backup-record.ts'
import { askFirstShard, RefusedError, waitUntil, whyNotDone, withEndMarker } from './ask-leader.ts'
import type { ClusterAccess } from './cluster.ts'

/** Long enough for a failover. */
const TIMEOUT_MS = 10_000

/**
 * Resolves once the result is committed, or at once if the leader refuses it because its files are lost.
 * @param startMs When the backup began, by this process's monotonic clock.
 * @throws Error on timeout.
 */
export async function recordBackup(
  cluster: ClusterAccess,
  startMs: number,
  result: Omit<BackupResult, 'atMs'>,
): Promise<void> {
  const ask = (request: string, read = whyNotDone): Promise<void> =>
    waitUntil(
      cluster,
      () => askFirstShard(cluster, withEndMarker(request), read),
      TIMEOUT_MS,
      () => {},
    )
  let atMs = 0
  try {
    await ask('record-backup', (lines) => {
      const elapsedMs = cluster.io.clock.monotonicMs() - startMs
      atMs = Math.floor(Number(lines[0]?.split(' ')[1]) - elapsedMs)
      return whyNotDone(lines)
    })
    await ask(`record-backup ${wordsOfResult({ ...result, atMs })}`)
  } catch (error) {
    if (!(error instanceof RefusedError)) throw error
  }
}
