/** A load balancer and three raftcached servers, as separate processes with default settings. */

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { addKey, addTls } from '../../test/support/auth/guarded-cluster.ts'
import { type Place, type ServerProcess, TestCluster } from '../../test/support/cluster.ts'
import { commandPath } from '../../test/support/processes.ts'
import { atEnd } from '../ending.ts'
import type { Endpoint } from '../load/job.ts'
import { ask, READY_MS } from './programs.ts'
import {
  type NamedProcess,
  type StartOptions,
  type System,
  type SystemName,
  UnavailableError,
} from './system.ts'

const run = promisify(execFile)

const OWN: Place = { cip: '127.0.0.1', sip: '127.0.0.1', command: [] }

export function startRaftcached(options: StartOptions): Promise<System> {
  return start('raftcached', OWN, options)
}

export async function startBuild(options: StartOptions): Promise<System> {
  if (!options.build) throw new UnavailableError('there is no other build')
  return start('build', options.build, options)
}

export function startLease(options: StartOptions): Promise<System> {
  return start('lease', OWN, { ...options, reads: 'lease' })
}

/** Starts two shards of three servers each. */
export function startShards(options: StartOptions): Promise<System> {
  return start('shards', OWN, options, 2)
}

/** Starts a cluster with a cluster key; `tls` also enables TLS for clients. */
export async function startSecured(name: 'key' | 'tls', { reads }: StartOptions): Promise<System> {
  const cluster = await TestCluster.prepare(3)
  addKey(cluster)
  const ca = name === 'tls' ? String(addTls(cluster).tls.ca) : undefined
  const raftcached = new Raftcached(cluster, name, ca)
  cluster.startBalancer()
  for (const server of cluster.servers) cluster.startServer(server)
  try {
    await cluster.ready(READY_MS)
    await cluster.setReads(reads)
    return raftcached
  } catch (error) {
    await raftcached.stop()
    throw error
  }
}

async function start(
  name: SystemName,
  place: Place,
  { reads }: StartOptions,
  shards = 1,
): Promise<System> {
  const servers = Array.from({ length: 3 * shards }, () => place)
  const cluster = await TestCluster.launch({ balancer: place, servers, shards })
  const raftcached = new Raftcached(cluster, name)
  try {
    await cluster.ready(READY_MS)
    if (reads === 'lease') await readUnderLease(cluster)
    return raftcached
  } catch (error) {
    await raftcached.stop()
    throw error
  }
}

export async function readUnderLease({ lbcport }: TestCluster): Promise<void> {
  const args = ['config', 'reads', 'lease', '--lb', `127.0.0.1:${lbcport}`]
  try {
    await run(process.execPath, [commandPath('store'), ...args])
  } catch (error) {
    const said = (error as { stderr?: string }).stderr?.trim().split('\n')[0]
    throw new UnavailableError(`raftcached config reads lease: ${said || error}`)
  }
}

export class Raftcached implements System {
  readonly name: SystemName
  readonly protocol = 'memcached'
  readonly stop: () => Promise<void>
  readonly #cluster: TestCluster
  readonly #ca: string | undefined

  constructor(cluster: TestCluster, name: SystemName = 'raftcached', ca?: string) {
    this.#ca = ca
    this.name = name
    this.#cluster = cluster
    this.stop = atEnd(() => cluster.stop())
  }

  async leader(): Promise<Endpoint> {
    return endpointOf(await this.#cluster.leader(), this.#ca)
  }

  endpoints(): readonly Endpoint[] {
    return this.#cluster.servers.map((server) => endpointOf(server, this.#ca))
  }

  async processes(): Promise<readonly NamedProcess[]> {
    const leader = await this.#cluster.leader()
    const { servers, balancer } = this.#cluster
    const followers = servers.filter((server) => server !== leader)
    return [
      { role: 'leader', pid: leader.process?.pid ?? 0 },
      ...followers.map(({ process }) => ({ role: 'follower', pid: process?.pid ?? 0 })),
      { role: 'balancer', pid: balancer?.pid ?? 0 },
    ]
  }

  syncCount(): Promise<number | null> {
    return countLogSyncs(this.endpoints())
  }
}

/** Asks the servers, because strace does not see the syncs of a log that uses O_DSYNC. */
export async function countLogSyncs(endpoints: readonly Endpoint[]): Promise<number | null> {
  let sum = 0
  for (const endpoint of endpoints) {
    const reply = await ask(endpoint, 'stats\r\n', /END\r\n$/)
    const count = /STAT log_syncs (\d+)/.exec(reply)?.[1]
    if (count === undefined) return null
    sum += Number(count)
  }
  return sum
}

function endpointOf({ place, cport }: ServerProcess, ca: string | undefined): Endpoint {
  return { host: place.cip, port: cport, ca }
}
