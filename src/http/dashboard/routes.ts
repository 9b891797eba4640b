/** Assembles the web page's routes for a server or a load balancer. */

import { withEndMarker } from '../../admin/ask-leader.ts'
import type { ClusterAccess } from '../../admin/cluster.ts'
import { ioForMembers } from '../../admin/cluster.ts'
import type { Observation } from '../../admin/observation.ts'
import { isLoginRequired } from '../../admin/observation.ts'
import { overviewOf, shardsOf } from '../../admin/overview.ts'
import { fetchUsage } from '../../admin/usage.ts'
import { ask } from '../../client/balancer-client.ts'
import { type Address, addressText, type Io } from '../../io/io.ts'
import type { Balancer } from '../../lb/lb.ts'
import type { ClusterEvent, PagePermissions, PageSnapshot } from '../../page/snapshot.ts'
import { readRecent } from '../../protocol/cluster/recent.ts'
import { textOf } from '../../protocol/latin1.ts'
import type { Server } from '../../server/server.ts'
import type { HttpCall } from '../call.ts'
import type { EventLog } from '../events.ts'
import type { HttpRoute } from '../routes.ts'
import { sharedPerPrefix } from '../shared.ts'
import { changeRoutes } from './changes.ts'
import { fileRoutes, type PageFiles, replyCompressed } from './files.ts'
import { httpOf, httpOfBalancers, Origins, seenFrom, serversReportedBy } from './origins.ts'
import { keepRecord, recentEvents, recentPlanOf } from './record.ts'
import { type ServerHistory, snapshotOf } from './snapshot.ts'

/** How long a snapshot is cached for all open pages. */
const SHARED_MS = 500
const TIMEOUT_MS = 1_000
/** Addresses come from the network, and go into a header and into HTML. */
const ADDRESS = /^([\w.-]+|\[[\da-f:.]+\]):\d+$/i

interface PageParts {
  readonly io: Io
  readonly events: EventLog
  readonly pageFiles: PageFiles
  readonly whyNoKeys?: string | undefined
  /** Connects to the cluster with the caller's login. */
  readonly clusterFor: (call: HttpCall) => ClusterAccess
  readonly observed: (call: HttpCall) => Promise<Observation>
}

/** What differs between a server and a load balancer. */
interface PageHost {
  readonly id: () => string | null
  /** The HTTP addresses of the servers. */
  readonly servers: () => readonly Address[]
  readonly ownEvents: (isAll: boolean) => readonly ClusterEvent[]
  /** Whether this process has left a shard for another one. */
  readonly hasMoved?: () => boolean
}

/** Also starts recording this server's history, which other servers' pages show too. */
export function pageOfServer(server: Server, parts: PageParts) {
  const { io, events } = parts
  const origins = new Origins()
  const servers = () => serversReportedBy(server.balancers)
  const look = () => {
    const balancers = httpOfBalancers(server.balancers, server.clientHosts[0] ?? '')
    origins.see([...servers(), ...balancers], io.clock.monotonicMs())
  }
  keepRecord(server, io, events, look)
  const originsNow = (names: readonly string[], asked: string) => {
    look()
    return origins.all(names, asked)
  }
  const { gateway } = server
  const hasMoved = () =>
    (gateway.isSharded && !gateway.replica) || server.report().was !== undefined
  const routes = [
    ...pageRoutes(parts, { id: () => server.id, servers, ownEvents: () => [], hasMoved }),
    ...changeRoutes({ ...parts, plan: () => recentPlanOf(server), audit: server.audit }),
    usageRoute(parts),
  ]
  return { routes, origins: originsNow }
}

/** It needs the role `admin`, because it shows the keys of all users. */
export function usageRoute({ clusterFor }: PageParts): HttpRoute {
  const handle = (call: HttpCall) =>
    fetchUsage(clusterFor(call)).then(
      (usage) => call.json(usage),
      (error: Error) => call.fail('notRead', error.message),
    )
  return { method: 'GET', path: '/v1/usage', query: [], needs: 'admin', handle }
}

