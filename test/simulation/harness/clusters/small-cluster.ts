/** A simulated cluster for scenario tests: three servers per shard, a load balancer, no faults. */

import { DEFAULT_COORDINATOR_TIMING } from '../../../../src/lb/coordinator.ts'
import { Balancer } from '../../../../src/lb/lb.ts'
import type { StartOptions } from '../../../../src/protocol/cluster/start-options.ts'
import { STANDALONE_TIMING } from '../../../../src/server/standalone.ts'
import { Host } from '../environment/host.ts'
import { SimNetwork } from '../environment/network.ts'
import { type OnTrace, World } from '../environment/world.ts'
import type { Plan, Setup } from '../plans/plan.ts'
import {
  BALANCER_CLIENT_PORT,
  BalancerProcess,
  CLIENT_PORT,
  DATA,
  REQUEST_TIMEOUT_MS,
  ServerProcess,
  type Settings,
  SLOWNESS,
} from './processes.ts'

export const SETTINGS: Settings = {
  limits: { memoryBytes: Number.POSITIVE_INFINITY, diskReserveBytes: 0 },
  requestTimeoutMs: REQUEST_TIMEOUT_MS,
  slowness: SLOWNESS,
  evictAfterMs: 30_000,
  segmentBytes: 1_000_000,
  snapshotChunkBytes: 100_000,
  scrubIntervalMs: 1_000_000,
  oldRatio: 0,
  batchBytes: 256 * 1024,
}

export function settingsOf({ settings, timing }: Setup): Settings {
  return { ...SETTINGS, ...settings, timing }
}

/** One client's connection. */
export interface ClientConnection {
  readonly send: (requests: string | Buffer) => void
  /** Everything received so far. */
  replies: string
  /** Called whenever `replies` has grown. */
  onReply?: () => void
  close(): void
}

/** A load balancer that bootstraps shards with a replication factor of 1. */
class SingleCopyBalancer extends BalancerProcess {
  override async start(...[io, onFailure]: Parameters<BalancerProcess['start']>): Promise<void> {
    const { name: host } = this.host
    await Balancer.start({
      io,
      onFailure,
      logger: this.logger(),
      directory: DATA,
      shards: this.shards,
      client: { host, port: BALANCER_CLIENT_PORT },
      server: { host, port: 5001 },
      timing: { ...DEFAULT_COORDINATOR_TIMING, heartbeatMs: 500, suspectMs: 1_200 },
      isSingle: true,
    })
  }
}

export class SmallCluster {
  readonly world: World
  readonly network: SimNetwork
  readonly servers: readonly ServerProcess[]
  /** The first of `balancers`. */
  readonly balancer: BalancerProcess
  readonly balancers: readonly BalancerProcess[]
  readonly #client: ReturnType<Host['boot']>

  /** @param prepare Runs before any process starts. */
  constructor(
    prepare: (cluster: SmallCluster) => void = () => {},
    settings: Partial<Settings> = {},
    seed = 1,
    shards = 1,
    serverCount = 3 * shards,
    { balancerCount = 1, isSingle = false, nameOf = (at: number) => `s${at + 1}` } = {},
  ) {
    const world = new World(seed)
    const network = new SimNetwork(world)
    this.world = world
    this.network = network
    const names = ['lb', 'lb2'].slice(0, balancerCount)
    const Kind = isSingle ? SingleCopyBalancer : BalancerProcess
    this.balancers = names.map((name) => Object.assign(new Kind(world, network, name), { shards }))
    this.balancer = this.balancers[0] as BalancerProcess
    this.servers = Array.from({ length: serverCount }, (_, at) => nameOf(at)).map(
      (name) => new ServerProcess(world, network, name, names, { ...SETTINGS, ...settings }),
    )
    this.#client = new Host(world, network, 'client').boot()
    world.settlePromisesEvery(1)
    prepare(this)
    for (const process of [...this.balancers, ...this.servers]) process.startAfter(0)
  }

  /** The cluster of a plan. Its processes start with the first event. */
  static of(plan: Plan, onTrace: OnTrace): SmallCluster {
    const { shards, servers } = plan.topology
    const cluster = new SmallCluster(() => {}, settingsOf(plan), plan.seed, shards, servers)
    cluster.world.onTrace = onTrace
    return cluster
  }

  /** One server, as under `raftcached serve`. */
  static standalone(standalone: StartOptions, settings: Partial<Settings> = {}): SmallCluster {
    const prepare = ({ servers }: SmallCluster) => {
      for (const server of servers) {
        server.overrides = { standalone, balancers: [], timing: STANDALONE_TIMING }
      }
    }
    return new SmallCluster(prepare, settings, 1, 1, 1)
  }

  get hosts(): readonly Host[] {
    return this.servers.map(({ host }) => host)
  }

  get leader(): ServerProcess | null {
    return this.servers.find(({ replica }) => replica?.raft.role === 'leader') ?? null
  }

  /** The servers of each shard. */
  get shards(): readonly (readonly ServerProcess[])[] {
    return Array.from({ length: this.balancer.shards }, (_, shard) =>
      this.servers.filter((server) => server.replica && server.shard === shard),
    )
  }

  leaderOf(shard: number): ServerProcess | null {
    return this.shards[shard]?.find(({ replica }) => replica?.raft.role === 'leader') ?? null
  }

  pass(ms: number): Promise<void> {
    return this.world.runFor(ms)
  }

  /** Waits until every shard has three voters. */
  async settle(): Promise<void> {
    const isSettled = () =>
      this.shards.every((_, shard) => {
        const members = this.leaderOf(shard)?.replica?.raft.config.members ?? []
        return members.filter(({ voter }) => voter).length === 3
      })
    await this.world.runFor(20_000, isSettled)
    if (!isSettled()) throw new Error('no cluster within 20 s')
  }

  /** Waits until the cluster has settled, and has then been idle for `idleMs`. */
  async ready(idleMs: number): Promise<this> {
    await this.settle()
    await this.pass(idleMs)
    return this
  }

  /** A connection to that server, on which requests can be sent without waiting. */
  connect({ host }: ServerProcess): ClientConnection {
    const talk: Pick<ClientConnection, 'replies' | 'onReply'> = { replies: '' }
    const stream = this.#client.network.connect(
      { host: host.name, port: CLIENT_PORT },
      {
        onData: (chunk) => {
          talk.replies += chunk.toString('latin1')
          talk.onReply?.()
        },
        onEnd: () => {},
        onClose: () => {},
      },
    )
    const send = (requests: string | Buffer): void => void stream.write(requests)
    return Object.assign(talk, { send, close: () => stream.destroy() })
  }

  /**
   * Sends a request, retrying on errors, and returns the reply.
   * @param end The suffix that marks a complete reply.
   */
  async ask(
    request: string,
    server = this.servers[0] as ServerProcess,
    end = '\r\n',
  ): Promise<string> {
    let reply = ''
    for (let tries = 0; tries < 10; tries++) {
      reply = ''
      const address = { host: server.host.name, port: CLIENT_PORT }
      const stream = this.#client.network.connect(address, {
        onData: (chunk) => {
          reply += chunk.toString()
        },
        onEnd: () => {},
        onClose: () => {},
      })
      stream.write(request)
      await this.world.runFor(3_000, () => reply.endsWith(end))
      stream.destroy()
      if (reply !== '' && !reply.startsWith('SERVER_ERROR')) return reply
      await this.pass(200)
    }
    return reply
  }
}
