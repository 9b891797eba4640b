/**
 * A seed that focuses on migrations. It has fewer faults than a general seed, but injects them right
 * after migration steps: leader crashes and pauses, partitions between shards, flushes, and
 * requests for the migrating keys. Whole shards are also lost, and recovered from an older disk or
 * from none. That loses writes, which the clients allow for (known-keys.ts).
 *
 * A third of these seeds lose several shards at once while the shard count changes, and pause a
 * recovering shard until the others have moved on.
 *
 * The machines' wall clocks, and so the shards' log times, are hours apart. In some runs they are
 * also years behind; in others, a machine's clock is corrected before a shard is recovered on it.
 */

import { originOf } from '../../../../src/protocol/cluster/cluster-id.ts'
import { isIn } from '../../../../src/protocol/cluster/hash-ranges.ts'
import { shardOfGroup } from '../../../../src/protocol/cluster/shard-map.ts'
import type { ShardState } from '../../../../src/protocol/cluster/shard-state.ts'
import { GROUP_COMMANDS_MAX } from '../../../../src/protocol/commands/commands.ts'
import { clockIndex } from '../../../../src/protocol/index-gap.ts'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import type { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { recover } from '../../../../src/server/offline/recover.ts'
import { recoverLost } from '../../../../src/server/offline/recover-lost.ts'
import type { MemoryDisk } from '../../../support/io/memory-disk.ts'
import type { Dice } from '../../../support/random.ts'
import { whyNotMembers } from '../checks/convergence.ts'
import { fail } from '../checks/invariants.ts'
import type { Ownership } from '../checks/ownership.ts'
import { KnownKeys } from '../clients/known-keys.ts'
import { Watchers } from '../clients/watchers.ts'
import { BalancerProcess, CLIENT_PORT, DATA, ServerProcess } from '../clusters/processes.ts'
import { settingsOf } from '../clusters/small-cluster.ts'
import { SimNetwork } from '../environment/network.ts'
import { type OnTrace, World } from '../environment/world.ts'
import { reshardRandomly, reshardTo } from '../faults/actions/migrations.ts'
import type { Cues } from '../faults/context.ts'
import { EvictionChanges } from '../faults/eviction-changes.ts'
import { faultsAt } from '../faults/table.ts'
import { aimedFaults } from '../plans/draw-faults.ts'
import { balanced, chosen, type Drawn, type Plan } from '../plans/plan.ts'
import { Driver, type SimulationResult, waitUntil } from './driver.ts'

const FAULTS_MS = 12_000
const HEAL_MS = 60_000
const HOUR_MS = 3_600_000
const DECADE_MS = 10 * 365 * 24 * HOUR_MS
/** This long after a fault ends, all shards have leaders and know of each other. */
const CALM_MS = 6_000
/** From then on, a batch must arrive within this time. */
const BATCH_MS = 2_000
/** Minimum duration of a restore. */
const RESTORE_MS = 10
const RECOVERIES_MAX = 3
const NULL_LOGGER = { info: () => {}, warn: () => {}, error: () => {} }

interface MovingPlan extends Plan {
  readonly zoneCount: number
  readonly clocks: 'unset' | 'corrected' | 'apart'
  readonly losesWhileResizing: boolean
  /** The chance of each of these after a step of a migration. */
  readonly ratios: Readonly<Record<'flush' | 'loss', number>>
}

export function drawMovingPlan(dice: Dice): Drawn<MovingPlan> {
  const losesWhileResizing = dice.chance(1 / 3)
  const evicts = dice.chance(0.2)
  const fault = dice.pick([0, 0.03, 0.1])
  const loss = dice.pick([0, 0.03, 0.1])
  const loses = losesWhileResizing || loss > 0
  return {
    topology: balanced(dice.pick([6, 6, 6, 7, 9]), losesWhileResizing ? 3 : dice.pick([2, 3, 3])),
    timing: 'slowed',
    features: chosen({ eviction: evicts, leases: dice.chance(0.3) }),
    settings: { segmentBytes: dice.pick([16_000, 100_000]) },
    clients: chosen({ 'known keys': true, watchers: evicts || dice.chance(0.5) }),
    actions: chosen({ flush: true, recovery: loses, 'lost shard': loses }),
    faults: aimedFaults(
      [...faultsAt('migration step'), ...faultsAt('import'), 'isolated shard', 'pause'],
      { 'migration step': fault, import: 2 * fault },
    ),
    zoneCount: dice.pick([2, 3, 9]),
    clocks: dice.pick(['unset', 'unset', 'corrected', 'apart'] as const),
    losesWhileResizing,
    ratios: { flush: dice.pick([0, 0.02, 0.2]), loss },
  }
}

export class MovingRun {
  readonly #plan: MovingPlan
  readonly #driver: Driver
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #keys: KnownKeys
  readonly #watchers: Watchers | null
  readonly #evicting: EvictionChanges | null
  readonly #ownership: Ownership
  readonly #watched = new WeakSet<StateMachine>()
  /** For each group, an earlier copy of one server's disk. */
  readonly #olderDisks = new Map<string, { server: ServerProcess; disk: MemoryDisk }>()
  /** The correct time, by the load balancer's clock. */
  readonly #wallMs: () => number
  #recoveryCount = 0
  #faultyUntilMs = 0
  #hasFaults = false

  constructor(plan: MovingPlan, onTrace: OnTrace) {
    const world = new World(plan.seed, onTrace)
    const network = new SimNetwork(world)
    this.#plan = plan
    this.#world = world
    const balancer = new BalancerProcess(world, network, 'lb')
    balancer.shards = plan.topology.shards
    const zoneOf = (host: string) => `zone ${Number(host.slice(1)) % plan.zoneCount}`
    const settings = { ...settingsOf(plan), zoneOf }
    this.#servers = Array.from({ length: plan.topology.servers }, (_, at) => {
      return new ServerProcess(world, network, `s${at + 1}`, ['lb'], settings)
    })
    this.#driver = new Driver(plan, {
      world,
      network,
      servers: this.#servers,
      balancers: [balancer],
    })
    this.#ownership = this.#driver.raft.ownership
    this.#wallMs = () => balancer.host.wallMs
    for (const [at, { host }] of this.#servers.entries()) {
      host.setWallClock(at * HOUR_MS - (this.#plan.clocks === 'unset' ? DECADE_MS : 0))
      if (world.chance(0.2)) host.syncDelayMs = [5, 60]
      // This server learns of ownership changes late.
      if (world.chance(0.2)) network.slowTo.set(host.name, world.between(20, 200))
    }
    for (const each of [balancer, ...this.#servers]) each.startAfter(0)
    const lists = { evict: ['all'], keep: ['k2', 'k3', 'k4'] }
    this.#evicting = plan.features.includes('eviction')
      ? new EvictionChanges(world, this.#servers, lists)
      : null
    if (this.#evicting) this.#ownership.wasEvicted = this.#evicting.wasEvicted
    const mayVanish = this.#evicting?.mayVanish
    this.#keys = new KnownKeys(world, network, this.#servers, this.#driver.history, {
      mayVanish,
      stats: this.#driver.stats,
    })
    this.#watchers = plan.clients.includes('watchers')
      ? new Watchers(world, network, this.#servers, ['lb'], 24)
      : null
    this.#ownership.onStep = (group, shard) => this.#afterStep(group, shard)
    this.#ownership.onImported = (source, target, isFirst) => {
      const [server] = this.#serversOf(source)
      if (server) this.#driver.faults.notify('import', server)
      if (this.#hasFaults && (isFirst || world.chance(0.03))) this.#flushWithout(target)
    }
    this.#followCues(this.#driver.faults.cues)
  }

  #followCues(cues: Cues): void {
    const [world, keys] = [this.#world, this.#keys]
    cues.onShardFault = (lastsMs) => {
      this.#excuse(lastsMs)
      // A restarted server or a new leader is the most likely to have stale state.
      for (let left = 10; left > 0; left--) {
        world.after(world.pick([0, lastsMs]) + world.between(0, 100), () => keys.askAny())
      }
    }
    cues.onHiddenSuccessor = (lastsMs) => {
      world.after(lastsMs - 1_000, () => keys.writeAll())
      world.after(lastsMs - 500, () => keys.readAll())
    }
  }

  async run(): Promise<SimulationResult> {
    const result = await this.#driver.run(
      () => this.#run(),
      () => this.#check(),
    )
    return {
      ...result,
      evictedCount: this.#evicting?.evictedCount ?? 0,
    }
  }

  #check(): void {
    for (const server of this.#servers) this.#watch(server)
    this.#watchers?.check()
  }

  async #run(): Promise<void> {
    const [world, keys] = [this.#world, this.#keys]
    await this.#until('a cluster', () => !whyNotMembers(this.#servers))
    keys.writeAll()
    await this.#until('answers', () => keys.isIdle)
    this.#hasFaults = true
    this.#driver.faults.start()
    const endMs = world.nowMs + FAULTS_MS
    while (world.nowMs < endMs) {
      if (world.chance(this.#plan.losesWhileResizing ? 0.02 : 0.12)) this.#reshard()
      if (this.#plan.losesWhileResizing && world.chance(0.04)) this.#loseWhileResizing()
      keys.askAny()
      if (this.#evicting && world.chance(0.08)) this.#overflow(this.#evicting)
      await this.#pass()
    }
    this.#hasFaults = false
    this.#driver.faults.disarm()
    if (this.#evicting) this.#evicting.isStopped = true
    const isHealed = () => {
      const isOver = world.nowMs > this.#faultyUntilMs && keys.isIdle
      return isOver && !whyNotMembers(this.#servers) && this.#ownership.isComplete
    }
    await this.#until('every key and every server to have a shard', isHealed)
    let refusedCount = -1
    await this.#until('all keys read', () => {
      if (!keys.isIdle) return false
      if (refusedCount === keys.stats.refusedCount) return true
      refusedCount = keys.stats.refusedCount
      keys.readAll()
      return false
    })
    await this.#watchers?.checkConverged()
    await this.#until('no items of other shards', () => {
      return this.#servers.every(({ replica }) => {
        return replica && [...replica.machine.items].every(([key]) => replica.hasHash(hashOf(key)))
      })
    })
    this.#driver.checkHistory()
  }

  #until(what: string, isDone: () => boolean): Promise<void> {
    const whyNot = () => (isDone() ? null : `waited for ${what}`)
    return waitUntil(this.#world, whyNot, { timeoutMs: HEAL_MS, pass: () => this.#pass() })
  }

  async #pass(): Promise<void> {
    const world = this.#world
    await world.runFor(100)
    // A shard with one server accepts no writes.
    const isOneAlone = this.#servers.some(
      ({ replica }) => replica?.raft.config.members.length === 1,
    )
    if (isOneAlone) this.#faultyUntilMs = Math.max(this.#faultyUntilMs, world.nowMs - CALM_MS / 2)
    if (world.nowMs < this.#faultyUntilMs + CALM_MS) return this.#ownership.excuseWaits()
    this.#ownership.checkWaits(world.nowMs, BATCH_MS)
    this.#keys.flushesSettled(world.nowMs - CALM_MS)
  }

  /** Suspends the time limits for the duration of a fault. */
  #excuse(lastsMs: number): void {
    this.#faultyUntilMs = Math.max(this.#faultyUntilMs, this.#world.nowMs + lastsMs)
  }

  #watch(server: ServerProcess): void {
    const machine = server.replica?.machine
    if (!machine || this.#watched.has(machine)) return
    this.#watched.add(machine)
    const group = server.group ?? ''
    const apply = machine.apply.bind(machine)
    const look = () => {
      // A restore at this moment would continue from the clock.
      const sequenceMax = clockIndex(this.#wallMs() + RESTORE_MS) * GROUP_COMMANDS_MAX
      if (this.#plan.clocks !== 'apart' && machine.appliedSequence > sequenceMax) {
        fail('CAS uniques stay behind the clock', `${group} at ${machine.appliedSequence}`)
      }
    }
    look()
    machine.apply = (entry, ...callbacks) => {
      const reply = apply(entry, ...callbacks)
      try {
        if (entry.config) look()
        this.#evicting?.checkReplicas(group, machine, entry)
      } catch (error) {
        this.#driver.defer(error)
      }
      return reply
    }
  }

  // ---------------------------------------------------------------- the operator

  #afterStep(group: string, { moves }: ShardState): void {
    const world = this.#world
    const soon = (ratio: number, run: () => void) => {
      if (!world.chance(ratio)) return
      world.after(world.between(0, world.pick([3, 30])), () => this.#hasFaults && run())
    }
    const outgoing = moves?.gift
    // The target or the source shard.
    const origin = outgoing && world.chance(0.5) ? outgoing.to : originOf(group)
    for (const ms of [3, 30, 30, 200, 200]) {
      if (outgoing)
        world.after(world.between(0, ms), () =>
          this.#keys.askAny((hash) => isIn(outgoing.range, hash)),
        )
    }
    soon(outgoing ? 0.05 : 0, () => this.#reshard())
    soon(this.#plan.ratios.loss * 3, () => this.#keepDisk(origin))
    soon(this.#plan.ratios.loss, () => this.#lose(origin))
    const isLast = shardOfGroup(group) + 1 === moves?.plan?.groups.length
    if (this.#plan.losesWhileResizing && isLast && moves?.isUnsure && moves.heard) {
      world.after(world.between(2, 10), () => this.#stall(originOf(group)))
    }
    soon(this.#plan.ratios.flush, () => {
      this.#driver.faults.count('flush')
      this.#keys.flush()
    })
  }

  /** Writes and reads all keys, evicts some of them, and does so again with little memory. */
  #overflow(evicting: EvictionChanges): void {
    const keys = this.#keys
    const [write, read] = [(): void => keys.writeAll(), (): void => keys.readAll()]
    for (const [at, step] of [write, read, () => evicting.squeeze(400), read, write].entries()) {
      this.#world.after(100 * at, () => this.#hasFaults && step())
    }
  }

  #reshard(): void {
    // Data from before sharding does not record that other shards may exist; see dividing.test.ts.
    const least = this.#plan.ratios.loss > 0 || this.#plan.losesWhileResizing ? 2 : 1
    if (reshardRandomly(this.#world, this.#servers, least)) this.#driver.faults.count('moved keys')
  }

  /** Changes the shard count, and loses the last shard, mostly with another, at about that time. */
  #loseWhileResizing(): void {
    const world = this.#world
    const groups = this.#servers.flatMap(({ group }) => (group ? originOf(group) : []))
    const [last, ...others] = [...new Set(groups)].sort((a, b) => shardOfGroup(b) - shardOfGroup(a))
    if (!last) return
    const later = (mostMs: number, run: () => void) =>
      world.after(world.between(0, mostMs), () => this.#hasFaults && run())
    later(world.pick([50, 500]), () => {
      if (reshardTo(this.#servers, others.length > 1 ? 2 : 3))
        this.#driver.faults.count('moved keys')
    })
    const lost = world.chance(0.8) ? [last, ...world.shuffle(others).slice(0, 1)] : [last]
    for (const origin of lost) later(world.pick([50, 500]), () => this.#lose(origin))
  }

  /** Pauses a shard that is recovering, so that it decides late and from old reports. */
  #stall(origin: string): void {
    const lastsMs = this.#world.between(100, 6_000)
    this.#excuse(lastsMs)
    for (const target of this.#serversOf(origin))
      this.#driver.faults.inject('pause', { target, lastsMs })
  }

  #serversOf(origin: string): ServerProcess[] {
    return this.#servers.filter(({ server }) => originOf(server?.group ?? '') === origin)
  }

  /** Cuts a shard off before the others learn of its import, then sends `flush_all`. */
  #flushWithout(target: string): void {
    const own = this.#serversOf(target)
    const others = this.#servers.filter((each) => !own.includes(each))
    // Faults that overlap make most outcomes unknown, which would excuse any result.
    if (this.#world.nowMs < this.#faultyUntilMs + 2_000) return
    if (own[0]) this.#driver.faults.inject('isolated shard', { target: own[0], lastsMs: 2_000 })
    this.#excuse(2_000)
    this.#driver.faults.count('flush')
    this.#world.after(10, () => this.#keys.flush(others))
    this.#world.after(1_300, () => this.#keys.writeAll())
    this.#world.after(3_500, () => this.#keys.readAll())
  }

  #keepDisk(origin: string): void {
    const server = this.#serversOf(origin).find(({ replica }) => replica?.raft.role === 'leader')
    const group = server?.group
    if (!server || !group || (this.#olderDisks.has(group) && this.#world.chance(0.7))) return
    const { host } = server
    this.#olderDisks.set(group, { server, disk: host.disk.copied(host.diskOptions, false) })
  }

  /** All servers of a shard lose their disks. */
  #lose(origin: string): void {
    const world = this.#world
    const own = this.#serversOf(origin)
    const leader = own.find(({ replica }) => replica?.raft.role === 'leader')
    const group = leader?.group
    const count = leader?.replica?.machine.config.shard?.count
    if (!leader || !group || !count || this.#recoveryCount === RECOVERIES_MAX) return
    // The operator must know all servers of the shard, and at least one shard must be intact.
    const isKnown = this.#servers.every(
      (each) => each.server || each.shard !== shardOfGroup(origin),
    )
    if (!isKnown || !this.#ownership.mayLose(origin)) return
    this.#recoveryCount++
    const kept = this.#olderDisks.get(group)
    const older = kept && own.includes(kept.server) && world.chance(0.8) ? kept : null
    const survivor = older?.server ?? leader
    const downMs = world.between(100, 2_000)
    this.#driver.faults.count(older ? 'recovery' : 'lost shard')
    this.#excuse(downMs + 2_000)
    this.#keys.lose(this.#ownership.lose(origin))
    for (const server of own) server.swapDisk(server === survivor ? HOUR_MS : downMs + 500)
    const { host } = survivor
    if (older) host.disk = older.disk
    if (this.#plan.clocks === 'corrected') host.setWallClock(this.#wallMs() - host.wallMs)
    const address = { cip: '127.0.0.1', cport: CLIENT_PORT, sip: '127.0.0.1', sport: 1 }
    const lost = { group, count, isSingle: false }
    const recovering = older
      ? recover(host.boot(), NULL_LOGGER, DATA, true)
      : recoverLost(host.boot(), lost, { directory: DATA, address })
    recovering.then(
      () => survivor.kill(downMs),
      (error) => this.#driver.defer(error),
    )
  }
}
