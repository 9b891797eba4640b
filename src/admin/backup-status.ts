/** What an observation says about a cluster's backups. Pure. */
import type { BackupStatus } from '../protocol/cluster/backup-record.ts'
import { describeAgo, describeSpan } from './format.ts'
import { type Observation, ownStatusOf } from './observation.ts'
import { isMember, type ObservedShard } from './observed-shard.ts'
import { type ProblemDraft, problem } from './problems.ts'

/** Added to two intervals, so that a failover does not make a frequent backup overdue. */
const GRACE_MS = 60_000

/** Asks the leader of shard 0, or else its other members. Undefined if nothing is recorded. */
export function backupOf(
  observation: Observation,
  [first]: readonly ObservedShard[],
): BackupStatus | undefined {
  const members = first?.members.filter(isMember).map(({ id }) => id) ?? []
  return [first?.status.leader ?? null, ...members]
    .map((id) => ownStatusOf(id, observation)?.backup)
    .find((backup) => backup !== undefined)
}

export function describeBackup({ ageMs }: BackupStatus): string {
  return `last good backup: ${describeAgo(ageMs ?? null)}`
}

export function backupProblems({ ageMs = 0, everyMs, failure }: BackupStatus = {}): ProblemDraft[] {
  if (failure !== undefined) return [problem('backupFailed', `the last backup failed: ${failure}`)]
  if (everyMs === undefined || ageMs <= 2 * everyMs + GRACE_MS) return []
  const text = `a backup is due every ${describeSpan(everyMs)}, but the last was ${describeAgo(ageMs)}`
  return [problem('backupOverdue', text)]
}
