/** What a member says about itself to load balancers, to clients and to machines that join. */
import type { Report } from '../../protocol/cluster/balancer.ts'
import { LOADING_DATA } from '../../protocol/cluster/conditions.ts'
import type { MemberFacts, PeerState } from '../../protocol/cluster/tunnel.ts'
import { PROTOCOL } from '../../protocol/cluster/versions.ts'
import type { BalancerLink } from '../discovery/balancer-link.ts'
import type { Presence } from '../discovery/relocation/presence.ts'
import type { TokenLink } from '../discovery/token/token-link.ts'
import { configProtocol, EMPTY_CONFIG, voterIds } from '../raft/config.ts'
import type { MemberOptions } from './member-options.ts'
import type { MemberState } from './member-state.ts'
import type { Sharding } from './sharding.ts'

export interface SelfReportParts {
  readonly state: MemberState
  readonly life: string
  readonly link: BalancerLink
  readonly presence: Presence
  readonly sharding: Sharding
  readonly tokenLink: TokenLink | undefined
}

export class SelfReport {
  readonly #options: MemberOptions
  readonly #parts: SelfReportParts

  constructor(options: MemberOptions, parts: SelfReportParts) {
    this.#options = options
    this.#parts = parts
  }

  forBalancers(): Report {
    const { state, life, presence, sharding } = this.#parts
    const { requestCount } = this.#options.gateway.stats
    const { protocol = PROTOCOL, zone } = this.#options
    const hport = this.#options.httpPort() || undefined
    const shards = sharding.shardCount
    const { access } = this.#options.reports
    const was = this.#options.before?.id
    const shared = { life, requestCount, protocol, hport, zone, shards, was, access }
    if (state.replica) return { ...state.replica.info.report(), ...shared }
    return {
      ...shared,
      isLoading: state.isLoading || undefined,
      waits: state.isLoading ? LOADING_DATA.text : (presence.whyWaiting ?? undefined),
      ...state.self,
      cluster: state.identity.clusterId,
      role: 'follower',
      voter: false,
      term: presence.position?.term ?? 0,
      leader: null,
      lastTerm: presence.position?.last.term ?? 0,
      lastIndex: presence.position?.last.index ?? 0,
      commitIndex: 0,
      appliedIndex: 0,
    }
  }

  get whyNoReplica(): string {
    const { state, link, presence, tokenLink } = this.#parts
    if (state.identity.clusterId === null) {
      return (
        tokenLink?.whyWaiting ??
        link.waits ??
        'this server has not joined a cluster yet: a new cluster needs a load balancer and two servers'
      )
    }
    if (state.isLoading) return `this server ${LOADING_DATA.text}`
    return `this server ${presence.whyWaiting ?? 'is still joining its cluster'}`
  }

  forPeers(): PeerState {
    const { state, life } = this.#parts
    const { peerList, token } = this.#options
    const raft = state.replica?.raft
    const isUnwritten = raft
      ? !raft.log.needsRepair && (raft.config.isForming || raft.log.lastIndex === 0)
      : state.group === null
    return {
      ...(peerList?.ownState ?? { life, peers: null }),
      isEmpty: false,
      isCandidate: false,
      cluster: state.group ?? token?.cluster ?? null,
      server: state.id,
      hasLeader: Boolean(raft?.leaderId),
      formingVoters:
        isUnwritten && !state.hasFormerData ? voterIds(raft?.config ?? EMPTY_CONFIG) : null,
    }
  }

  forJoiners(): Omit<MemberFacts, 'hasConnected'> {
    const { state } = this.#parts
    const { admin, users } = this.#options
    const { config = EMPTY_CONFIG, leaderId = null } = state.replica?.raft ?? {}
    return {
      server: state.id,
      cluster: state.group,
      leader: leaderId,
      members: config.members,
      running: config.members.map(({ id }) => id).filter((id) => state.replica?.members.isLive(id)),
      protocol: configProtocol(config),
      memoryBytes: Number.isFinite(admin.memoryLimitBytes) ? admin.memoryLimitBytes : null,
      users: users?.permissions ?? null,
    }
  }
}
