/** Merges snapshots into a bounded history, so that a dead server's data stays visible. Pure. */
import type { ClusterEvent, PageSnapshot, Second, Shard } from './snapshot.ts'

const SECONDS_MAX = 15 * 60
const EVENTS_MAX = 1_000
/** The selectable time spans; a short history uses a shorter span. */
const SPANS_S = [30, 60, 120, 300, SECONDS_MAX]
/** With more clock skew than this, per-second counts cannot be merged. */
const SKEW_MS = 3_000

/** @param passedMs The time between the two snapshots, by the browser's clock. */
export function merged(
  before: PageSnapshot | null,
  next: PageSnapshot,
  passedMs: number,
): PageSnapshot {
  // A load balancer that has just started knows no cluster.
  const cluster = next.cluster ?? before?.cluster ?? null
  if (before?.cluster !== cluster) return next
  const isSameClock = Math.abs(next.atMs - before.atMs - passedMs) < SKEW_MS
  const seconds = new Map(isSameClock ? before.requests.map((second) => [second[0], second]) : [])
  for (const second of next.requests) {
    // The smaller sum is missing a server.
    const known = seconds.get(second[0])
    if (!known || sumOf(known) < sumOf(second)) seconds.set(second[0], second)
  }
  // The previous login may have seen more.
  const isLimited = next.access.right === 'read' || next.access.right === 'write'
  const earlier = before.events.filter(({ isAudit }) => !(isAudit && isLimited))
  const events = new Map([...next.events, ...earlier].map((event) => [eventId(event), event]))
  return {
    ...next,
    cluster,
    shards: next.shards.map((shard, at) =>
      isSameClock ? completed(shard, before.shards[at]) : shard,
    ),
    requests: [...seconds.values()].sort((a, b) => a[0] - b[0]).slice(-SECONDS_MAX),
    events: [...events.values()]
      .sort((a, b) => a.atMs - b.atMs || a.number - b.number)
      .slice(-EVENTS_MAX),
  }
}

/** Fills in what servers reported before they became unreachable. */
function completed(shard: Shard, before: Shard | undefined): Shard {
  const reigns = shard.reigns.map((period) => {
    const known = before?.reigns.find(
      ({ term, leader }) => term === period.term && leader === period.leader,
    )
    const isVague = period.gapMs === null || period.seenBy !== undefined
    return known && known.gapMs !== null && isVague ? { ...known, untilMs: period.untilMs } : period
  })
  const servers = shard.servers.map((server) => {
    const known = before?.servers.find(({ id }) => id === server.id)
    return known && server.isSilent
      ? { ...server, startedMs: known.startedMs, heardMs: known.heardMs ?? server.heardMs }
      : server
  })
  return { ...shard, reigns, servers }
}

function sumOf([, reads, writes, errors]: Second): number {
  return reads + writes + errors
}

export function eventId({ address, atMs, number }: ClusterEvent): string {
  return `${address} ${atMs} ${number}`
}

/** Whether a server has started reporting statistics, so that its history must be fetched. */
export function hasNewcomer(before: PageSnapshot, next: PageSnapshot): boolean {
  const reporting = ({ shards }: PageSnapshot) =>
    shards.flatMap(({ servers }) => servers.flatMap(({ id, memory }) => (memory ? [id] : [])))
  const known = reporting(before)
  return reporting(next).some((id) => !known.includes(id))
}

/** The time span shown by the lanes and the chart. */
export interface Period {
  readonly nowMs: number
  readonly spanMs: number
  /** Maps a time to a position, from 0 (start) to 1 (now). */
  readonly fractionOf: (atMs: number) => number
}

export function periodOf({ atMs: nowMs, requests }: PageSnapshot): Period {
  const knownS = nowMs / 1_000 - (requests[0]?.[0] ?? 0)
  const spanMs = 1_000 * (SPANS_S.find((spanS) => spanS >= knownS) ?? SECONDS_MAX)
  return {
    nowMs,
    spanMs,
    fractionOf: (atMs) => Math.min(1, Math.max(0, 1 - (nowMs - atMs) / spanMs)),
  }
}
