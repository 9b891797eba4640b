/**
 * A test cluster of real processes, started as `raftcached up` starts them, by default on loopback and
 * in a temporary directory. It kills only the processes that it started, by pid.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { MEMBER_NODE_FLAGS } from '../../bin/store/up/cluster.ts'
import { changeAllShards } from '../../src/admin/ask-leader.ts'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import type { Io } from '../../src/io/io.ts'
import type { ClusterStatus, ReadMode } from '../../src/protocol/cluster/status.ts'
import { eventually } from './eventually.ts'
import { freePorts } from './ports.ts'
import { commandPath, io, kill, makeDirectory } from './processes.ts'

/** Limit on the retained process output. */
const LOG_CHARACTERS_MAX = 8 * 1024 * 1024

/** Where a process runs. */
export interface Place {
  readonly cip: string
  readonly sip: string
  /** Command prefix that runs a process there. */
  readonly command: readonly string[]
  readonly nodeFlags?: readonly string[]
  /** Omits the Node.js flags of `raftcached up`, as a user of `raftcached addsrv` does. */
  readonly isPlain?: boolean
}

export interface Places {
  readonly balancer: Place
  readonly servers: readonly Place[]
  /** Number of shards (default: 1). */
  readonly shards?: number
}

export const LOOPBACK: Place = { cip: '127.0.0.1', sip: '127.0.0.1', command: [] }

export interface ServerProcess {
  place: Place
  readonly cport: number
  readonly sport: number
  readonly directory: string
  process: ChildProcess | null
}

/** What clusters with a load balancer and token clusters have in common. */
export abstract class ProcessCluster {
  readonly directory = makeDirectory()
  readonly servers: ServerProcess[] = []
  /** Flags for every load balancer and server started from now on. */
  readonly sharedFlags: string[] = []
  /** The standard error output of all processes. */
  log = ''
  /** Used to reach the servers. Replace it if they require a login. */
  serversIo: Io = io

  abstract startServer(server: ServerProcess): void
  abstract status(): Promise<ClusterStatus>
  abstract ready(timeoutMs?: number): Promise<void>
  /** The server that leads now, if a leader is known. */
  abstract findLeader(): Promise<ServerProcess | undefined>

  /** Allocates ports and a directory for another server, without starting it. */
  async addServer(place = LOOPBACK): Promise<ServerProcess> {
    const cport = await freePorts(2)
    const directory = join(this.directory, `srv-${this.servers.length + 1}`)
    const server = { place, cport, sport: cport + 1, directory, process: null }
    this.servers.push(server)
    return server
  }

  /** Waits for a leader. */
  leader(): Promise<ServerProcess> {
    return eventually('a leader', () => this.findLeader())
  }

  /** Waits for a leader, and returns it with two other servers. */
  async leaderAndFollowers(): Promise<[ServerProcess, ServerProcess, ServerProcess]> {
    const leader = await this.leader()
    const [one, two] = this.servers.filter((server) => server !== leader)
    if (!one || !two) throw new Error('three servers expected')
    return [leader, one, two]
  }

  killServer(server: ServerProcess, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = server.process
    server.process = null
    return kill(child, signal)
  }

  async killAll(): Promise<void> {
    await Promise.all(this.servers.map((server) => this.killServer(server)))
  }

  /** Kills all processes and removes the data. */
  async stop(): Promise<void> {
    await this.killAll()
    rmSync(this.directory, { recursive: true, force: true })
  }

