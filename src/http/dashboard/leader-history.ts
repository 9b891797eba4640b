/**
 * Merges the leader histories of a shard's servers. Pure.
 *
 * A gap runs from the last message of one leader to the first message of the next. Both ends are
 * read from the same server's clock, so clock skew does not affect it.
 */
import type { LeadershipPeriod } from '../../page/snapshot.ts'
import { LEADER_PERIODS_MAX, type ReportedLeaderPeriod } from '../../protocol/cluster/recent.ts'

export interface Witness {
  readonly id: string
  /** When the server replied. */
  readonly atMs: number
  /** The server's leader history, under its serialized name. */
  readonly reigns: readonly ReportedLeaderPeriod[]
}

/** @param present The current leader. */
export function mergeLeaderHistories(
  witnesses: readonly Witness[],
  present: string | null,
): LeadershipPeriod[] {
  const sightings = witnesses.flatMap(({ id, atMs, reigns }) =>
    reigns.map((period, at) => ({ ...period, id, atMs, before: reigns[at - 1] })),
  )
  const terms = [...new Set(sightings.map(({ term }) => term))].sort((a, b) => a - b)
  const all = terms.map((term, at) => {
    const seen = sightings.filter((each) => each.term === term)
    const leader = seen[0]?.leader ?? ''
    const gaps = seen.flatMap(({ id, firstMsAgo, before }) => {
      if (!before || before.term !== terms[at - 1]) return []
      return [{ id, ms: Math.max(0, before.lastMsAgo - firstMsAgo), hasLed: id === before.leader }]
    })
    // Only the new leader was certainly connected. After a transfer, the old one saw a shorter gap.
    const isSure = gaps.some(({ id }) => id === leader)
    const [gap] = gaps
      .filter(({ id, hasLed }) => !isSure || id === leader || hasLed)
      .sort((a, b) => a.ms - b.ms)
    return {
      term,
      leader,
      fromMs: Math.min(...seen.map(({ atMs, firstMsAgo }) => atMs - firstMsAgo)),
      untilMs: Math.max(...seen.map(({ atMs, lastMsAgo }) => atMs - lastMsAgo)),
      gapMs: gap?.ms ?? null,
      ...(gap && !isSure ? { seenBy: gap.id } : {}),
    }
  })
  const ended = all.map((period, at): LeadershipPeriod => {
    const next = all[at + 1]
    if (!next) return period.leader === present ? { ...period, untilMs: null } : period
    return { ...period, untilMs: Math.min(period.untilMs, next.fromMs - (next.gapMs ?? 0)) }
  })
  return ended.slice(-LEADER_PERIODS_MAX)
}
