/** Starts the systems of raftcached, with a machine for each server and for the load balancer. */
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import type { Machine } from '../../test/stress/torture/netns.ts'
import { type Place, type ProcessCluster, TestCluster } from '../../test/support/cluster.ts'
import { eventually } from '../../test/support/eventually.ts'
import { placeOf } from '../../test/support/other-build.ts'
import { io } from '../../test/support/processes.ts'
import { TestTokenCluster } from '../../test/support/token-cluster.ts'
import { atEnd } from '../ending.ts'
import type { Endpoint } from '../load/job.ts'
import { ask, READY_MS } from '../systems/programs.ts'
import { startProxy } from '../systems/proxies.ts'
import { connectLibrary, libraryClient, textClient } from './clients.ts'
import { KEPT_PREFIX } from './keys.ts'
import type { Entrance, Member, System, SystemName } from './system.ts'

const SHARDS = 2
const COPIES = 3
export const MACHINES_MAX = SHARDS * COPIES + 1
const CACHE_FLAGS = ['-m', '256', '--keep', KEPT_PREFIX, '--cache-mode', '--when-full', 'evict']

type Name = Exclude<SystemName, 'etcd'>

/** @param build The directory of a built checkout. */
export function startRaftcached(name: Name, machines: Machine[], build: string): Promise<System> {
  const isDedicated = name === 'proxy' || name === 'library' || name === 'shards'
  return (isDedicated ? startDedicated : startWithToken)(name, machines, build)
}

async function startWithToken(name: Name, machines: Machine[], build: string): Promise<System> {
  const cluster = new TestTokenCluster(CACHE_FLAGS)
  const stop = atEnd(() => cluster.stop())
  for (const machine of machines.slice(0, name === 'five' ? 5 : 3))
    await cluster.addServer(placeOn(machine, build))
  await cluster.form(READY_MS)
  if (name === 'cache-lease' || name === 'lease')
    await cluster.runAt(await cluster.leader(), 'config', 'reads', name)
  return { ...serversOf(cluster, machines, 1), hasCache: true, stop }
}

async function startDedicated(name: Name, machines: Machine[], build: string): Promise<System> {
  const shards = name === 'shards' ? SHARDS : 1
  const places = machines.slice(0, shards * COPIES + 1).map((machine) => placeOn(machine, build))
  const balancer = places.pop() as Place
  const cluster = await TestCluster.launch({ balancer, servers: places, shards })
  const stopCluster = atEnd(() => cluster.stop())
  await cluster.ready(READY_MS)
  const { members, entrances, settle } = serversOf(cluster, machines, shards)

  let front: Entrance
  let stopFront: () => Promise<void>
  if (name === 'library') {
    const library = await connectLibrary(build, { host: balancer.cip, port: cluster.lbcport })
    front = { name: 'library', open: () => libraryClient(library) }
    stopFront = atEnd(() => library.close())
  } else {
    const proxy = await startProxy('proxy', { servers: endpointsOf(cluster) }, placeOf(build))
    const endpoint = await proxy.leader()
    front = { name: 'proxy', open: () => textClient(endpoint) }
    stopFront = () => proxy.stop()
  }
  const stop = () => stopFront().then(stopCluster)
  const used = name === 'shards' ? [front, ...entrances] : [front]
  return { members, entrances: used, hasCache: false, settle, stop }
}

function serversOf(cluster: ProcessCluster, machines: readonly Machine[], shards: number) {
  const endpoints = endpointsOf(cluster)
  const entrances = cluster.servers.map((server, at) => {
    const endpoint = endpoints[at] as Endpoint
    const member: Member = {
      machine: machines[at] as Machine,
      start: () => cluster.startServer(server),
      kill: () => cluster.killServer(server),
      signal: (name) => server.process?.kill(name),
      hasBackedOff: async () =>
        (await ask(endpoint, 'stats\r\n', /END\r\n$/)).includes('STAT failover_back_off '),
    }
    return { name: `member ${at + 1}`, member, open: () => textClient(endpoint) }
  })
  const members = entrances.map(({ member }) => member)

  const findLeaders = async () => {
    const terms = await Promise.all(endpoints.map(ledTermAt))
    const leaders = members.filter((_, at) => terms[at])
    return leaders.length === shards && { leaders, terms: terms.reduce((sum, term) => sum + term) }
  }
  const settle = async () => {
    await cluster.ready(READY_MS)
    return eventually('one leader of each shard', findLeaders, READY_MS)
  }
  return { members, entrances, settle }
}

/** @returns 0 unless the server leads. */
async function ledTermAt(endpoint: Endpoint): Promise<number> {
  const { members, server } = await fetchStatus(io, [endpoint], 'server')
  return members.find(({ id, role }) => id === server && role === 'leader')?.term ?? 0
}

function endpointsOf({ servers }: ProcessCluster): Endpoint[] {
  return servers.map(({ place, cport }) => ({ host: place.cip, port: cport }))
}

function placeOn({ place }: Machine, build: string): Place {
  return { ...place, command: [...place.command, ...placeOf(build).command] }
}