  protected spawn(place: Place, args: (string | number)[]): ChildProcess {
    const nodeFlags = [...(place.isPlain ? [] : MEMBER_NODE_FLAGS), ...(place.nodeFlags ?? [])]
    const node = [process.execPath, ...nodeFlags, commandPath('store')]
    const command = [...place.command, ...node, ...args.map(String), ...this.sharedFlags]
    const child = spawn(command[0] ?? '', command.slice(1), {
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    child.stderr?.on('data', (chunk) => {
      this.log += chunk
      if (this.log.length > LOG_CHARACTERS_MAX) this.log = this.log.slice(-LOG_CHARACTERS_MAX / 2)
    })
    return child
  }
}

export class TestCluster extends ProcessCluster {
  readonly lbcport: number
  readonly lbsport: number
  readonly #balancerPlace: Place
  readonly #shards: number
  /** Flags for every server. */
  readonly #flags: readonly string[]
  #balancer: ChildProcess | null = null
  balancerIo: Io = io

  private constructor(firstPort: number, places: Places, flags: readonly string[]) {
    super()
    this.#flags = flags
    this.lbcport = firstPort
    this.lbsport = firstPort + 1
    this.#balancerPlace = places.balancer
    this.#shards = places.shards ?? 1
    for (const [k, place] of places.servers.entries()) {
      this.servers.push({
        place,
        cport: firstPort + 2 + 2 * k,
        sport: firstPort + 3 + 2 * k,
        directory: join(this.directory, `srv-${k + 1}`),
        process: null,
      })
    }
  }

  /** Starts a load balancer and servers with these flags, and waits until all are voters. */
  static async start(serverCount = 3, ...flags: string[]): Promise<TestCluster> {
    const servers = Array.from({ length: serverCount }, () => LOOPBACK)
    const cluster = await TestCluster.launch({ balancer: LOOPBACK, servers }, ...flags)
    await cluster.ready().catch(async (error) => {
      await cluster.stop()
      throw error
    })
    return cluster
  }

  /** Starts the processes without waiting for them. */
  static async launch(places: Places, ...flags: string[]): Promise<TestCluster> {
    const cluster = await TestCluster.#create(places, flags)
    cluster.startBalancer()
    for (const server of cluster.servers) cluster.startServer(server)
    return cluster
  }

  /** Allocates ports and directories without starting any process. */
  static prepare(serverCount: number, ...flags: string[]): Promise<TestCluster> {
    const servers = Array.from({ length: serverCount }, () => LOOPBACK)
    return TestCluster.#create({ balancer: LOOPBACK, servers }, flags)
  }

  static async #create(places: Places, flags: readonly string[]): Promise<TestCluster> {
    return new TestCluster(await freePorts(2 + 2 * places.servers.length), places, flags)
  }

  /** null after it was killed. */
  get balancer(): ChildProcess | null {
    return this.#balancer
  }

  startBalancer(...flags: string[]): void {
    const { cip, sip } = this.#balancerPlace
    this.#balancer = this.spawn(this.#balancerPlace, [
      'addlb',
      '--cip',
      cip,
      '--cport',
      this.lbcport,
      '--sip',
      sip,
      '--sport',
      this.lbsport,
      '--data',
      join(this.directory, 'lb'),
      ...(this.#shards > 1 ? ['--shards', this.#shards] : []),
      ...flags,
    ])
  }

  startServer(server: ServerProcess, ...flags: string[]): void {
    const { cip, sip } = server.place
    server.process = this.spawn(server.place, [
      'addsrv',
      '--cip',
      cip,
      '--cport',
      server.cport,
      '--sip',
      sip,
      '--sport',
      server.sport,
      '--lbip',
      this.#balancerPlace.sip,
      '--lbport',
      this.lbsport,
      '--data',
      server.directory,
      ...this.#flags,
      ...flags,
    ])
  }

  killBalancer(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#balancer
    this.#balancer = null
    return kill(child, signal)
  }

  status(): Promise<ClusterStatus> {
    return fetchStatus(this.balancerIo, [{ host: this.#balancerPlace.cip, port: this.lbcport }])
  }

  /** Equivalent to `raftcached config reads`. */
  async setReads(mode: ReadMode, timeoutMs = 20_000): Promise<void> {
    const asked = [{ host: this.#balancerPlace.cip, port: this.lbcport }]
    const cluster = {
      asked,
      whom: 'load balancer',
      io: this.balancerIo,
      servers: this.serversIo,
    } as const
    await changeAllShards(cluster, `read-mode ${mode}`, timeoutMs, () => {})
  }

  /** The leader, according to the load balancer. */
  async findLeader(): Promise<ServerProcess | undefined> {
    const { leader, members } = await this.status()
    const cport = members.find((member) => member.id === leader)?.cport
    return this.servers.find((server) => server.cport === cport && server.process)
  }

  /** Waits until all servers are live voters that have applied every entry committed so far. */
  async ready(timeoutMs = 20_000): Promise<void> {
    const committed = await eventually(
      'a leader of each shard',
      async () => {
        const { members } = await this.status()
        const leaders = members.filter(({ role, alive }) => role === 'leader' && alive)
        const indexes = new Map(leaders.map(({ cluster, commitIndex }) => [cluster, commitIndex]))
        return indexes.size === this.#shards && indexes
      },
      timeoutMs,
    )
    // Ask the servers directly: the load balancer still reports a just-killed server as alive.
    const isReady = async ({ place, cport }: ServerProcess) => {
      const address = { host: place.cip, port: cport }
      const { members } = await fetchStatus(this.serversIo, [address], 'server')
      const self = members.find((member) => member.cport === cport)
      return self?.voter && (self.appliedIndex ?? 0) >= (committed.get(self.cluster) ?? 0)
    }
    await eventually(
      'every server a voter and up to date',
      async () => (await Promise.all(this.servers.map(isReady))).every(Boolean),
      timeoutMs,
    )
    await eventually(
      'the load balancer lists every server as a live voter',
      async () => {
        const { members } = await this.status()
        return members.filter(({ alive, voter }) => alive && voter).length === this.servers.length
      },
      timeoutMs,
    )
  }

  override async killAll(): Promise<void> {
    await super.killAll()
    await this.killBalancer()
  }
}
