/**
 * A seed of servers with `--peers`, which behave like pods: a restart may change the address, another
 * server may get the former address, and DNS names the former address for a while.
 *
 * The cluster forms amid crashes, partitions and lost disks, and then goes through the plan's steps. The
 * disks must never hold two clusters, and the operator does only what the waiting servers say.
 */

import { epochOf, originOf } from '../../../../src/protocol/cluster/cluster-id.ts'
import { voterCount } from '../../../../src/server/raft/config.ts'
import type { Dice } from '../../../support/random.ts'
import { whyDifferent } from '../checks/convergence.ts'
import { fail } from '../checks/invariants.ts'
import type { Machine } from '../clusters/token-machine.ts'
import { DOMAIN } from '../environment/address-plan.ts'
import type { OnTrace } from '../environment/world.ts'
import { drawFaults } from '../plans/draw-faults.ts'
import type { Drawn, Setup } from '../plans/plan.ts'
import type { SimulationResult } from '../runs/driver.ts'
import { interrupted } from './changes.ts'
import { SHIPPED_SETTINGS } from './deployment-plan.ts'
import { causeOutage, restartAsPlanned } from './outages.ts'
import { recover } from './recoveries.ts'
import { Site, type SitePlan } from './site.ts'

const PROMISES_MS = 5
const STALE_MS_MAX = 30_000
/** Few enough that servers often get each other's addresses. */
const ADDRESSES = Array.from({ length: 8 }, (_, at) => `10.0.0.${at + 1}`)
const STEPS = [
  'renumbering',
  'lost disk',
  'lost majority',
  'moved disks',
  'outage',
  'planned restarts',
] as const

interface FormationPlan extends SitePlan {
  readonly steps: readonly (typeof STEPS)[number][]
  /** How many mishaps strike while the servers first start. */
  readonly mishapCount: number
}

export function drawFormationPlan(dice: Dice): Drawn<FormationPlan> {
  const steps = Array.from({ length: dice.integer(1, 2) }, () => dice.pick(STEPS))
  const setup: Setup = {
    topology: { kind: 'token', servers: dice.pick([3, 3, 3, 4, 5]), shards: 1, balancers: 0 },
    timing: 'shipped',
    features: ['shipped settings', 'eviction', 'when-full evict', 'cache mode', 'cluster key'],
    settings: SHIPPED_SETTINGS,
    clients: ['traffic', 'logins', 'applications'],
    actions: ['stale names', ...new Set(steps)],
  }
  return {
    ...setup,
    faults: drawFaults(dice, setup, {
      meanMs: dice.pick([300, 700, 1_500]),
      randomCount: dice.pick([2, 4, 8]),
      aimedRatio: 0.5,
      // The script decides which disks are lost, because it must know whether a majority is.
      except: ['lost files', 'bit flip', 'disk swap', 'restored copy'],
    }),
    steps,
    mishapCount: dice.pick([0, 2, 6, 12]),
    faultsMs: dice.pick([2_000, 4_000]),
    syncMsMax: dice.pick([3, 15, 40]),
    pauseMsMax: 600,
    depths: [1],
  }
}

export class FormationRun {
  readonly #plan: FormationPlan
  readonly #site: Site
  /** Whether any log has listed three voters. */
  #hasFormed = false

  constructor(plan: FormationPlan, onTrace: OnTrace) {
    this.#plan = plan
    this.#site = new Site(plan, onTrace)
  }

