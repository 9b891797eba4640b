/**
 * The server side of the load balancer protocol. The server registers with each load balancer every
 * second and on every change, and answers heartbeats and status requests. An unresponsive load
 * balancer is logged but is never fatal.
 *
 * Each load balancer is told its position (`place` on the wire) in this server's list, because only the first
 * bootstraps a cluster. If several know a server, the most recent registration wins. Load balancers
 * exchange information only through the servers' reports.
 */
import { type Address, addressText, type Io, type Timer } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { BootstrapParams } from '../../protocol/cluster/balancer.ts'
import {
  type Ack,
  ackOf,
  digestOf,
  INCARNATIONS_MAX,
  type Registration,
  type Report,
  type ToBalancer,
  type ToServer,
} from '../../protocol/cluster/balancer.ts'
import { isSuccessor } from '../../protocol/cluster/cluster-id.ts'

const REGISTER_MS = 1_000
/** A new server registers more often until it has a cluster, because its clients are waiting. */
const REGISTER_NEW_MS = 100
const NEW_MS = 5_000
/** A load balancer is reported as unresponsive after this time. */
const SILENT_MS = 3_000

export interface BalancerLinkOptions {
  /** The shard to join, if the operator specified one. */
  readonly joins?: number | undefined
  readonly io: Io
  readonly logger: Logger
  readonly balancers: readonly Address[]
  /** The data directory, for display. */
  readonly directory?: string
  readonly report: () => Report
  readonly send: (message: ToBalancer | Ack, to: Address) => void
  /** This server must bootstrap the cluster or a shard. */
  readonly onForm: (cluster: string, how: BootstrapParams) => void
  /** The cluster exists; a server without a cluster joins it. */
  readonly onCluster: (
    cluster: string,
    servers: readonly Registration[],
    shards: KnownNeighbours,
  ) => void
  readonly onCampaign: () => void
  /** The cluster was recovered without this server, so its acknowledgements are invalid. */
  readonly onSuperseded: (why: string) => void
  /** This server runs on a copy of another process's data, so its acknowledgements are invalid. */
  readonly onCopy: (why: string) => void
}

/** This server's shard, and the servers of the other shards. */
export type KnownNeighbours = Pick<Registered, 'shard' | 'neighbours'>

type Registered = Extract<ToServer, { type: 'registered' }>

interface Balancer {
  readonly address: Address
  heardMs: number
  hasAnswered: boolean
  isSilent: boolean
  /** The digest of `said.neighbours`. */
  digest?: number | undefined
  refused: string | undefined
  /** That refusal, if it is because the load balancer has another cluster. */
  foreign?: string | undefined
  /** Why this server, which has no cluster, cannot join the load balancer's cluster yet. */
  waits: string | undefined
  /** When the wait started, and whether it was logged. */
  waitsSinceMs: number
  isWaitLogged: boolean
  /** Other processes that use this server's ID. */
  others: readonly string[]
  /** The servers it knows, as of `heardMs`. */
  servers: readonly Registration[]
  /** Its last response for this server's cluster. */
  said?: Registered
}

/** What a server knows of one of its load balancers. */
export type HeardBalancer = Readonly<Pick<Balancer, 'address' | 'isSilent' | 'said' | 'foreign'>>

