/**
 * A seed that focuses on the proxy. Its clients use all three protocols on shared keys, next to
 * clients that talk to the servers directly, while the cluster reshards.
 *
 * In a calm run, one server at a time is killed, stopped or paused, and in the end the load balancer
 * dies for good: the streaming clients must see no error at all. In the other runs anything may
 * fail. In both, histories must be linearizable and ordered, and polite clients get no error from a
 * healthy shard, whatever their neighbours do. No client may write to a second cluster.
 */

import { connect } from '../../../../src/client/client.ts'
import type { Dice } from '../../../support/random.ts'
import { fail } from '../checks/invariants.ts'
import type { Invariant } from '../checks/names.ts'
import { ShardHealth } from '../checks/shard-health.ts'
import { SimClient } from '../clients/memcached-client.ts'
import { Neighbours, SECOND_BALANCER, startSecondCluster } from '../clients/noisy-neighbours.ts'
import {
  POLITE_KEYS,
  PoliteClient,
  throughLibrary,
  throughProxy,
} from '../clients/polite-client.ts'
import { StreamingClient } from '../clients/streaming-client.ts'
import type { Mix } from '../clients/workload.ts'
import { BALANCER_CLIENT_PORT, type ServerProcess } from '../clusters/processes.ts'
import { ProxyProcess } from '../clusters/proxy-process.ts'
import { SmallCluster } from '../clusters/small-cluster.ts'
import { within } from '../clusters/with-library.ts'
import type { OnTrace } from '../environment/world.ts'
import { reshardRandomly } from '../faults/actions/migrations.ts'
import type { FaultName } from '../faults/table.ts'
import { aimedFaults } from '../plans/draw-faults.ts'
import { balanced, chosen, type Drawn, type Plan } from '../plans/plan.ts'
import { Driver, type SimulationResult, waitUntil } from './driver.ts'
import { ProgramIo } from './library-run.ts'

const ROUNDS = 6
const HEALTHY_MS = 8_000
const HEAL_MS = 60_000
/** Simulated elections take twice as long as real ones. */
const CALM_TIMEOUT_MS = 15_000
/** Small enough for a few stalled clients to fill it. */
const CLIENT_MEMORY_BYTES = 8 * 1024 * 1024
const BALANCERS = ['lb', SECOND_BALANCER].map((host) => ({ host, port: BALANCER_CLIENT_PORT }))
const KEYS = ['n1', 'k2', 'k3', 'k4', 'k5', 'k6']

const CALM_FAULTS: readonly FaultName[] = ['kill', 'power loss', 'clean stop', 'pause']
const HARSH_FAULTS: readonly FaultName[] = [
  ...CALM_FAULTS,
  'kill leader',
  'kill all',
  'pause leader',
  'lost quorum',
  'slow disk',
  'loss',
  'delay',
  'cut link',
  'client streams break',
]

interface ProxyPlan extends Plan {
  readonly isCalm: boolean
  readonly mix: Mix
  readonly proxyMemoryBytes: number | undefined
}

export function drawProxyPlan(dice: Dice): Drawn<ProxyPlan> {
  const isCalm = dice.chance(0.5)
  const shards = dice.pick([1, 2, 2])
  const isOld = shards === 1 && !isCalm && dice.chance(0.5)
  return {
    topology: balanced(3 * shards, shards),
    timing: 'slowed',
    features: chosen({ 'older version': isOld }),
    settings: { oldRatio: dice.pick(isOld ? [0.3, 0.7] : [0]) },
    clients: ['memcached', 'streaming', 'polite', 'noisy neighbours'],
    actions: chosen({ 'second cluster': !isCalm && dice.chance(0.5) }),
    faults: aimedFaults(isCalm ? CALM_FAULTS : [...HARSH_FAULTS, ...chosen({ upgrade: isOld })]),
    isCalm,
    mix: dice.pick(['plain', 'all', 'all'] as const),
    proxyMemoryBytes: dice.chance(0.5) ? CLIENT_MEMORY_BYTES : undefined,
  }
}

