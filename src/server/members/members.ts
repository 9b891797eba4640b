/**
 * Tracks the members of the group. On the leader, it turns registrations and removal requests into
 * configuration changes, proposed one at a time, and status notes. `membership.ts` has the rules.
 */

import type { Address, Clock } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { Registration, Report } from '../../protocol/cluster/balancer.ts'
import { forDisplay, type Noted, noted } from '../../protocol/cluster/conditions.ts'
import { quorumSize } from '../../protocol/cluster/status.ts'
import { violated } from '../../protocol/invariant.ts'
import { diskFaults } from '../limits/capacity-rules.ts'
import type { LogEntry } from '../log/record.ts'
import { memberOf, voterCount } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { Config, ServerId } from '../raft/types.ts'
import { DEFAULT_CATCH_UP } from './catching-up.ts'
import type { DiskConditions } from './disk-conditions.ts'
import { withLineage } from './lineage.ts'
import type { LossTracker } from './loss-tracker.ts'
import { withoutLoss } from './losses.ts'
import { withMembersVersion } from './members-version.ts'
import {
  FLOOR_MAX,
  type Health,
  type MembershipDecision,
  type MembershipRules,
  nextConfig,
  SILENT_MS,
} from './membership.ts'
import type { StoppedMembers } from './stopped-members.ts'

/** Maximum lag for promoting a learner. Once it votes, writes may have to wait for it. */
const CAUGHT_UP = { entries: 1_000, bytes: DEFAULT_CATCH_UP.nearBytes } as const
/** A removal request expires after this time unless it is repeated. */
const LEAVING_MS = 2_500
/** With load balancers, a member counts as stopping for this long after its last `stopping` message. */
const STOPPING_MS = 1_000
const NOT_COMMITTED = 'the change is not committed yet'

export interface MembersOptions {
  readonly raft: Raft<LogEntry>
  readonly clock: Clock
  readonly logger: Logger
  readonly rules: MembershipRules
  readonly electionTimeoutMs: number
  /** A server's peer protocol version; null if it has not reported one. */
  readonly protocolOf: (id: ServerId) => number | null
  /** This server's peer protocol version. */
  readonly protocol: number
  readonly conditions: DiskConditions
  readonly losses: LossTracker
  readonly stopped: StoppedMembers
  /** The approximate number of log bytes after an entry. */
  readonly bytesBehind: (index: number) => number
}

export class Members {
  /** Set by the gossip between shards; see `Situation`. */
  usedShardsProtocol: number | undefined
  readonly #options: MembersOptions
  readonly #raft: Raft<LogEntry>
  #registered: readonly Registration[] = []
  #registeredMs = 0
  /** Servers whose removal was requested, and when each request expires. */
  readonly #leaving = new Map<ServerId, number>()
  /** Forced removals, which may leave fewer voters than the minimum voter count. */
  readonly #forced = new Set<ServerId>()
  /** Members that are stopping gracefully, and when that state expires. */
  readonly #stopping = new Map<ServerId, number>()
  /** The last term in which this server was the leader, and the time of its first decision in that term. */
  #leading = { term: -1, sinceMs: 0 }
  #decision: MembershipDecision | null = null
  #loggedWhy = ''

  constructor(options: MembersOptions) {
    this.#options = options
    this.#raft = options.raft
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }

  /** Sets the servers registered with the load balancer, including those waiting to join. */
  setRegistered(servers: readonly Registration[]): void {
    this.#registered = servers
    this.#registeredMs = this.#nowMs
  }