export class BalancerLink {
  readonly #options: BalancerLinkOptions
  readonly #balancers: readonly Balancer[]
  #timer: Timer | null = null
  #isStopped = false
  /** When this process started or last resumed from a pause. */
  #runsSinceMs: number
  #reportedMs: number
  /** The shard that this server will join. Load balancers may disagree about it. */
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
      refused: undefined,
      waits: undefined,
      waitsSinceMs: heardMs,
      isWaitLogged: false,
      others: [],
      servers: [],
    }))
  }

  /** Registers now and then every second until stopped. */
  register(): void {
    if (this.#isStopped || this.#balancers.length === 0) return
    const { io, send } = this.#options
    this.#timer?.cancel()
    const server = this.#report()
    const isNew = server.cluster === null && (server.runsMs ?? 0) < NEW_MS
    this.#timer = io.timers.after(isNew ? REGISTER_NEW_MS : REGISTER_MS, () => this.register())
    for (const [rank, balancer] of this.#balancers.entries()) {
      const next = rank > 0 && this.#decides(balancer) ? { isNext: true } : {}
      const { address, digest } = balancer
      send({ type: 'register', server, place: rank, digest, ...next }, address)
      this.#watch(balancer)
    }
  }

  /** Why this server, which has no cluster, cannot join a load balancer's cluster yet. */
  get waits(): string | undefined {
    const balancer = this.#balancers.find(({ waits }) => waits !== undefined)
    return balancer && `load balancer ${nameOf(balancer)} says: ${balancer.waits}`
  }

  get balancers(): readonly HeardBalancer[] {
    return this.#balancers
  }

  /** The zones of the cluster's servers. */
  get zones(): Map<string, string | undefined> {
    const servers = this.#balancers.flatMap(({ said }) => [
      ...(said?.servers ?? []),
      ...(said?.neighbours ?? []),
    ])
    return new Map(servers.flatMap(({ id, zone }) => (zone === undefined ? [] : [[id, zone]])))
  }

  /** Whether any load balancer has responded recently, and not before `sinceMs`. */
  isAnswered(sinceMs = Number.NEGATIVE_INFINITY): boolean {
    const fromMs = Math.max(sinceMs, this.#options.io.clock.monotonicMs() - 2 * REGISTER_MS)
    return this.#balancers.some(({ hasAnswered, heardMs }) => hasAnswered && heardMs >= fromMs)
  }

  #report(): Report {
    const { io, report, directory } = this.#options
    const nowMs = io.clock.passedMs()
    // Reports are sent every second, so a longer gap means a pause, such as a suspended machine.
    if (nowMs - this.#reportedMs > SILENT_MS) this.#runsSinceMs = nowMs
    this.#reportedMs = nowMs
    const others = [...new Set(this.#balancers.flatMap((balancer) => balancer.others))]
    const own = report()
    return {
      ...own,
      others: others.length > 0 ? others.slice(0, INCARNATIONS_MAX) : undefined,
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
      `load balancer ${nameOf(balancer)} does not answer: retrying${rest}; if it runs, allow UDP between that port and --sport, in both directions`,
    )
  }

  receive(message: ToServer, from: Address): void {
    if (this.#isStopped) return
    const { send } = this.#options
    switch (message.type) {
      case 'lbHeartbeat':
      case 'status': {
        const report = this.#report()
        const mayAck = message.type === 'lbHeartbeat' && report.role === 'leader'
        return send(mayAck ? ackOf(report) : { type: `${message.type}Resp`, server: report }, from)
      }
      case 'campaign':
        return this.#options.onCampaign()
      case 'form':
        if (message.founder !== this.#options.report().id) return
        return this.#form(message)
      case 'registered': {
        const balancer = this.#balancers[message.place]
        // A late response to this process's previous ID would send it back to the shard it has left.
        const isStale = message.id !== undefined && message.id !== this.#options.report().id
        if (balancer && !isStale) this.#registered(balancer, message)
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

  #form({ cluster, place: rank, shard, isSingle }: Extract<ToServer, { type: 'form' }>): void {
    const balancer = this.#balancers[rank]
    if (balancer) {
      this.#hear(balancer)
      this.#wait(balancer, undefined)
      if (!this.#balancers.every(({ hasAnswered, isSilent }) => hasAnswered || isSilent)) return
    }
    // Do not bootstrap while another load balancer knows a cluster whose data may still return.
    if (this.waits === undefined) this.#options.onForm(cluster, { shard, isSingle })
  }

  #registered(balancer: Balancer, message: Registered): void {
    this.#hear(balancer)
    const { logger } = this.#options
    const { cluster, servers, refused, shard, neighbours = balancer.said?.neighbours } = message
    if (refused !== undefined && refused !== balancer.refused) {
      logger.error({}, `load balancer ${nameOf(balancer)} refuses this server: ${refused}`)
    }
    balancer.refused = refused
    const { cluster: own, life } = this.#options.report()
    const isForeign = own !== null && cluster !== own && !isSuccessor(own, cluster ?? '')
    balancer.foreign = isForeign && message.copy === undefined ? refused : undefined
    balancer.others = message.others ?? []
    if (refused !== undefined && message.copy !== undefined) {
      // The refusal must refer to this incarnation, not to an earlier process at this address.
      if (message.copy === life && this.#decides(balancer)) this.#options.onCopy(refused)
      return
    }
    if (refused !== undefined && own !== null && isSuccessor(cluster ?? '', own)) {
      return this.#options.onSuperseded(refused)
    }
    if (own === null && shard) {
      if (this.#decides(balancer)) this.#joins = shard.index
      if (this.#joins !== shard.index) return // a later report will correct this load balancer
    }
    this.#wait(balancer, own === null ? message.waits : undefined)
    const isOurs = cluster !== null && refused === undefined && balancer.waits === undefined
    balancer.servers = isOurs ? servers : [] // otherwise its previous list would look fresh
    if (!isOurs) return
    balancer.said = { ...message, neighbours }
    if (message.neighbours) balancer.digest = digestOf(message.neighbours)
    this.#options.onCluster(cluster, this.#freshest(), { shard, neighbours })
  }

  /**
   * Whether this load balancer decides which process is a duplicate and which shard this server
   * joins. Load balancers may disagree, so only the first responsive one decides.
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

  /** The most recent registration of every server that any load balancer knows. */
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
