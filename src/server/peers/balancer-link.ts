/**
 * A server's side of the protocol with load balancers. It registers with each of them once a second
 * and at every change, answers their heartbeats and questions, and passes on what they say. If one
 * does not answer, that is logged, and is never a failure.
 *
 * Each load balancer is told its place in this server's list, because only the first one forms a
 * cluster. If several of them know a server, the freshest news counts. What one load balancer says
 * and another one has to know goes there in this server's reports.
 */
import { type Address, addressText, type Io, type Timer } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import {
  BALANCERS_MAX,
  LIVES_MAX,
  type Registration,
  type Report,
  type ToBalancer,
  type ToServer,
} from '../../protocol/cluster/balancer.ts'
import { isSuccessor } from '../../protocol/cluster/cluster-id.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'

const REGISTER_MS = 1_000
/** A server that has just started registers more often until it has a cluster: its clients wait. */
const REGISTER_NEW_MS = 100
const NEW_MS = 5_000
/** A load balancer that is silent for this long is reported as not answering. */
const SILENT_MS = 3_000

export interface BalancerLinkOptions {
  /** The shard that it shall join, if somebody has said so. */
  readonly joins?: number | undefined
  readonly io: Io
  readonly logger: Logger
  readonly balancers: readonly Address[]
  /** Where this server's data is, for people. */
  readonly directory?: string
  readonly report: () => Report
  readonly send: (message: ToBalancer, to: Address) => void
  /** This server has to form the cluster, or a shard of it. */
  readonly onForm: (cluster: string, how: Founding) => void
  /** The cluster exists; a server without one joins it. */
  readonly onCluster: (
    cluster: string,
    servers: readonly Registration[],
    shards: KnownNeighbours,
  ) => void
  readonly onCampaign: () => void
  /** The cluster was recovered without this server, so what it acknowledges does not count. */
  readonly onSuperseded: (why: string) => void
  /** This server's data is a copy of another process's: what it acknowledges does not count. */
  readonly onCopy: (why: string) => void
}

/** How a group begins, besides its id. */
export type Founding = Pick<Extract<ToServer, { type: 'form' }>, 'shard' | 'isSingle'>

/** Which shard this is, and the servers of the others. */
export type KnownNeighbours = Pick<Registered, 'shard' | 'neighbours'>

type Registered = Extract<ToServer, { type: 'registered' }>

interface Balancer {
  readonly address: Address
  heardMs: number
  hasAnswered: boolean
  isSilent: boolean
  /** Whether it is of a version that does not know shards. */
  isOlder: boolean
  refused: string | undefined
  /** Why this server, without a cluster, does not join the one that this balancer knows of. */
  waits: string | undefined
  /** Since when that is so, and whether it was logged. */
  waitsSinceMs: number
  isWaitLogged: boolean
  /** Other processes that use the id of this server. */
  others: readonly string[]
  /** The servers it knows, as of `heardMs`. */
  servers: readonly Registration[]
  /** Its last answer that was about this server's cluster. */
  said?: Registered
}

/** What a server knows of one of its load balancers. */
export type HeardBalancer = Readonly<Pick<Balancer, 'address' | 'isSilent' | 'said'>>

export class BalancerLink {
  readonly #options: BalancerLinkOptions
  readonly #balancers: readonly Balancer[]
  #timer: Timer | null = null
  #isStopped = false
  /** Since when this process has run without a pause. */
  #runsSinceMs: number
  #reportedMs: number
  /** The shard that this server will join. Another load balancer might say another one. */
  #joins: number | undefined

