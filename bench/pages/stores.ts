/**
 * The columns of the table. memcached and the single servers are one hop away from the sites. A
 * member of the token cluster is on the sites' machine, and one hop away from the other members.
 */

import type { Place, ServerProcess } from '../../test/support/cluster.ts'
import { TAKEOVER_SETTINGS } from '../../test/support/sites/site.ts'
import { TestStandalone } from '../../test/support/standalone.ts'
import { TestTokenCluster } from '../../test/support/token-cluster.ts'
import { atEnd } from '../ending.ts'
import type { Endpoint } from '../load/job.ts'
import { startMemcached } from '../systems/memcached.ts'
import { READY_MS } from '../systems/programs.ts'
import { REMOTE_HOST } from './wire.ts'

/** Enough that nothing is evicted. */
const LIMIT_MIB = 1024
const SETTINGS = ['-m', `${LIMIT_MIB}`, ...TAKEOVER_SETTINGS]
const MEMBER: Place = { cip: '127.0.0.1', sip: REMOTE_HOST, command: [] }

export interface Store extends Endpoint {
  readonly name: string
}

export interface Stores {
  /** memcached comes first. */
  readonly all: readonly [Store, ...Store[]]
  /** @throws if the columns of the cluster no longer have the roles that they name. */
  checkRoles(): Promise<void>
}

export async function startStores(): Promise<Stores> {
  const memcached = await startMemcached(LIMIT_MIB, REMOTE_HOST)
  const volatile = await startSingleServer('--volatile-cache')
  const durable = await startSingleServer()
  const cluster = await startCluster(3)
  const leader = await cluster.leader()
  const follower = cluster.servers.find((server) => server !== leader) as ServerProcess
  return {
    all: [
      { name: 'memcached', ...(await memcached.leader()) },
      { name: 'One server, volatile cache', ...volatile },
      { name: 'One server, cache mode', ...durable },
      { name: 'Three machines, at the leader', host: MEMBER.cip, port: leader.cport },
      { name: 'At a follower', host: MEMBER.cip, port: follower.cport },
    ],
    checkRoles: async () => {
      if ((await cluster.leader()) === leader) return
      throw new Error('the leader has changed: run the benchmark again on an idle machine')
    },
  }
}

async function startSingleServer(...flags: string[]): Promise<Endpoint> {
  const server = await TestStandalone.prepare()
  atEnd(() => server.stop())
  await server.start('-l', REMOTE_HOST, ...SETTINGS, ...flags)
  return { host: REMOTE_HOST, port: server.port }
}

async function startCluster(memberCount: number): Promise<TestTokenCluster> {
  const cluster = new TestTokenCluster(SETTINGS)
  atEnd(() => cluster.stop())
  while (cluster.servers.length < memberCount) await cluster.addServer(MEMBER)
  await cluster.form(READY_MS)
  return cluster
}
