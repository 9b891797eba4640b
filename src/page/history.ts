/**
 * Adds each snapshot to those before it, within bounds. So what a server has told stays on the page
 * when that server dies. Pure.
 */
import type { ClusterEvent, Second, Shard, Snapshot } from './snapshot.ts'

const SECONDS_MAX = 15 * 60
const EVENTS_MAX = 1_000
/** The picture of a young cluster shows less time. */
const SPANS_S = [30, 60, 120, 300, SECONDS_MAX]
/** With more between two clocks, their seconds can't be laid over each other. */
const SKEW_MS = 3_000

/** @param passedMs Between the two, by the browser's clock. */
export function merged(before: Snapshot | null, next: Snapshot, passedMs: number): Snapshot {
  // A load balancer that has just started knows no cluster.
  const cluster = next.cluster ?? before?.cluster ?? null
  if (before?.cluster !== cluster) return next
  const isSameClock = Math.abs(next.atMs - before.atMs - passedMs) < SKEW_MS
  const seconds = new Map(isSameClock ? before.requests.map((second) => [second[0], second]) : [])
  for (const second of next.requests) {
    // The smaller sum lacks a server.
    const known = seconds.get(second[0])
    if (!known || sumOf(known) < sumOf(second)) seconds.set(second[0], second)
  }
  const events = new Map([...next.events, ...before.events].map((event) => [nameOf(event), event]))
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

/** With what servers have told that answer no more. */
function completed(shard: Shard, before: Shard | undefined): Shard {
  const reigns = shard.reigns.map((reign) => {
    const known = before?.reigns.find(
      ({ term, leader }) => term === reign.term && leader === reign.leader,
    )
    const isVague = reign.gapMs === null || reign.seenBy !== undefined
    return known && known.gapMs !== null && isVague ? { ...known, untilMs: reign.untilMs } : reign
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

export function nameOf({ address, atMs, number }: ClusterEvent): string {
  return `${address} ${atMs} ${number}`
}

/** Whether a server gives figures that did not before: its past has to be asked for. */
export function hasNewcomer(before: Snapshot, next: Snapshot): boolean {
  const telling = ({ shards }: Snapshot) =>
    shards.flatMap(({ servers }) => servers.flatMap(({ id, memory }) => (memory ? [id] : [])))
  const known = telling(before)
  return telling(next).some((id) => !known.includes(id))
}

/** The time that lanes and chart show. */
export interface Period {
  readonly nowMs: number
  readonly spanMs: number
  /** From 0 at its beginning to 1, now. */
  readonly placeOf: (atMs: number) => number
}

export function periodOf({ atMs: nowMs, requests }: Snapshot): Period {
  const knownS = nowMs / 1_000 - (requests[0]?.[0] ?? 0)
  const spanMs = 1_000 * (SPANS_S.find((spanS) => spanS >= knownS) ?? SECONDS_MAX)
  return { nowMs, spanMs, placeOf: (atMs) => Math.min(1, Math.max(0, 1 - (nowMs - atMs) / spanMs)) }
}
