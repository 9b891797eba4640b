/**
 * Runs one seed in which an operator repeatedly reshards, cancels, and moves servers between
 * shards, while clients run (private-keys.ts, data-set.ts, and client library programs).
 *
 * Without faults or resource limits, no client may get an error. At the end, the resharding must
 * finish, all requests must be answered, and no state may be left over.
 */

import { hashOf } from '../../../../src/protocol/key-hash.ts'
import { whyNotMembers } from '../checks/convergence.ts'
import { DataSet } from '../clients/data-set.ts'
import { PrivateKeysClient } from '../clients/private-keys.ts'
import { ReshardingState } from '../clients/resharding-state.ts'
import { REQUEST_TIMEOUT_MS, type ServerProcess, SLOWNESS } from '../clusters/processes.ts'
import { SmallCluster } from '../clusters/small-cluster.ts'
import { equip, GOOD_HARDWARE } from '../environment/hardware.ts'
import { World } from '../environment/world.ts'
import { USUAL_FAULTS } from '../faults/scenario-faults.ts'
import type { FaultName } from '../faults/table.ts'
import { aimedFaults } from '../plans/draw-faults.ts'
import { balanced, chosen, type Plan } from '../plans/plan.ts'
import { Driver, waitUntil } from './driver.ts'
import { LibraryRun } from './library-run.ts'

const SHARDS_MAX = 4
const MIB = 1024 * 1024

function drawShape(seed: number) {
  const random = new World(seed ^ 0x5eed)
  const isSingle = random.chance(0.2)
  const serverCount = random.pick(isSingle ? [2, 3, 4] : [4, 5, 6, 6, 7, 9])
  const shardsMax = Math.min(SHARDS_MAX, isSingle ? serverCount : Math.floor(serverCount / 2))
  return {
    isSingle,
    serverCount,
    shardsMax,
    shards: random.pick([1, random.integer(1, shardsMax)]),
    balancerCount: random.pick([1, 2]),
    trouble: random.pick(['none', 'none', 'clocks', 'balancers', 'sleep', 'all', 'all'] as const),
    hardware: random.pick(['good', 'good', 'good', 'slow', 'thin', 'small', 'tight'] as const),
    dataSet: random.pick([
      { keyCount: 300, valueBytesMax: 100 },
      { keyCount: 5_000, valueBytesMax: 10 },
      { keyCount: 100, valueBytesMax: 60_000 },
    ]),
    hasFlushes: random.chance(0.3),
    hasLeases: random.chance(0.3),
    movesServers: random.chance(0.3),
  }
}

const FAULTS: Record<ReturnType<typeof drawShape>['trouble'], readonly FaultName[]> = {
  none: [],
  clocks: ['set clocks'],
  balancers: ['balancers lost'],
  sleep: ['pause', 'pause', 'pause leader', 'long pause'],
  all: [...USUAL_FAULTS, 'set clocks', 'balancers lost'],
}

function planFor(seed: number, shape: ReturnType<typeof drawShape>): Plan {
  return {
    seed,
    preset: 'resharding',
    topology: balanced(shape.serverCount, shape.shards, shape.balancerCount),
    timing: 'slowed',
    features: chosen({ leases: shape.hasLeases, 'small disks': shape.hardware === 'small' }),
    settings: {},
    clients: ['private keys', 'data set', 'library'],
    actions: chosen({ flush: shape.hasFlushes }),
    faults: aimedFaults(FAULTS[shape.trouble]),
  }
}

export class ReshardingRun {
  readonly shape: ReturnType<typeof drawShape>
  readonly cluster: SmallCluster
  readonly shared: ReshardingState
  readonly #limits = { memoryBytes: Number.POSITIVE_INFINITY, diskReserveBytes: 0 }
  readonly #driver: Driver
  readonly #libraryRun: LibraryRun
  /** Timeout for each wait after the faults. */
  readonly #timeoutMs: number
  /** The operator's current request, retried until it succeeds. */
  #request: (() => boolean) | null = null
  #why = ''

