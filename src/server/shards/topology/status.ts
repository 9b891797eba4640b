/** Builds the status of a sharded cluster from one server's knowledge. */
import { isSuccessor } from '../../../protocol/cluster/cluster-id.ts'
import {
  clusterOfGroup,
  groupsOf,
  rangesOf,
  shardOfGroup,
} from '../../../protocol/cluster/shard-map.ts'
import type { ClusterStatus, MemberStatus, ShardStatus } from '../../../protocol/cluster/status.ts'
import type { ShardMember, ShardView } from '../../peers/peer-messages.ts'
import { newestPlan } from '../migration/planner.ts'
import { migrationConditions, progressOf } from '../migration/reshard.ts'
import type { Gossip } from './gossip.ts'

/** @param own The status of the server's own shard. @param zone The server's own zone. */
export function statusOfAll(own: ClusterStatus, gossip: Gossip, zone?: string): ClusterStatus {
  const { views } = gossip
  const ownShard = shardOfGroup(own.cluster ?? '')
  const logged = loggedGroups(views[ownShard] ?? null)
  const shards = views.map((view, shard): ShardStatus => {
    const ranges = view?.state ? { ranges: rangesOf(view.state) } : {}
    const shared = { shard, group: view?.group ?? logged[shard] ?? null, ...ranges }
    const members = view?.members.map(({ id }) => id) ?? []
    if (shard === ownShard) {
      const { leader, whyNoLeader, membership } = own
      return { ...shared, leader, whyNoLeader, membership, members }
    }
    const leader = view?.leader ?? null
    const whyNoLeader = leader === null ? 'none is known here' : null
    const unreachableMs = gossip.unreachableMs(shard)
    return { ...shared, leader, whyNoLeader, membership: null, members, unreachableMs }
  })
  const [first] = shards
  const states = views.map((view) => view?.state ?? null)
  const plan = newestPlan(states)
  const { isDone, why: moving } = progressOf(plan, views)
  const others = views.flatMap((view, shard) => {
    if (!view || shard === ownShard) return []
    return view.members.map((member) => statusOf(member, view))
  })
  return {
    ...own,
    cluster: views[0]?.group ?? clusterOfGroup(own.cluster ?? ''),
    leader: first?.leader ?? null,
    whyNoLeader: shards.find(({ whyNoLeader }) => whyNoLeader !== null)?.whyNoLeader ?? null,
    membership: first?.membership ?? null,
    members: [...own.members.map((member) => withZone(member, zone)), ...others],
    shards,
    conditions: migrationConditions(plan, views),
    ...(isDone ? {} : { moving, stalledMs: gossip.stalledMs() }),
  }
}

/** Each shard's group according to the local log; a fallback for shards that have not reported. */
function loggedGroups(own: ShardView | null): readonly (string | null)[] {
  if (!own?.state) return []
  const recovered = own.state.moves?.heard?.groups ?? []
  return groupsOf(own.state, own.group).map((group) => {
    return group && (recovered.find((each) => isSuccessor(each, group)) ?? group)
  })
}

/** Only the server's own entry has a term. */
function withZone(member: MemberStatus, zone: string | undefined): MemberStatus {
  return zone === undefined || member.term === null ? member : { ...member, zone }
}

function statusOf(member: ShardMember, { group, leader }: ShardView): MemberStatus {
  return {
    ...member,
    cluster: group,
    role: member.id === leader ? 'leader' : null,
    term: null,
    lastTerm: null,
    lastIndex: null,
    commitIndex: null,
    appliedIndex: null,
    lastHeardMsAgo: null,
    alive: null,
    note: null,
  }
}
