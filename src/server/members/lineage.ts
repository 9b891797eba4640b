/**
 * The lineage of a token cluster: the log times of its latest membership changes, oldest first. Pure.
 *
 * A server that is restored from an image lacks the changes since the image was taken, and can make its
 * own only after the restore. So of two lineages, the original has the earliest change that the other lacks.
 */
import { SINCE } from '../../protocol/cluster/versions.ts'
import { configProtocol } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'

export const LINEAGE_MAX = 16

/** @param logTimeMs Not before the time of any entry in the log. */
export function withLineage(current: Config, next: Config, logTimeMs: number): Config {
  if (configProtocol(next) < SINCE.splitRules) return next
  const { lineage = [] } = current
  if (lineage.length > 0 && votesOf(current) === votesOf(next)) return next
  const timeMs = Math.max(Math.ceil(logTimeMs), (lineage.at(-1) ?? 0) + 1)
  return { ...next, lineage: [...lineage, timeMs].slice(-LINEAGE_MAX) }
}

/** @returns the time of the change at which the lineages part, if `other` has that change; otherwise null. */
export function missedChangeMs(own: readonly number[], other: readonly number[]): number | null {
  const knownFromMs = Math.max(completeFromMs(own), completeFromMs(other))
  const firstOnlyIn = (lineage: readonly number[], lacking: readonly number[]): number =>
    lineage.find((ms) => ms >= knownFromMs && !lacking.includes(ms)) ?? Number.POSITIVE_INFINITY
  const missedMs = firstOnlyIn(other, own)
  return missedMs < firstOnlyIn(own, other) ? missedMs : null
}

function completeFromMs(lineage: readonly number[]): number {
  return lineage.length < LINEAGE_MAX ? 0 : (lineage[0] ?? 0)
}

function votesOf({ members }: Config): string {
  return members.map(({ id, voter }) => `${id} ${voter}`).join()
}
