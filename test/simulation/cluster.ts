/**
 * The processes of a simulated cluster: the servers and load balancers that are
 * shipped, each on a host of its own, started again when they end.
 */

import type { Logger } from '../../src/io/logger.ts'
import { type CoordinatorTiming, DEFAULT_COORDINATOR_TIMING } from '../../src/lb/coordinator.ts'
import { Balancer } from '../../src/lb/lb.ts'
import { shardOfGroup } from '../../src/protocol/cluster/shard-map.ts'
import { DROP_REASONS } from '../../src/protocol/cluster/status.ts'
import type { Limits, SlownessRules } from '../../src/server/limits/capacity-rules.ts'
import type { RaftTiming } from '../../src/server/raft/raft.ts'
import type { Replica } from '../../src/server/replica/replica.ts'
import { Server, type ServerOptions } from '../../src/server/server.ts'
import type { CrashPolicy, MemoryDisk } from '../support/io/memory-disk.ts'
import { Host } from './host.ts'
import type { SimNetwork } from './network.ts'
import type { World } from './world.ts'

export const CLIENT_PORT = 7001
const PEER_PORT = 6001
export const BALANCER_CLIENT_PORT = 5002
const BALANCER_PORT = 5001
export const DATA = 'data'
export const REQUEST_TIMEOUT_MS = 2_000

/** Slower than real ones, to see more of a minute in less time; what they are to each other stays. */
const TIMING: Omit<RaftTiming, 'gatherBytes'> = {
  heartbeatMs: 400,
  electionTimeoutMs: 1_200,
  quorumTimeoutMs: 2_000,
  campaignTimeoutMs: 300,
  closedLeaderDelayMs: 80,
  roundPatienceMs: 20,
  commitDelayMs: 4,
}

const BALANCER_TIMING: CoordinatorTiming = {
  ...DEFAULT_COORDINATOR_TIMING,
  heartbeatMs: 500,
  suspectMs: 1_200,
  askMs: 200,
  campaignMs: 1_200,
  offerMs: 2_000,
}

/** Quicker than real ones, to see it often in a minute with few writes. */
export const SLOWNESS: SlownessRules = { lateMs: 50, slowMs: 250, graceMs: 1_000, againMs: 4_000 }

/** Far more than the log of a run, so that the reserve is never used up. */
export const DISK_RESERVE_BYTES = 16 * 1024 * 1024

/** Thrown by checkers; ends the run. */
export class Violation extends Error {}

/** Something that runs as a process on a host. */
export abstract class Process {
  readonly host: Host
  readonly world: World
  readonly network: SimNetwork
  /** Why it ended by itself, if it did. */
  lastFailure = ''
  /** When it may start again. */
  #restartAtMs = 0
  /** Nobody starts it again. */
  #isRetired = false

  constructor(world: World, network: SimNetwork, name: string) {
    this.world = world
    this.network = network
    this.host = new Host(world, network, name)
  }

  /** What a supervisor does: starts it again after so long, unless it is lost. */
  startAfter(delayMs: number): void {
    this.#restartAtMs = this.world.nowMs + delayMs
    this.world.after(delayMs, () => this.#maybeStart())
  }

  #maybeStart(): void {
    const { host, world } = this
    if (host.isUp || this.#isRetired || world.nowMs < this.#restartAtMs) return
    this.world.trace(host.name, () => 'starts')
    const io = host.boot()
    const { epoch } = host
    host.onCrash = (error) => this.#failed(epoch, error)
    world.hasPromises = true
    this.start(io, (error) => this.#failed(epoch, error)).catch((error) =>
      this.#failed(epoch, error),
    )
  }

  kill(downMs: number): void {
    this.world.trace(this.host.name, () => `killed, down ${downMs.toFixed(0)} ms`)
    this.#end(downMs)
    this.host.kill()
  }

  /** It ends, and stays so. */
  retire(): void {
    this.#isRetired = true
    if (this.host.isUp) this.kill(0)
  }

  losePower(policy: CrashPolicy, downMs: number): void {
    this.world.trace(this.host.name, () => `loses power (${policy.contents}, ${policy.names})`)
    this.#end(downMs)
    this.host.losePower(policy)
  }

  #failed(epoch: number, error: Error): void {
    if (this.host.epoch !== epoch || !this.host.isUp) return
    this.lastFailure = error.message
    this.world.trace(this.host.name, () => `ends by itself: ${error.message}`)
    this.#end(this.world.between(200, 1_500))
    this.host.kill()
    this.onFailure(error)
  }

