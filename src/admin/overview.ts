/** Assembles `raftcached status --json` and `/v1/status`; see docs/reference/status.md. Pure. */
import type { HashRange } from '../protocol/cluster/hash-ranges.ts'
import { rangeOf, withoutShard } from '../protocol/cluster/shard-map.ts'
import type { ClusterStatus, ReadMode, ShardStatus } from '../protocol/cluster/status.ts'
import { backupOf } from './backup-status.ts'
import { diagnose } from './diagnosis.ts'
import { type Difference, differencesOf } from './differences.ts'
import { sum } from './member-stats.ts'
import type { BalancerAnswer, Observation } from './observation.ts'
import {
  type MemberOverview,
  type ObservedShard,
  observedShards,
  votesOf,
  whyLeaderless,
} from './observed-shard.ts'
import { type NamedPeerTransport, peerTransportsOf } from './peer-security.ts'
import type { Problem } from './problems.ts'
import { type SingleServer, singleServerOf } from './single-server.ts'
import { type StoreFacts, storeFactsOf } from './store-facts.ts'
import { mayFailInEach, toleranceOf } from './tolerance.ts'

export interface Overview
  extends Omit<
    ClusterStatus,
    'members' | 'shards' | 'gate' | 'access' | 'isStandalone' | 'whyNoAddress'
  > {
  /**
   * For each process, its `name` and its `gate`: the IDs of its cluster `keys`, `acceptsPlain`, and
   * the `dropped` messages by reason.
   */
  readonly gates: readonly NamedPeerTransport[]
  /** How many more voters can fail in every shard while writes continue. */
  readonly mayFail: number
  /** How many voters answer, in all shards together. */
  readonly votersAlive: number
  /** The problems, the most serious first. */
  readonly problems: readonly Problem[]
  /** Settings that may be intentional, each with `server`, `text` and perhaps `commands`. */
  readonly differences: readonly Difference[]
  /** The queried load balancers. */
  readonly balancers: readonly Omit<BalancerAnswer, 'status'>[]
  /** The sum over all servers that report it. */
  readonly readsPerSecond: number | null
  readonly writesPerSecond: number | null
  /** All known servers, including those that have not joined. */
  readonly members: readonly MemberOverview[]
  /** Absent in an unsharded cluster. When present, `leader` and `membership` describe shard 0. */
  readonly shards?: readonly ShardOverview[]
  /** Present for a `serve` that has no other member. */
  readonly singleServer?: SingleServer
  /** What a cluster keeps and caches; present unless `singleServer` is. */
  readonly store?: StoreFacts
  /** Present in a token cluster. Each member's `cip` and `cport` are then its peer address. */
  readonly hasToken?: boolean
}

export interface ShardOverview extends Omit<ShardStatus, 'group'> {
  /** The hashes that it owns, as inclusive `[first, last]` pairs. */
  readonly ranges: readonly HashRange[]
  /** As for a cluster. */
  readonly reads: ReadMode | null
  /** How many of its servers count toward the majority. */
  readonly voters: number
  /** How many of its voters answer. */
  readonly votersAlive: number
  /** How many more voters can fail before the shard becomes unavailable. */
  readonly mayFail: number
}

export function overviewOf(observation: Observation): Overview {
  const states = observedShards(observation)
  const { balancers, status } = observation
  const first = states[0]?.status ?? status
  const members = states.flatMap(shownMembers)
  const isSharded = states.some(({ shard }) => shard !== null)
  const backup = backupOf(observation, states)
  const store = storeFactsOf(observation, members)
  const singleServer = singleServerOf(observation, store)
  return {
    cluster: first.cluster ?? status.cluster,
    leader: first.leader,
    whyNoLeader: whyNotAllLead(states),
    membership: first.membership,
    reads: first.reads ?? status.reads ?? null,
    mayFail: mayFailInEach(states),
    votersAlive: sum(states.map((state) => toleranceOf(state).votersAlive)) ?? 0,
    problems: diagnose(observation),
    differences: differencesOf(observation, states),
    balancers: balancers.map(({ host, port, failure }) => ({ host, port, failure })),
    readsPerSecond: sum(members.map((member) => member.readsPerSecond)),
    writesPerSecond: sum(members.map((member) => member.writesPerSecond)),
    members,
    gates: peerTransportsOf(observation),
    ...(isSharded ? { shards: states.map(shardOverview) } : {}),
    ...(states.some(({ status }) => status.isSingle) ? { isSingle: true } : {}),
    ...(status.hasToken && { hasToken: true }),
    ...(backup && { backup }),
    ...(singleServer ? { singleServer } : { store }),
  }
}

export function hasStatistics({ members }: Overview): boolean {
  return members.some(({ items }) => items !== null)
}

/** Adds each member's shard, and replaces its internal group ID with the cluster ID. */
function shownMembers({ shard, members }: ObservedShard): readonly MemberOverview[] {
  if (shard === null) return members
  return members.map((member) => {
    const { cluster } = member
    return { ...member, cluster: cluster === null ? null : withoutShard(cluster), shard }
  })
}

/** An unsharded cluster counts as one shard. */
export function shardsOf(observation: Observation): ShardOverview[] {
  return observedShards(observation).map(shardOverview)
}

function shardOverview(
  state: ObservedShard,
  _: number,
  { length: count }: readonly ObservedShard[],
) {
  const { shard: index, status, members } = state
  const shard = index ?? 0
  const { ranges = [rangeOf({ index: shard, count })] } = state
  const { leader, membership, reads = null } = status
  const { voters } = votesOf(members)
  const { votersAlive, mayFail } = toleranceOf(state)
  return {
    shard,
    ranges,
    leader,
    whyNoLeader: whyLeaderless(state),
    membership,
    reads,
    voters,
    votersAlive,
    mayFail,
    members: members.map(({ id }) => id),
  } satisfies ShardOverview
}

/** Why not every shard has a leader. */
function whyNotAllLead(states: readonly ObservedShard[]): string | null {
  const [first] = states
  if (first && first.shard === null) return first.status.whyNoLeader
  const whys = states.flatMap((state) => {
    const why = whyLeaderless(state)
    return why === null ? [] : [`shard ${state.shard}: ${why}`]
  })
  return whys.length === 0 ? null : whys.join('; ')
}
