/**
 * `raftcached node`: runs a server, HTTP and, on the first nodes of the view, a load balancer.
 *
 * The HTTP port stays open for the life of the process. The server stops when the node is deleted
 * from the view, and restarts with its existing data when the node is added again.
 */

import type { ClusterKeys } from '../../auth/cluster-keys.ts'
import type { Io } from '../../io/io.ts'
import { Balancer } from '../../lb/lb.ts'
import { defaultsOf } from '../../options/table.ts'
import type { Server } from '../../server/server.ts'
import { Audit } from '../../server/service/audit.ts'
import { startServer } from '../../server/start.ts'
import { type FrontParts, frontOf } from '../app.ts'
import { audited } from '../audited.ts'
import type { PageFiles } from '../dashboard/files.ts'
import type { EventLog } from '../events.ts'
import { HttpFront } from '../front.ts'
import { LIVE } from '../health.ts'
import type { HttpRoute } from '../routes.ts'
import { refuse } from './answers.ts'
import { shardedKeyRoutes } from './keys.ts'
import type { NodePlan } from './ports.ts'
import { shardedClusterRoutes } from './routes.ts'
import { ClusterOfNodes, DELETED } from './view.ts'

export interface NodeOptions {
  readonly io: Io
  readonly logger: EventLog
  readonly keys: ClusterKeys | undefined
  readonly plan: NodePlan
  /** The shard count of a new cluster. */
  readonly shardCount: number | undefined
  readonly directory: string
  readonly version: string
  readonly pageFiles: PageFiles
  /** The command line that confirms a moved data directory. */
  readonly moveCommandFor: (directory: string) => string
  readonly memoryLimitBytes: number
  readonly connectionsMax: number
  readonly httpConnectionsMax: number
  readonly onFailure: (error: Error) => void
}

export class StoreNode {
  readonly #options: NodeOptions
  /** The view and shard routes, which are served even while the server is stopped. */
  readonly #clusterRoutes: readonly HttpRoute[]
  #routes: readonly HttpRoute[] = []
  /** Reply counts by status, for the server's metrics. */
  #replies = new Map<number, number>()
  #origins: FrontParts['origins'] = () => []
  #balancer: Balancer | null = null
  #front: HttpFront | null = null
  #server: Server | null = null
  /** Set when this node is deleted from the view; resolves when its server has stopped. */
  #left: Promise<void> | null = null
  #beginning: Promise<void> | null = null

  private constructor(options: NodeOptions) {
    const { io, logger, plan } = options
    this.#options = options
    const membership = { hasLeft: () => this.#left !== null, begin: () => this.#beginAgain() }
    const cluster = new ClusterOfNodes({ io, logger, plan, membership })
    this.#clusterRoutes = audited(shardedClusterRoutes(cluster, cluster), new Audit(io, logger))
  }

  /** @throws Error if a port or directory is in use, or the data is corrupt. */
  static async start(options: NodeOptions): Promise<StoreNode> {
    const node = new StoreNode(options)
    try {
      if (options.plan.hasBalancer) node.#balancer = await node.#startBalancer()
      const front = await node.#startServer()
      node.#front = await node.#startFront(front)
    } catch (error) {
      await node.stop()
      throw error
    }
    return node
  }

  async stop(): Promise<void> {
    const front = this.#front
    await this.#beginning?.catch(() => {})
    await this.#left
    if (this.#server && front) this.#server.drainOthers = () => front.drain()
    await this.#server?.stop()
    await front?.stop()
    await this.#balancer?.stop()
  }

  #startBalancer(): Promise<Balancer> {
    const { io, logger, plan, directory, shardCount, connectionsMax, onFailure } = this.#options
    return Balancer.start({
      io,
      logger,
      connectionsMax,
      onFailure,
      keys: this.#options.keys,
      client: plan.self.balancerClient,
      server: plan.self.balancerServer,
      directory: `${directory}/lb`,
      ...(shardCount === undefined ? {} : { shards: shardCount }),
    })
  }

  /** @returns the server's HTTP routes and access rules. */
  async #startServer(): Promise<FrontParts> {
    const { io, logger, plan, memoryLimitBytes, connectionsMax, onFailure } = this.#options
    const { version, pageFiles, moveCommandFor } = this.#options
    const { http, client, peer } = plan.self
    const directory = `${this.#options.directory}/srv`
    const flags = {
      ...defaultsOf('addsrv'),
      memoryLimit: memoryLimitBytes,
      maxConnections: connectionsMax,
      allowAnonymous: true, // nodes have no users
    }
    const server = await startServer(flags, {
      io,
      logger,
      version,
      directory,
      moveCommand: moveCommandFor(directory),
      client,
      peer,
      advertiseCip: http.host,
      advertiseSip: http.host,
      balancers: plan.balancers,
      keys: this.#options.keys,
      onLeave: () => this.#leave(),
      onFailure,
    })
    this.#server = server
    server.httpPort = http.port
    const { gateway } = server
    const front = frontOf(server, {
      io,
      logger,
      events: logger,
      client,
      pageFiles,
      flags: {},
      httpConnectionsMax: this.#options.httpConnectionsMax,
      clientMemoryBytes: undefined,
    })
    const keys = shardedKeyRoutes({
      store: gateway,
      shardOf: (key) => gateway.shardOf(key),
      wallMs: () => io.clock.wallMs(),
    })
    this.#routes = [...this.#clusterRoutes, ...keys, ...front.routes]
    this.#origins = front.origins
    this.#replies = front.replies ?? this.#replies
    return front
  }

  /** The port outlives a server, so each request looks up the current server's routes. */
  #startFront({ memoryBytes }: FrontParts): Promise<HttpFront> {
    const { io, plan, httpConnectionsMax: connectionsMax } = this.#options
    const routes = () => this.#routes
    const replies = () => this.#replies
    return HttpFront.start({
      timers: io.timers,
      address: plan.self.http,
      connectionsMax,
      memoryBytes,
      get routes() {
        return routes()
      },
      get replies() {
        return replies()
      },
      hosts: () => [plan.self.http.host, ...(this.#server?.clientHosts ?? [])],
      origins: (asked) => this.#origins(asked),
    })
  }

  /** Called when this node is deleted from the view. */
  #leave(): void {
    const server = this.#server
    if (this.#left || !server) return
    const { logger, onFailure } = this.#options
    logger.info({}, 'deleted from the view: the server stops, until the node is added again')
    this.#routes = this.#routes.map((route) => {
      const isAnswered = route === LIVE || this.#clusterRoutes.includes(route)
      return isAnswered ? route : { ...route, handle: (call) => refuse(call, 503, DELETED) }
    })
    this.#left = server.stop().catch(onFailure)
  }

  #beginAgain(): Promise<void> {
    this.#beginning ??= this.#begin().finally(() => {
      this.#beginning = null
    })
    return this.#beginning
  }

  async #begin(): Promise<void> {
    await this.#left
    await this.#startServer()
    this.#left = null
  }
}
