/**
 * Knows the members of the group, and changes them while this server leads.
 *
 * In: what the load balancer knows of servers, and requests to remove one. Out: changes of the
 * configuration, which a leader proposes one at a time, and notes about each member, for people.
 * `membership.ts` decides what should change.
 */

import type { Address, Clock } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { Registration, Report } from '../../protocol/cluster/balancer.ts'
import { type Noted, noted } from '../../protocol/cluster/conditions.ts'
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import { diskFaults } from '../limits/capacity-rules.ts'
import type { LogEntry } from '../log/record.ts'
import { memberOf } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import { DEFAULT_RETURNING } from './catching-up.ts'
import type { DiskConditions } from './disk-conditions.ts'
import {
  type Decision,
  type Health,
  type MembershipRules,
  nextConfig,
  SILENT_MS,
} from './membership.ts'

/** A learner has caught up if it lacks no more than this. Once it votes, writes may have to wait for it. */
const CAUGHT_UP = { entries: 1_000, bytes: DEFAULT_RETURNING.nearBytes } as const
/** A request to remove a server is forgotten unless it is made again. */
const LEAVING_MS = 2_500
/** A member counts as stopping for this long after it last said so. */
const STOPPING_MS = 1_000

export interface MembersOptions {
  readonly raft: Raft<LogEntry>
  readonly clock: Clock
  readonly logger: Logger
  readonly rules: MembershipRules
  readonly electionTimeoutMs: number
  /** The version of the peers' protocol that a server speaks; null if it has not told. */
  readonly protocolOf: (id: ServerId) => number | null
  /** The version that this server speaks. */
  readonly protocol: number
  readonly conditions: DiskConditions
  /** About how many bytes of the log come after an entry. */
  readonly bytesBehind: (index: number) => number
}

export class Members {
  readonly #options: MembersOptions
  readonly #raft: Raft<LogEntry>
  #registered: readonly Registration[] = []
  #registeredMs = 0
  /** Servers that somebody wants removed, and until when that counts. */
  readonly #leaving = new Map<ServerId, number>()
  /** Those of them that may leave fewer voters than the floor. */
  readonly #insisted = new Set<ServerId>()
  /** Members that are stopping gracefully, and until when that counts. */
  readonly #stopping = new Map<ServerId, number>()
  #decision: Decision | null = null
  #toldWhy = ''

  constructor(options: MembersOptions) {
    this.#options = options
    this.#raft = options.raft
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }

  /** The servers that the load balancer knows: where they are, and who wants to join. */
  setRegistered(servers: readonly Registration[]): void {
    this.#registered = servers
    this.#registeredMs = this.#nowMs
  }

