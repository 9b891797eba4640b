/**
 * A seed with busy clients at the followers of a cluster in cache mode. Most faults strike just as the
 * leader acknowledges a forwarded fill, so that the fill, its reply or both are lost or late.
 */

import { SINCE } from '../../../../src/protocol/cluster/versions.ts'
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
import { holdBatches } from '../faults/actions/forwarding.ts'
import type { FaultKind } from '../faults/table.ts'
import { aimedFaults } from '../plans/draw-faults.ts'
import { balanced, chosen, type Drawn, type Plan } from '../plans/plan.ts'
import { Driver, type SimulationResult, waitUntil } from './driver.ts'

const FAULT_COUNT = 8
const SYNC_MS = [2, 15] as const
/** A read index with pending fills, or a batch that accepts early replies (peer-lines.ts). */
const NEW_LINES = /readIndexResp \d+ \d+ \d+ \d+|runsAt \d+ \d+ \d+ [4-7] /

export function drawFollowerPlan(dice: Dice): Drawn {
  const isOld = dice.chance(0.25)
  const hasLateBatches = !isOld && dice.chance(0.25)
  return {
    topology: balanced(dice.pick([3, 3, 5])),
    timing: 'fast',
    features: chosen({ eviction: true, 'cache mode': true, 'older version': isOld }),
    settings: { segmentBytes: dice.pick([16_000, 1_000_000]) },
    clients: chosen({ traffic: true, 'sole writer': true, 'second reads': hasLateBatches }),
    actions: [],
    faults: aimedFaults([]),
  }
}

export class FollowerRun {
  readonly #cluster: SmallCluster
  readonly #scenario: Scenario
  readonly #driver: Driver
  /** The forwarded fills that were acknowledged early, by term, session and ID. */
  readonly #fills = new Set<string>()
  /** Whether most faults make resent batches arrive after the old leader's replies. */
  readonly #hasLateBatches: boolean
  #older: ServerProcess | null = null

