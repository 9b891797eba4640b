/**
 * Runs one seed: a cluster and its clients, with a minute of faults and then a fault-free phase.
 *
 * Phase one checks safety, and stops at the first violation. Phase two checks liveness: every
 * server must serve reads and writes, and replicas must converge. The history must be linearizable.
 */

import { newestPlan } from '../../../../src/server/shards/migration/planner.ts'
import { FailureWatch, Operator } from '../checks/diagnosis.ts'
import { Checkers, fail, voteIn } from '../checks/invariants.ts'
import { Ownership } from '../checks/ownership.ts'
import { BulkWriter } from '../clients/bulk-writer.ts'
import { CacheClients, hasCacheMode } from '../clients/cache-clients.ts'
import { DeepPipelines } from '../clients/deep-pipelines.ts'
import { ExpiryClient } from '../clients/expiry-client.ts'
import { KnownKeys } from '../clients/known-keys.ts'
import { Program } from '../clients/library-counters.ts'
import { SimClient } from '../clients/memcached-client.ts'
import { hasReaders, READER_HOSTS, Readers } from '../clients/readers.ts'
import { hasWatchers, WATCHERS_HOST, Watchers } from '../clients/watchers.ts'
import type { Mix } from '../clients/workload.ts'
import {
  BalancerProcess,
  CLIENT_PORT,
  DISK_RESERVE_BYTES,
  REQUEST_TIMEOUT_MS,
  ServerProcess,
  type Settings,
  SLOWNESS,
} from '../clusters/processes.ts'
import {
  DATA_KEYS,
  DATA_VALUE_BYTES,
  drawHardware,
  equip,
  GOOD_HARDWARE,
  type Hardware,
  SEGMENT_BYTES_MAX,
  withEnoughSpace,
} from '../environment/hardware.ts'
import { Host } from '../environment/host.ts'
import { SimNetwork } from '../environment/network.ts'
import { World } from '../environment/world.ts'
import { EVICTION_EVERY, EvictionChanges } from '../faults/eviction-changes.ts'
import { ForwardingFaults } from '../faults/forwarding-faults.ts'
import { Keyring } from '../faults/keyring.ts'
import { RaftTransitions } from '../faults/raft-transitions.ts'
import { Faults } from '../faults/random-faults.ts'
import { Driver, PROGRESS, type SimulationResult, waitUntil } from './driver.ts'
import { FollowerRun, isFollowerRun } from './follower-run.ts'
import { isKeepRun, KeepRun } from './keep-run.ts'
import { MovingRun } from './moving-run.ts'
import { isProxyRun, ProxyRun } from './proxy-run.ts'
import { isRollbackRun, RollbackRun } from './rollback-run.ts'
import { isTokenRun, TokenRun } from './token-run.ts'
import { isVolatileRun, VolatileRun } from './volatile-run.ts'

const FAULTS_MS = 60_000
/** Mostly three, as in production; larger clusters cost more time and find few more bugs. */
const SERVER_COUNTS = [2, 3, 3, 3, 3, 4, 5, 5, 6, 7]
/** Every nth seed is sharded, with a shard count drawn from `SHARDS`. */
export const SHARDS_EVERY = 4
const SHARDS = [2, 2, 3, 4]
/** Every nth seed has a cluster key. */
const KEY_EVERY = 3
/** The cluster must recover within this time after the faults. */
const HEAL_MS = 30_000
const CONVERGE_MS = 5_000
/** A migration may first wait for a dead member's eviction, then for the shortage to be noticed. */
const MOVE_MS = 10_000
/** Time limit for a batch after the faults, including restarts and elections. */
const BATCH_MS = 15_000
/** On slow hardware, leadership must stay stable for this long. */
const STEADY_MS = 10_000
/** A new shard may still be holding its first election when the faults are over. */
const FIRST_LEADER_TERM = 2
/** The servers must be spread evenly over the shards within this time. */
const FAIR_MS = 60_000
/** A probe's retry interval. */
const PROBE_MS = 3_000
/** Clients continue after the faults until they have made this many operations. */
const OPERATIONS_MIN = 200
/** Fraction of seeds that use only basic commands. */
const PLAIN_RATIO = 0.4
/** The peer protocols of the releases. */
const RELEASED_PROTOCOLS = [6, 10, 11, 12, 13, 14]
/** Fraction of seeds that enable lease reads. */
const LEASE_RATIO = 0.5
/** The same for seeds with readers, which confirm reads only without a lease. */
const READERS_LEASE_RATIO = 0.15
/** Fraction of seeds with a client that pipelines hundreds of sets. */
const FILLER_RATIO = 0.3
/** Fraction of seeds with a program that uses the client library. */
const PROGRAM_RATIO = 0.5
/** Fraction of seeds with clients that send deep pipelines of reads and writes. */
const DEEP_RATIO = 0.5
const FILLER_VALUE_BYTES = [1, 1, 2_000, null] as const
const STREAM_BYTES_MAX = 64 * 1024 * 1024
/** The exit message of a duplicate process, detected by a peer or by a load balancer. */
const DUPLICATE_MESSAGE = /another process runs as|is a copy of its data/

