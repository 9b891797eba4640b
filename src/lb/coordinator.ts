/**
 * Coordinates one shard for a load balancer: answers server registrations, and selects servers for
 * clients. Pure. In: time and datagrams. Out: datagrams to send and a record to save.
 */
import type { Address } from '../io/io.ts'
import type { DiscoverPolicy } from '../options/defaults.ts'
import type {
  Neighbour,
  Registration,
  Report,
  ToBalancer,
  ToServer,
} from '../protocol/cluster/balancer.ts'
import { isSuccessor } from '../protocol/cluster/cluster-id.ts'
import type { MemberStatus } from '../protocol/cluster/status.ts'
import { refusalOfDuplicate, refusalOfForeign } from './advice.ts'
import { Bootstrap, type BootstrapOptions, type ClusterRecord, type Save } from './bootstrap.ts'
import type { Incarnation } from './duplicate-servers.ts'
import { type DetectorTiming, FailureDetector } from './failure-detector.ts'
import { type RegisteredServer, Registry, type Send } from './registry.ts'
import { memberStatuses, type StatusOptions, whyNoLeader } from './status.ts'

export interface CoordinatorTiming extends DetectorTiming {
  /** How long servers of an existing cluster have to register before a new one is bootstrapped. */
  readonly formAfterMs: number
}

export const DEFAULT_COORDINATOR_TIMING: CoordinatorTiming = {
  heartbeatMs: 100,
  suspectMs: 400,
  askMs: 100,
  campaignMs: 600,
  formAfterMs: 1_200,
  offerMs: 1_000,
  deadMs: 3_000,
  forgetMs: 3_600_000,
}

export type Action = Send | Save

/** A follower that is more entries behind than this is not offered to clients. */
const OFFER_LAG_MAX = 1_000

interface CoordinatorOptions extends BootstrapOptions, StatusOptions {
  readonly random: () => number
  readonly timing?: CoordinatorTiming
  /**
   * Whether this shard is being added to an existing cluster. Its group has no keys until the plan
   * names it, so nothing is lost if two load balancers bootstrap one each.
   */
  readonly isLater?: () => boolean
  /** The servers of the other shards. */
  readonly neighbours?: (nowMs: number) => readonly Neighbour[]
}

export class Coordinator {
  readonly registry: Registry
  readonly bootstrap: Bootstrap
  readonly detector: FailureDetector
  readonly #options: CoordinatorOptions
  /** Counts replies to clients, to rotate the server that is listed first. */
  #turn = 0

  constructor(options: CoordinatorOptions) {
    const { nowMs, random, timing = DEFAULT_COORDINATOR_TIMING } = options
    this.#options = options
    this.registry = new Registry(timing, () => this.cluster)
    this.bootstrap = new Bootstrap(options, this.registry, timing)
    this.detector = new FailureDetector(nowMs, this.registry, timing, random)
  }

  get cluster(): string | null {
    return this.record?.cluster ?? null
  }

  get record(): ClusterRecord | null {
    return this.bootstrap.record
  }

  clusterSaved(record: ClusterRecord): void {
    this.bootstrap.saved(record)
  }

  leader(nowMs: number): Report | null {
    return this.registry.leader(nowMs)
  }

  status(nowMs: number): MemberStatus[] {
    return memberStatuses(this, nowMs)
  }

