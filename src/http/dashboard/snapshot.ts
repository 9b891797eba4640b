/** Computes the page's data from an observation and the servers' recent history. Pure. */

import { connectionsOf, diskOf, memoryOf } from '../../admin/gauges.ts'
import type { Observation } from '../../admin/observation.ts'
import { isUnresponsive, migrationProgress } from '../../admin/observation.ts'
import {
  isFarBehind,
  isLagReliable,
  isMember,
  type MemberOverview,
} from '../../admin/observed-shard.ts'
import { overviewOf, type ShardOverview, shardsOf } from '../../admin/overview.ts'
import { describeVotes, roleOf } from '../../admin/roles.ts'
import { clusterGroups, singleServerView } from '../../admin/store-view.ts'
import { addressText } from '../../io/io.ts'
import type {
  ClusterEvent,
  Migration,
  PageSnapshot,
  Second,
  ServerRow,
  Shard,
} from '../../page/snapshot.ts'
import { movesOf } from '../../protocol/cluster/layout.ts'
import { type Recent, SECONDS_MAX } from '../../protocol/cluster/recent.ts'
import { compareNumbered } from '../../protocol/words.ts'
import { cacheFiguresOf } from './cache.ts'
import { mergeLeaderHistories } from './leader-history.ts'
import { serverFlagOf } from './server-flag.ts'
import { verdictOf } from './verdict.ts'

/** The page shows a backup as one event, its result. The log and `/v1/events` have these steps too. */
const BACKUP_STEP = /^audit: (anonymous|user \S+) at \S+ (backup: (started|sent )|record-backup )/

/** The limit for all servers combined. */
const EVENTS_MAX = 300
/** Every server has counted a second by this long after it ends. */
const COUNTED_MS = 500

/** A server's `stats recent` reply, and when it arrived. */
export interface ServerHistory extends Recent {
  readonly id: string
  readonly address: string
  readonly atMs: number
}

export interface SnapshotInput {
  readonly atMs: number
  readonly observation: Observation
  readonly records: readonly ServerHistory[]
  /** The load balancer's own events, if a load balancer builds the snapshot. */
  readonly ownEvents: readonly ClusterEvent[]
}

export function snapshotOf(
  heard: SnapshotInput,
): Omit<PageSnapshot, 'from' | 'access' | 'addresses'> {
  const { atMs, observation, records, ownEvents } = heard
  const overview = overviewOf(observation)
  const { cluster, members } = overview
  const singleServer = singleServerView(overview, serverFlagOf(overview))
  const items = clusterGroups(overview).find(({ title }) => title === 'Items')
  const shards = shardsOf(observation)
  const events = records.flatMap(({ id: server, address, events, audit = [] }) => {
    const notable = audit.filter(({ level, text }) => level !== 'info' || !BACKUP_STEP.test(text))
    const all = [...events, ...notable.map((event) => ({ ...event, isAudit: true }))]
    return all.map((event) => ({ ...event, server, address }))
  })
  return {
    atMs,
    cluster,
    verdict: verdictOf(observation),
    ...(singleServer && { singleServer }),
    ...(items && { items }),
    ...(overview.hasToken && { hasToken: true }),
    shards: shards.map((shard) => shardOf(shard, members, heard)),
    move: moveOf(shards, heard),
    requests: requestsOf(heard),
    cache: cacheFiguresOf(
      shards.map((shard) =>
        records.flatMap(({ id, cache }) => (shard.members.includes(id) ? [cache] : [])),
      ),
    ),
    events: [...events, ...ownEvents].sort((a, b) => a.atMs - b.atMs).slice(-EVENTS_MAX),
  }
}

function shardOf(
  known: ShardOverview,
  all: readonly MemberOverview[],
  heard: SnapshotInput,
): Shard {
  const { shard, leader, ranges, membership } = known
  const members = all.filter(({ id }) => known.members.includes(id))
  // A non-member may report the terms of another cluster.
  const witnesses = heard.records.filter(({ id }) =>
    members.some((one) => one.id === id && isMember(one)),
  )
  const sinceMs = heard.atMs - 1_000 * SECONDS_MAX
  const history = mergeLeaderHistories(witnesses, leader)
  return {
    shard,
    leader,
    ranges,
    membership: `${describeVotes(known)}${membership === null ? '' : `; ${membership}`}`,
    items: members.find(({ id }) => id === leader)?.items ?? null,
    reigns: history.filter((_, at) => (history[at + 1]?.fromMs ?? heard.atMs) > sinceMs),
    servers: members
      .map((member) => rowOf(member, heard))
      .sort((a, b) => compareNumbered(a.address, b.address)),
  }
}

function rowOf(member: MemberOverview, { atMs, observation, records }: SnapshotInput): ServerRow {
  const { id, cip, cport, uptimeS, lastHeardMsAgo, readsPerSecond, writesPerSecond } = member
  const syncUs = records.find((record) => record.id === id)?.syncUs ?? null
  const isSilent = isMember(member) && isUnresponsive(member, observation)
  const heardMsAgo = isSilent ? lastHeardMsAgo : 0
  const lag = isLagReliable(member, observation) ? member.lag : null
  return {
    id,
    lag,
    isSilent,
    address: addressText({ host: cip, port: cport }),
    role: isSilent && !isDeclaredDead(member.note) ? 'unresponsive' : roleOf(member),
    isMember: isMember(member),
    isVoter: isMember(member) && member.voter === true,
    startedMs: uptimeS === null ? null : atMs - 1_000 * uptimeS,
    heardMs: heardMsAgo === null ? null : atMs - heardMsAgo,
    isBehind: isFarBehind(member, observation),
    syncMs: syncUs === null ? null : syncUs / 1_000,
    memory: memoryOf(member),
    disk: diskOf(member),
    connections: connectionsOf(member, observation.samples.get(id)),
    requestsPerSecond:
      readsPerSecond === null ? null : Math.round(readsPerSecond + (writesPerSecond ?? 0)),
  }
}

function moveOf(
  shards: readonly ShardOverview[],
  { observation, records }: SnapshotInput,
): Migration | null {
  const [plan] = records.flatMap(({ plan }) => plan ?? []).sort((a, b) => b.number - a.number)
  const { firsts = [], isHeld = false } = plan ?? {}
  const parts = shards.flatMap(({ shard: from, ranges }) =>
    plan ? movesOf(plan, from, ranges).map((move) => ({ ...move, from })) : [],
  )
  const text = migrationProgress(observation)
  if (text !== null) return { text, isStopped: false, count: firsts.length, parts }
  return isHeld && parts.length > 0
    ? { text: 'reshard again to resume it', isStopped: true, count: firsts.length, parts }
    : null
}

function requestsOf({ atMs: nowMs, records }: SnapshotInput): Second[] {
  const seconds = new Map<number, Second>()
  for (const { atMs, countedMsAgo, requests } of records) {
    const lastS = Math.round((atMs - countedMsAgo) / 1_000)
    for (const [at, [reads, writes, errors]] of requests.entries()) {
      const atS = lastS - (requests.length - 1 - at)
      const sum = seconds.get(atS) ?? [atS, 0, 0, 0]
      seconds.set(atS, [atS, sum[1] + reads, sum[2] + writes, sum[3] + errors])
    }
  }
  const whole = [...seconds.values()].filter(([atS]) => 1_000 * atS <= nowMs - COUNTED_MS)
  return whole.sort((a, b) => a[0] - b[0])
}

/** Whether a member has been unresponsive for `--evict-after`. Only its leader's note says so. */
function isDeclaredDead(note: string | null): boolean {
  return /(^|; )dead /.test(note ?? '')
}