  run(): Promise<SimulationResult> {
    return this.#site.driver.run(
      () => this.#run(),
      () => this.#check(),
    )
  }

  async #run(): Promise<void> {
    const site = this.#site
    site.world.settlePromisesEvery(PROMISES_MS)
    await this.#form()
    await site.checkHealthy()
    for (const step of this.#plan.steps) {
      site.driver.faults.count(step)
      await this.#take(step)
      await site.checkHealthy()
    }
    await site.until(() => whyDifferent(site.machines))
    site.visitors.checkHistory()
  }

  #check(): void {
    const { machines } = this.#site
    this.#site.checkEvent()
    const members = machines.filter(({ group }) => group !== null)
    if (new Set(members.map(({ group }) => originOf(group ?? ''))).size > 1) {
      const groups = members.map(({ host, group }) => `${host.name} in ${group}`)
      fail('a list of peers has one cluster', groups.join(', '))
    }
    for (const { replica, group, host } of members) {
      if (!replica) continue
      this.#hasFormed ||= voterCount(replica.raft.config) >= 3
      if (!this.#hasFormed && epochOf(group ?? '') === 0 && replica.machine.items.count > 0)
        fail('a forming cluster accepts no write', host.name)
    }
  }

  async #form(): Promise<void> {
    const site = this.#site
    const { world, machines, visitors } = site
    const { topology, mishapCount } = this.#plan
    const names = Array.from({ length: topology.servers }, (_, at) => `m${at + 1}${DOMAIN}`)
    for (const _ of names) {
      const machine = site.add(null)
      machine.peerList = { names: world.shuffle(names), key: 'key 1' }
      this.#reschedule(machine, world.pick([0, 0, 300, 3_000]))
    }
    visitors.resume()
    for (let left = mishapCount; left > 0; left--) {
      // Most mishaps strike just after a server has taken a step.
      const progress = (): string =>
        machines.map(({ group, replica }) => `${group} ${replica?.raft.log.lastIndex}`).join()
      const before = progress()
      await world.runFor(world.pick([100, 1_000, 8_000]), () => progress() !== before)
      await world.runFor(world.pick([0, 5, 50]))
      this.#strike(world.pick([...machines, machines[0] as Machine]))
    }
    await interrupted(site)
    site.reconnect()
    await this.#awaitLeaderOrAdvice()
  }

  /** What the servers without a cluster tell the operator. */
  get #advice(): string {
    const waiting = this.#site.machines.filter(({ group }) => group === null)
    return waiting.map(({ whyWaiting }) => whyWaiting).join('\n')
  }

  #strike(machine: Machine): void {
    const site = this.#site
    const { world } = site
    const downMs = world.pick([10, 300, 3_000])
    const mishap = world.pick(['kill', 'reboot', 'reschedule', 'cut', 'lose disk'] as const)
    if (mishap === 'kill') machine.kill(downMs)
    if (mishap === 'reboot') site.reboot(machine, downMs)
    if (mishap === 'reschedule') this.#reschedule(machine, downMs)
    if (mishap === 'lose disk' && !this.#hasFormed) machine.swapDisk(downMs)
    if (mishap !== 'cut') return
    site.isolate([machine])
    world.after(downMs, () => site.reconnect())
  }

  /** A disk that is lost during the formation may take the majority of one or two voters with it. */
  async #awaitLeaderOrAdvice(): Promise<void> {
    const site = this.#site
    const { world, machines, driver } = site
    const isServing = (): boolean =>
      machines.every(({ server, replica }) => server && replica?.raft.leaderId)
    await world.runFor(2 * STALE_MS_MAX, isServing)
    const advice = this.#advice
    if (advice.includes('move away the data directory')) {
      driver.meetLimit('disk lost during a formation')
      const [, names = ''] = /move away the data directory of (.*)/.exec(advice) ?? []
      const named = machines.filter(({ host }) => names.includes(host.name + DOMAIN))
      for (const machine of named) machine.swapDisk(100)
      this.#hasFormed = false
    } else if (advice.includes('raftcached recover')) {
      const lastIndexOf = ({ replica }: Machine): number => replica?.raft.log.lastIndex ?? 0
      const survivor = machines.reduce((a, b) => (lastIndexOf(a) >= lastIndexOf(b) ? a : b))
      driver.meetLimit('disk lost during a formation')
      for (const machine of machines) if (machine !== survivor) machine.swapDisk(100)
      await recover(site, survivor)
    }
  }

  async #take(step: FormationPlan['steps'][number]): Promise<void> {
    const site = this.#site
    const { world, machines } = site
    switch (step) {
      case 'lost majority':
        return this.#loseMajority()
      case 'outage':
        return causeOutage(site)
      case 'planned restarts':
        return restartAsPlanned(site)
      case 'lost disk': {
        const machine = world.pick(machines)
        machine.swapDisk(0)
        this.#reschedule(machine, world.pick([100, 3_000]))
        return interrupted(site)
      }
      default:
        for (const machine of machines) machine.kill(1_000)
        for (const machine of machines) {
          if (step === 'moved disks') machine.moveDisk(0)
          this.#reschedule(machine, world.pick([100, 1_000, 3_000]))
        }
        return interrupted(site)
    }
  }

  /** The empty servers are a majority, and the survivor is down, cut off, or at an address that DNS lacks. */
  async #loseMajority(): Promise<void> {
    const site = this.#site
    const { world, machines, visitors } = site
    await visitors.drain()
    const survivor = world.pick(machines)
    visitors.acceptLosses(survivor)
    for (const machine of machines)
      if (machine !== survivor) machine.swapDisk(world.pick([10, 500]))
    const absence = world.pick(['down', 'cut', 'moved', 'none'] as const)
    if (absence === 'down') site.reboot(survivor, 6_000)
    if (absence === 'cut') site.isolate([survivor])
    if (absence === 'moved') this.#reschedule(survivor, 100)
    await world.runFor(8_000)
    site.reconnect()
    await site.until(() =>
      this.#advice.includes('raftcached recover') ? null : 'no server advises a recovery',
    )
    await recover(site, survivor)
  }

  /** The server restarts at any free address, which DNS may learn late. */
  #reschedule(machine: Machine, downMs: number): void {
    const { world, network, driver } = this.#site
    const { assigned, staleNames } = network.addresses
    const { name } = machine.host
    const former = staleNames.get(name) ?? assigned.get(name) ?? null
    const taken = [...assigned.values()]
    const address = world.pick(ADDRESSES.filter((each) => !taken.includes(each)))
    world.trace('!', () => `${name} gets the address ${address}`)
    machine.kill(downMs)
    assigned.set(name, address)
    machine.givenHost = world.chance(0.5) ? address : undefined
    if (world.chance(0.3)) return
    driver.faults.count('stale names')
    staleNames.set(name, former)
    world.after(world.pick([1_000, 5_000, 5_000, STALE_MS_MAX]), () => staleNames.delete(name))
  }
}