  #end(downMs: number): void {
    this.startAfter(downMs)
    this.stopped()
  }

  abstract start(io: ReturnType<Host['boot']>, onFailure: (error: Error) => void): Promise<void>
  abstract stopped(): void
  abstract onFailure(error: Error): void

  protected logger(): Logger {
    const say = (fields: object, message: string) =>
      this.world.trace(this.host.name, () => `${message} ${JSON.stringify(fields)}`)
    const warn = (fields: object, message: string) => {
      say(fields, message)
      if (message.includes(DROP_REASONS.senseless)) this.network.senseless ??= message
    }
    return { info: say, warn, error: say }
  }
}

/** What all servers of a run are started with. */
export interface Settings {
  readonly requestTimeoutMs: number
  readonly slowness: SlownessRules
  readonly evictAfterMs: number
  /** Small ones are cut all the time, and peers need snapshots. */
  readonly segmentBytes: number
  readonly snapshotPieceBytes: number
  readonly scrubIntervalMs: number
  /** So many of the servers are of a version before, until they are upgraded, and speak that. */
  readonly oldRatio: number
  readonly oldProtocol: number
  readonly limits: Limits
  /** See RaftTiming; with little, appends overlap. */
  readonly gatherBytes: number
  /** What clients may take of a server's memory, if it is not the usual. */
  readonly clientMemoryBytes?: number
  /** Absent: each host is a zone. */
  readonly zoneOf?: (host: string) => string | undefined
}

export class ServerProcess extends Process {
  /** Options that a test sets for the next starts. */
  overrides: Partial<ServerOptions> = {}
  server: Server | null = null
  /** When it ended the last time it was a member, and not at its start. */
  wasMember = false
  /** Something of its rotted, and is not repaired yet. */
  isDamaged = false
  /** Ids of those whose disk it was before. */
  readonly lostIds = new Set<string>()
  /** One that was started with a copy of its disk, beside it. */
  copy: ServerProcess | null = null
  #id: string | null = null
  #group: string | null = null
  readonly #balancerHosts: readonly string[]
  readonly #settings: Settings
  /** It speaks the peers' protocol of a version before. */
  #isOld: boolean
  readonly #onFailure: (process: ServerProcess, error: Error) => void

  constructor(
    world: World,
    network: SimNetwork,
    name: string,
    balancerHosts: readonly string[],
    settings: Settings,
    onFailure: (process: ServerProcess, error: Error) => void,
  ) {
    super(world, network, name)
    this.#balancerHosts = balancerHosts
    this.#settings = settings
    this.#isOld = world.chance(settings.oldRatio)
    this.#onFailure = onFailure
  }