  constructor(seed: number) {
    const shape = drawShape(seed)
    const { hardware, trouble, shards, serverCount } = shape
    const isSlow = hardware === 'slow' || hardware === 'thin'
    const settings = {
      limits: this.#limits,
      requestTimeoutMs: isSlow ? 20_000 : REQUEST_TIMEOUT_MS,
      ...(isSlow && { slowness: { ...SLOWNESS, lateMs: 5_000 } }),
      ...(hardware === 'tight' && { clientMemoryBytes: MIB }),
    }
    this.shape = shape
    this.#timeoutMs = isSlow ? 600_000 : 120_000
    const prepare = (cluster: SmallCluster) => this.#equip(cluster)
    this.cluster = new SmallCluster(prepare, settings, seed, shards, serverCount, shape)
    this.#driver = new Driver(planFor(seed, shape), this.cluster)
    this.#driver.faults.clientHosts.push('o1', 'c0')
    const isPunctual = !isSlow && (trouble === 'none' || trouble === 'clocks')
    this.shared = new ReshardingState(this.cluster, isPunctual ? 3_000 : this.#timeoutMs)
    const programs = shape.hasFlushes ? 0 : 1 // their model does not support flush_all
    const plan = { seed, programs, lanes: 4, timeoutsMs: [isSlow ? 100_000 : 30_000] }
    const rest = { ms: 0, faults: [], faultEveryMs: [0, 0] as const }
    const chances = { idleChance: 0, abortChance: 0, largeChance: 0 }
    this.#libraryRun = new LibraryRun({ ...plan, ...rest, ...chances }, this.cluster)
  }

  #equip({ world, network, hosts }: SmallCluster): void {
    const kind = this.shape.hardware
    const syncMs = world.between(100, 1_000)
    const hardware = {
      ...GOOD_HARDWARE,
      ...(kind === 'slow' && { syncDelayMs: [syncMs / 2, syncMs] as const }),
      ...(kind === 'thin' && { bytesPerMs: world.between(250, 1_250) }),
      ...(kind === 'small' && { diskBytes: Math.floor(world.between(6, 12) * MIB) }),
    }
    if (kind === 'small') this.#limits.diskReserveBytes = Math.floor(hardware.diskBytes / 8)
    for (const host of hosts) equip(host, network, hardware)
  }

  /** @returns the violations found. */
  async run(ms: number): Promise<string[]> {
    const { shared, shape } = this
    await this.#driver
      .run(() => this.#run(ms))
      .then(
        ({ violation }) => violation !== null && shared.say(violation),
        (error: Error) => shared.say(error.stack ?? ''),
      )
    const errors = [...shared.errors, ...this.#libraryRun.errors]
    const isKind = ['none', 'clocks'].includes(shape.trouble) && shape.hardware === 'good'
    // A session ends with its shard, so the outcome of a write retried in it stays unknown.
    // While a shard's only server is down, no session can be opened, so writes are not idempotent.
    const unknown = shape.isSingle ? /session over|lost after it was sent/ : /session over/
    const wrongCalls = this.#libraryRun.wrong.filter((what) => !unknown.test(what))
    return [...shared.wrong, ...wrongCalls, ...(isKind ? errors : [])]
  }

  async #run(ms: number): Promise<void> {
    const { cluster, shared, shape } = this
    const { world, servers } = cluster
    await this.#until(() => whyNotMembers(servers))
    await cluster.pass(3_000)
    if (shape.hasLeases)
      for (const { replica } of servers) replica?.admin.changeSetting('reads', 'lease')
    const dataSet = new DataSet(shared, shape.dataSet, shape.trouble === 'all')
    await this.#until(() => (dataSet.isStored ? null : 'the first keys are not stored'))
    if (shape.hardware === 'tight') this.#limitMemory(world.between(0.6, 1.5) * this.#itemBytes)
    const owners = ['o1', 'o2', 'o3'].map((name) => this.#createOwner(name))
    this.#libraryRun.startPrograms()
    await this.#disturb(ms)
    this.#heal()
    const count = world.integer(1, shape.shardsMax)
    await this.#until(() => (this.#reshard(count) ? null : `no ${count} shards: ${this.#why}`))
    shared.isStopped = true
    this.#libraryRun.isStopped = true
    const clients = [dataSet, ...owners]
    const whyNotAnswered = () => clients.find(({ waitsFor }) => waitsFor)?.waitsFor ?? null
    await this.#until(whyNotAnswered)
    await this.#until(() => (this.#libraryRun.running > 0 ? 'a program has not ended' : null))
    await this.#until(() => whyNotMembers(servers))
    for (const owner of owners) owner.readAll()
    await this.#until(whyNotAnswered)
    for (const client of clients) client.close()
    await this.#until(() => this.#whyNotTidy(count))
    this.#libraryRun.checkClosed()
    for (const [key, value] of dataSet.items) this.#checkItem(key, [value], count)
    for (const [key, values] of this.#libraryRun.ended) this.#checkItem(key, values, count)
  }

  #createOwner(name: string): PrivateKeysClient {
    const { world } = this.cluster
    const burstMax = world.pick([3, 30, 300])
    return new PrivateKeysClient(this.shared, name, {
      burstMax,
      keyCount: world.pick([3, 30, 300]),
      restMs: 60 + 4 * burstMax,
      valueBytesMax: world.pick([0, 3_000, 30_000]),
      flushChance: this.shape.hasFlushes && name === 'o1' ? (60 + 4 * burstMax) / 10_000 : 0,
    })
  }

  #until(whyNot: () => string | null): Promise<void> {
    return waitUntil(this.cluster.world, whyNot, { timeoutMs: this.#timeoutMs })
  }

  // ---------------------------------------------------------------- changes and faults

  async #disturb(ms: number): Promise<void> {
    const { cluster, shape, shared } = this
    const { world } = cluster
    const endMs = world.nowMs + (shape.hardware === 'slow' ? 4 * ms : ms)
    const requestChance = world.pick([0.01, 0.03, 0.1])
    const drawn = FAULTS[shape.trouble]
    while (world.nowMs < endMs && shared.wrong.length === 0) {
      if (world.chance(this.#request ? requestChance : 0.1)) this.#request = this.#drawRequest()
      if (this.#request?.()) this.#request = null
      if (drawn.length > 0 && world.chance(0.04)) this.#driver.faults.injectAny(drawn)
      await cluster.pass(100)
    }
  }

  #drawRequest(): () => boolean {
    const { world, servers } = this.cluster
    const count = world.integer(1, this.shape.shardsMax)
    if (!this.shape.movesServers || world.chance(0.5)) {
      const wanted = world.chance(0.15) ? null : count
      world.trace('!', () => `shards ${wanted ?? '--cancel'}`)
      return () => this.#reshard(wanted)
    }
    const { id, shard, host } = world.pick(servers)
    world.trace('!', () => `shards add ${host.name} ${count - 1}`)
    return () => {
      const reply = this.#leaderOf(shard)?.server?.admin.run({
        kind: 'moveServer',
        server: id ?? '',
        shard: count - 1,
      })
      return /^(done|refused)/.test(reply ?? '')
    }
  }

  #reshard(wanted: number | null): boolean {
    const { isDone = false, why } = this.#leaderOf(0)?.server?.admin.reshard(wanted) ?? {}
    this.#why = why ?? 'shard 0 has no leader'
    return isDone
  }

  #leaderOf(shard: number): ServerProcess | undefined {
    const own = this.cluster.servers.filter((server) => server.shard === shard)
    // A leader that was paused may not know yet that it has been deposed.
    return own.find(({ host, replica, group }) => {
      if (replica?.raft.role !== 'leader' || host.isPaused) return false
      return own.every(
        (each) => each.group !== group || (each.replica?.raft.term ?? 0) <= replica.raft.term,
      )
    })
  }

