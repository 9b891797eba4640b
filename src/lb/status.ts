/** What a load balancer reports about one shard: its members, and why it has no leader. Pure. */

import type { Report } from '../protocol/cluster/balancer.ts'
import { isSuccessor } from '../protocol/cluster/cluster-id.ts'
import { NOT_MEMBER, noted } from '../protocol/cluster/conditions.ts'
import type { ShardPosition } from '../protocol/cluster/shard-state.ts'
import { FORMING, lackOfVoters, type MemberStatus } from '../protocol/cluster/status.ts'
import { compareText } from '../protocol/words.ts'
import {
  adviceOnData,
  adviceOnLeader,
  adviceOnShard,
  describeForeignServers,
  locationOf,
} from './advice.ts'
import type { Bootstrap } from './bootstrap.ts'
import type { Incarnation } from './duplicate-servers.ts'
import type { FailureDetector } from './failure-detector.ts'
import type { RegisteredServer, Registry } from './registry.ts'

export interface TrackedShard {
  readonly registry: Registry
  readonly bootstrap: Bootstrap
  readonly detector: FailureDetector
}

export interface StatusOptions {
  /** The load balancer's data directory, for messages. */
  readonly directory: string
  readonly shard?: () => ShardPosition | undefined
  /** Whether this shard has been bootstrapped, and servers of other shards have their data. */
  readonly isPartOfLiveCluster?: (nowMs: number) => boolean
}

/** After this time without a leader, the reason includes advice. */
const ADVISE_AFTER_MS = 10_000

const UNKNOWN_POSITION = {
  term: null,
  lastTerm: null,
  lastIndex: null,
  commitIndex: null,
  appliedIndex: null,
}

/** A member that has not registered, because it is dead or this balancer is new. */
const UNREGISTERED = { role: null, ...UNKNOWN_POSITION, lastHeardMsAgo: null, alive: false }

export function memberStatuses(
  { registry, bootstrap }: TrackedShard,
  nowMs: number,
): MemberStatus[] {
  // The notes of a former leader may be out of date.
  const members =
    registry.leader(nowMs)?.members ??
    bootstrap.members?.map((each) => ({ ...each, note: null, conditions: undefined }))
  const known = registry.all.map((server) => ({
    ...statusOf(server.report, members, server.lives.copy(nowMs)),
    lastHeardMsAgo: Math.round(nowMs - server.lastHeardMs),
    alive: registry.isLive(nowMs, server),
    ...unjoinedOf(server, members),
  }))
  const others = (members ?? [])
    .filter(({ id }) => !registry.get(id))
    .map((member) => ({ ...UNREGISTERED, ...member, cluster: bootstrap.record?.cluster ?? null }))
  return [...known, ...others].sort((a, b) => compareText(a.cip, b.cip) || a.cport - b.cport)
}

/** Counts only until the last report, so that a removed server that has exited is not waiting. */
function unjoinedOf(
  { report, unjoinedSinceMs, lastHeardMs }: RegisteredServer,
  members: Report['members'],
): Pick<MemberStatus, 'unjoinedMs'> {
  if (unjoinedSinceMs === undefined || members?.some(({ id }) => id === report.id)) return {}
  return { unjoinedMs: Math.round(lastHeardMs - unjoinedSinceMs) }
}

/** @param members The leader's list, which decides who is a member and has the notes. */
function statusOf(
  report: Report,
  members: Report['members'],
  copy: Incarnation | null,
): Omit<MemberStatus, 'lastHeardMsAgo' | 'alive'> {
  const { id, cip, cport, sip, sport, cluster, role, voter, waits } = report
  const { term, lastTerm, lastIndex, commitIndex, appliedIndex } = report
  const { hport, access, ranges, division, protocol } = report
  const own = {
    id,
    cip,
    cport,
    sip,
    sport,
    cluster,
    role,
    voter,
    term,
    lastTerm,
    lastIndex,
    commitIndex,
    appliedIndex,
    hport,
    access,
    ranges,
    division,
    protocol,
  }
  if (copy) {
    const text = `runs twice: also at ${locationOf(copy)}, on a copy of its data`
    return { ...own, ...noted([{ code: 'duplicateServer', text }]) }
  }
  const member = members?.find((each) => each.id === id)
  const starting = noted(waits ? [{ code: 'serverStarting', text: waits }] : [])
  if (report.isLoading)
    return { ...own, ...UNKNOWN_POSITION, voter: member?.voter ?? false, ...starting }
  if (waits && cluster !== null) return { ...own, ...starting }
  if (!members) return { ...own, note: null }
  if (!member) return { ...own, voter: false, ...noted([NOT_MEMBER]) }
  return { ...own, voter: member.voter, note: member.note, conditions: member.conditions }
}

export function whyNoLeader(state: TrackedShard, options: StatusOptions, nowMs: number): string {
  const { registry, bootstrap, detector } = state
  const { record, claimedCluster } = bootstrap
  const shard = options.shard?.()
  const reports = registry.liveReports(nowMs)
  const ownOrRecovered = reports.filter(({ cluster }) => {
    if (cluster === null) return false
    return !record || cluster === record.cluster || isSuccessor(cluster, record.cluster)
  })
  const loading = ownOrRecovered.find(({ isLoading }) => isLoading)
  if (loading) return `server ${loading.id} ${loading.waits}`
  const lack = lackOfVoters(bootstrap.members ? memberStatuses(state, nowMs) : [])
  if (reports.length === 0 && lack !== null) return lack
  const hasData = ownOrRecovered.some(({ lastIndex }) => lastIndex > 0)
  if (!hasData && shard && options.isPartOfLiveCluster?.(nowMs)) return adviceOnShard(shard.index)
  if (reports.length === 0) return 'no server has registered'
  if (!record) return whyNoCluster(state, nowMs)
  const facts = { ...record, directory: options.directory, reports }
  const members = reports.filter(({ cluster }) => cluster === record.cluster)
  if (members.every(({ lastIndex }) => lastIndex === 0)) {
    if (claimedCluster && hasData) return `switching to the recovered cluster ${claimedCluster}`
    return adviceOnData(facts, shard !== undefined)
  }
  const unconfirmed = members.find(({ waits }) => waits !== undefined)
  if (unconfirmed) return `server ${unconfirmed.id} ${unconfirmed.waits}`
  const voters = members.filter(({ voter }) => voter)
  const goneMs = Math.round(nowMs - detector.leaderlessSinceMs)
  if (lack !== null) return `none for ${goneMs} ms, ${lack}${describeForeignServers(facts)}`
  const search = detector.candidate
    ? `server ${detector.candidate} was asked to campaign`
    : 'polling the servers for their log positions'
  const advice = goneMs < ADVISE_AFTER_MS ? '' : adviceOnLeader(facts)
  return `none for ${goneMs} ms, ${voters.length} voters answer, ${search}${advice}`
}

function whyNoCluster({ registry, bootstrap }: TrackedShard, nowMs: number): string {
  const live = registry.live(nowMs)
  const waits = live.find(({ report }) => report.waits !== undefined)?.report.waits
  if (waits) return waits
  const member = registry.reports.find(({ cluster }) => cluster !== null)
  if (member) return `waiting for server ${member.id}, which belongs to cluster ${member.cluster}`
  if (live.length < bootstrap.serversNeeded) {
    return 'one server has registered, a new cluster needs two'
  }
  if (live.some(({ mayForm }) => mayForm)) return FORMING
  return 'waiting for the first load balancer of their list to form a cluster'
}