export async function simulate(
  seed: number,
  onTrace: ((line: string) => void) | null = null,
): Promise<SimulationResult> {
  if (isKeepRun(seed)) return new KeepRun(seed, onTrace).run()
  if (isRollbackRun(seed)) return new RollbackRun(seed, onTrace).run()
  if (isTokenRun(seed)) return new TokenRun(seed, onTrace).run()
  if (isFollowerRun(seed)) return new FollowerRun(seed, onTrace).run()
  if (isVolatileRun(seed)) return VolatileRun.run(seed, onTrace)
  if (isProxyRun(seed)) return new ProxyRun(seed, onTrace).run()
  return (isMovingRun(seed) ? new MovingRun(seed, onTrace) : new Simulation(seed, onTrace)).run()
}

/** Three of every four sharded seeds run moving-run.ts. */
export function isMovingRun(seed: number): boolean {
  return seed % SHARDS_EVERY === 0 && (seed / SHARDS_EVERY) % 4 !== 1
}

class Simulation {
  readonly #seed: number
  readonly #world: World
  readonly #network: SimNetwork
  readonly #driver: Driver
  readonly #hardware: Hardware
  readonly #servers: ServerProcess[]
  readonly #balancers: readonly BalancerProcess[]
  readonly #clients: SimClient[]
  readonly #bulkWriter: BulkWriter | null
  readonly #expiryClient: ExpiryClient
  readonly #pipelines: DeepPipelines | null
  readonly #program: Program | null
  readonly #readers: Readers | null
  readonly #watchers: Watchers | null
  readonly #faults: Faults
  readonly #evictionChanges: EvictionChanges | null
  readonly #cache: CacheClients | null
  readonly #forwardingFaults: ForwardingFaults
  /** One per Raft group. */
  readonly #checkers: Checkers[] = []
  readonly #ownership = new Ownership((line) => this.#world.trace('!', line))
  /** Checks the votes of all groups. */
  readonly #votes: Checkers
  readonly #transitions: RaftTransitions
  readonly #failures = new FailureWatch()
  /** IDs of the servers that were duplicated. */
  readonly #copiedIds = new Set<string | null>()
  /** The memory limit is lifted in phase two, so that the probes can write. */
  readonly #limits = {
    memoryBytes: Number.POSITIVE_INFINITY,
    diskReserveBytes: DISK_RESERVE_BYTES,
  }

  constructor(seed: number, onTrace: ((line: string) => void) | null) {
    this.#seed = seed
    const world = new World(seed)
    world.onTrace = onTrace
    this.#world = world
    this.#network = new SimNetwork(world)
    this.#driver = new Driver(seed, world, this.#network)
    if (seed % KEY_EVERY === 0) new Keyring(world, this.#network, world.chance(0.6))
    const shardCount = seed % SHARDS_EVERY === 0 ? world.pick(SHARDS) : 1
    const isSharded = shardCount > 1
    const serverCount = isSharded
      ? shardCount * world.integer(2, 3) + world.integer(0, 1)
      : world.pick(SERVER_COUNTS)
    const balancerNames = world.chance(0.4) ? ['lb1', 'lb2'] : ['lb1']
    this.#balancers = balancerNames.map((name) => new BalancerProcess(world, this.#network, name))
    for (const balancer of this.#balancers) balancer.shards = shardCount
    // Enough for only some of the two to six items.
    if (world.chance(0.2)) this.#limits.memoryBytes = world.integer(150, 500)
    const hasEviction = seed % EVICTION_EVERY === 0 || hasCacheMode(seed)
    // Constant eviction would hide most old values.
    const isFull = hasEviction && (!hasCacheMode(seed) || world.chance(0.3))
    if (hasCacheMode(seed)) this.#limits.memoryBytes = Number.POSITIVE_INFINITY
    if (isFull) this.#limits.memoryBytes = world.integer(600, 2_000)
    const hasFiller = this.#limits.memoryBytes === Infinity && world.chance(FILLER_RATIO)
    this.#hardware = drawHardware(world)
    const { valueBytesMax, moreRequestMs, diskBytes } = this.#hardware
    const isSmall = diskBytes < Number.POSITIVE_INFINITY
    if (isSmall) this.#limits.diskReserveBytes = Math.floor(diskBytes / 8)
    const fillerBytes = world.pick(FILLER_VALUE_BYTES) ?? valueBytesMax
    const isMuch = isSmall || (hasFiller && fillerBytes > 10_000)
    const settings: Settings = {
      limits: this.#limits,
      requestTimeoutMs: REQUEST_TIMEOUT_MS + moreRequestMs,
      // When all disks are slow, the leader is often the slowest by chance.
      slowness: { ...SLOWNESS, lateMs: SLOWNESS.lateMs + moreRequestMs },
      evictAfterMs: moreRequestMs > 0 ? 30_000 : world.pick([4_000, 8_000, 30_000]),
      segmentBytes: world.pick([1_000, 4_000, 16_000, SEGMENT_BYTES_MAX]),
      // A large snapshot in tiny chunks would take longer than a run.
      snapshotChunkBytes: world.pick(isMuch ? [10_000, 100_000] : [100, 1_000, 100_000]),
      oldRatio: !isSharded && world.chance(0.2) ? 0.5 : 0,
      oldProtocol: world.pick(RELEASED_PROTOCOLS),
      scrubIntervalMs: world.pick([1_000, 10_000, 1_000_000]),
      batchBytes: world.pick([0, 500, 256 * 1024]),
    }
    this.#servers = Array.from(
      { length: serverCount },
      (_, at) =>
        new ServerProcess(
          world,
          this.#network,
          `s${at + 1}`,
          balancerNames,
          settings,
          (process, error) => this.#serverFailed(process, error),
        ),
    )
    for (const { host } of this.#servers) host.snapshotLoadMs = world.pick([0, 30, 500])
    for (const { host } of this.#servers) equip(host, this.#network, this.#hardware)
    // A flush would reset the readers' counters, and in cache mode would leave these keys.
    const mayFlush = !hasReaders(seed) && !hasCacheMode(seed)
    const mix: Mix = world.chance(PLAIN_RATIO) || !mayFlush ? 'plain' : 'all'
    const countKeys = mix === 'all' ? world.integer(0, 1) : 0
    const keys = Array.from(
      { length: world.integer(2, 6) },
      (_, at) => `${at < countKeys ? 'n' : 'k'}${at + 1}`,
    )
    const clientNames = Array.from({ length: world.integer(3, 8) }, (_, at) => `c${at + 1}`)
    const thinkMs = (clientNames.length * FAULTS_MS) / world.integer(40, 100)
    this.#faults = new Faults(
      world,
      this.#network,
      this.#servers,
      this.#balancers,
      [
        ...clientNames,
        'program',
        ...(hasWatchers(seed) ? [WATCHERS_HOST] : []),
        ...(hasReaders(seed) ? READER_HOSTS : []),
      ],
      world.chance(hasReaders(seed) ? READERS_LEASE_RATIO : LEASE_RATIO),
      this.#limits.diskReserveBytes,
      isSharded,
    )
    this.#readers = hasReaders(seed)
      ? new Readers(world, this.#network, this.#servers, balancerNames)
      : null
    this.#clients = clientNames.map(
      (name) =>
        new SimClient(
          world,
          this.#network,
          name,
          this.#readers && name === 'c1' ? [this.#readers.proxy] : this.#servers,
          balancerNames,
          keys,
          this.#driver.history,
          this.#driver.stats,
          thinkMs,
          mix,
          world.chance(0.25),
          () => this.#faults.lastMs,
        ),
    )
    const { surprises } = this.#driver.stats
    this.#bulkWriter =
      hasFiller && !isSmall
        ? new BulkWriter(world, this.#network, 'filler', this.#servers, surprises, fillerBytes)
        : isSmall
          ? new BulkWriter(
              world,
              this.#network,
              'filler',
              this.#servers,
              surprises,
              DATA_VALUE_BYTES,
              DATA_KEYS,
            )
          : null
    const mayVanish = mix === 'all'
    this.#expiryClient = new ExpiryClient(
      world,
      this.#network,
      'lifetimes',
      this.#servers,
      surprises,
      mayVanish,
    )
    this.#program = world.chance(PROGRAM_RATIO)
      ? new Program(world, this.#network, 'program', balancerNames, surprises, shardCount)
      : null
    // Under a memory limit, more keys would leave no room for those of the other clients.
    const watchedCount = this.#limits.memoryBytes === Infinity ? 24 : 1
    this.#watchers = hasWatchers(seed)
      ? new Watchers(world, this.#network, this.#servers, balancerNames, watchedCount, keys)
      : null
    const hasRoom = this.#limits.memoryBytes === Infinity && !isSmall
    const deep = { pauseMs: [500, 5_000], isSharded, mayVanish: true } as const
    this.#pipelines =
      hasRoom && world.chance(DEEP_RATIO)
        ? new DeepPipelines(world, this.#network, this.#servers, deep)
        : null
    // The keys of `SimClient` match `evict` too, but are kept.
    const lists = { evict: ['c:', 'k', 'n'], keep: ['k', 'n'] }
    this.#evictionChanges = hasEviction ? new EvictionChanges(world, this.#servers, lists) : null
    if (this.#evictionChanges) this.#useCache(this.#evictionChanges)
    this.#cache = hasCacheMode(seed)
      ? new CacheClients(
          world,
          this.#network,
          this.#servers,
          balancerNames,
          this.#driver.history,
          hasReaders(seed),
        )
      : null
    this.#forwardingFaults = new ForwardingFaults(world, this.#servers)
    this.#votes = new Checkers(this.#servers)
    this.#transitions = new RaftTransitions(this.#servers, (server, transition) =>
      this.#faults.atTransition(server, transition),
    )
    this.#network.onDatagram = (from, bytes) => {
      const vote = voteIn(bytes)
      if (!vote) return false
      const voter = this.#servers.find(({ host }) => host === from)
      // A copy's votes count only once it has replaced the original.
      if (voter) this.#votes.checkVote(from, vote)
      if (voter) this.#faults.atTransition(voter, 'vote')
      return true
    }
  }

  async run(): Promise<SimulationResult> {
    const result = await this.#driver.run(
      this.#servers,
      () => this.#run(),
      () => this.#check(),
    )
    const { powerLossCount = 0 } = this.#cache?.faults ?? {}
    if (powerLossCount > 0) this.#faults.counts.set('power loss after a fill', powerLossCount)
    return {
      ...result,
      faults: this.#faults.counts,
      batchCount: this.#ownership.importedCount,
      evictedCount: this.#evictionChanges?.evictedCount ?? 0,
      leaseCount: this.#checkers.reduce((sum, { leaseCount }) => sum + leaseCount, 0),
    }
  }

  #check(): void {
    this.#takeCopies()
    this.#forwardingFaults.check()
    this.#checkGroups()
    this.#watchers?.check()
    this.#readers?.check()
    this.#cache?.check()
    this.#votes.checkPending()
    this.#transitions.check()
    this.#failures.check(this.#world.nowMs, this.#driver.stats, this.#servers)
    const overrun = this.#servers.find(({ host }) => host.disk.isOverrun)
    if (overrun) fail('the disk reserve is never used up', overrun.host.name)
  }

  async #run(): Promise<void> {
    const world = this.#world
    world.trace('!', () => `seed ${this.#seed}: ${this.#servers.length} servers`)
    // Some servers start immediately, others later.
    for (const [at, server] of this.#servers.entries()) {
      const isEarly = at < 2 || world.chance(0.6)
      server.startAfter(isEarly ? world.between(0, 500) : world.between(0, 30_000))
    }
    for (const balancer of this.#balancers) balancer.startAfter(world.between(0, 500))
    this.#faults.start()
    if (this.#readers || this.#cache) this.#faults.startStranding()
    const cache = this.#cache
    if (cache) this.#faults.startLapsing((leader, leftMs) => cache.fillInTurn(leader, leftMs))
    await world.runUntil(FAULTS_MS)

    this.#faults.stop()
    if (this.#bulkWriter) this.#bulkWriter.isStopped = true
    this.#expiryClient.isStopped = true
    if (this.#evictionChanges) this.#evictionChanges.isStopped = true
    if (this.#pipelines) this.#pipelines.isStopped = true
    this.#forwardingFaults.isStopped = true
    if (this.#network.keyring) this.#network.keyring.isStopped = true
    if (this.#program) this.#program.isStopped = true
    if (this.#readers) this.#readers.isStopped = true
    this.#cache?.stop()
    this.#limits.memoryBytes = Number.POSITIVE_INFINITY
    // A copy that is still starting may yet replace its original.
    for (const process of this.#servers.flatMap((each) => [each, each.copy])) {
      process?.server?.admin.setMemoryLimit(Number.POSITIVE_INFINITY)
    }
    world.trace('!', () => 'faults stop')
    for (const { host } of this.#servers)
      equip(host, this.#network, withEnoughSpace(this.#hardware))
    this.#checkWaits()
    this.#emptyOrphans()
    await this.#heal()
    for (const client of this.#clients) client.isStopped = true
    const disorder = this.#pipelines?.violation()
    if (disorder) fail('pipelined requests take effect in order', disorder)
    await this.#watchers?.checkConverged()
    if (this.#network.bufferedBytesMax > STREAM_BYTES_MAX) {
      fail('bounded queues', `a stream held ${this.#network.bufferedBytesMax} bytes`)
    }
    await this.#checkFairShares()
    await new Operator(world, this.#network, this.#balancers).checkHealed(this.#servers)
    // Last, because an undecided search ends the run.
    this.#driver.checkHistory()
  }

  /** Reads and writes more evictable keys than fit, until the faults stop. */
  #useCache(evictionChanges: EvictionChanges): void {
    this.#ownership.wasEvicted = evictionChanges.mayVanish
    const world = this.#world
    const options = { prefix: 'c:', valueBytesMax: 300, mayVanish: evictionChanges.mayVanish }
    const keys = new KnownKeys(world, this.#network, this.#servers, this.#driver.history, options)
    const ask = (): void => {
      if (evictionChanges.isStopped) return
      keys.askAny()
      world.after(world.between(0, 100), ask)
    }
    world.after(0, ask)
  }

  /** Each group has checkers of its own. */
  #checkGroups(): void {
    for (const each of this.#checkers) each.checkPending()
    for (const server of this.#servers) {
      const { group, replica } = server
      if (!replica) continue
      const known = this.#checkers.find((each) => each.group === group)
      const checkers = known ?? new Checkers(this.#servers, group, this.#ownership)
      if (!known) this.#checkers.push(checkers)
      checkers.check(server, replica)
    }
  }

  /** A copy that has joined replaces the original, which may keep running for a while. */
  #takeCopies(): void {
    const original = this.#servers.find(({ copy }) => copy !== null)
    if (!original) return
    const { copy, id } = original
    this.#copiedIds.add(id)
    if (!copy?.replica) return
    original.copy = null
    // The original has joined a shard as another server, which that shard may need.
    if (id !== copy.id && original.group !== null) return copy.retire()
    this.#world.trace('!', () => `${copy.host.name} is the server from now on`)
    copy.isCorrupt = true
    this.#servers[this.#servers.indexOf(original)] = copy
    // If the original has a new disk, it is an unknown server by now, so retire it at once.
    const lastsMs = original.id === copy.id ? this.#world.between(0, 8_000) : 0
    this.#world.after(lastsMs, () => original.retire())
  }

  /** A process may exit only on a disk error, on a full disk at startup, or as a duplicate. */
  #serverFailed(process: ServerProcess, error: Error): void {
    if (this.#copiedIds.has(process.id) && DUPLICATE_MESSAGE.test(error.message)) {
      const original = this.#servers.find(({ copy }) => copy === process)
      if (!original) return
      original.copy = null
      process.retire()
      return
    }
    const isDiskFault = (process.wasMember ? /EIO/ : /EIO|ENOSPC|EDQUOT/).test(error.message)
    if (isDiskFault || process.hasLostFiles) return
    this.#driver.failLater('no process ends by itself', `${process.host.name}: ${error.stack}`)
  }

  // ---------------------------------------------------------------- phase two

  /** A copied directory of a retired shard cannot be confirmed, so the operator erases it. */
  #emptyOrphans(): void {
    for (const each of this.#servers) {
      const isWaiting = !each.replica && each.server?.report().waits !== undefined
      if (isWaiting && this.#ownership.hasEnded(each.group)) each.swapDisk(100)
    }
    this.#world.after(1_000, () => this.#emptyOrphans())
  }

  #checkWaits(): void {
    this.#ownership.checkWaits(this.#world.nowMs, BATCH_MS + this.#hardware.moreHealMs)
    this.#world.after(100, () => this.#checkWaits())
  }

  async #heal(): Promise<void> {
    const world = this.#world
    const { moreHealMs, moreRequestMs } = this.#hardware
    const deadlineMs = world.nowMs + HEAL_MS + moreHealMs
    // A copy may still replace a server, so look the host up each time.
    const probes = this.#servers.map(
      (server, at) =>
        new Probe(
          world,
          this.#network,
          `p${at + 1}`,
          () => (this.#servers[at] ?? server).host,
          PROBE_MS + moreRequestMs,
        ),
    )
    const isEnough = () => moreRequestMs > 0 || this.#driver.stats.operationCount >= OPERATIONS_MIN
    const isHealed = () => isEnough() && probes.every((probe) => probe.isDone)
    await world.runUntil(deadlineMs, isHealed)
    const stuck = probes.filter((probe) => !probe.isDone).map((probe) => probe.describe())
    if (stuck.length > 0) fail(PROGRESS, stuck.join('; '))
    if (moreRequestMs > 0) await this.#checkLeaderStays()
    // With slow disks some write is always in flight, and replicas would never be level.
    for (const { host } of this.#servers) equip(host, this.#network, GOOD_HARDWARE)
    await world.runUntil(deadlineMs + MOVE_MS, () => this.#ownership.isComplete)
    await world.runUntil(Math.max(deadlineMs, world.nowMs) + CONVERGE_MS, () => this.#isConverged())
    this.#ownership.checkComplete()
    if (!this.#isConverged()) fail('replicas agree once faults are over', '')
    for (const each of this.#checkers) each.checkConverged()
  }

  /** Not while a cancelled plan leaves shards to retire or to create: those have no equal share. */
  async #checkFairShares(): Promise<void> {
    const world = this.#world
    const states = this.#servers.map(({ replica }) => replica?.machine.config.shard)
    const plan = newestPlan(states)
    if (plan && (plan.groups.length > plan.firsts.length || plan.groups.includes(null))) return
    const count = plan?.groups.length ?? states[0]?.count ?? 1
    const whyUnfair = () => {
      const sizes = Array.from({ length: count }, (_, at) => {
        return this.#servers.filter(({ replica, shard }) => replica && shard === at).length
      })
      return Math.max(...sizes) - Math.min(...sizes) <= 1 ? null : `${sizes}`
    }
    await waitUntil(world, whyUnfair, {
      timeoutMs: FAIR_MS,
      checker: 'every shard has its share of the servers',
      pass: () => world.runFor(1_000),
    })
  }

  /** Slow disks and slow links alone must not cause an election. */
  async #checkLeaderStays(): Promise<void> {
    const world = this.#world
    const terms = () => this.#servers.map(({ replica }) => replica?.raft.term ?? 0)
    /** The highest term per group, since servers may still change groups. */
    const highest = () => {
      const found = new Map<string, number>()
      for (const { server, replica } of this.#servers) {
        const group = server?.group ?? ''
        found.set(group, Math.max(found.get(group) ?? 0, replica?.raft.term ?? 0))
      }
      return found
    }
    await world.runFor(STEADY_MS)
    const before = highest()
    this.#bulkWriter?.fill()
    await world.runFor(STEADY_MS)
    const isNewer = [...highest()].some(([group, term]) => {
      return term > Math.max(FIRST_LEADER_TERM, before.get(group) ?? term)
    })
    if (isNewer) fail('a leader goes on once faults are over', `terms ${terms()}`)
  }

  #isConverged(): boolean {
    return this.#ownership.isComplete && this.#shards.every((servers) => this.#isLevel(servers))
  }

  /** The servers, grouped by Raft group. */
  get #shards(): ServerProcess[][] {
    const groups = new Set(this.#servers.map(({ group }) => group))
    return [...groups].map((group) => this.#servers.filter((each) => each.group === group))
  }

  #isLevel(live: readonly ServerProcess[]): boolean {
    const leader = live.find(({ replica }) => replica?.raft.role === 'leader')?.replica
    if (!leader || live.some(({ replica }) => !replica)) return false
    // A group retired without a leader keeps its last batch until it learns of the import.
    if (leader.machine.config.shard?.moves?.gift) return false
    const { commitIndex, lastIndex } = leader.raft.log
    const isLevel = live.every(({ replica }) => replica?.machine.appliedIndex === commitIndex)
    return isLevel && commitIndex === lastIndex
  }
}

/** Writes and reads through one server until it has answered both. */
class Probe {
  isDone = false
  readonly #world: World
  readonly #server: () => Host
  readonly #io: ReturnType<Host['boot']>
  readonly #timeoutMs: number
  #lastReply = ''

  constructor(
    world: World,
    network: SimNetwork,
    name: string,
    server: () => Host,
    timeoutMs: number,
  ) {
    this.#timeoutMs = timeoutMs
    this.#world = world
    this.#server = server
    this.#io = new Host(world, network, name).boot()
    this.#try()
  }

  describe(): string {
    return `${this.#server().name} answers ${JSON.stringify(this.#lastReply)}`
  }

  #try(): void {
    if (this.isDone) return
    const { name } = this.#server()
    const key = `probe-${name}`
    const value = `${this.#world.nowMs}`
    let text = ''
    const stream = this.#io.network.connect(
      { host: name, port: CLIENT_PORT },
      {
        onData: (chunk) => {
          text += chunk.toString()
          this.#lastReply = text
          const expected = `STORED\r\nVALUE ${key} 0 ${value.length}\r\n${value}\r\nEND\r\n`
          if (text === expected) this.isDone = true
        },
        onEnd: () => {},
        onClose: (error) => {
          if (error) this.#lastReply = error.message
        },
      },
    )
    stream.write(`set ${key} 0 0 ${value.length}\r\n${value}\r\nget ${key}\r\n`)
    this.#world.after(this.#timeoutMs, () => {
      stream.destroy()
      this.#try()
    })
  }
}