  get #itemBytes(): number {
    const leaders = this.cluster.servers.filter(({ replica }) => replica?.raft.role === 'leader')
    return leaders.reduce((sum, { replica }) => sum + (replica?.machine.items.bytes ?? 0), 0)
  }

  #limitMemory(bytes: number): void {
    this.#limits.memoryBytes = bytes
    for (const { server } of this.cluster.servers) server?.admin.setMemoryLimit(bytes)
  }

  /** Ends the faults, except for slow disks and slow links. */
  #heal(): void {
    const { cluster } = this
    this.#driver.faults.stop()
    this.#limitMemory(Number.POSITIVE_INFINITY)
    for (const { disk } of cluster.hosts) disk.diskBytes *= 10
  }

  // ---------------------------------------------------------------- final checks

  #whyNotTidy(count: number): string | null {
    const { servers } = this.cluster
    for (const process of servers) {
      const { host, replica, server, shard } = process
      const leader = this.#leaderOf(shard)?.replica
      if (!replica || !leader || shard >= count) return `${host.name} is in no shard`
      const { items, appliedIndex } = replica.machine
      const { length } = servers.filter((each) => each.shard === shard)
      const { serversMin = servers.length } = replica.machine.config.shard ?? {}
      const fair = Math.min(serversMin, Math.floor(servers.length / count))
      const whys = {
        'has requests left': !replica.isIdle || server?.shards?.isIdle === false,
        'lets requests wait': server?.gateway.isHolding,
        'is behind': appliedIndex !== leader.machine.appliedIndex,
        'differs from its leader': items.bytes !== leader.machine.items.bytes,
        'has an unfinished migration': replica.machine.config.shard?.moves?.gift,
        'is in a shard with too few servers': length < fair,
        'is in a shard with members that are gone': replica.raft.config.members.length !== length,
      }
      const [why] = Object.entries(whys).find(([, isSo]) => isSo) ?? []
      if (why) return `${host.name} ${why}`
    }
    const untidy = servers.find(({ replica }) => {
      return replica && [...replica.machine.items].some(([key]) => !replica.hasHash(hashOf(key)))
    })
    return untidy ? `${untidy.host.name} has items of another shard` : null
  }

  #checkItem(key: string, values: readonly (string | null)[], count: number): void {
    const replicas = Array.from({ length: count }, (_, shard) => this.#leaderOf(shard)?.replica)
    const { machine } = replicas.find((replica) => replica?.hasHash(hashOf(key))) ?? {}
    const value = machine?.get(key)?.value.toString() ?? null
    if (!values.includes(value)) this.shared.say(`in the end ${key} is ${value?.slice(0, 50)}`)
  }
}
