/** Assembles the HTTP API of a server or a load balancer. */

import type { ClusterAccess } from '../admin/cluster.ts'
import { explain } from '../admin/explain.ts'
import { diagnoseSelf, logProblems } from '../admin/monitor.ts'
import type { Observation } from '../admin/observation.ts'
import { observe } from '../admin/observe.ts'
import { overviewOf } from '../admin/overview.ts'
import { withLogin } from '../client/login.ts'
import { type Address, addressText, type Io, isWildcardAddress, type ServerTls } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import type { Balancer } from '../lb/lb.ts'
import { PORT_STEP } from '../options/defaults.ts'
import { CLIENT_MEMORY_BYTES } from '../server/limits/client-memory.ts'
import type { Server } from '../server/server.ts'
import type { ClientStore } from '../server/service/client-store.ts'
import type { ItemLists } from '../server/service/dump-reply.ts'
import type { HttpCall } from './call.ts'
import { denying, unlessRefused } from './closed.ts'
import type { PageFiles } from './dashboard/files.ts'
import { httpOf, seenFrom } from './dashboard/origins.ts'
import { pageOfBalancer, pageOfServer } from './dashboard/routes.ts'
import { type EventLog, eventRoute } from './events.ts'
import { type FrontOptions, HttpFront } from './front.ts'
import { answerReady, LIVE, quorumRoute, ready, readyRoute, statusRoute } from './health.ts'
import { type KindOf, kindOf } from './key-kinds.ts'
import { keyListRoute } from './key-list.ts'
import { keyRoutes, redirects } from './keys.ts'
import { balancerMetricsText, metricsRoute, metricsText, problemMetricsText } from './metrics.ts'
import { MetricsPort } from './metrics-port.ts'
import { OPENAPI } from './openapi.ts'
import type { HttpRoute } from './routes.ts'
import { sharedPerPrefix } from './shared.ts'
import { watchRoute } from './watch.ts'
import { Watchers } from './watchers.ts'

export const BALANCER_PORT = 8_000
/** How long an observation is cached for all callers. */
const SHARED_MS = 500
/** Maximum age of the earlier observation from which rates are computed. */
const SAMPLE_AGE_MS = 15_000

export interface HttpFlags {
  /** 0 disables HTTP. */
  readonly hport?: number
  readonly httpHost?: readonly string[]
  readonly metricsAddress?: Address
}

interface Parts {
  /** Connects to the cluster's client ports. */
  readonly io: Io
  readonly tls?: ServerTls | undefined
  readonly logger: Logger
  readonly events: EventLog
  readonly pageFiles: PageFiles
  /** This process's client port. */
  readonly client: Address
  /** The address to listen on, if not that of the client port. */
  readonly host?: string
  readonly flags: HttpFlags
  readonly httpConnectionsMax: number
}

export interface ServerParts extends Parts {
  readonly clientMemoryBytes: number | undefined
  /** Whether HTTP is not served at the server's advertised address. */
  readonly isPrivate?: boolean
  /** Why no route offers keys, values or watches; absent if they do. */
  readonly whyNoKeys?: string | undefined
}

/** Starts HTTP for a server, and stops the server if that fails. */
export async function withHttp(server: Server, parts: ServerParts) {
  try {
    const {
      io: { timers },
      tls,
      logger,
      flags: { metricsAddress: address },
    } = parts
    const served = frontOf(server, parts)
    const front = await listen(parts, parts.client.port + PORT_STEP, served)
    const metrics = address && new MetricsPort({ ...served, timers, tls, address }, logger)
    if (front && !parts.isPrivate) server.httpPort = front.address.port
    server.drainOthers = async () => void (await Promise.all([front?.drain(), metrics?.stop()]))
    const stop = async () => {
      await server.stop()
      await Promise.all([front?.stop(), metrics?.stop()])
    }
    return { server, stop, httpPort: front?.address.port }
  } catch (error) {
    await server.stop()
    throw error
  }
}

/** The same for a load balancer, which stores no keys and redirects key requests to a server. */
export async function withBalancerHttp(balancer: Balancer, parts: Parts) {
  const { io, client, events } = parts
  const clusterFor = (): ClusterAccess => {
    return { asked: [reachable(client)], whom: 'load balancer', io, servers: withLogin(io, null) }
  }
  const { observed, status } = sharedStatus(io, clusterFor)
  const hosts = () => [
    ...(parts.flags.httpHost ?? []),
    ...balancer.liveServers.flatMap(({ cip, sip }) => [cip, sip]),
  ]
  const origins = (asked: string) => seenFrom(asked, httpOf(balancer.servers)).map(addressText)
  try {
    const front = await listen(parts, BALANCER_PORT, {
      memoryBytes: CLIENT_MEMORY_BYTES,
      login: undefined,
      hosts,
      origins,
      routes: [
        ...redirects((asked) => origins(asked)[0] ?? null),
        statusRoute(status),
        eventRoute(events),
        metricsRoute(() => balancerMetricsText(balancer)),
        ...pageOfBalancer(balancer, client, { ...parts, clusterFor, observed }),
        OPENAPI,
        LIVE,
        ready((call) => answerReady(call, balancer.whyNoLeader)),
      ],
    })
    if (front) {
      const { host, port } = front.address
      balancer.http = isWildcardAddress(host) ? { port } : { host, port }
    }
    return { stop: async () => void (await Promise.all([front?.stop(), balancer.stop()])) }
  } catch (error) {
    await balancer.stop()
    throw error
  }
}

