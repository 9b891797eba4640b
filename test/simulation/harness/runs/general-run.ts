/**
 * A general seed: a cluster and its clients, with a minute of faults and then a fault-free phase.
 *
 * Phase one checks safety, and stops at the first violation. Phase two checks liveness: every
 * server must serve reads and writes, and replicas must converge. The history must be linearizable.
 */

import { DEFAULT_COORDINATOR_TIMING } from '../../../../src/lb/coordinator.ts'
import { newestPlan } from '../../../../src/server/shards/migration/planner.ts'
import { FailureWatch, Operator } from '../checks/diagnosis.ts'
import { fail } from '../checks/invariants.ts'
import type { Ownership } from '../checks/ownership.ts'
import { BulkWriter } from '../clients/bulk-writer.ts'
import { CacheClients } from '../clients/cache-clients.ts'
import { DeepPipelines } from '../clients/deep-pipelines.ts'
import { ExpiryClient } from '../clients/expiry-client.ts'
import { KnownKeys } from '../clients/known-keys.ts'
import { Program } from '../clients/library-counters.ts'
import { SimClient } from '../clients/memcached-client.ts'
import { Probe } from '../clients/probe.ts'
import { READER_HOSTS, Readers } from '../clients/readers.ts'
import { WATCHERS_HOST, Watchers } from '../clients/watchers.ts'
import { BalancerProcess, ServerProcess } from '../clusters/processes.ts'
import { settingsOf } from '../clusters/small-cluster.ts'
import {
  DATA_KEYS,
  DATA_VALUE_BYTES,
  equip,
  GOOD_HARDWARE,
  type Hardware,
  withEnoughSpace,
} from '../environment/hardware.ts'
import { SimNetwork } from '../environment/network.ts'
import { type OnTrace, World } from '../environment/world.ts'
import { EvictionChanges } from '../faults/eviction-changes.ts'
import { Keyring } from '../faults/keyring.ts'
import type { GeneralPlan } from '../plans/general-plan.ts'
import { Driver, PROGRESS, type SimulationResult, waitUntil } from './driver.ts'

const FAULTS_MS = 60_000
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
const STREAM_BYTES_MAX = 64 * 1024 * 1024
/** The exit message of a duplicate process, detected by a peer or by a load balancer. */
const DUPLICATE_MESSAGE = /another process runs as|is a copy of its data/

export class GeneralRun {
  readonly #plan: GeneralPlan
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
  readonly #evictionChanges: EvictionChanges | null
  readonly #cache: CacheClients | null
  readonly #ownership: Ownership
  readonly #failures = new FailureWatch()
  /** IDs of the servers that were duplicated. */
  readonly #copiedIds = new Set<string | null>()
  /** The memory limit is lifted in phase two, so that the probes can write. */
  readonly #limits: { memoryBytes: number; diskReserveBytes: number | null }

