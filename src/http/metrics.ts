/** `GET /metrics`: this process's Prometheus metrics. */

import { isUnjoined } from '../admin/missing-servers.ts'
import { PROBLEMS, type Problem } from '../admin/problems.ts'
import type { PeerTransport } from '../auth/peer-transport.ts'
import {
  type ClusterStatus,
  DROP_REASONS,
  type DropReason,
  type ShardStatus,
} from '../protocol/cluster/status.ts'
import { totalOf } from '../server/keystore/merged-items.ts'
import type { MemoryUse } from '../server/replica/info.ts'
import type { Replica } from '../server/replica/replica.ts'
import type { RefusalReason } from '../server/requests/metrics.ts'
import type { Headers } from './call.ts'
import { Exposition, type MetricSample } from './exposition.ts'
import { type StatsReply, writeMemcached } from './memcached-metrics.ts'
import type { HttpRoute } from './routes.ts'

const FORMAT: Headers = ['Content-Type', 'text/plain; version=0.0.4; charset=utf-8']

export interface MetricsSource {
  readonly transport: PeerTransport
  readonly statsReply: StatsReply
  /** This program's version; null if it is not known. */
  readonly version: string | null
  /** null until this server belongs to a cluster. */
  readonly replica: Replica | null
  readonly memoryUse?: MemoryUse | undefined
}

export function metricsRoute(text: () => string): HttpRoute {
  return { method: 'GET', path: '/metrics', handle: (call) => call.reply(200, FORMAT, text()) }
}

export interface BalancerFacts {
  readonly transport: PeerTransport
  /** The servers that report to this load balancer. */
  readonly servers: readonly unknown[]
  /** null if each shard has a leader. */
  readonly whyNoLeader: string | null
  /** undefined in an unsharded cluster. */
  readonly shards: readonly Pick<ShardStatus, 'shard' | 'leader'>[] | undefined
  readonly status: Pick<ClusterStatus, 'members' | 'conditions'>
}

export function balancerMetricsText({
  servers,
  whyNoLeader,
  shards,
  status,
  transport,
}: BalancerFacts): string {
  const out = new Exposition()
  out.gauge(
    'raftcached_balancer_servers',
    'Servers that report to this load balancer.',
    servers.length,
  )
  const rejected = status.conditions?.filter(({ code }) => code === 'serverNotJoined') ?? []
  out.gauge(
    'raftcached_balancer_unjoined_servers',
    'Running servers that have been unable to join for 5 s.',
    status.members.filter(isUnjoined).length + rejected.length,
  )
  const help = 'Whether every shard has a known leader.'
  out.gauge('raftcached_balancer_has_leader', help, whyNoLeader === null)
  writeDropped(out, transport)
  if (shards) {
    const leaders = shards.map(({ shard, leader }): MetricSample => {
      return [{ shard: String(shard) }, Number(leader !== null)]
    })
    const help = 'Whether the shard has a known leader. Sharded clusters only.'
    out.add('gauge', 'raftcached_balancer_shard_has_leader', help, leaders)
  }
  return out.text
}

/** @param replies Reply counts of this HTTP port, by status. */
export function metricsText(source: MetricsSource, replies: ReadonlyMap<number, number>): string {
  const out = new Exposition()
  const { replica, version, memoryUse } = source
  writeMemcached(out, (words) => source.statsReply(words))
  if (version !== null) {
    const help = 'The raftcached version, as a label.'
    out.add('gauge', 'raftcached_build_info', help, [[{ version }, 1]])
  }
  out.gauge(
    'raftcached_leader',
    'Whether this server is the leader.',
    replica?.raft.role === 'leader',
  )
  out.gauge(
    'raftcached_has_leader',
    'Whether this server knows the leader.',
    (replica?.raft.leaderId ?? null) !== null,
  )
  if (replica) {
    writeCluster(out, replica)
    writeRequests(out, replica)
    writeSpace(out, replica)
  }
  if (memoryUse) writeMemory(out, memoryUse)
  writeDropped(out, source.transport)
  const codes = [...replies].map(([code, count]): MetricSample => [{ code: String(code) }, count])
  out.add('counter', 'raftcached_http_requests_total', 'HTTP requests by status code.', codes)
  return out.text
}

/** Every code has a series, so that an alert sees a problem clear. */
export function problemMetricsText(problems: readonly Problem[]): string {
  const samples = Object.entries(PROBLEMS).map(([code, { severity }]): MetricSample => {
    return [{ code, severity }, problems.filter((each) => each.code === code).length]
  })
  const out = new Exposition()
  out.add('gauge', 'raftcached_problems', 'Problems diagnosed by this server.', samples)
  return out.text
}

function writeDropped(out: Exposition, { dropped: { counts } }: PeerTransport): void {
  const reasons = Object.keys(DROP_REASONS) as DropReason[]
  const samples = reasons.map((reason): MetricSample => [{ reason }, counts[reason] ?? 0])
  const help = 'Datagrams and streams dropped on the peer port.'
  out.add('counter', 'raftcached_dropped_total', help, samples)
}

