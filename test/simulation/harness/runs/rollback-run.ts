/**
 * A seed in which any set of servers is restored from images of different ages, and started in any order.
 * Terms and indexes are then used twice, so Raft's invariants do not hold, and writes may be lost.
 *
 * Afterwards all servers that run must agree. A server may exit only for a history that differs, and
 * if the operator then gives it an empty disk, the cluster must be whole again.
 */
import { HistoryError } from '../../../../src/server/peers/history-checks.ts'
import type { MemoryDisk } from '../../../support/io/memory-disk.ts'
import { digestOf, fail } from '../checks/invariants.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import { SmallCluster } from '../clusters/small-cluster.ts'
import { Driver, type SimulationResult, waitUntil } from './driver.ts'

export const ROLLBACK_SEEDS = { first: 6, step: 96 } as const

export function isRollbackRun(seed: number): boolean {
  return seed % ROLLBACK_SEEDS.step === ROLLBACK_SEEDS.first
}

const DOWN_MS = 1_000_000

export class RollbackRun {
  /** The servers that have found their histories to differ. */
  readonly exited = new Set<ServerProcess>()
  readonly #cluster: SmallCluster
  readonly #driver: Driver
  readonly #images = new Map<ServerProcess, MemoryDisk[]>()
  #isRolledBack = false
  #nextValue = 0

  constructor(seed: number, onTrace: ((line: string) => void) | null) {
    const variant = Math.floor(seed / ROLLBACK_SEEDS.step)
    const settings = { segmentBytes: variant % 2 === 0 ? 1_000 : 1_000_000, evictAfterMs: 20_000 }
    this.#cluster = new SmallCluster(() => {}, settings, seed, 1, variant % 3 === 2 ? 5 : 3)
    const { world, network, servers } = this.#cluster
    world.onTrace = onTrace
    this.#driver = new Driver(seed, world, network)
    for (const server of servers) server.onFailure = (error) => this.#failed(server, error)
  }

  run(): Promise<SimulationResult> {
    const { servers, network } = this.#cluster
    return this.#driver.run(
      servers,
      () => this.#run(),
      () => {
        // Until the histories are compared, each side finds the other's messages impossible.
        if (this.#isRolledBack) network.invalidMessage = null
      },
    )
  }

  async #run(): Promise<void> {
    const { world, servers } = this.#cluster
    await waitUntil(world, () => this.#whyIncomplete(), { timeoutMs: 30_000 })
    await world.runFor(1_000)
    // A term is used twice if a majority forgets exactly one election, and another server does not.
    const repeatsTerm = world.chance(0.5)
    for (let round = world.integer(1, 4); round > 0; round--) {
      for (const server of servers) {
        const image = server.host.disk.image(server.host.diskOptions)
        this.#images.set(server, [...(this.#images.get(server) ?? []), image])
        await this.#write(world.integer(0, 4))
      }
      if (repeatsTerm || world.chance(0.5)) this.#cluster.leader?.stopCleanly(100)
      await world.runFor(3_000)
    }
    await this.#write(world.integer(0, 10))
    await this.#rollBack(repeatsTerm)
    await world.runFor(12_000)
    await this.#write(3)
    await waitUntil(world, () => this.#whyDifferent(), {
      timeoutMs: 15_000,
      checker: 'all serving members agree',
    })
    for (const server of this.exited) server.swapDisk(100)
    this.#isRolledBack = false
    await world.runFor(1_000)
    await waitUntil(world, () => this.#whyIncomplete() ?? this.#whyDifferent(), {
      timeoutMs: 60_000,
    })
  }

  async #rollBack(repeatsTerm: boolean): Promise<void> {
    const { world, servers } = this.#cluster
    const restored = repeatsTerm
      ? world.shuffle([...servers]).slice(0, Math.ceil(servers.length / 2))
      : servers.filter(() => world.chance(0.7))
    const others = servers.filter((server) => !restored.includes(server) && world.chance(0.8))
    this.#driver.countFault('restore from images')
    this.#isRolledBack = restored.length > 0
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

  #failed(server: ServerProcess, error: Error): void {
    server.startAfter(DOWN_MS)
    if (error instanceof HistoryError && this.#isRolledBack) this.exited.add(server)
    else this.#driver.failLater('only a history that differs ends a server', error.message)
  }

  #whyIncomplete(): string | null {
    const { leader, servers } = this.#cluster
    const members = leader?.replica?.raft.config.members ?? []
    const missing = servers.find(({ id }) => !members.some((each) => each.id === id && each.voter))
    return missing ? `${missing.host.name} is no voter` : null
  }

  #whyDifferent(): string | null {
    const { servers, leader } = this.#cluster
    if (2 * this.exited.size > servers.length)
      fail('no majority is stopped', `${this.exited.size} servers have exited`)
    const machines = servers.flatMap(({ replica }) => replica?.machine ?? [])
    if (!leader) return 'there is no leader'
    return new Set(machines.map(digestOf)).size === 1 ? null : 'the replicas differ'
  }
}