  constructor(plan: GeneralPlan, onTrace: OnTrace) {
    const { topology, features, clients, keys } = plan
    const world = new World(plan.seed, onTrace)
    const network = new SimNetwork(world)
    this.#plan = plan
    this.#world = world
    this.#network = network
    this.#hardware = plan.hardware
    this.#limits = { ...settingsOf(plan).limits }
    if (features.includes('cluster key')) new Keyring(world, network, world.chance(0.6))
    const names = ['lb1', 'lb2'].slice(0, topology.balancers)
    this.#balancers = names.map((name) => this.#newBalancer(name))
    const servers = Array.from({ length: topology.servers }, (_, at) =>
      this.#newServer(`s${at + 1}`, names),
    )
    this.#servers = servers
    this.#driver = new Driver(plan, { world, network, servers, balancers: this.#balancers })
    this.#driver.onExit = (server, error) => this.#endsAsDuplicate(server, error)
    const { raft, faults, stats } = this.#driver
    raft.comparesLargeStoresOften = true
    this.#ownership = raft.ownership

    this.#readers = clients.includes('readers') ? new Readers(world, network, servers, names) : null
    this.#clients = Array.from({ length: plan.clientCount }, (_, at) =>
      this.#newClient(`c${at + 1}`, names),
    )
    this.#bulkWriter = clients.includes('bulk writer') ? this.#newBulkWriter() : null
    const { surprises } = stats
    const flushes = plan.mix === 'all'
    this.#expiryClient = new ExpiryClient(
      world,
      network,
      'lifetimes',
      servers,
      this.#driver,
      flushes,
    )
    this.#program = clients.includes('library')
      ? new Program(world, network, 'program', names, surprises, topology.shards)
      : null
    // Under a memory limit, more keys would leave no room for those of the other clients.
    const watchedCount = features.includes('full store') ? 1 : 24
    this.#watchers = clients.includes('watchers')
      ? new Watchers(world, network, servers, names, watchedCount, keys)
      : null
    const deep = { pauseMs: [500, 5_000], isSharded: topology.shards > 1, mayVanish: true } as const
    this.#pipelines = clients.includes('deep pipelines')
      ? new DeepPipelines(world, network, servers, deep)
      : null
    // The keys of `SimClient` match `evict` too, but are kept.
    const lists = { evict: ['c:', 'k', 'n'], keep: ['k', 'n'] }
    this.#evictionChanges = features.includes('eviction')
      ? new EvictionChanges(world, servers, lists)
      : null
    if (this.#evictionChanges) this.#useCache(this.#evictionChanges)
    this.#cache = clients.includes('cache')
      ? new CacheClients(world, network, servers, names, this.#driver, this.#readers !== null)
      : null
    if (this.#program) faults.clientHosts.push('program')
    if (this.#watchers) faults.clientHosts.push(WATCHERS_HOST)
    if (this.#readers) faults.clientHosts.push(...READER_HOSTS)
  }

  #newBalancer(name: string): BalancerProcess {
    const balancer = new BalancerProcess(this.#world, this.#network, name)
    balancer.shards = this.#plan.topology.shards
    if (this.#plan.timing === 'shipped') balancer.timing = DEFAULT_COORDINATOR_TIMING
    return balancer
  }

  #newServer(name: string, balancerNames: readonly string[]): ServerProcess {
    const settings = { ...settingsOf(this.#plan), limits: this.#limits }
    const server = new ServerProcess(this.#world, this.#network, name, balancerNames, settings)
    server.host.snapshotLoadMs = this.#world.pick([0, 30, 500])
    equip(server.host, this.#network, this.#hardware)
    return server
  }

  #newClient(name: string, balancerNames: readonly string[]): SimClient {
    const world = this.#world
    const { keys, mix, clientCount } = this.#plan
    const { history, stats, faults } = this.#driver
    const targets = this.#readers && name === 'c1' ? [this.#readers.proxy] : this.#servers
    const thinkMs = (clientCount * FAULTS_MS) / world.integer(40, 100)
    faults.clientHosts.push(name)
    const isReader = world.chance(0.25)
    const client = new SimClient(
      world,
      this.#network,
      name,
      targets,
      balancerNames,
      keys,
      history,
      stats,
      thinkMs,
      mix,
      isReader,
      () => faults.lastMs,
    )
    client.binaryRatio = this.#plan.binaryRatio
    return client
  }

  #newBulkWriter(): BulkWriter {
    const { surprises } = this.#driver.stats
    const data: [valueBytes: number, keyCount?: number] = this.#plan.features.includes(
      'small disks',
    )
      ? [DATA_VALUE_BYTES, DATA_KEYS]
      : [this.#plan.bulkBytes]
    return new BulkWriter(this.#world, this.#network, 'filler', this.#servers, surprises, ...data)
  }

  async run(): Promise<SimulationResult> {
    const result = await this.#driver.run(
      () => this.#run(),
      () => this.#check(),
    )
    return { ...result, evictedCount: this.#evictionChanges?.evictedCount ?? 0 }
  }

  #check(): void {
    this.#takeCopies()
    this.#watchers?.check()
    this.#readers?.check()
    this.#cache?.check()
    this.#failures.check(this.#world.nowMs, this.#driver.stats, this.#servers)
  }

  async #run(): Promise<void> {
    const world = this.#world
    // Some servers start immediately, others later.
    for (const [at, server] of this.#servers.entries()) {
      const isEarly = at < 2 || world.chance(0.6)
      server.startAfter(isEarly ? world.between(0, 500) : world.between(0, 30_000))
    }
    for (const balancer of this.#balancers) balancer.startAfter(world.between(0, 500))
    await world.runFor(500)
    this.#driver.faults.start()
    await world.runUntil(FAULTS_MS)

    this.#driver.faults.stop()
    if (this.#bulkWriter) this.#bulkWriter.isStopped = true
    this.#expiryClient.isStopped = true
    if (this.#evictionChanges) this.#evictionChanges.isStopped = true
    if (this.#pipelines) this.#pipelines.isStopped = true
    if (this.#network.keyring) this.#network.keyring.isStopped = true
    if (this.#program) this.#program.isStopped = true
    if (this.#readers) this.#readers.isStopped = true
    this.#cache?.stop()
    this.#limits.memoryBytes = Number.POSITIVE_INFINITY
    // A copy that is still starting may yet replace its original.
    for (const process of this.#servers.flatMap((each) => [each, each.copy])) {
      process?.server?.admin.setMemoryLimit(Number.POSITIVE_INFINITY)
    }
    for (const { host } of this.#servers)
      equip(host, this.#network, withEnoughSpace(this.#hardware))
    this.#checkWaits()
    this.#emptyOrphans()
    await this.#heal()
    for (const client of this.#clients) client.isStopped = true
    const disorder = this.#pipelines?.violation()
    if (disorder) fail('pipelined requests take effect in order', disorder)
    if (this.#program?.disorder)
      fail("a client's calls on a key keep their order", this.#program.disorder)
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
    const [{ mayVanish }, { isTimeLost }] = [evictionChanges, this.#driver]
    const options = { prefix: 'c:', valueBytesMax: 300, mayVanish, isTimeLost }
    const keys = new KnownKeys(world, this.#network, this.#servers, this.#driver.history, options)
    const ask = (): void => {
      if (evictionChanges.isStopped) return
      keys.askAny()
      world.after(world.between(0, 100), ask)
    }
    world.after(0, ask)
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

  /** A duplicate or its original may exit. The duplicate then stays down. */
  #endsAsDuplicate(process: ServerProcess, error: Error): boolean {
    if (!this.#copiedIds.has(process.id) || !DUPLICATE_MESSAGE.test(error.message)) return false
    const original = this.#servers.find(({ copy }) => copy === process)
    if (original) {
      original.copy = null
      process.retire()
    }
    return true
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
    this.#driver.raft.checkConverged()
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