  /** The id it was last known by; null before its first start. It has another one in each shard. */
  get id(): string | null {
    const id = this.server?.id ?? this.#id
    if (id !== this.#id && this.#id !== null) this.lostIds.add(this.#id)
    this.#id = id
    return id
  }

  /** The group it belongs to, or did last. */
  get group(): string | null {
    this.#group = this.server?.group ?? this.#group
    return this.#group
  }

  /** Which shard it belongs to, or did last; 0 if there is one. */
  get shard(): number {
    return shardOfGroup(this.group ?? '')
  }

  get node(): Replica | null {
    return this.host.isUp ? (this.server?.node ?? null) : null
  }

  /** The old version runs no more; the next start is one of the new. */
  upgrade(): void {
    if (!this.#isOld) return
    this.#isOld = false
    const downMs = this.world.between(50, 500)
    if (this.server) this.stopCleanly(downMs)
    else if (this.host.isUp) this.kill(downMs)
  }

  /** A new disk is a new server. */
  swapDisk(downMs: number): void {
    this.world.trace(this.host.name, () => 'gets an empty disk')
    if (this.#id !== null) this.lostIds.add(this.#id)
    this.#id = null
    this.kill(downMs)
    this.#group = null
    this.host.disk = this.host.disk.emptied()
  }

  /**
   * Somebody starts a copy of its disk on another machine.
   * @param isClone Of the device: files don't know.
   */
  startCopy(isClone: boolean): void {
    const { world, host } = this
    const name = `${host.name}'`
    world.trace(host.name, () => `is copied to ${name}`)
    const copy = new ServerProcess(
      ...([world, this.network, name, this.#balancerHosts, this.#settings] as const),
      this.#onFailure,
    )
    copy.host.disk = host.disk.copied(copy.host.diskOptions, isClone)
    copy.#id = this.#id
    copy.#group = this.group
    this.copy = copy
    copy.startAfter(world.between(0, 3_000))
  }

  /** A copy of its disk takes the place of it: what was written since is lost. */
  restoreCopy(copied: MemoryDisk, downMs: number): void {
    this.world.trace(this.host.name, () => 'gets a copy of its disk')
    this.isDamaged = true
    this.kill(downMs)
    this.host.disk = copied
  }

  async start(io: ReturnType<Host['boot']>, onFailure: (error: Error) => void): Promise<void> {
    const { name } = this.host
    const { epoch } = this.host
    const { evictAfterMs, segmentBytes, snapshotPieceBytes, scrubIntervalMs } = this.#settings
    const { limits, oldProtocol, gatherBytes, requestTimeoutMs, slowness } = this.#settings
    const { clientMemoryBytes } = this.#settings
    const zone = this.#settings.zoneOf?.(name)
    const server = await Server.start({
      io,
      logger: this.logger(),
      keys: this.network.keyring?.keysFor(this),
      directory: DATA,
      client: { host: name, port: CLIENT_PORT },
      peer: { host: name, port: PEER_PORT },
      advertiseCip: name,
      advertiseSip: name,
      balancers: this.#balancerHosts.map((host) => ({ host, port: BALANCER_PORT })),
      requestTimeoutMs,
      timing: { ...TIMING, gatherBytes },
      membership: { evictAfterMs, votersMax: 5 },
      ...(this.#isOld ? { protocol: oldProtocol } : {}),
      ...(clientMemoryBytes === undefined ? {} : { clientMemoryBytes }),
      ...(zone === undefined ? {} : { zone }),
      ...{ segmentBytes, snapshotPieceBytes, scrubIntervalMs },
      limits,
      slowness,
      onLeave: () => this.stopCleanly(this.world.between(100, 3_000)),
      onFailure,
      ...this.overrides,
    })
    if (this.host.epoch !== epoch) return
    this.server = server
    this.#id = server.id
    server.gateway.setMemoryLimit(limits.memoryBytes) // as it is by now
  }

  /** What SIGTERM does: it finishes what it is at, and ends. */
  stopCleanly(downMs: number): void {
    const { server, host, world } = this
    if (!server) return
    const { epoch } = host
    world.trace(host.name, () => 'is asked to stop')
    world.hasPromises = true
    const end = () => {
      if (host.epoch === epoch && host.isUp) this.kill(downMs)
    }
    server.stop().then(end, end)
  }

  stopped(): void {
    this.wasMember = this.server?.node != null
    this.server = null
  }

  onFailure(error: Error): void {
    this.#onFailure(this, error)
  }
}

export class BalancerProcess extends Process {
  /** How many shards the cluster gets. */
  shards = 1

  async start(io: ReturnType<Host['boot']>, onFailure: (error: Error) => void): Promise<void> {
    await Balancer.start({
      io,
      logger: this.logger(),
      client: { host: this.host.name, port: BALANCER_CLIENT_PORT },
      server: { host: this.host.name, port: BALANCER_PORT },
      directory: DATA,
      keys: this.network.keyring?.keysFor(this),
      timing: BALANCER_TIMING,
      shards: this.shards,
      onFailure,
    })
  }

  /** Its next start finds an empty disk. */
  forgetDisk(): void {
    this.host.disk = this.host.disk.emptied()
  }

  stopped(): void {}
  onFailure(): void {}
}