/** A load balancer has no users, so its page sends key requests and changes to servers. */
export function pageOfBalancer(balancer: Balancer, client: Address, parts: PageParts): HttpRoute[] {
  const own = { server: 'balancer', address: addressText(client) }
  const ownEvents = (isAll: boolean) =>
    recentEvents(parts.events, isAll, parts.io.clock.wallMs()).map((event) => ({
      ...event,
      ...own,
    }))
  return pageRoutes(parts, {
    id: () => null,
    servers: () => httpOf(balancer.liveServers),
    ownEvents,
  })
}

export function pageRoutes(
  { io: { clock }, pageFiles, clusterFor, observed, whyNoKeys }: Omit<PageParts, 'events'>,
  pageHost: PageHost,
): HttpRoute[] {
  const addresses = ({ host }: HttpCall) =>
    [...new Set(seenFrom(host, pageHost.servers()).map(addressText))].filter((each) =>
      ADDRESS.test(each),
    )
  const sharing = (isAll: boolean, withAudit: boolean) => {
    const make = async (_: unknown, call: HttpCall) => {
      const observation = await observed(call)
      // An incomplete view would look like an outage. Fail, so that the page tries another server.
      if (lacksVoters(observation) && pageHost.hasMoved?.()) {
        throw new Error('this server is changing shards and does not know all voters yet')
      }
      const records = await askRecords(
        ioForMembers(clusterFor(call), observation.status),
        observation,
        isAll,
        withAudit,
      )
      const heard = {
        atMs: clock.wallMs(),
        observation,
        records,
        ownEvents: pageHost.ownEvents(isAll),
      }
      return { snapshot: snapshotOf(heard), observation }
    }
    return sharedPerPrefix({ clock, forMs: SHARED_MS, rememberedMs: 0, make })
  }
  const cachesFor = (withAudit: boolean) => ({
    all: sharing(true, withAudit),
    incremental: sharing(false, withAudit),
  })
  const [ofAdmins, ofOthers] = [cachesFor(true), cachesFor(false)]
  const handle = async (call: HttpCall) => {
    try {
      const { all, incremental } = call.mayReadAudit ? ofAdmins : ofOthers
      const { snapshot, observation } = await (call.query.has('history') ? all : incremental)(call)
      const access = { ...accessOf(call, observation), ...(whyNoKeys && { whyNoKeys }) }
      const whole: PageSnapshot = {
        ...snapshot,
        from: pageHost.id(),
        access,
        addresses: addresses(call),
      }
      replyCompressed(call, 'application/json', JSON.stringify(whole))
    } catch (error) {
      call.fail('notRead', (error as Error).message)
    }
  }
  return [
    ...fileRoutes(pageFiles, addresses),
    { method: 'GET', path: '/v1/overview', query: ['history'], handle },
  ]
}

function lacksVoters(observation: Observation): boolean {
  return shardsOf(observation).some(({ ranges, voters }) => ranges.length > 0 && voters === 0)
}

function accessOf({ user }: HttpCall, observation: Observation): PagePermissions {
  if (user) return { right: user.right, prefix: textOf(user.prefix) }
  if (isLoginRequired(observation)) return { right: 'login', prefix: '' }
  return { right: observation.told.size > 0 ? 'noUsers' : 'unknown', prefix: '' }
}

/** Queries the servers that just replied, omitting any that has since failed. */
async function askRecords(
  io: Io,
  observation: Observation,
  isAll: boolean,
  withAudit: boolean,
): Promise<ServerHistory[]> {
  const request = withEndMarker(`stats recent${isAll ? ' all' : ''}${withAudit ? ' audit' : ''}`)
  const members = overviewOf(observation).members.filter(({ id }) => observation.told.has(id))
  const records = members.map(async ({ id, cip: host, cport: port }) => {
    const lines = await ask(io, { host, port }, request, 'server', TIMEOUT_MS).catch(() => [])
    const recent = readRecent(lines)
    return recent
      ? [{ ...recent, id, address: addressText({ host, port }), atMs: io.clock.wallMs() }]
      : []
  })
  return (await Promise.all(records)).flat()
}