/** A server's routes and access rules. */
export function frontOf(server: Server, parts: ServerParts): FrontParts {
  const { io, client, events, clientMemoryBytes = CLIENT_MEMORY_BYTES } = parts
  const { gateway, reports, users, audit } = server
  const replies = new Map<number, number>()
  /** A server may have only password hashes, so it queries its peers with the caller's login. */
  const clusterFor = ({ login }: HttpCall): ClusterAccess => {
    const servers = withLogin(io, login)
    return { asked: [reachable(client)], whom: 'server', io: servers, servers, login }
  }
  const { observed, status } = sharedStatus(io, clusterFor)
  logProblems(
    io.timers,
    events,
    () => (server.isStopped ? null : diagnoseSelf(reports)),
    () => reports.status(),
  )
  const watchers = new Watchers({
    io,
    users,
    server: reachable(client),
    memoryBytes: clientMemoryBytes / 2,
    isStopped: () => server.isStopped,
  })
  const page = pageOfServer(server, { ...parts, clusterFor, observed })
  return {
    memoryBytes: clientMemoryBytes / 2,
    login: users ? { users, audit } : undefined,
    replies,
    hosts: () => [...(parts.flags.httpHost ?? []), ...server.clientHosts],
    origins: (asked) => page.origins(parts.flags.httpHost ?? [], asked),
    routes: unlessRefused(
      serverRoutes({
        whyNoKeys: parts.whyNoKeys,
        store: gateway,
        watchers,
        lists: () => gateway.lists,
        kindOf: (key) => kindOf(gateway.replica, key),
        io,
        status,
        events,
        unixMs: () => gateway.unixMs,
        whyNoVote: () => server.whyNoVote,
        metrics: () => metricsText(reports, replies) + problemMetricsText(diagnoseSelf(reports)),
      }).concat(page.routes),
      () => gateway.whyRefused,
    ),
  }
}

export interface ServerRoutesOptions extends Pick<ServerParts, 'whyNoKeys'> {
  readonly store: ClientStore
  readonly watchers: Watchers
  readonly lists: () => ItemLists
  readonly kindOf: KindOf
  readonly io: Pick<Io, 'clock' | 'timers'>
  readonly unixMs: () => number
  readonly status: (call: HttpCall) => Promise<unknown>
  readonly events: EventLog
  readonly metrics: () => string
  readonly whyNoVote: () => string | null
}

export function serverRoutes(options: ServerRoutesOptions): HttpRoute[] {
  const { store, watchers, lists, kindOf, io, unixMs, status, events, metrics, whyNoKeys } = options
  const ofKeys = [
    ...keyRoutes({ store, watchers, kindOf, unixMs, wallMs: () => io.clock.wallMs() }),
    keyListRoute({ store, lists, kindOf, ...io }),
    watchRoute(watchers, io.timers),
  ]
  return [
    ...(whyNoKeys === undefined ? ofKeys : ofKeys.map((route) => denying(route, whyNoKeys))),
    statusRoute(status),
    eventRoute(events),
    metricsRoute(metrics),
    OPENAPI,
    LIVE,
    readyRoute(store),
    quorumRoute(store, options.whyNoVote),
  ]
}

export type ListenParts = Omit<Parts, 'events' | 'pageFiles'> & Pick<ServerParts, 'whyNoKeys'>
export type FrontParts = Omit<FrontOptions, 'timers' | 'address' | 'connectionsMax'>

/** @param defaultPort Used without `--hport`. @returns null if HTTP is disabled, or if the default port is in use. */
export async function listen(
  parts: ListenParts,
  defaultPort: number,
  rest: FrontParts,
): Promise<HttpFront | null> {
  const { io, tls, logger, client, flags, httpConnectionsMax: connectionsMax } = parts
  const { hport: port = defaultPort } = flags
  if (port === 0) return null
  const address = { host: parts.host ?? client.host, port }
  try {
    return await HttpFront.start({ ...rest, tls, timers: io.timers, address, connectionsMax })
  } catch (error) {
    if (flags.hport !== undefined) throw error
    const advice =
      parts.whyNoKeys === undefined
        ? 'set --hport to a free port, or to 0 for none'
        : 'free that port, or set --hport to 0 for none; another --hport would also offer the keys over HTTP'
    logger.warn({}, `HTTP is disabled: ${explain(error)}; ${advice}`)
    return null
  }
}

/** Cached, so that clients cannot make a server query all its peers continuously. */
function sharedStatus({ clock }: Io, clusterFor: (call: HttpCall) => ClusterAccess) {
  const observed = sharedPerPrefix<Observation, HttpCall>({
    clock,
    forMs: SHARED_MS,
    rememberedMs: SAMPLE_AGE_MS,
    make: (before, call) => observe(clusterFor(call), before?.samples),
  })
  return { observed, status: async (call: HttpCall) => overviewOf(await observed(call)) }
}

/** The address at which this process can connect to its own port. */
function reachable({ host, port }: Address): Address {
  return { host: isWildcardAddress(host) ? 'localhost' : host, port }
}
