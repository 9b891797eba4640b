/**
 * A seed in which any set of servers is restored from images of different ages, and started in any order.
 * Terms and indexes are then used twice, so Raft's invariants do not hold until the cluster is whole
 * again, and writes may be lost.
 *
 * Afterwards all servers that run must agree. A server may exit only for a history that differs, and
 * if the operator then gives it an empty disk, the cluster must be whole again.
 */

import { HistoryError } from '../../../../src/server/peers/history-checks.ts'
import type { MemoryDisk } from '../../../support/io/memory-disk.ts'
import type { Dice } from '../../../support/random.ts'
import { whyDifferent, whyIncomplete } from '../checks/convergence.ts'
import { fail } from '../checks/invariants.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import { SmallCluster } from '../clusters/small-cluster.ts'
import type { OnTrace } from '../environment/world.ts'
import { aimedFaults } from '../plans/draw-faults.ts'
import { balanced, type Drawn, type Plan } from '../plans/plan.ts'
import { Driver, type SimulationResult, waitUntil } from './driver.ts'

const DOWN_MS = 1_000_000

interface RollbackPlan extends Plan {
  /** A term is used twice if a majority forgets exactly one election, and another server does not. */
  readonly repeatsTerm: boolean
}

export function drawRollbackPlan(dice: Dice): Drawn<RollbackPlan> {
  return {
    topology: balanced(dice.pick([3, 3, 5])),
    timing: 'slowed',
    features: [],
    settings: { segmentBytes: dice.pick([1_000, 1_000_000]), evictAfterMs: 20_000 },
    clients: ['writer'],
    actions: ['restore from images'],
    faults: aimedFaults(['clean stop', 'kill leader']),
    repeatsTerm: dice.chance(0.5),
  }
}

export class RollbackRun {
  /** The servers that have found their histories to differ. */
  readonly #exited = new Set<ServerProcess>()
  readonly #plan: RollbackPlan
  readonly #cluster: SmallCluster
  readonly #driver: Driver
  readonly #images = new Map<ServerProcess, MemoryDisk[]>()
  #isRolledBack = false
  #nextValue = 0

  constructor(plan: RollbackPlan, onTrace: OnTrace) {
    this.#plan = plan
    this.#cluster = SmallCluster.of(plan, onTrace)
    this.#driver = new Driver(plan, this.#cluster)
    this.#driver.onExit = (server, error) => this.#mayExit(server, error)
  }

  run(): Promise<SimulationResult> {
    return this.#driver.run(() => this.#run())
  }

  async #run(): Promise<void> {
    const { world, servers } = this.#cluster
    await waitUntil(world, () => whyIncomplete(servers), { timeoutMs: 30_000 })
    await world.runFor(1_000)
    const { repeatsTerm } = this.#plan
    const { faults, raft } = this.#driver
    for (let round = world.integer(1, 4); round > 0; round--) {
      for (const server of servers) {
        const image = server.host.disk.image(server.host.diskOptions)
        this.#images.set(server, [...(this.#images.get(server) ?? []), image])
        await this.#write(world.integer(0, 4))
      }
      const target = this.#cluster.leader
      if (target && (repeatsTerm || world.chance(0.5)))
        faults.inject('clean stop', { target, lastsMs: 100 })
      await world.runFor(3_000)
    }
    await this.#write(world.integer(0, 10))
    await this.#rollBack(repeatsTerm)
    await world.runFor(12_000)
    await this.#write(3)
    await waitUntil(world, () => this.#whyDisagreeing(), {
      timeoutMs: 15_000,
      checker: 'all serving members agree',
    })
    for (const server of this.#exited) server.swapDisk(100)
    this.#isRolledBack = false
    await world.runFor(1_000)
    const whyNotWhole = () => whyIncomplete(servers) ?? whyDifferent(servers)
    await waitUntil(world, whyNotWhole, { timeoutMs: 60_000 })
    raft.resume()
    await this.#write(3)
    faults.inject('kill leader', { lastsMs: 100 })
    await waitUntil(world, whyNotWhole, { timeoutMs: 30_000 })
  }

  async #rollBack(repeatsTerm: boolean): Promise<void> {
    const { world, servers } = this.#cluster
    const restored = repeatsTerm
      ? world.shuffle([...servers]).slice(0, Math.ceil(servers.length / 2))
      : servers.filter(() => world.chance(0.7))
    const others = servers.filter((server) => !restored.includes(server) && world.chance(0.8))
    this.#driver.faults.count('restore from images')
    this.#isRolledBack = restored.length > 0
    if (this.#isRolledBack) this.#driver.raft.suspend()
    for (const server of others) server.kill(DOWN_MS)
    for (const server of restored) {
      const images = this.#images.get(server) ?? []
      server.restoreCopy(world.pick(repeatsTerm ? images.slice(-1) : images), DOWN_MS)
    }
    for (const server of world.chance(0.8) ? [...restored, ...others] : [...others, ...restored]) {
      server.startAfter(0)
      await world.runFor(world.pick([0, 1_500, 5_000, 5_000]))
      await this.#write(world.pick([0, 3, 40]))
    }
  }

  async #write(count: number): Promise<void> {
    const cluster = this.#cluster
    const talk = cluster.leader && cluster.connect(cluster.leader)
    for (let left = count; talk && left > 0; left--) {
      const value = `${this.#nextValue++}`
      this.#driver.stats.operationCount++
      talk.send(`set k${cluster.world.integer(0, 200)} 0 0 ${value.length}\r\n${value}\r\n`)
      await cluster.pass(30)
    }
  }

  #mayExit(server: ServerProcess, error: Error): boolean {
    server.startAfter(DOWN_MS)
    this.#exited.add(server)
    return error instanceof HistoryError && this.#isRolledBack
  }

  #whyDisagreeing(): string | null {
    const { servers, leader } = this.#cluster
    if (2 * this.#exited.size > servers.length)
      fail('no majority is stopped', `${this.#exited.size} servers have exited`)
    return leader ? whyDifferent(servers.filter(({ replica }) => replica)) : 'there is no leader'
  }
}