export class ProxyRun {
  readonly #driver: Driver
  readonly #cluster: SmallCluster
  readonly #plan: ProxyPlan
  readonly #isOneShard: boolean
  readonly #health: ShardHealth
  readonly #neighbours: Neighbours
  #secondCluster: readonly ServerProcess[] = []

  constructor(plan: ProxyPlan, onTrace: OnTrace) {
    this.#plan = plan
    this.#isOneShard = plan.topology.shards === 1
    this.#cluster = SmallCluster.of(plan, onTrace)
    this.#health = new ShardHealth(this.#cluster, POLITE_KEYS)
    this.#neighbours = new Neighbours(this.#cluster)
    this.#driver = new Driver(plan, this.#cluster)
    this.#driver.faults.clientHosts.push('proxy', 'library')
  }

  run(): Promise<SimulationResult> {
    return this.#driver.run(
      () => this.#run(),
      () => this.#check(),
    )
  }

  #check(): void {
    for (const { replica, host } of this.#secondCluster) {
      if (replica?.machine.items.count) fail('a client stays with its cluster', host.name)
    }
  }

  async #run(): Promise<void> {
    const cluster = this.#cluster
    const { world, network, servers } = cluster
    const { history, stats } = this.#driver
    const proxy = new ProxyProcess(cluster, {
      balancers: BALANCERS,
      memoryBytes: this.#plan.proxyMemoryBytes,
      ...(this.#plan.isCalm && { requestTimeoutMs: CALM_TIMEOUT_MS }),
    })
    await cluster.settle()
    await cluster.pass(3_000)
    const { mix, actions } = this.#plan
    const clients = [[proxy], [proxy], [proxy], servers].map((targets, at) => {
      return new SimClient(
        world,
        network,
        `c${at + 1}`,
        targets,
        [],
        KEYS,
        history,
        stats,
        1_500,
        mix,
        at === 0,
        () => this.#driver.faults.lastMs,
      )
    })
    const streamers = ['w1', 'w2', 'w3'].map((name) => {
      const options = { mayVanish: mix === 'all', isOneShard: this.#isOneShard }
      return new StreamingClient(cluster, name, { ...options, onWrong: this.#onWrong })
    })
    const polite = await this.#startPoliteClients()
    const outageRound = actions.includes('second cluster') ? world.integer(1, ROUNDS) : 0
    for (let round = 1; round <= ROUNDS; round++) {
      this.#drawNeighbours(0.1)
      if (round === outageRound) await this.#outageWithSecondCluster()
      await (this.#plan.isCalm ? this.#calmRound(round) : this.#harshRound())
    }
    this.#driver.faults.stop()
    await this.#healthyRound()
    for (const client of [...clients, ...streamers, ...polite]) client.isStopped = true
    const areIdle = () => [...streamers, ...polite].every(({ isIdle }) => isIdle)
    await this.#until('replies', areIdle)
    const [error] = streamers.flatMap(({ errors }) => errors)
    if (this.#plan.isCalm && error) fail("the proxy's clients notice only a pause", error)
    // Every key is read once more, which must succeed in the end.
    let hasRead = false
    await this.#until('a read of all keys', () => {
      if (!areIdle()) return false
      const failed = streamers.filter(({ errors }) => errors.splice(0).length > 0)
      for (const streamer of hasRead ? failed : streamers) streamer.readAll()
      hasRead = true
      return areIdle()
    })
    for (const { replyCount } of [...streamers, ...polite]) stats.operationCount += replyCount
    this.#driver.checkHistory()
  }

  readonly #onWrong = (checker: Invariant, what: string): void =>
    this.#driver.failLater(checker, what)

  async #startPoliteClients(): Promise<PoliteClient[]> {
    const cluster = this.#cluster
    const { io } = new ProgramIo(cluster.world, cluster, 'library')
    const library = await within(cluster, 5_000, connect(BALANCERS, { io }))
    const options = { health: this.#health, onWrong: this.#onWrong }
    return [
      new PoliteClient(cluster, 'library', throughLibrary(library), options),
      new PoliteClient(cluster, 'proxy', throughProxy(cluster, 'polite'), options),
    ]
  }

  /** Faults excuse errors, so the neighbours also get a period without any. */
  async #healthyRound(): Promise<void> {
    const cluster = this.#cluster
    const isHealthy = (key: string) => this.#health.isHealthySince(key, cluster.world.nowMs - 100)
    await this.#until('healthy shards', () => POLITE_KEYS.every(isHealthy))
    this.#drawNeighbours(0.7)
    if (cluster.world.chance(0.3)) {
      this.#driver.faults.count('greedy clients')
      this.#neighbours.upload()
    }
    await cluster.pass(HEALTHY_MS)
  }

  #drawNeighbours(ratio: number): void {
    const { world } = this.#cluster
    if (world.chance(ratio)) {
      this.#driver.faults.count('greedy clients')
      // The largest flood needs more sequence numbers than a session has.
      if (world.chance(0.1)) this.#neighbours.flood(48, 256)
      else this.#neighbours.flood(world.integer(1, 6), 200)
    }
    if (world.chance(ratio)) {
      this.#driver.faults.count('stalled clients')
      this.#neighbours.stall(world.integer(2, 8), 40)
    }
  }

  /** Every process of the cluster is down while empty servers form another one. */
  async #outageWithSecondCluster(): Promise<void> {
    const { world, servers, balancer } = this.#cluster
    const downMs = world.between(5_000, 9_000)
    this.#driver.faults.count('second cluster')
    for (const process of [balancer, ...servers]) if (process.host.isUp) process.kill(downMs)
    this.#secondCluster = startSecondCluster(this.#cluster)
    await this.#cluster.pass(downMs)
  }

  async #calmRound(round: number): Promise<void> {
    const cluster = this.#cluster
    const { world, servers, balancer } = cluster
    if (round === ROUNDS) {
      this.#driver.faults.count('balancer absent')
      balancer.retire()
    } else if (round < ROUNDS - 1) this.#reshard(2, 2)
    await cluster.pass(world.between(0, 1_000))
    const leaders = servers.filter(({ replica }) => replica?.raft.role === 'leader')
    const target = world.pick(leaders.length > 0 && world.chance(0.8) ? leaders : servers)
    const lastsMs = world.between(500, 4_000)
    this.#driver.faults.inject(world.pick(this.#plan.faults.names), { target, lastsMs })
    await cluster.pass(lastsMs + 1_000)
    await this.#until('every server', () => servers.every(({ replica }) => replica?.raft.leaderId))
  }

  async #harshRound(): Promise<void> {
    const cluster = this.#cluster
    const { world } = cluster
    for (let count = 0; count < 2; count++) {
      this.#reshard(1, 3)
      await cluster.pass(world.between(200, 3_500))
      const name = this.#driver.faults.injectAny(
        world.chance(0.2) ? ['lost quorum'] : this.#plan.faults.names,
      )
      if (name === 'client streams break') this.#health.disturb()
    }
  }

  /** Moves keys, and may change the number of shards within these bounds. */
  #reshard(least: number, most: number): void {
    const { world, servers } = this.#cluster
    // It allows a shard for every two servers.
    const counted = [...servers].sort((a, b) => a.shard - b.shard).slice(0, 2 * most)
    if (!this.#isOneShard && reshardRandomly(world, counted, least))
      this.#driver.faults.count('moved keys')
  }

  #until(what: string, isDone: () => boolean): Promise<void> {
    const whyNot = () => (isDone() ? null : `no ${what}`)
    return waitUntil(this.#cluster.world, whyNot, { timeoutMs: HEAL_MS })
  }
}
