/** Records the history for `stats recent`, so that a page opened after an incident shows it. */

import { READS, WRITES } from '../../admin/member-stats.ts'
import type { Durations } from '../../io/durations.ts'
import { addressText, type Io } from '../../io/io.ts'
import {
  type CacheCounts,
  EVENTS_MAX,
  type LoggedEvent,
  type Recent,
  SECONDS_MAX,
} from '../../protocol/cluster/recent.ts'
import type { Server } from '../../server/server.ts'
import { newestPlan } from '../../server/shards/migration/planner.ts'
import type { EventKind, EventLog } from '../events.ts'
import { CacheWindow } from './cache.ts'
import { type Counters, Seconds } from './seconds.ts'

/** How far back an incremental reply goes. */
const INCREMENT_S = 10

/** Runs until the server stops. @param onSecond Called once per second. */
export function keepRecord(
  server: Server,
  { clock, timers }: Io,
  events: EventLog,
  onSecond: () => void,
): void {
  const seconds = new Seconds(clock.monotonicMs())
  const cache = new CacheWindow()
  const count = () => {
    if (server.isStopped) return
    seconds.count(clock.monotonicMs(), countersOf(server))
    cache.count(clock.monotonicMs(), cacheTotalsOf(server))
    onSecond()
    // Align to whole seconds, so that the counts of all servers can be summed.
    timers.after(1_000 - (clock.wallMs() % 1_000), count)
  }
  count()
  server.reports.recent = (isAll, withAudit) => {
    const nowMs = clock.monotonicMs()
    const silent = server.balancers.filter(({ isSilent }) => isSilent)
    return {
      ...seconds.last(isAll ? SECONDS_MAX : INCREMENT_S, nowMs),
      refusals: server.gateway.metrics.recentRefusals(nowMs),
      reigns: server.replica?.info.leaderHistory.asOf(nowMs) ?? [],
      events: recentEvents(events, isAll, clock.wallMs()),
      ...(withAudit && { audit: recentEvents(events, isAll, clock.wallMs(), 'audit') }),
      cache: cache.counts,
      silentBalancers: silent.map(({ address }) => addressText(address)),
      plan: recentPlanOf(server),
    }
  }
}

export function recentEvents(
  events: EventLog,
  isAll: boolean,
  wallMs: number,
  kind: EventKind = 'log',
): LoggedEvent[] {
  return events
    .after(0, EVENTS_MAX, [kind])
    .filter(({ atMs }) => isAll || wallMs - atMs < 1_000 * INCREMENT_S)
}

export function recentPlanOf({ shards }: Server): Recent['plan'] {
  const plan = newestPlan(shards?.states ?? [])
  return plan && { number: plan.number, firsts: plan.firsts, base: plan.base, isHeld: plan.isHeld }
}

function countOf(times: Durations | undefined): number {
  return [...(times?.upTo() ?? [])].at(-1)?.count ?? 0
}

function cacheTotalsOf({ gateway, replica }: Server): Omit<CacheCounts, 'spanMs'> {
  const { get_hits: hits, get_misses: misses } = gateway.stats.counts
  const { readTimes, writeTimes } = gateway.metrics
  return {
    hits,
    misses,
    evictions: replica?.machine.items.removals.evicted ?? 0,
    reads: countOf(readTimes),
    readUs: 1e6 * readTimes.sumS,
    writes: countOf(writeTimes),
    writeUs: 1e6 * writeTimes.sumS,
  }
}

function countersOf({ gateway, replica }: Server): Counters {
  const counts: Readonly<Record<string, number>> = gateway.stats.counts
  const sum = (names: readonly string[]) =>
    names.reduce((all, name) => all + (counts[name] ?? 0), 0)
  return {
    reads: sum(READS),
    writes: sum(WRITES),
    refused: { ...gateway.metrics.refused },
    syncs: countOf(replica?.info.logSyncTimes),
    syncS: replica?.info.logSyncTimes.sumS ?? 0,
  }
}
