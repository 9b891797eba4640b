/**
 * The servers under test: an existing server, or a three-server cluster that restarts when a test
 * needs other flags or a server has died.
 */
import { type ChildProcess, spawnSync } from 'node:child_process'
import net from 'node:net'
import { join } from 'node:path'
import { type ServerProcess, TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { commandPath, kill } from '../../support/processes.ts'
import { type ProxyProcess, startProxy } from '../../support/proxy.ts'
import type { Wants } from './suite.ts'

const SERVER_COUNT = 3
const ANSWER_MS = 5_000
/** Generous, because startup is slow on a busy machine. */
const START_MS = 60_000
/** Flags about client connections, which the proxy gets too. Each takes a value. */
const PROXY_FLAGS = ['--max-connections', '--idle-timeout']

export interface Address {
  readonly host: string
  readonly port: number
}

export const OWN_ROLES = ['leader', 'follower', 'proxy'] as const
export type Role = (typeof OWN_ROLES)[number] | 'server'

export interface Servers {
  readonly roles: readonly Role[]
  /** A server in this role, with no items and reset counters. @throws if there is none. */
  prepare(role: Role, wants: Wants): Promise<Address>
  /** Checks the servers' health after a run. */
  check(): Promise<Aftermath>
  stop(): Promise<void>
}

export interface Aftermath {
  /** A condition that fails the test, or null. */
  readonly problem: string | null
  /** An acceptable event that is worth reporting. */
  readonly remark: string | null
}

const HEALTHY: Aftermath = { problem: null, remark: null }

export class GivenServer implements Servers {
  readonly roles = ['server'] as const
  readonly #address: Address

  constructor(address: Address) {
    this.#address = address
  }

  async prepare(): Promise<Address> {
    await reset(this.#address)
    return this.#address
  }

  async check(): Promise<Aftermath> {
    return HEALTHY
  }

  async stop(): Promise<void> {}
}

export class OwnCluster implements Servers {
  readonly roles: readonly Role[]
  #cluster: TestCluster | null = null
  #proxy: ProxyProcess | null = null
  /** The flags and setup request of the running cluster. */
  #wanted = ''
  #leader: ServerProcess | null = null
  /** The process that was prepared last, and its Unix socket. */
  tested: { readonly process: ChildProcess | null; readonly socket: string } | null = null
  /** The output of all servers, including those of earlier clusters. */
  log = ''

  constructor(roles: readonly Role[]) {
    this.roles = roles
  }

  async prepare(role: Role, wants: Wants): Promise<Address> {
    const cluster = await this.#clusterFor(wants)
    const leader = await cluster.leader()
    const others = cluster.servers.filter((server) => server !== leader)
    const server = role === 'follower' ? (others[0] ?? leader) : leader
    await reset(addressOf(server))
    this.#leader = leader
    this.tested = { process: server.process, socket: socketOf(server) }
    if (role !== 'proxy') return addressOf(server)
    const socket = join(cluster.directory, 'proxy.socket')
    const flags = (wants.flags ?? []).flatMap((flag, at, all) =>
      PROXY_FLAGS.includes(flag) ? all.slice(at, at + 2) : [],
    )
    this.#proxy ??= await startProxy(cluster, '--socket', socket, ...flags)
    this.tested = { process: this.#proxy.process, socket }
    return { host: '127.0.0.1', port: this.#proxy.port }
  }

  async check(): Promise<Aftermath> {
    const cluster = this.#cluster
    if (!cluster) return HEALTHY
    const dead = [...cluster.servers, this.#proxy].filter((one) => one && hasEnded(one.process))
    if (dead.length > 0) {
      await this.stop()
      return { problem: `processes died: ${dead.length}`, remark: null }
    }
    const leader = await cluster.leader().catch(() => null)
    if (leader === null) return { problem: 'the cluster has no leader', remark: null }
    if (leader === this.#leader) return HEALTHY
    return { problem: null, remark: 'the leader changed during the test' }
  }

  async stop(): Promise<void> {
    const cluster = this.#cluster
    this.#cluster = null
    if (!cluster) return
    await kill(this.#proxy?.process ?? null)
    this.#proxy = null
    await cluster.stop()
    this.log += cluster.log
  }

  async #clusterFor({ flags = [], setup }: Wants): Promise<TestCluster> {
    const wanted = [...flags, setup].join(' ')
    if (this.#cluster && this.#wanted === wanted) return this.#cluster
    await this.stop()
    assertKnown(flags)
    const cluster = await TestCluster.prepare(SERVER_COUNT, ...flags)
    this.#cluster = cluster
    this.#wanted = wanted
    try {
      await start(cluster)
      if (setup) await ask(addressOf(await cluster.leader()), [setup])
    } catch (error) {
      await this.stop()
      throw error
    }
    return cluster
  }
}

function addressOf({ place, cport }: ServerProcess): Address {
  return { host: place.cip, port: cport }
}

/** The path of the server's Unix socket. */
function socketOf({ directory }: ServerProcess): string {
  return `${directory}.socket`
}

/** @throws if a server does not know these flags. */
function assertKnown(flags: readonly string[]): void {
  const help = spawnSync(process.execPath, [commandPath('store'), 'addsrv', '--help'])
  const unknown = flags.find((flag) => flag.startsWith('--') && !help.stdout.includes(`${flag} `))
  if (unknown) throw new Error(`addsrv has no flag ${unknown}`)
}

/** Polls the load balancer, because the servers may require a login. */
async function start(cluster: TestCluster): Promise<void> {
  cluster.startBalancer()
  for (const server of cluster.servers) cluster.startServer(server, '--socket', socketOf(server))
  const isComplete = async () => {
    const { members } = await cluster.status()
    return members.filter(({ alive, voter }) => alive && voter).length === SERVER_COUNT
  }
  await eventually('every server a live voter', isComplete, START_MS)
}

function hasEnded(process: ServerProcess['process']): boolean {
  return process === null || process.exitCode !== null || process.signalCode !== null
}

/** Flushes the items and resets the counters. Error replies are accepted; no reply throws. */
function reset(address: Address): Promise<void> {
  return ask(address, ['flush_all', 'stats reset'])
}

/** Sends requests that have one-line replies. @throws if none gets a reply. */
async function ask({ host, port }: Address, requests: readonly string[]): Promise<void> {
  const socket = net.connect({ host, port })
  socket.setTimeout(ANSWER_MS, () => socket.destroy(new Error(`no answer in ${ANSWER_MS} ms`)))
  try {
    await new Promise<void>((resolve, reject) => {
      let text = ''
      socket.on('data', (chunk) => {
        text += chunk
        if (text.split('\n').length > requests.length) resolve()
      })
      // A server that requires a login may close before the second request.
      const finish = (error: Error) => (text === '' ? reject(error) : resolve())
      socket.on('error', finish)
      socket.on('close', () => finish(new Error('it closed the connection')))
      socket.write(requests.map((request) => `${request}\r\n`).join(''))
    })
  } catch (error) {
    const why = error instanceof Error ? error.message : error
    throw new Error(`${host}:${port} does not answer ${requests.join(', ')}: ${why}`)
  } finally {
    socket.destroy()
  }
}
