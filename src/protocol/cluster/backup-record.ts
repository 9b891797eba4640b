/**
 * The results of the latest backups, which `raftcached backup` reports to the leader of shard 0.
 * Pure.
 *
 *     record-backup                                  ->  done <the cluster's time, Unix ms>
 *     record-backup <time> <interval> [<failure>]    ->  waiting ..., and finally done <time>
 *
 * The time is when the backup began, by the cluster's clock. It makes the request idempotent, and
 * orders the results of concurrent backups. The interval is 0 for a backup without a schedule.
 */
import { isCount, isText, optional, type Shaped } from './shape.ts'

const FAILURE_LENGTH_MAX = 300

export interface BackupResult {
  readonly atMs: number
  readonly everyMs: number
  /** Why the backup failed; empty if it succeeded. */
  readonly failure: string
}

/** Stored in the configuration of shard 0. */
export interface BackupRecord {
  /** The last good backup, and the interval of its schedule. */
  readonly good?: { readonly atMs: number; readonly everyMs: number }
  /** The last failure since then. */
  readonly failed?: { readonly atMs: number; readonly why: string }
}

export const BACKUP_STATUS = {
  /** Time since the last good backup began; absent if only failures were recorded. */
  ageMs: optional(isCount),
  /** The interval of its schedule; absent if it had none. */
  everyMs: optional(isCount),
  /** Why the latest backup failed; absent if it succeeded. */
  failure: optional(isText),
}
/** The record as `status` shows it. */
export type BackupStatus = Shaped<typeof BACKUP_STATUS>

export function wordsOfResult({ atMs, everyMs, failure }: BackupResult): string {
  return `${atMs} ${everyMs} ${printableFailure(failure)}`.trimEnd()
}

/** @returns null if the words are not a result. */
export function resultOfWords(words: readonly string[]): BackupResult | null {
  const [at = '', every = '', ...why] = words
  if (![at, every].every((word) => /^\d{1,15}$/.test(word))) return null
  return { atMs: Number(at), everyMs: Number(every), failure: printableFailure(why.join(' ')) }
}

function printableFailure(text: string): string {
  return text.replace(/[^ -~]/g, '?').slice(0, FAILURE_LENGTH_MAX)
}

/**
 * @param latestMs A recorded time after this came from a wrong clock, and does not block results.
 * @returns null if the record already has this result, or a later one.
 */
export function withResult(
  { good, failed }: BackupRecord,
  { atMs, everyMs, failure }: BackupResult,
  latestMs: number,
): BackupRecord | null {
  const covers = (known?: { readonly atMs: number }): boolean =>
    known !== undefined && known.atMs >= atMs && known.atMs <= latestMs
  if (covers(good)) return null
  if (failure === '') return { good: { atMs, everyMs } }
  return covers(failed) ? null : { ...(good && { good }), failed: { atMs, why: failure } }
}

export function backupStatusOf({ good, failed }: BackupRecord, nowMs: number): BackupStatus {
  return {
    ...(good && { ageMs: Math.max(0, Math.floor(nowMs - good.atMs)) }),
    ...(good?.everyMs ? { everyMs: good.everyMs } : {}),
    ...(failed && { failure: failed.why }),
  }
}