  /** Where to reach all other servers: as the load balancer says, or else the log. */
  addresses(): Map<ServerId, Address> {
    const addresses = new Map<ServerId, Address>()
    const fresh = this.#registeredNow().filter(({ silentMs }) => silentMs < SILENT_MS)
    for (const { id, sip, sport } of [...this.#raft.config.members, ...fresh]) {
      if (id !== this.#raft.id) addresses.set(id, { host: sip, port: sport })
    }
    return addresses
  }

  /** Why the members are as they are; null if this server has not decided it. */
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
   * Removes a server from the cluster, now or as soon as possible. The leader remembers the request
   * for a while.
   * @param isInsisted Whether two voters may be left, though there were more once.
   * @returns why the server is still a member; null if it is not.
   */
  remove(id: ServerId, isInsisted = false): string | null {
    const { log, config } = this.#raft
    const isMember = memberOf(config, id) !== undefined
    if (isMember || this.#leaving.has(id)) this.#leaving.set(id, this.#nowMs + LEAVING_MS)
    if (isInsisted) this.#insisted.add(id)
    else this.#insisted.delete(id)
    if (!isMember) {
      const isCommitted = (log.config?.index ?? 0) <= log.commitIndex
      return isCommitted ? null : 'the change is not committed yet'
    }
    this.change()
    return this.#decision?.notes.get(id)?.text ?? this.#decision?.why ?? ''
  }

  markStopping(id: ServerId): void {
    this.#expireStopping()
    if (memberOf(this.#raft.config, id)) this.#stopping.set(id, this.#nowMs + STOPPING_MS)
  }

  get stoppingIds(): ServerId[] {
    return [...this.#stopping.keys()]
  }

  #expireStopping(): void {
    for (const [id, untilMs] of this.#stopping) if (this.#nowMs > untilMs) this.#stopping.delete(id)
  }

  /**
   * As the leader: takes the next step in passing the votes of stopping members to standbys.
   * @returns true if no step is left, so that they may stop.
   */
  transferVotes(): boolean {
    this.change()
    const { log, config, isHandingOver } = this.#raft
    if (this.#decision?.change || isHandingOver) return false
    if ((log.config?.index ?? 0) > log.commitIndex) return false
    if (!config.members.some(({ id, voter }) => voter && this.#stopping.has(id))) return true
    // A step may become possible: a standby is catching up, or a new leader still waits for answers.
    return config.members.every(({ id, voter }) => {
      const { isLive, isCaughtUp, silentMs } = this.#healthOf(id)
      const isDown = !isLive && silentMs > this.#options.electionTimeoutMs / 2
      return this.#stopping.has(id) || isDown || (isLive && (voter || isCaughtUp))
    })
  }

  get liveCount(): number {
    return this.#raft.config.members.filter(({ id }) => this.#healthOf(id).isLive).length
  }

  /** Those that are down may come back with any version. */
  olderThan(version: number): ServerId[] {
    const members = this.#raft.config.members.filter(({ id }) => {
      const { isLive, protocol } = this.#healthOf(id)
      return !isLive || (protocol ?? 0) < version
    })
    return members.map(({ id }) => id)
  }

  /**
   * A member that the others could do best without: of the zone that has most of them, and there one that stands
   * by, or else another voter.
   */
  get spare(): ServerId | null {
    const live = this.#raft.config.members.filter(({ id }) => this.#healthOf(id).isLive)
    const zoneOf = ({ id, sip }: ServerAddress) => {
      return this.#registered.find((server) => server.id === id)?.zone ?? sip
    }
    const crowdOf = (member: ServerAddress) => {
      return live.filter((other) => zoneOf(other) === zoneOf(member)).length
    }
    const others = live.filter(({ id }) => id !== this.#raft.id)
    const most = Math.max(...others.map(crowdOf))
    const crowded = others.filter((member) => crowdOf(member) === most)
    return (crowded.findLast(({ voter }) => !voter) ?? crowded.at(-1))?.id ?? null
  }

  /** As the leader: proposes the next change, if one is due. */
  change(): void {
    const raft = this.#raft
    const nowMs = this.#nowMs
    for (const [id, untilMs] of this.#leaving) if (nowMs > untilMs) this.#leaving.delete(id)
    for (const id of this.#insisted) if (!this.#leaving.has(id)) this.#insisted.delete(id)
    this.#expireStopping()
    const decision = nextConfig({
      config: raft.config,
      self: raft.id,
      registered: this.#registeredNow(),
      health: (id) => this.#healthOf(id),
      leaving: new Set(this.#leaving.keys()),
      insisted: this.#insisted,
      stopping: new Set(this.#stopping.keys()),
      rules: this.#options.rules,
    })
    this.#decision = decision
    if (decision.handOver) this.#options.conditions.handOverToBest()
    const isProposed = decision.change && !('refused' in raft.proposeConfig(decision.change))
    if (isProposed && decision.why !== this.#toldWhy) {
      this.#options.logger.info({ term: raft.term }, `membership: ${decision.why}`)
    }
    this.#toldWhy = decision.why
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
    const isNear = lag <= CAUGHT_UP.entries && bytesBehind(progress.matchIndex) <= CAUGHT_UP.bytes
    return {
      silentMs: this.#nowMs - progress.contactMs,
      isLive: progress.isLive(this.#nowMs, electionTimeoutMs),
      lag,
      isCaughtUp: progress.state === 'replicate' && isNear,
      protocol: protocolOf(id),
    }
  }
}
