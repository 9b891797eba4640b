/**
 * Puts together who led a shard when, from what each of its servers has seen. Pure.
 *
 * A gap lasts from the last word of one leader to the first of the next. Both ends are always read
 * from the clock of one server, so clocks that differ do not change it.
 */
import type { Reign } from '../../page/snapshot.ts'
import { REIGNS_MAX, type SeenReign } from '../../protocol/cluster/recent.ts'

export interface Witness {
  readonly id: string
  /** When it answered. */
  readonly atMs: number
  readonly reigns: readonly SeenReign[]
}

/** @param present Who leads now. */
export function reignsOf(witnesses: readonly Witness[], present: string | null): Reign[] {
  const sightings = witnesses.flatMap(({ id, atMs, reigns }) =>
    reigns.map((reign, at) => ({ ...reign, id, atMs, before: reigns[at - 1] })),
  )
  const terms = [...new Set(sightings.map(({ term }) => term))].sort((a, b) => a - b)
  const all = terms.map((term, at) => {
    const seen = sightings.filter((each) => each.term === term)
    const leader = seen[0]?.leader ?? ''
    const gaps = seen.flatMap(({ id, firstMsAgo, before }) => {
      if (!before || before.term !== terms[at - 1]) return []
      return [{ id, ms: Math.max(0, before.lastMsAgo - firstMsAgo), hasLed: id === before.leader }]
    })
    // Only the new leader was surely there. The old one has a later last word, if it handed over.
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
  const ended = all.map((reign, at): Reign => {
    const next = all[at + 1]
    if (!next) return reign.leader === present ? { ...reign, untilMs: null } : reign
    return { ...reign, untilMs: Math.min(reign.untilMs, next.fromMs - (next.gapMs ?? 0)) }
  })
  return ended.slice(-REIGNS_MAX)
}
