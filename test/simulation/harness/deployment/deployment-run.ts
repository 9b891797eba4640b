/**
 * A seed of a deployment that the README recommends. A standalone server starts, and may grow into a token
 * cluster. The operator then takes the plan's steps, and after each the site must become healthy by itself.
 *
 * The plan's faults pause during recoveries and restores, which bring their own cuts, reboots, wrong
 * clocks and slow disks. In the end, returning users must outlast a crawler, and some seeds leave one
 * machine broken while the others must serve.
 */

import { seenByLeader } from '../../../../src/admin/machines.ts'
import { toleranceOf } from '../../../../src/admin/tolerance.ts'
import { OLDEST_PEER_PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { totalOf } from '../../../../src/server/keystore/merged-items.ts'
import { whyDifferent } from '../checks/convergence.ts'
import { fail } from '../checks/invariants.ts'
import { ask } from '../clients/ask.ts'
import { TIMINGS } from '../clusters/processes.ts'
import type { Machine } from '../clusters/token-machine.ts'
import type { OnTrace } from '../environment/world.ts'
import { hasLeases } from '../plans/plan.ts'
import type { SimulationResult } from '../runs/driver.ts'
import { BREAKAGES, type Breakage, VISIBLE_BREAKAGES } from './breakages.ts'
import { pickDispensable } from './changes.ts'
import type { DeploymentPlan } from './deployment-plan.ts'
import { Site } from './site.ts'
import { STEPS } from './steps.ts'
import { SLACK_BYTES } from './visitors.ts'

const PROMISES_MS = 5
const START_MS = 10_000
/** A sole voter serves within this time of its start. It is less than the slowed election timeout. */
const RESTART_MS = 1_000

type Script = (site: Site) => Promise<void>

export class DeploymentRun {
  readonly #plan: DeploymentPlan
  readonly #site: Site
  readonly #script: Script | undefined

  /** @param script Takes the place of each step. */
  constructor(plan: DeploymentPlan, onTrace: OnTrace, script?: Script) {
    this.#script = script
    this.#plan = plan
    this.#site = new Site(plan, onTrace)
  }

  async run(): Promise<SimulationResult> {
    const site = this.#site
    const unwatch = site.visitors.watchEvictions()
    const result = await site.driver
      .run(
        () => this.#run(),
        () => site.checkEvent(),
      )
      .finally(unwatch)
    return { ...result, evictedCount: site.visitors.evicted.size }
  }

  async #run(): Promise<void> {
    const site = this.#site
    const { world, driver, visitors, machines } = site
    const { topology, steps, breakage } = this.#plan
    world.settlePromisesEvery(PROMISES_MS)
    const first = site.add(null)
    if (steps[0] === 'rolling upgrade') first.olderProtocol = OLDEST_PEER_PROTOCOL
    await site.checkHealthy()
    await this.#fill()
    if (topology.kind === 'token') await this.#grow(first)
    visitors.startSteadyClients()
    for (const name of steps) {
      if (name !== 'nothing') driver.faults.count(name)
      await (this.#script ?? STEPS[name].take)(site)
      await this.#settle()
    }
    visitors.stopSteadyClients()
    if (machines.length === 2) await this.#checkWithoutLearner()
    await visitors.returning?.check()
    await site.until(() => whyDifferent(machines) ?? this.#whyTooLarge())
    if (breakage) await this.#checkWithout(breakage)
    visitors.checkHistory()
  }

  async #fill(): Promise<void> {
    const { world, visitors } = this.#site
    if (visitors.returning) return visitors.returning.logIn()
    for (let left = this.#plan.clients.includes('crawler') ? 20 : 0; left > 0; left--) {
      visitors.crawl(4)
      await world.runFor(50)
    }
  }

  /** `raftcached invite`, and then `join` on each other machine. */
  async #grow(first: Machine): Promise<void> {
    const site = this.#site
    ask(site.world, site.operator, first.host, 'growth on\r\n', () => {})
    await site.until(() => (first.replica?.machine.config.growth ? null : 'growth is off'))
    first.token = site.token
    first.stopCleanly(10)
    await site.world.runFor(START_MS, () => first.server?.isStopped === false)
    if (first.replica?.raft.config.members[0]?.sip !== first.host.name)
      fail('the first token names a real address', first.host.name)
    await this.#settle()
    while (site.machines.length < this.#plan.topology.servers) {
      site.add(site.token).olderProtocol = first.olderProtocol
      await this.#settle()
    }
  }

  async #settle(): Promise<void> {
    await this.#site.checkHealthy()
    for (const machine of this.#site.machines) machine.takeImage()
  }

  #whyTooLarge(): string | null {
    const { leader, visitors } = this.#site
    const bytes = leader?.replica ? totalOf(leader.replica.allItems, 'bytes') : 0
    return bytes > visitors.limitBytes + SLACK_BYTES ? `the items take ${bytes} bytes` : null
  }

  async #checkWithoutLearner(): Promise<void> {
    const site = this.#site
    const second = pickDispensable(site)
    const first = site.leader as Machine
    const { features, timing } = this.#plan
    // With leases, even a single server waits out the promises from before its restart.
    const promisedMs = hasLeases({ features }) ? TIMINGS[timing].electionTimeoutMs : 0
    site.reboot(second, 2 * RESTART_MS + promisedMs)
    first.host.syncDelayMs = [0.2, 3]
    if (site.world.chance(0.5)) first.kill(0)
    await site.world.runFor(RESTART_MS + promisedMs)
    const why = await site.visitors.whyNotServed([first])
    if (why !== null) fail('two machines are as available as one', why)
    await site.checkHealthy()
  }

  async #checkWithout(breakage: Breakage): Promise<void> {
    const site = this.#site
    const { world } = site
    const machine = (world.chance(0.7) && site.leader) || world.pick(site.machines)
    world.trace('!', () => `${machine.host.name} stays ${breakage}`)
    site.forget(machine)
    BREAKAGES[breakage](site, machine)
    await world.runFor(1_500)
    await site.checkServing('the others serve while one machine is broken')
    // In an idle cluster, only those writes have made the disk hang.
    if (breakage === 'with a hung disk') await world.runFor(1_500)
    if (VISIBLE_BREAKAGES.includes(breakage)) await this.#checkTolerance()
  }

  /** Destroys as many healthy machines as `raftcached invite` says may fail. */
  async #checkTolerance(): Promise<void> {
    const site = this.#site
    const status = site.leader?.replica?.info.status()
    if (!status) return
    const { mayFail } = toleranceOf(seenByLeader(status))
    for (let left = mayFail; left > 0; left--) site.destroy(site.world.pick(site.machines))
    await site.checkServing('the others serve after the promised number of machines has failed')
  }
}
