/**
 * The columns of the table. memcached and the single servers are one hop away from the sites. A
 * member of a token cluster is on the sites' machine, and one hop away from the other members.
 */

import type { ReadMode } from '../../src/protocol/cluster/status.ts'
import { LOOPBACK, type Place, type ServerProcess } from '../../test/support/cluster.ts'
import { eventually } from '../../test/support/eventually.ts'
import { TAKEOVER_SETTINGS } from '../../test/support/sites/site.ts'
import { TestStandalone } from '../../test/support/standalone.ts'
import type { TextClient } from '../../test/support/text-client.ts'
import { TestTokenCluster } from '../../test/support/token-cluster.ts'
import { atEnd } from '../ending.ts'
import type { Endpoint } from '../load/job.ts'
import { startMemcached } from '../systems/memcached.ts'
import { READY_MS } from '../systems/programs.ts'
import { ask, connect, readAtEach, STEADY_KEY } from './requests.ts'
import { REMOTE_HOST } from './wire.ts'

/** Enough that nothing is evicted. */
const LIMIT_MIB = 1024
const SETTINGS = ['-m', `${LIMIT_MIB}`, ...TAKEOVER_SETTINGS]
/** Longer than the longest time for which a leader refuses a late member. */
const LEASE_WAIT_MS = 45_000

export const SYSTEMS = ['volatile', 'cache', 'default', 'cache-lease', 'lease'] as const

export interface StoreOptions {
  readonly systems: readonly (typeof SYSTEMS)[number][]
  readonly members: number
  readonly againstBuild: Place | undefined
}

export interface Store extends Endpoint {
  readonly name: string
  /** A persistent connection. */
  readonly client: TextClient
  /** A connection to each other member of its cluster. */
  readonly others: readonly TextClient[]
  /** @throws if the member no longer has the role that the column names. */
  readonly checkRole?: () => Promise<void>
  /** Present if the column must answer hits under a lease. */
  readonly leases?: {
    countReads(): Promise<number>
    /** Waits until every member of the cluster holds a lease. */
    awaitAll(): Promise<void>
  }
}

/** memcached comes first. */
export async function startStores(options: StoreOptions): Promise<[Store, ...Store[]]> {
  const { systems, members, againstBuild } = options
  const memcached = await startMemcached(LIMIT_MIB, REMOTE_HOST)
  const starts = {
    volatile: () => startSingleServer('One server, volatile cache', '--volatile-cache'),
    cache: () => startSingleServer('One server, cache mode'),
    default: () => startCluster(`${members} machines`, members),
    'cache-lease': () =>
      startCluster(`${members} machines with cache-lease`, members, 'cache-lease'),
    lease: () => startCluster(`${members} machines with lease`, members, 'lease'),
  }
  const stores: Store[] = []
  for (const system of systems) stores.push(...(await starts[system]()))
  if (againstBuild)
    stores.push(...(await startCluster('Other build', members, undefined, againstBuild)))
  const reference = await storeAt('memcached', await memcached.leader())
  for (const { client } of [reference, ...stores])
    await ask(client, `set ${STEADY_KEY} 0 0 1\r\n0\r\n`)
  return [reference, ...stores]
}

async function storeAt(name: string, endpoint: Endpoint, others: Endpoint[] = []): Promise<Store> {
  const client = await connectUntilEnd(endpoint)
  return { name, ...endpoint, client, others: await Promise.all(others.map(connectUntilEnd)) }
}

async function connectUntilEnd(endpoint: Endpoint): Promise<TextClient> {
  const client = await connect(endpoint)
  atEnd(async () => client.close())
  return client
}

async function startSingleServer(name: string, ...flags: string[]): Promise<Store[]> {
  const server = await TestStandalone.prepare()
  atEnd(() => server.stop())
  await server.start('-l', REMOTE_HOST, ...SETTINGS, ...flags)
  return [await storeAt(name, { host: REMOTE_HOST, port: server.port })]
}

/**
 * @param reads A kind of lease, in place of the default.
 * @returns the columns of the leader and of a follower.
 */
async function startCluster(
  name: string,
  memberCount: number,
  reads?: ReadMode,
  otherBuild?: Place,
): Promise<Store[]> {
  const cluster = new TestTokenCluster(SETTINGS)
  atEnd(() => cluster.stop())
  cluster.hasMetrics = reads !== undefined
  const place = { ...(otherBuild ?? LOOPBACK), sip: REMOTE_HOST }
  while (cluster.servers.length < memberCount) await cluster.addServer(place)
  await cluster.form(READY_MS)
  const leader = await cluster.leader()
  if (reads) await cluster.runAt(leader, 'config', 'reads', reads)
  const follower = cluster.servers.find((server) => server !== leader) as ServerProcess

  const checkRole = async () => {
    if ((await cluster.leader()) === leader) return
    const roleChanges = cluster.log.split('\n').filter((line) => line.includes('"role":'))
    console.error(roleChanges.join('\n'))
    throw new Error(
      `the leader of "${name}" has changed: run the benchmark again on an idle machine`,
    )
  }
  const column = async (server: ServerProcess, role: 'leader' | 'follower'): Promise<Store> => {
    const others = cluster.servers.filter((other) => other !== server).map(endpointOf)
    const store = await storeAt(`${name}, ${role}`, endpointOf(server), others)
    const leases = {
      countReads: async () => (await cluster.leasedReadsAt(server))[role],
      awaitAll: () => awaitLeases(cluster, [store.client, ...store.others]),
    }
    return { ...store, checkRole, ...(cluster.hasMetrics && { leases }) }
  }
  return [await column(leader, 'leader'), await column(follower, 'follower')]
}

function endpointOf({ place, cport }: ServerProcess): Endpoint {
  return { host: place.cip, port: cport }
}

async function awaitLeases(cluster: TestTokenCluster, clients: TextClient[]): Promise<void> {
  const countReads = async () => {
    const counts = await Promise.all(cluster.servers.map((server) => cluster.leasedReadsAt(server)))
    return counts.reduce((sum, { leader, follower }) => sum + leader + follower, 0)
  }
  const areAllLeased = async () => {
    const before = await countReads()
    await readAtEach(clients)
    return (await countReads()) - before >= clients.length
  }
  await eventually('a leased read at every member', areAllLeased, LEASE_WAIT_MS)
}