  constructor(plan: Plan, onTrace: OnTrace) {
    this.#cluster = SmallCluster.of(plan, onTrace)
    this.#scenario = new Scenario(this.#cluster)
    this.#driver = new Driver(plan, this.#cluster)
    this.#hasLateBatches = plan.clients.includes('second reads')
    const { world, network, servers } = this.#cluster
    if (plan.features.includes('older version')) {
      this.#older = world.pick(servers)
      this.#older.overrides = { protocol: SINCE.followerFills - 1 }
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
    await this.#heal()
    for (const request of ['eviction keep session:', 'eviction evict all', 'cache-mode on'])
      await configure(cluster, request)
    const traffic = new Traffic(cluster, this.#driver, {
      prefixes: ['page:', 'page:', 'page:', 'session:'],
      depths: [1, 1, 1, 2, 4],
      pauseMsMax: 40,
      readsTwice: this.#hasLateBatches,
      pickHost: () => (world.chance(0.1) ? 'proxy' : world.pick(servers).host.name),
      pickServer: () => (cluster.leader ?? world.pick(servers)).host.name,
    })
    const writer = new SoleWriter(this.#scenario)
    for (let count = 0; count < 8; count++) await writer.check(world.pick(servers))
    for (let count = 0; count < FAULT_COUNT; count++) {
      if (count === FAULT_COUNT / 2) this.#upgrade()
      await world.runFor(world.between(50, 300))
      const { size } = this.#fills
      await world.runFor(300, () => this.#fills.size > size)
      if (cluster.leader) await this.#strike(cluster.leader)
      await this.#heal()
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
    const { world, network, servers } = this.#cluster
    const others = servers.filter((server) => server !== leader).map(({ host }) => host.name)
    const remove = (key: string) => `delete ${key} noreply\r\n`
    await writer.checkOrder(leader, 'session:', remove, {
      begin: () => {
        this.#driver.faults.count('one-way cut')
        for (const name of others) network.cuts.add(`${name}>${leader.host.name}`)
      },
      end: async () => {
        await world.runFor(world.between(0, 50))
        for (const name of others) network.cuts.add(`${leader.host.name}>${name}`)
        await world.runFor(world.between(300, 900))
        await this.#heal()
      },
    })
  }

  /** After its start, a follower has no session, so its first write waits there. */
  async #stopAfterClose(writer: SoleWriter, leader: ServerProcess): Promise<void> {
    const { world, servers, hosts } = this.#cluster
    const follower = world.pick(servers.filter((server) => server !== leader))
    follower.stopCleanly(50)
    await world.runFor(5_000, () => !follower.replica)
    await this.#heal()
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

  async #strike(leader: ServerProcess): Promise<void> {
    const { world, network, servers, hosts } = this.#cluster
    const followers = servers.filter((server) => server !== leader)
    const links = followers.map(({ host }) => `${leader.host.name}>${host.name}`)
    const successor = () => followers.find(({ replica }) => replica?.raft.role === 'leader')
    const losePower = async () => {
      await world.runFor(world.between(0, 4))
      for (const server of servers.filter((each) => each === leader || world.chance(0.2)))
        server.losePower({ contents: 'lose', names: 'keep' }, world.between(10, 300))
    }
    const cut = async () => {
      for (const link of links) if (world.chance(0.8)) network.cuts.add(link)
      await world.runFor(world.between(50, 900))
    }
    const breakStreams = async () => {
      for (const stream of [...network.streams]) if (world.chance(0.5)) network.breakStream(stream)
    }
    const deposeByDelay = async () => {
      for (const link of links) {
        network.datagramCuts.add(link)
        network.slowLinks.set(link, world.between(500, 800))
      }
      await world.runFor(800, () => successor() !== undefined)
    }
    // Its replies arrive while the next leader is still syncing the same writes.
    const delay = async () => {
      await deposeByDelay()
      for (const host of hosts) host.syncDelayMs = [100, 300]
      await world.runFor(400)
    }
    // Or they arrive before the next leader has received those writes.
    const delayBatches = async () => {
      const releases = followers.map(holdBatches)
      // While its heartbeats still arrive, the leader serves reads beside fills that will be lost.
      for (const link of links) network.slowLinks.set(link, world.between(700, 900))
      await world.runFor(world.between(0, 200))
      await deposeByDelay()
      network.slowLinks.clear()
      await world.runFor(world.between(400, 700))
      for (const release of releases) release()
    }
    if (this.#hasLateBatches && world.chance(0.7)) {
      this.#driver.faults.count('late leader')
      return delayBatches()
    }
    // The next leader refuses some batches, as if it were throttled, which leaves gaps in a session.
    const handOver = async () => {
      leader.stopCleanly(50)
      await world.runFor(800, () => successor() !== undefined)
      const proposer = successor()?.replica?.proposer
      if (!proposer) return
      const { admitRun } = proposer
      proposer.admitRun = (...run) => (world.chance(0.8) ? null : admitRun.apply(proposer, run))
      await world.runFor(300)
      proposer.admitRun = admitRun
    }
    const [kind, strike] = world.pick<[FaultKind, () => Promise<void>]>([
      ['power loss after a fill', losePower],
      ['one-way cut', cut],
      ['stream break', breakStreams],
      ['late leader', delay],
      ['refused batches', handOver],
    ])
    this.#driver.faults.count(kind)
    await strike()
  }

  async #heal(): Promise<void> {
    const { world, network, servers, hosts } = this.#cluster
    for (const faults of [network.cuts, network.datagramCuts, network.slowLinks]) faults.clear()
    for (const host of hosts) host.syncDelayMs = SYNC_MS
    await waitUntil(world, () => whyIncomplete(servers), { timeoutMs: 30_000 })
  }

  /**
   * No history shows these two faults: a simulated older member understands every message, and a fill
   * that the log rejects looks like an evicted item.
   */
  #checkSent({ replica }: ServerProcess, text: string): void {
    const [newLine] = (this.#older && NEW_LINES.exec(text)) ?? []
    if (newLine) this.#driver.failLater('an older member understands every message', newLine)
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