  constructor(options: BalancerLinkOptions) {
    this.#options = options
    this.#joins = options.joins
    this.#runsSinceMs = this.#reportedMs = options.io.clock.passedMs()
    const heardMs = options.io.clock.monotonicMs()
    this.#balancers = options.balancers.map((address) => ({
      address,
      heardMs,
      hasAnswered: false,
      isSilent: false,
      isOlder: false,
      refused: undefined,
      waits: undefined,
      waitsSinceMs: heardMs,
      isWaitLogged: false,
      others: [],
      servers: [],
    }))
  }

  /** Registers now and every second from now on, until it is stopped. */
  register(): void {
    if (this.#isStopped) return
    const { io, send } = this.#options
    this.#timer?.cancel()
    const server = this.#report()
    const isNew = server.cluster === null && (server.runsMs ?? 0) < NEW_MS
    this.#timer = io.timers.after(isNew ? REGISTER_NEW_MS : REGISTER_MS, () => this.register())
    for (const [place, balancer] of this.#balancers.entries()) {
      const next = place > 0 && this.#decides(balancer) ? { isNext: true } : {}
      send({ type: 'register', server, place, ...next }, balancer.address)
      this.#watch(balancer)
    }
  }

  /** Why this server, without a cluster, does not join the one that a load balancer knows of. */
  get waits(): string | undefined {
    const balancer = this.#balancers.find(({ waits }) => waits !== undefined)
    return balancer && `load balancer ${nameOf(balancer)} says: ${balancer.waits}`
  }

  get balancers(): readonly HeardBalancer[] {
    return this.#balancers
  }

  /** Whether a load balancer has answered lately, and not only before that time. */
  isAnswered(sinceMs = Number.NEGATIVE_INFINITY): boolean {
    const fromMs = Math.max(sinceMs, this.#options.io.clock.monotonicMs() - 2 * REGISTER_MS)
    return this.#balancers.some(({ hasAnswered, heardMs }) => hasAnswered && heardMs >= fromMs)
  }

  /** Those that did not know the shards of this version when they answered last. */
  get olderBalancers(): string[] {
    return this.#balancers.filter(({ isOlder }) => isOlder).map(nameOf)
  }

  #report(): Report {
    const { io, report, directory } = this.#options
    const nowMs = io.clock.passedMs()
    // A server registers every second. After a longer gap it could do nothing meanwhile, for
    // example because the machine was suspended.
    if (nowMs - this.#reportedMs > SILENT_MS) this.#runsSinceMs = nowMs
    this.#reportedMs = nowMs
    const others = [...new Set(this.#balancers.flatMap((balancer) => balancer.others))]
    const own = report()
    const older = this.olderBalancers
    return {
      ...own,
      olderBalancers: older.length > 0 ? older.slice(0, BALANCERS_MAX) : undefined,
      others: others.length > 0 ? others.slice(0, LIVES_MAX) : undefined,
      runsMs: Math.floor(nowMs - this.#runsSinceMs),
      directory,
      joins: own.cluster === null ? this.#joins : undefined,
      waits: this.waits ?? own.waits,
    }
  }

  #watch(balancer: Balancer): void {
    const silentMs = this.#options.io.clock.monotonicMs() - balancer.heardMs
    if (silentMs <= SILENT_MS || balancer.isSilent) return
    balancer.isSilent = true
    const rest = this.#balancers.every(({ isSilent }) => isSilent)
      ? '; the servers elect a leader themselves'
      : ''
    this.#options.logger.warn(
      {},
      `load balancer ${nameOf(balancer)} does not answer: retrying${rest}`,
    )
  }

  receive(message: ToServer, from: Address): void {
    if (this.#isStopped) return
    const { send } = this.#options
    switch (message.type) {
      case 'lbHeartbeat':
        return send({ type: 'lbHeartbeatResp', server: this.#report() }, from)
      case 'status':
        return send({ type: 'statusResp', server: this.#report() }, from)
      case 'campaign':
        return this.#options.onCampaign()
      case 'form':
        if (message.founder && message.founder !== this.#options.report().id) return
        return this.#form(message)
      case 'registered': {
        const balancer = this.#balancers[message.place]
        if (balancer) this.#registered(balancer, message)
      }
    }
  }

  #hear(balancer: Balancer): void {
    const { logger, io } = this.#options
    balancer.heardMs = io.clock.monotonicMs()
    balancer.hasAnswered = true
    if (!balancer.isSilent) return
    balancer.isSilent = false
    logger.info({}, `load balancer ${nameOf(balancer)} answers again`)
  }

  #form({ cluster, place, shard, isSingle }: Extract<ToServer, { type: 'form' }>): void {
    // Load balancers of earlier versions do not say who they are.
    const balancer = place === undefined ? undefined : this.#balancers[place]
    if (balancer) {
      this.#hear(balancer)
      this.#wait(balancer, undefined)
      if (!this.#balancers.every(({ hasAnswered, isSilent }) => hasAnswered || isSilent)) return
    }
    // Another load balancer may know of a cluster whose data can come back, and says what a person
    // can do.
    if (this.waits === undefined) this.#options.onForm(cluster, { shard, isSingle })
  }

  #registered(balancer: Balancer, message: Registered): void {
    this.#hear(balancer)
    balancer.isOlder = (message.protocol ?? 0) < SINCE.shards
    const { logger } = this.#options
    const { cluster, servers, refused, shard, neighbours } = message
    if (refused !== undefined && refused !== balancer.refused) {
      logger.error({}, `load balancer ${nameOf(balancer)} refuses this server: ${refused}`)
    }
    balancer.refused = refused
    const { cluster: own, life } = this.#options.report()
    balancer.others = message.others ?? []
    if (refused !== undefined && message.copy !== undefined) {
      // It has to be meant for this process, and not for one that was here before.
      if (message.copy === life && this.#decides(balancer)) this.#options.onCopy(refused)
      return
    }
    if (refused !== undefined && own !== null && isSuccessor(cluster ?? '', own)) {
      return this.#options.onSuperseded(refused)
    }
    if (own === null && shard) {
      if (this.#decides(balancer)) this.#joins = shard.index
      if (this.#joins !== shard.index) return // it will know better with a later report
    }
    this.#wait(balancer, own === null ? message.waits : undefined)
    const isOurs = cluster !== null && refused === undefined && balancer.waits === undefined
    balancer.servers = isOurs ? servers : [] // or what it said before would look fresh
    if (!isOurs) return
    balancer.said = message
    this.#options.onCluster(cluster, this.#freshest(), { shard, neighbours })
  }

  /**
   * Whether this load balancer decides which process is a copy, and which shard this server joins. Two
   * of them might each say something else, so only the first one that answers does.
   */
  #decides(balancer: Balancer): boolean {
    return this.#balancers.find(({ isSilent }) => !isSilent) === balancer
  }

  #wait(balancer: Balancer, waits: string | undefined): void {
    const nowMs = this.#options.io.clock.monotonicMs()
    const isChanged = (waits === undefined) !== (balancer.waits === undefined)
    balancer.waits = waits
    if (isChanged) {
      balancer.waitsSinceMs = nowMs
      balancer.isWaitLogged = false
      this.register() // another balancer may be about to form a cluster
    }
    if (waits === undefined || balancer.isWaitLogged) return
    if (nowMs - balancer.waitsSinceMs <= SILENT_MS) return // normal while a cluster is formed
    balancer.isWaitLogged = true
    this.#options.logger.warn({}, `load balancer ${nameOf(balancer)} says: ${waits}`)
  }

  /** Every server that any load balancer knows, as told by the one that heard it last. */
  #freshest(): Registration[] {
    const nowMs = this.#options.io.clock.monotonicMs()
    const servers = this.#balancers.flatMap((balancer) =>
      balancer.servers.map((server) => {
        return { ...server, silentMs: server.silentMs + (nowMs - balancer.heardMs) }
      }),
    )
    const byId = new Map<string, Registration>()
    for (const server of servers) {
      const known = byId.get(server.id)
      if (!known || server.silentMs < known.silentMs) byId.set(server.id, server)
    }
    return [...byId.values()]
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }
}

function nameOf({ address }: Balancer): string {
  return addressText(address)
}