  whyNoLeader(nowMs: number): string {
    return whyNoLeader(this, this.#options, nowMs)
  }

  /** @param mayForm Whether the other shards are ready to be bootstrapped too. */
  tick(nowMs: number, mayForm = true): Action[] {
    this.registry.forgetExpired(nowMs)
    return this.bootstrap.tick(nowMs, mayForm) ?? this.detector.tick(nowMs)
  }

  receive(nowMs: number, message: ToBalancer, from: Address): Action[] {
    const { server: report } = message
    const wasLed = this.registry.isLed(nowMs)
    const sender = this.registry.record(nowMs, report, from)
    if (!sender) return []
    if ('copyOf' in sender) {
      return message.type === 'register' ? [this.#refuseDuplicate(sender, message.place)] : []
    }
    const actions: Action[] = this.bootstrap.receive(nowMs, report)
    if (message.type === 'register') {
      const { place: rank, isNext } = message
      this.#trackJoining(nowMs, sender)
      sender.rank = rank
      sender.mayForm = rank === 0 || (isNext === true && this.#options.isLater?.() === true)
      actions.push({ kind: 'send', to: from, message: this.#answer(nowMs, report, rank) })
    }
    if (!wasLed && this.registry.isLed(nowMs)) actions.push(...this.#inviteNew(nowMs, report.id))
    return actions
  }

  /** The servers to offer to clients, in the order in which to try them; none without a leader. */
  servers(nowMs: number, policy: DiscoverPolicy): Report[] {
    const leader = this.leader(nowMs)
    if (leader && policy === 'leader') return [leader]
    const able = this.registry.live(nowMs).filter(({ report }) => {
      if (report.cluster !== this.cluster) return false
      if (!leader) return this.detector.followsHidden(report)
      const lag = leader.commitIndex - report.appliedIndex
      return report.leader === leader.id && lag <= OFFER_LAG_MAX
    })
    if (policy === 'least-requests')
      able.sort((a, b) => a.requests.perSecond - b.requests.perSecond)
    else able.push(...able.splice(0, this.#turn++ % Math.max(1, able.length)))
    return able.map(({ report }) => report)
  }

  #trackJoining(nowMs: number, server: RegisteredServer): void {
    const members = this.leader(nowMs)?.members
    const isUnjoined = members?.every(({ id }) => id !== server.report.id) === true
    server.unjoinedSinceMs = isUnjoined ? (server.unjoinedSinceMs ?? nowMs) : undefined
  }

  #answer(nowMs: number, report: Report, rank: number): ToServer {
    const shard = this.#options.shard?.()
    const isForeign = this.#isForeign(report)
    const isClaim = isForeign && this.bootstrap.claimedCluster === report.cluster
    const record = isClaim ? null : this.bootstrap.savedRecord
    if (record?.formedBy === report.id && report.lastIndex === 0 && !isForeign) {
      const isSingle = this.#options.isSingle?.() || undefined
      return {
        type: 'form',
        founder: report.id,
        cluster: record.cluster,
        place: rank,
        shard,
        isSingle,
      }
    }
    // A new server joins only a cluster with a leader: one without may have lost its data.
    const isWaiting = record && report.cluster === null && !this.registry.isLed(nowMs)
    return {
      type: 'registered',
      id: report.id,
      cluster: record?.cluster ?? null,
      servers: this.#registrations(nowMs),
      place: rank,
      refused: record && isForeign ? refusalOfForeign(report, record.cluster) : undefined,
      others: this.registry.get(report.id)?.lives.othersOf(report.life),
      waits: isWaiting ? this.whyNoLeader(nowMs) : undefined,
      shard: this.record ? shard : undefined,
      neighbours: this.#options.neighbours?.(nowMs) ?? [],
    }
  }

  #refuseDuplicate(life: Incarnation, rank: number): Send {
    const { cluster } = this
    const refusal = { refused: refusalOfDuplicate(life), copy: life.name }
    const message = { type: 'registered', cluster, servers: [], place: rank, ...refusal } as const
    return { kind: 'send', to: life.from, message }
  }

  /** Notifies new servers that there is a leader, so that they join before they next register. */
  #inviteNew(nowMs: number, except: string): Send[] {
    return this.registry.live(nowMs).flatMap(({ report, rank, from }) => {
      if (report.cluster !== null || rank === null || report.id === except) return []
      return { kind: 'send', to: from, message: this.#answer(nowMs, report, rank) }
    })
  }

  /**
   * Whether the server belongs to another cluster. A server without data whose cluster was recovered
   * as this one does not: it may join.
   */
  #isForeign({ cluster, lastIndex }: Report): boolean {
    if (cluster === null || cluster === this.cluster) return false
    return lastIndex > 0 || !isSuccessor(this.cluster ?? '', cluster)
  }

  /** The servers of this cluster, and new servers unless another shard may get them. */
  #registrations(nowMs: number): Registration[] {
    const isSharded = this.#options.shard?.() !== undefined
    return this.registry.all
      .filter(
        ({ report: { cluster } }) => cluster === this.cluster || (cluster === null && !isSharded),
      )
      .map(({ report: { id, cip, cport, sip, sport, protocol, hport, zone }, lastHeardMs }) => {
        const silentMs = Math.floor(nowMs - lastHeardMs)
        return { id, cip, cport, sip, sport, protocol, hport, zone, silentMs }
      })
  }
}
