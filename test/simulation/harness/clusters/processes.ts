/** Runs the real server and load balancer code on simulated hosts, restarting it after an exit. */

import type { Logger } from '../../../../src/io/logger.ts'
import {
  type CoordinatorTiming,
  DEFAULT_COORDINATOR_TIMING,
} from '../../../../src/lb/coordinator.ts'
import { Balancer } from '../../../../src/lb/lb.ts'
import { shardOfGroup } from '../../../../src/protocol/cluster/shard-map.ts'
import { DROP_REASONS } from '../../../../src/protocol/cluster/status.ts'
import { OLDEST_PEER_PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import type { Limits, SlownessRules } from '../../../../src/server/limits/capacity-rules.ts'
import { DEFAULT_TIMING, type RaftTiming } from '../../../../src/server/raft/raft.ts'
import type { Replica } from '../../../../src/server/replica/replica.ts'
import { Server, type ServerOptions } from '../../../../src/server/server.ts'
import type { CrashPolicy, MemoryDisk } from '../../../support/io/memory-disk.ts'
import type { Invariant } from '../checks/names.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'

export const CLIENT_PORT = 7001
export const PEER_PORT = 6001
export const BALANCER_CLIENT_PORT = 5002
const BALANCER_PORT = 5001
export const DATA = 'data'
export const REQUEST_TIMEOUT_MS = 2_000

/** Slower than the defaults, in the same proportions, so that a simulated minute costs less CPU. */
const SLOWED_TIMING: Omit<RaftTiming, 'batchBytes'> = {
  heartbeatMs: 400,
  suspectMs: 1_000,
  electionTimeoutMs: 1_200,
  quorumTimeoutMs: 2_000,
  campaignTimeoutMs: 300,
  closedLeaderDelayMs: 80,
  roundTimeoutMs: 20,
  commitDelayMs: 4,
}

/** Fast elections let a write outlive its leader. */
const FAST_TIMING: Omit<RaftTiming, 'batchBytes'> = {
  ...SLOWED_TIMING,
  heartbeatMs: 100,
  suspectMs: 250,
  electionTimeoutMs: 300,
  quorumTimeoutMs: 1_000,
  campaignTimeoutMs: 150,
  closedLeaderDelayMs: 40,
}

export const TIMINGS = { shipped: DEFAULT_TIMING, slowed: SLOWED_TIMING, fast: FAST_TIMING }
export type Timing = keyof typeof TIMINGS

const BALANCER_TIMING: CoordinatorTiming = {
  ...DEFAULT_COORDINATOR_TIMING,
  heartbeatMs: 500,
  suspectMs: 1_200,
  askMs: 200,
  campaignMs: 1_200,
  offerMs: 2_000,
}

/** More sensitive than the defaults, so that the rules trigger in a minute with few writes. */
export const SLOWNESS: SlownessRules = { lateMs: 50, slowMs: 250, graceMs: 1_000, againMs: 4_000 }

/** Far more than the log of a run, so that the reserve is never used up. */
export const DISK_RESERVE_BYTES = 16 * 1024 * 1024

/** Thrown by checkers; ends the run. */
export class Violation extends Error {
  constructor(checker: Invariant, what: string) {
    super(`${checker}: ${what}`)
  }
}

/** A supervised process on a host. */
export abstract class Process {
  readonly host: Host
  readonly world: World
  readonly network: SimNetwork
  /** The error of its last spontaneous exit. */
  lastFailure = ''
  #restartAtMs = 0
  /** If true, the process is never restarted. */
  #isRetired = false

  constructor(world: World, network: SimNetwork, name: string) {
    this.world = world
    this.network = network
    this.host = new Host(world, network, name)
  }

  /** Schedules a restart, as a supervisor would, unless the process is retired. */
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

  /** Stops the process permanently. */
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

  onWarning: (fields: object, message: string) => void = () => {}

  protected logger(): Logger {
    const say = (fields: object, message: string) =>
      this.world.trace(this.host.name, () => `${message} ${JSON.stringify(fields)}`)
    const warn = (fields: object, message: string) => {
      say(fields, message)
      this.onWarning(fields, message)
      if (message.includes(DROP_REASONS.senseless)) this.network.invalidMessage ??= message
    }
    return { info: say, warn, error: say }
  }
}

/** Settings shared by all servers of a run. */
export interface Settings {
  /** By default `slowed`. */
  readonly timing?: Timing
  readonly requestTimeoutMs: number
  readonly slowness: SlownessRules
  readonly evictAfterMs: number
  /** Small segments cause frequent compaction and snapshot transfers. */
  readonly segmentBytes: number
  readonly snapshotChunkBytes: number
  readonly scrubIntervalMs: number
  /** Fraction of servers that speak the previous release's protocol until they are upgraded. */
  readonly oldRatio: number
  readonly limits: Limits
  /** See RaftTiming; a small value makes appends overlap. */
  readonly batchBytes: number
  /** Overrides the client memory limit. */
  readonly clientMemoryBytes?: number
  readonly connectionsMax?: number
  /** By default, each host is its own zone. */
  readonly zoneOf?: (host: string) => string | undefined
}

export class ServerProcess extends Process {
  readonly directory: string = DATA
  /** Options that a test sets for the next starts. */
  overrides: Partial<ServerOptions> = {}
  server: Server | null = null
  /** Whether the last exit happened while it was a member, rather than during startup. */
  wasMember = false
  /** Its data is corrupt and not yet repaired. */
  isCorrupt = false
  /** Its data directory has disappeared while it runs. */
  hasLostFiles = false
  /** Server IDs that this process had earlier. */
  readonly lostIds = new Set<string>()
  /** A duplicate process that was started from a copy of its disk. */
  copy: ServerProcess | null = null
  /** Until then, a request to remove it may be in progress. */
  leavesUntilMs = 0
  /** Another program has taken its disk space before the reserve file was complete. */
  lacksReserveFile = false
  /** Called when it exits by itself. A `Driver` replaces this with its rule on exits. */
  onExit: (process: ServerProcess, error: Error) => void
  /** Like `server`, but a token member is here during its start, in which it takes part in Raft. */
  #created: Server | null = null
  #id: string | null = null
  #group: string | null = null
  readonly #balancerHosts: readonly string[]
  readonly #settings: Settings
  /** Whether it uses an older peer protocol. */
  #isOld: boolean

  constructor(
    world: World,
    network: SimNetwork,
    name: string,
    balancerHosts: readonly string[],
    settings: Settings,
    onExit: ServerProcess['onExit'] = (_, error) => {
      throw error
    },
  ) {
    super(world, network, name)
    this.#balancerHosts = balancerHosts
    this.#settings = settings
    this.#isOld = world.chance(settings.oldRatio)
    this.onExit = onExit
  }

  /** Its last known ID, which changes with its shard; null before the first start. */
  get id(): string | null {
    if (this.#created) this.noteId(this.#created.id)
    return this.#id
  }

  protected noteId(id: string): void {
    if (id !== this.#id && this.#id !== null) this.lostIds.add(this.#id)
    this.#id = id
  }

  /** Its current or most recent Raft group. */
  get group(): string | null {
    this.#group = this.#created?.group ?? this.#group
    return this.#group
  }

  /** Its current or most recent shard; 0 in an unsharded cluster. */
  get shard(): number {
    return shardOfGroup(this.group ?? '')
  }

  get replica(): Replica | null {
    return this.host.isUp ? (this.#created?.replica ?? null) : null
  }

  /** The data path, while the client port is open. */
  get gateway(): Server['gateway'] | null {
    const server = this.#created
    return server?.isListening && !server.isStopped ? server.gateway : null
  }

  /** The client port closes at some moment of the stop. */
  get isStopping(): boolean {
    return this.#created?.isStopped === true
  }

  get isListening(): boolean {
    return this.gateway !== null
  }

  /** The peer address of the member that executes its clients' requests. */
  get relayTarget() {
    return this.#created?.gateway.relay?.target ?? null
  }

  protected get whyNoReplica(): string | undefined {
    return this.#created?.gateway.whyNoReplica
  }

  /** The keys of a token member. */
  get keys(): ServerOptions['keys'] {
    return this.overrides.keys
  }

  /** Whether it takes itself for a leader, rightly or not. */
  get isLeader(): boolean {
    return this.replica?.raft.role === 'leader'
  }

  /** Restarts an old-version server as the current version. */
  upgrade(): void {
    if (!this.#isOld) return
    this.#isOld = false
    const downMs = this.world.between(50, 500)
    if (this.server) this.stopCleanly(downMs)
    else if (this.host.isUp) this.kill(downMs)
  }

  /** Replaces the disk with an empty one, which gives the server a new identity. */
  swapDisk(downMs: number): void {
    this.world.trace(this.host.name, () => 'gets an empty disk')
    if (this.#id !== null) this.lostIds.add(this.#id)
    this.#id = null
    this.kill(downMs)
    this.#group = null
    this.host.disk = this.host.disk.emptied()
  }

  /**
   * Starts a copy of its disk on another host.
   * @param isClone A block-level copy, which the files' metadata does not reveal.
   */
  startCopy(isClone: boolean): void {
    const { world, host } = this
    const name = `${host.name}'`
    world.trace(host.name, () => `is copied to ${name}`)
    const copy = new ServerProcess(
      world,
      this.network,
      name,
      this.#balancerHosts,
      this.#settings,
      this.onExit,
    )
    copy.host.disk = host.disk.copied(copy.host.diskOptions, isClone)
    copy.#id = this.#id
    copy.#group = this.group
    this.copy = copy
    copy.startAfter(world.between(0, 3_000))
  }

  /** Replaces its disk with an earlier copy, losing all later writes. */
  restoreCopy(copied: MemoryDisk, downMs: number): void {
    this.world.trace(this.host.name, () => 'gets a copy of its disk')
    this.isCorrupt = true
    this.kill(downMs)
    this.host.disk = copied
  }

  async start(io: ReturnType<Host['boot']>, onFailure: (error: Error) => void): Promise<void> {
    const { name } = this.host
    const { epoch } = this.host
    const { evictAfterMs, segmentBytes, snapshotChunkBytes, scrubIntervalMs } = this.#settings
    const { limits, batchBytes, requestTimeoutMs, slowness } = this.#settings
    const { clientMemoryBytes, connectionsMax, timing = 'slowed' } = this.#settings
    const zone = this.#settings.zoneOf?.(name)
    const options: ServerOptions = {
      io,
      logger: this.logger(),
      keys: this.network.keyring?.keysFor(this),
      directory: this.directory,
      client: { host: name, port: CLIENT_PORT },
      peer: { host: name, port: PEER_PORT },
      advertiseCip: name,
      advertiseSip: name,
      balancers: this.#balancerHosts.map((host) => ({ host, port: BALANCER_PORT })),
      requestTimeoutMs,
      timing: { ...TIMINGS[timing], batchBytes },
      membership: { evictAfterMs, votersMax: 5 },
      ...(this.#isOld ? { protocol: OLDEST_PEER_PROTOCOL } : {}),
      ...(clientMemoryBytes === undefined ? {} : { clientMemoryBytes }),
      ...(connectionsMax === undefined ? {} : { connectionsMax }),
      ...(zone === undefined ? {} : { zone }),
      segmentBytes,
      snapshotChunkBytes,
      scrubIntervalMs,
      limits,
      slowness,
      onLeave: () => this.stopCleanly(this.world.between(100, 3_000)),
      onFailure,
      ...this.overrides,
    }
    const server = await Server.start(options, (created) => {
      if (options.token && this.host.epoch === epoch) this.#created = created
    })
    if (this.host.epoch !== epoch) return
    this.server = server
    this.#created = server
    this.#id = server.id
    server.admin.setMemoryLimit(limits.memoryBytes) // may have changed during startup
  }

  /** Shuts down gracefully, as on SIGTERM. */
  stopCleanly(downMs: number): void {
    const { server, host, world } = this
    const relaying = this.relayTarget && this.#created
    if (!server && !relaying) return
    const { epoch } = host
    world.trace(host.name, () => 'is asked to stop')
    world.hasPromises = true
    const end = () => {
      if (host.epoch === epoch && host.isUp) this.kill(downMs)
    }
    const stopped = server?.stop() ?? relaying?.abandonStart()
    stopped?.then(end, end)
  }

  stopped(): void {
    this.wasMember = this.server?.replica != null
    this.server = null
    this.#created = null
  }

  onFailure(error: Error): void {
    this.onExit(this, error)
  }
}

export class BalancerProcess extends Process {
  /** Number of shards to bootstrap. */
  shards = 1
  timing = BALANCER_TIMING

  async start(io: ReturnType<Host['boot']>, onFailure: (error: Error) => void): Promise<void> {
    await Balancer.start({
      io,
      logger: this.logger(),
      client: { host: this.host.name, port: BALANCER_CLIENT_PORT },
      server: { host: this.host.name, port: BALANCER_PORT },
      directory: DATA,
      keys: this.network.keyring?.keysFor(this),
      timing: this.timing,
      shards: this.shards,
      onFailure,
    })
  }

  /** Empties the disk for the next start. */
  forgetDisk(): void {
    this.host.disk = this.host.disk.emptied()
  }

  stopped(): void {}
  onFailure(): void {}
}
