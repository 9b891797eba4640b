/**
 * A seed with busy clients at the followers of a cluster in cache mode. Most faults strike just as the
 * leader acknowledges a forwarded fill, so that the fill, its reply or both are lost or late.
 */

import { OLDEST_PEER_PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { GAP } from '../../../../src/protocol/commands/session-lines.ts'
import type { Dice } from '../../../support/random.ts'
import { whyDifferent, whyIncomplete } from '../checks/convergence.ts'
import { SoleWriter } from '../clients/sole-writer.ts'
import { Traffic } from '../clients/traffic.ts'
import { configure } from '../clusters/configure.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import { SmallCluster } from '../clusters/small-cluster.ts'
import { Scenario } from '../clusters/with-proxy.ts'
import type { OnTrace } from '../environment/world.ts'
import { type FaultName, faultsAt } from '../faults/table.ts'
import { aimedFaults } from '../plans/draw-faults.ts'
import { balanced, chosen, type Drawn, type Plan } from '../plans/plan.ts'
import { Driver, type SimulationResult, waitUntil } from './driver.ts'

const FAULT_COUNT = 8
const SYNC_MS = [2, 15] as const

interface FollowerPlan extends Plan {
  /** The faults at forwarded fills, in order. The cluster recovers after each. */
  readonly strikes: readonly FaultName[]
}

export function drawFollowerPlan(dice: Dice): Drawn<FollowerPlan> {
  const isOld = dice.chance(0.25)
  const hasLateBatches = !isOld && dice.chance(0.25)
  const others = faultsAt('forwarded fill').filter((name) => name !== 'late batches')
  const strikes = Array.from({ length: FAULT_COUNT }, () =>
    hasLateBatches && dice.chance(0.7) ? 'late batches' : dice.pick(others),
  )
  return {
    topology: balanced(dice.pick([3, 3, 5])),
    timing: 'fast',
    features: chosen({ eviction: true, 'cache mode': true, 'older version': isOld }),
    settings: { segmentBytes: dice.pick([16_000, 1_000_000]) },
    clients: chosen({ traffic: true, 'sole writer': true, 'second reads': hasLateBatches }),
    actions: [],
    faults: aimedFaults([...new Set(strikes), 'deaf leader', 'isolate', 'clean stop']),
    strikes,
  }
}

export class FollowerRun {
  readonly #plan: FollowerPlan
  readonly #cluster: SmallCluster
  readonly #scenario: Scenario
  readonly #driver: Driver
  /** The forwarded fills that were acknowledged early, by term, session and ID. */
  readonly #fills = new Set<string>()
  #older: ServerProcess | null = null

  constructor(plan: FollowerPlan, onTrace: OnTrace) {
    this.#cluster = SmallCluster.of(plan, onTrace)
    this.#scenario = new Scenario(this.#cluster)
    this.#driver = new Driver(plan, this.#cluster)
    this.#plan = plan
    const { world, network, servers } = this.#cluster
    for (const { host } of servers) host.syncDelayMs = host.usualSyncDelayMs = SYNC_MS
    if (plan.features.includes('older version')) {
      this.#older = world.pick(servers)
      this.#older.overrides = { protocol: OLDEST_PEER_PROTOCOL }
    }
    network.onSent = (bytes, _, stream) => {
      const sender = servers.find(({ host }) => host === stream?.host)
      if (sender) this.#checkSent(sender, Buffer.from(bytes).toString('latin1'))
    }
  }

  run(): Promise<SimulationResult> {
    return this.#driver.run(() => this.#run())
  }

  async #run(): Promise<void> {
    const cluster = this.#cluster
    const { world, servers } = cluster
    await this.#awaitRecovery()
    for (const request of ['eviction keep session:', 'eviction evict all', 'cache-mode on'])
      await configure(cluster, request)
    const traffic = new Traffic(cluster, this.#driver, {
      prefixes: ['page:', 'page:', 'page:', 'session:'],
      depths: [1, 1, 1, 2, 4],
      pauseMsMax: 40,
      readsTwice: this.#plan.clients.includes('second reads'),
      pickHost: () => (world.chance(0.1) ? 'proxy' : world.pick(servers).host.name),
      pickServer: () => (cluster.leader ?? world.pick(servers)).host.name,
    })
    const writer = new SoleWriter(this.#scenario)
    for (let count = 0; count < 8; count++) await writer.check(world.pick(servers))
    for (const [count, name] of this.#plan.strikes.entries()) {
      if (cluster.leader) await writer.checkReadAfterFill(cluster.leader)
      if (count === FAULT_COUNT / 2) this.#upgrade()
      await world.runFor(world.between(50, 300))
      const { size } = this.#fills
      await world.runFor(300, () => this.#fills.size > size)
      if (cluster.leader) this.#driver.faults.inject(name, { target: cluster.leader })
      await this.#awaitRecovery()
    }
    traffic.isStopped = true
    await world.runFor(3_000)
    await waitUntil(world, () => whyDifferent(servers), { timeoutMs: 15_000 })
    traffic.checkHistory()
    if (cluster.leader) await this.#deposeDuringDelete(writer, cluster.leader)
    if (cluster.leader) await this.#stopAfterClose(writer, cluster.leader)
  }

  /** The followers receive a set, but the leader gets no confirmation for the delete before it. */
  async #deposeDuringDelete(writer: SoleWriter, leader: ServerProcess): Promise<void> {
    const { world } = this.#cluster
    const { faults } = this.#driver
    const aim = { target: leader, lastsMs: world.between(350, 950) }
    const remove = (key: string) => `delete ${key} noreply\r\n`
    await writer.checkOrder(leader, 'session:', remove, {
      begin: () => faults.inject('deaf leader', aim),
      end: async () => {
        await world.runFor(world.between(0, 50))
        faults.inject('isolate', aim)
        await this.#awaitRecovery()
      },
    })
  }

  /** After its start, a follower has no session, so its first write waits there. */
  async #stopAfterClose(writer: SoleWriter, leader: ServerProcess): Promise<void> {
    const { world, servers, hosts } = this.#cluster
    const follower = world.pick(servers.filter((server) => server !== leader))
    this.#driver.faults.inject('clean stop', { target: follower, lastsMs: 50 })
    await world.runFor(5_000, () => !follower.replica)
    await this.#awaitRecovery()
    await world.runFor(1_000)
    for (const host of hosts) host.syncDelayMs = [0, world.pick([5, 60])]
    if (follower !== this.#cluster.leader) await writer.checkShutdown(follower, leader)
  }

  #upgrade(): void {
    if (!this.#older) return
    this.#older.overrides = {}
    this.#older.stopCleanly(50)
    this.#older = null
  }

  async #awaitRecovery(): Promise<void> {
    const { world, servers } = this.#cluster
    await this.#driver.faults.finish()
    await waitUntil(world, () => whyIncomplete(servers), { timeoutMs: 30_000 })
  }

  /** No history shows this fault, because a fill that the log rejects looks like an evicted item. */
  #checkSent({ replica }: ServerProcess, text: string): void {
    for (const response of text.split('runsResp ').slice(1)) {
      const [session, ...lines] = response.split('\n')
      for (const line of lines) {
        const name = `${replica?.raft.term} ${session} ${Number.parseInt(line, 10)}`
        if (line.includes('isProvisional')) this.#fills.add(name)
        else if (line.includes(GAP) && this.#fills.has(name))
          this.#driver.failLater('an acknowledged fill is applied with its entry', name)
      }
    }
  }
}
