/** The columns of the table: a store, and a web machine that runs the three sites. */
import { join } from 'node:path'
import { eventually } from '../../support/eventually.ts'
import { FRAMEWORKS, Site, TAKEOVER_SETTINGS } from '../../support/sites/site.ts'
import { inviteAll, type TokenMachine } from '../../support/token-cluster.ts'
import { Bridge } from '../package/network.ts'
import { Machine, START_TIMEOUT_MS } from './machine.ts'

export const STORES = [
  'memcached',
  'One server, volatile cache',
  'One server, cache mode',
  'Three machines',
] as const
export type Store = (typeof STORES)[number]

export const LIMIT_MIB = 64
const MEMCACHED_FLAGS = ['-p', '11211', '-m', `${LIMIT_MIB}`]
const TAKEOVER_FLAGS = [...MEMCACHED_FLAGS, ...TAKEOVER_SETTINGS]
const VOLATILE_FLAGS = [...TAKEOVER_FLAGS, '--volatile-cache']

export interface Deployment {
  readonly store: Store
  readonly web: Machine
  readonly workers: readonly Site[]
  /** The machine whose server the sites use. In a cluster, that is the web machine. */
  readonly server: Machine
  /** The other members of a cluster. */
  readonly peers: readonly Machine[]
  readonly servers: readonly Machine[]
  close(): Promise<void>
}

export async function createDeployment(store: Store): Promise<Deployment> {
  const bridge = new Bridge()
  await bridge.create()
  const isCluster = store === 'Three machines'
  const web = await Machine.create(bridge, 1)
  const second = await Machine.create(bridge, 2)
  const server = isCluster ? web : second
  const peers = isCluster ? [second, await Machine.create(bridge, 3)] : []
  const address = `${isCluster ? '127.0.0.1' : server.address}:11211`
  const workers = FRAMEWORKS.map(
    (framework) => new Site(framework, address, { wrapper: web.wrapper }),
  )
  const close = async () => {
    for (const worker of workers) await worker.stop()
    for (const machine of new Set([web, server, ...peers])) await machine.close()
    bridge.close()
  }
  return { store, web, workers, server, peers, servers: [server, ...peers], close }
}

/** Starts an empty store on new disks. In a cluster, the sites' server leads unless `atFollower`. */
export async function startStore(
  { store, server, servers }: Deployment,
  atFollower: boolean,
): Promise<void> {
  for (const machine of servers) await machine.reset()
  switch (store) {
    case 'memcached':
      server.start(['memcached', '-u', 'root', ...MEMCACHED_FLAGS])
      break
    case 'One server, volatile cache':
      server.serve('0.0.0.0', VOLATILE_FLAGS)
      break
    case 'One server, cache mode':
      server.serve('0.0.0.0', TAKEOVER_FLAGS)
      break
    case 'Three machines':
      await startCluster(atFollower ? servers.toReversed() : servers)
      await giveRole(server, atFollower ? 'follower' : 'leader')
  }
  await server.untilServing()
}

/** Resolves once all machines vote. */
async function startCluster(machines: readonly Machine[]): Promise<void> {
  const first = machines[0] as Machine
  first.serve('127.0.0.1', VOLATILE_FLAGS)
  await first.untilServing()
  await inviteAll(machines.map(withToken))
  await Promise.all(machines.map((machine) => machine.untilServing()))
  const whole = `voters: ${machines.length}, responding: ${machines.length}`
  const isWhole = async () => (await first.run('raftcached status')).includes(whole)
  await eventually(whole, isWhole, START_TIMEOUT_MS)
}

function withToken(machine: Machine): TokenMachine {
  const tokenPath = join(machine.directory, 'token')
  const restart = async () => {
    await machine.stop('SIGTERM')
    machine.serve('127.0.0.1', [...VOLATILE_FLAGS, '--cluster', tokenPath])
  }
  return { tokenPath, invite: () => machine.run('raftcached invite --cluster token'), restart }
}

/** Transfers the leadership until the machine has the role. */
async function giveRole(machine: Machine, role: 'leader' | 'follower'): Promise<void> {
  const hasRole = async () => {
    const status = await machine.run('raftcached status --verbose')
    if (new RegExp(` ${role} +${machine.address}:`).test(status)) return true
    await machine.run('raftcached transfer-leadership')
    return false
  }
  await eventually(`${machine.address} is a ${role}`, hasRole, START_TIMEOUT_MS)
}
