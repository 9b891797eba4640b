/**
 * The lineage of a token cluster: the log times of its latest joins and changes of voters, oldest first. Pure.
 *
 * A server that is restored from an image lacks the changes since the image was taken, and can make its
 * own only after the restore. So of two lineages, the original has the earliest change that the other lacks.
 */
import { memberOf, voterIds } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'

export const LINEAGE_MAX = 16

/** @param logTimeMs Not before the time of any entry in the log. */
export function withLineage(current: Config, next: Config, logTimeMs: number): Config {
  const { lineage = [] } = current
  if (lineage.length > 0 && !isCounted(current, next)) return next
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

/** A restored sole voter evicts its learners by itself, perhaps by a clock that was restored too. */
function isCounted(current: Config, next: Config): boolean {
  const hasJoiner = next.members.some(({ id }) => !memberOf(current, id))
  return hasJoiner || voterIds(current).join() !== voterIds(next).join()
}