function writeCluster(out: Exposition, replica: Replica): void {
  const { raft } = replica
  const { leaderCount } = replica.info
  const { members } = replica.info.status()
  const { shard } = raft.config
  if (shard) {
    const help = 'The shard of this server, as a label. Sharded clusters only.'
    out.add('gauge', 'raftcached_shard_info', help, [[{ shard: String(shard.index) }, 1]])
  }
  out.gauge('raftcached_term', 'Current Raft term.', raft.term)
  out.counter('raftcached_leader_changes_total', 'Leaders seen since startup.', leaderCount)
  out.gauge(
    'raftcached_failover_backed_off',
    'Whether this server waits longer for a silent leader, because two servers have paused in the last minute.',
    raft.backOffMs > 0,
  )
  out.gauge('raftcached_members', 'Members of this shard.', members.length)
  const voters = members.filter(({ voter }) => voter)
  out.gauge('raftcached_voters', 'Voting members of this shard.', voters.length)
  const backupAgeMs = replica.info.backup?.ageMs
  out.gauge(
    'raftcached_backup_age_seconds',
    'Time since the last good backup began. Shard 0 only; absent before the first backup.',
    backupAgeMs === undefined ? undefined : backupAgeMs / 1_000,
  )
  if (raft.role !== 'leader') return
  const { lastIndex } = raft.log
  const behind = members.map(({ id: member, lastIndex: has }): MetricSample => {
    return [{ member }, lastIndex - (has ?? 0)]
  })
  const help = 'Log entries that the member has not acknowledged. Leader only.'
  out.add('gauge', 'raftcached_member_behind_entries', help, behind)
  const up = members.map(
    ({ id: member, alive }): MetricSample => [{ member }, Number(alive === true)],
  )
  out.add(
    'gauge',
    'raftcached_member_up',
    'Whether the member responded in the last 3 s. Leader only.',
    up,
  )
}

function writeRequests(out: Exposition, { metrics, info, raft }: Replica): void {
  out.histogram(
    'raftcached_write_seconds',
    "Latency of writes by this server's clients, from arrival to outcome.",
    metrics.writeTimes,
  )
  const confirmed = Object.entries(metrics.readsConfirmedBy).map(([who, count]): MetricSample => {
    return [{ confirmed_by: who }, count]
  })
  const reads =
    'Linearizable reads, by who confirmed the leader. Reads that arrive together count once.'
  out.add('counter', 'raftcached_reads_total', reads, confirmed)
  out.add(
    'counter',
    'raftcached_leased_reads_total',
    "Reads that a lease confirmed without a message, by this server's role.",
    Object.entries(metrics.leasedReads).map(([role, count]): MetricSample => [{ role }, count]),
  )
  out.counter(
    'raftcached_lease_delayed_commits_total',
    'Commits that waited for a follower with a lease, after a majority had stored them.',
    raft.delayedCommitCount,
  )
  const fills = 'Fills that were acknowledged before they were durable, in cache mode.'
  out.add('counter', 'raftcached_early_fills_total', fills, [[{}, metrics.earlyFillCount]])
  out.histogram('raftcached_log_sync_seconds', 'Latency of log syncs.', info.logSyncTimes)
  const reasons = Object.entries(metrics.refused) as [RefusalReason, number][]
  const refused = reasons.map(([reason, count]): MetricSample => [{ reason }, count])
  const help = 'Rejected requests, and writes with an unknown outcome.'
  out.add('counter', 'raftcached_refused_total', help, refused)
}

function writeMemory(out: Exposition, memoryUse: MemoryUse): void {
  const parts = Object.entries(memoryUse).map(([part, bytes]): MetricSample => [{ part }, bytes])
  out.add('gauge', 'raftcached_resident_memory_bytes', 'Resident memory, by use.', parts)
}

function writeSpace(out: Exposition, { machine, allItems, proposer, info }: Replica): void {
  const { freeBytes, keptBytes, warningBytes, logBytes, keystoreBytes } = info.diskFacts
  out.gauge('raftcached_memory_bytes', 'Memory used by items.', totalOf(allItems, 'bytes'))
  out.gauge(
    'raftcached_memory_unevictable_bytes',
    'Memory used by kept items and locks.',
    machine.items.keptBytes,
  )
  out.counter(
    'raftcached_kept_evictions_total',
    'Kept items evicted as a last resort.',
    machine.items.removals.evictedKept,
  )
  out.gauge('raftcached_memory_limit_bytes', 'Item memory limit.', proposer.memoryLimitBytes)
  out.gauge(
    'raftcached_disk_free_bytes',
    'Free disk space. Absent with --disk-reserve 0.',
    freeBytes ?? undefined,
  )
  out.gauge(
    'raftcached_disk_kept_bytes',
    'Writes are rejected below this much free space.',
    keptBytes,
  )
  out.gauge(
    'raftcached_disk_warning_bytes',
    'The status warns below this much free space, counting the log as free.',
    warningBytes,
  )
  out.gauge('raftcached_log_bytes', 'Size of the log since the last snapshot.', logBytes)
  out.gauge('raftcached_keystore_bytes', 'Size of the last snapshot.', keystoreBytes)
}
