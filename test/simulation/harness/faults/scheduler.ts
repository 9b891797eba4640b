/** Injects the faults of a plan when their triggers fire. It can stop and start any number of times. */
import type { ServerProcess } from '../clusters/processes.ts'
import type { FaultPlan } from '../plans/plan.ts'
import { hasLeases } from '../plans/plan.ts'
import { askForLeases } from './actions/leases.ts'
import type { Cluster, Cues, FaultContext, FaultEvent } from './context.ts'
import { EVENTS } from './events.ts'
import { heal } from './heal.ts'
import { FAULTS, type FaultKind, type FaultName, faultsAt } from './table.ts'

type Aim = Pick<FaultContext, 'target' | 'lastsMs'>
type Schedule = FaultContext['setup'] & { readonly faults: FaultPlan }

export class FaultScheduler {
  readonly counts = new Map<FaultKind, number>()
  /** A run adds the hosts of the clients that network faults should affect. */
  readonly clientHosts: string[] = []
  readonly cues: Cues = {}
  /** The time of the last fault. */
  lastMs = 0
  /** The time by which all steps and ends that are scheduled so far have run. */
  busyUntilMs = 0
  readonly #plan: Schedule
  readonly #cluster: Cluster
  /** End the faults in progress. */
  readonly #ends = new Set<() => void>()
  readonly #aimedCounts = new Map<FaultEvent, number>()
  #watchers: (() => void)[] = []
  #context: FaultContext
  /** Identifies the last start; null while the triggers are disarmed. */
  #arming: symbol | null = null

  constructor(plan: Schedule, cluster: Cluster) {
    this.#plan = plan
    this.#cluster = cluster
    this.#context = this.#newContext()
  }

  /** Arms the triggers. If the plan has leases, this also turns lease reads on. */
  start(): void {
    if (this.#arming) return
    this.#arming = Symbol()
    const { names, meanMs, ratios } = this.#plan.faults
    if (hasLeases(this.#plan)) askForLeases(this.#context)
    if (Number.isFinite(meanMs)) this.#strikeAtRandom(meanMs)
    for (const name of names) {
      const { trigger } = FAULTS[name]
      if (trigger.kind === 'start') this.inject(name)
      if (trigger.kind === 'periodic') this.#repeat(name, trigger.pauseMs)
    }
    for (const event of Object.keys(ratios) as FaultEvent[]) {
      if (!ratios[event] || this.#aimedAt(event).length === 0) continue
      EVENTS[event].detect?.(this.#context, (server) => this.notify(event, server))
    }
  }

  /** Injects no further faults. Those in progress take their course. */
  disarm(): void {
    this.#arming = null
    this.#watchers = []
  }

  /** Disarms the triggers, ends all faults, and starts each process that is down but not retired. */
  stop(): void {
    const { world } = this.#cluster
    world.trace('!', () => 'faults stop')
    this.disarm()
    this.#context = this.#newContext()
    this.busyUntilMs = world.nowMs
    for (const end of this.#ends) end()
    this.#ends.clear()
    heal(this.#cluster)
  }

  /** Injects a fault now, whatever its trigger. @returns whether the fault was possible. */
  inject(name: FaultName, aim: Aim = {}): boolean {
    if (this.#cluster.servers.length === 0) return false
    const isInjected = FAULTS[name].action({ ...this.#context, ...aim })
    if (isInjected) this.count(name)
    return isInjected
  }

  /** Injects one of these faults for some seconds, which outlasts the timeouts of most clients. */
  injectAny(names: readonly FaultName[]): FaultName {
    const { world } = this.#cluster
    const name = world.pick(names)
    this.inject(name, { lastsMs: world.between(50, world.pick([3_000, 5_000, 8_000])) })
    return name
  }

  /** Runs the world until the faults in progress have taken their last steps. */
  async finish(): Promise<void> {
    const { world } = this.#cluster
    while (world.nowMs < this.busyUntilMs) await world.runUntil(this.busyUntilMs)
  }

  /** Reports an event at a server. One of the faults that are aimed at the event may follow. */
  notify(event: FaultEvent, target: ServerProcess): void {
    const { world, servers } = this.#cluster
    const ratio = this.#plan.faults.ratios[event]
    if (!this.#arming || !ratio || !world.chance(ratio)) return
    const { delaysMs, countMax } = EVENTS[event]
    const { epoch } = target.host
    this.#whileArmed(world.between(0, world.pick(delaysMs)), () => {
      const names = this.#aimedAt(event)
      const count = this.#aimedCounts.get(event) ?? 0
      const isGone = target.host.epoch !== epoch || !servers.includes(target)
      if (isGone || names.length === 0 || count >= countMax) return
      if (this.inject(world.pick(names), { target })) this.#aimedCounts.set(event, count + 1)
    })
  }

  /** Records a fault, or an action of the operator. */
  count(kind: FaultKind): void {
    const { world } = this.#cluster
    world.trace('!', () => kind)
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1)
    this.lastMs = world.nowMs
  }

  /** Call after each event. */
  observe(): void {
    for (const onEvent of this.#watchers) onEvent()
  }

  #aimedAt(event: FaultEvent): FaultName[] {
    return faultsAt(event).filter((name) => this.#plan.faults.names.includes(name))
  }

  #strikeAtRandom(waitMs: number): void {
    const { world } = this.#cluster
    const { features, faults } = this.#plan
    const names = faults.names.flatMap((name) => {
      const { trigger } = FAULTS[name]
      if (trigger.kind !== 'random') return []
      return Array<FaultName>(
        hasLeases({ features }) ? trigger.weightWithLeases : trigger.weight,
      ).fill(name)
    })
    if (names.length === 0) return
    this.#whileArmed(-Math.log(1 - world.random()) * waitMs, () => {
      const isInjected = this.inject(world.pick(names))
      if (world.chance(0.2)) this.inject(world.pick(names))
      this.#strikeAtRandom(isInjected ? faults.meanMs : faults.meanMs / 4)
    })
  }

  #repeat(name: FaultName, pauseMs: readonly [number, number]): void {
    this.#whileArmed(this.#cluster.world.between(...pauseMs), () => {
      this.inject(name)
      this.#repeat(name, pauseMs)
    })
  }

  #whileArmed(delayMs: number, run: () => void): void {
    const arming = this.#arming
    this.#cluster.world.after(delayMs, () => {
      if (this.#arming === arming) run()
    })
  }

  #newContext(): FaultContext {
    const { world, network, servers, balancers } = this.#cluster
    const context: FaultContext = {
      world,
      network,
      servers,
      balancers,
      setup: this.#plan,
      clientHosts: this.clientHosts,
      cues: this.cues,
      isStopped: () => this.#context !== context,
      after: (delayMs, step) => {
        this.busyUntilMs = Math.max(this.busyUntilMs, world.nowMs + delayMs)
        world.after(delayMs, () => {
          if (!context.isStopped()) step()
        })
      },
      endAfter: (lastsMs, end) => {
        this.#ends.add(end)
        context.after(lastsMs, () => {
          this.#ends.delete(end)
          end()
        })
      },
      watch: (onEvent) => this.#watchers.push(onEvent),
    }
    return context
  }
}