  /** Peer addresses, from the load balancer if recent, otherwise from the configuration. */
  addresses(): Map<ServerId, Address> {
    const addresses = new Map<ServerId, Address>()
    const fresh = this.#registeredNow().filter(({ silentMs }) => silentMs < SILENT_MS)
    for (const { id, sip, sport } of [...this.#raft.config.members, ...fresh]) {
      if (id !== this.#raft.id) addresses.set(id, { host: sip, port: sport })
    }
    return addresses
  }

  /** The reason for the last membership decision; null if this server has made none. */
  get why(): string | null {
    return this.#decision?.why ?? null
  }

  noteOf(id: ServerId): Noted {
    const [membership, disk] = [this.#decision?.notes.get(id), this.#options.conditions.of(id)]
    return noted([...(membership ? [membership] : []), ...(disk ? diskFaults(disk) : [])])
  }

  /** The approximate size of the entries that a member lacks; null if it is unknown. */
  lagBytesOf(id: ServerId): number | null {
    const index = this.#raft.progressOf(id)?.matchIndex
    // A new leader has not learned the position of every follower yet.
    if (!index) return null
    return index < this.#raft.log.lastIndex ? Math.round(this.#options.bytesBehind(index)) : 0
  }

  report(): Pick<Report, 'membership' | 'members'> {
    if (!this.#decision) return {}
    const members = this.#raft.config.members.map((member) => {
      return { ...member, ...this.noteOf(member.id) }
    })
    return { membership: this.#decision.why, members }
  }

  /**
   * Removes a server now or as soon as possible. The leader remembers the request for a while.
   * For a lost server, the request confirms the removal.
   * @param isForced Allows leaving two voters, even if the minimum voter count is higher.
   * @returns why the server is still a member; null if it is not.
   */
  remove(id: ServerId, isForced = false): string | null {
    const { config } = this.#raft
    const isMember = memberOf(config, id) !== undefined
    // Even if the previous leader has removed the server, a last registration may follow.
    this.#leaving.set(id, this.#nowMs + LEAVING_MS)
    if (isForced) this.#forced.add(id)
    else this.#forced.delete(id)
    if (!isMember) {
      const isLost = config.lost?.some((server) => server.id === id) === true
      if (isLost) this.#raft.proposeConfig(withoutLoss(config, id))
      return !isLost && this.isOut(id) ? null : NOT_COMMITTED
    }
    this.change()
    const note = this.#decision?.notes.get(id)
    // The other conditions describe the member, but do not delay its removal.
    if (note?.code === 'removalBlocked') return forDisplay(note).text
    return this.#decision?.transferLeadership ? this.#decision.why : NOT_COMMITTED
  }

  isLeaving(id: ServerId): boolean {
    return this.#leaving.has(id)
  }

  /** Whether the configuration lacks this server, and is committed. */
  isOut(id: ServerId): boolean {
    const { log, config } = this.#raft
    return !memberOf(config, id) && (log.config?.index ?? 0) <= log.commitIndex
  }

  markStopping(id: ServerId): void {
    this.#expireStopping()
    if (memberOf(this.#raft.config, id)) this.#stopping.set(id, this.#nowMs + STOPPING_MS)
  }

  /** In a token cluster, a member counts until its next start, or a slow stop would regain the vote. */
  get stoppingIds(): ServerId[] {
    const { rules, stopped } = this.#options
    if (!rules.hasToken) return [...this.#stopping.keys()]
    return this.#raft.config.members.map(({ id }) => id).filter((id) => stopped.has(id))
  }

  #expireStopping(): void {
    for (const [id, untilMs] of this.#stopping) if (this.#nowMs > untilMs) this.#stopping.delete(id)
  }

  /**
   * On the leader: takes the next step in relieving the stopping members of their votes.
   * @returns true if no step is left, so that they may stop.
   */
  transferVotes(): boolean {
    this.change()
    const { log, config, isTransferringLeadership } = this.#raft
    if (this.#decision?.change || isTransferringLeadership) return false
    if ((log.config?.index ?? 0) > log.commitIndex) return false
    const stopping = new Set(this.stoppingIds)
    if (!config.members.some(({ id, voter }) => voter && stopping.has(id))) return true
    // A member of a token cluster shares its machine with an application, and may answer late.
    const staying = config.members.filter(
      ({ id }) => !stopping.has(id) && this.#healthOf(id).silentMs < SILENT_MS,
    )
    const { hasToken, votersMax } = this.#options.rules
    const eligibleCount = hasToken ? Math.min(staying.length, votersMax) : 0
    if (eligibleCount >= FLOOR_MAX) return false
    // Two members can become a majority, but only once the stopping voters have answered this leader.
    const hasQuorum = staying.filter(({ voter }) => voter).length >= quorumSize(voterCount(config))
    if (eligibleCount >= quorumSize(FLOOR_MAX) && !hasQuorum) return false
    // A step may yet become possible: a standby is catching up, or a new leader awaits responses.
    return config.members.every(({ id, voter }) => {
      const { isLive, isCaughtUp, silentMs } = this.#healthOf(id)
      const isDown = !isLive && silentMs > this.#options.electionTimeoutMs / 2
      return stopping.has(id) || isDown || (isLive && (voter || isCaughtUp))
    })
  }

  isLive(id: ServerId): boolean {
    return this.#healthOf(id).isLive
  }

  /** Whether a member's process runs, although a slow disk may keep it from answering the leader. */
  isRunning(id: ServerId): boolean {
    const isRegistered = (server: Registration) => server.id === id && server.silentMs < SILENT_MS
    return this.isLive(id) || this.#registeredNow().some(isRegistered)
  }

  get runningCount(): number {
    return this.#raft.config.members.filter(({ id }) => this.isRunning(id)).length
  }

  /** Members below this version, including those that are down and may return with any version. */
  olderThan(version: number): ServerId[] {
    const members = this.#raft.config.members.filter(({ id }) => {
      const { isLive, protocol } = this.#healthOf(id)
      return !isLive || (protocol ?? 0) < version
    })
    return members.map(({ id }) => id)
  }

  /** On the leader: proposes the next change, if one is due. */
  change(): void {
    const raft = this.#raft
    const nowMs = this.#nowMs
    for (const [id, untilMs] of this.#leaving) if (nowMs > untilMs) this.#leaving.delete(id)
    for (const id of this.#forced) if (!this.#leaving.has(id)) this.#forced.delete(id)
    this.#expireStopping()
    if (this.#leading.term !== raft.term) this.#leading = { term: raft.term, sinceMs: nowMs }
    const { rules, losses, stopped } = this.#options
    const byRules = nextConfig({
      config: raft.config,
      self: raft.id,
      leadingMs: nowMs - this.#leading.sinceMs,
      registered: this.#registeredNow(),
      health: (id) => this.#healthOf(id),
      leaving: new Set(this.#leaving.keys()),
      forced: this.#forced,
      stopping: new Set(this.stoppingIds),
      usedShardsProtocol: this.usedShardsProtocol,
      rules,
    })
    const decision = losses.amend(rules.hasToken ? stopped.amend(byRules) : byRules)
    this.#decision = decision
    if (decision.transferLeadership) this.#options.conditions.transferLeadership()
    const next = decision.change && this.#stamped(decision.change)
    if (next && 'refused' in raft.proposeConfig(next)) return
    if (next && decision.why !== this.#loggedWhy) {
      this.#options.logger.info(
        { term: raft.term },
        `membership: ${decision.plainWhy ?? decision.why}`,
      )
    }
    this.#loggedWhy = decision.why
  }

  #stamped(change: Config): Config {
    const { config, logTimeMs } = this.#raft
    const { clock, rules } = this.#options
    const next = withMembersVersion(config, change, clock.wallMs())
    return rules.hasToken ? withLineage(config, next, logTimeMs) : next
  }

  #registeredNow(): Registration[] {
    const ageMs = this.#nowMs - this.#registeredMs
    return this.#registered.map((server) => ({ ...server, silentMs: server.silentMs + ageMs }))
  }

  #healthOf(id: ServerId): Health {
    const progress = this.#raft.progressOf(id)
    const { protocol, protocolOf, electionTimeoutMs, bytesBehind } = this.#options
    // This server itself.
    if (!progress) return { silentMs: 0, isLive: true, lag: 0, isCaughtUp: true, protocol }
    const lag = this.#raft.log.lastIndex - progress.matchIndex
    if (lag < 0) violated("a member is ahead of its leader's log", { id, lag })
    const isNear = lag <= CAUGHT_UP.entries && bytesBehind(progress.matchIndex) <= CAUGHT_UP.bytes
    return {
      silentMs: this.#nowMs - progress.contactMs,
      isLive: progress.isLive(this.#nowMs, electionTimeoutMs),
      lag,
      isCaughtUp: progress.state === 'replicate' && isNear,
      lacksDatagrams: this.#nowMs - progress.heartbeatAnsweredMs > electionTimeoutMs,
      protocol: protocolOf(id),
    }
  }
}
