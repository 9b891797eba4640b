/** A short seed with `reads lease` or `cache-lease`, steady readers at every member, and faults aimed at the holders. */
import type { Dice } from '../../../support/random.ts'
import { whyDifferent, whyIncomplete } from '../checks/convergence.ts'
import { holdsLease } from '../checks/holders.ts'
import { SteadyReaders } from '../clients/steady-readers.ts'
import { StoppedClocks } from '../clients/stopped-clocks.ts'
import { configure } from '../clusters/configure.ts'
import { SmallCluster } from '../clusters/small-cluster.ts'
import type { OnTrace } from '../environment/world.ts'
import { HOLDER_FAULTS } from '../faults/table.ts'
import { drawFaults } from '../plans/draw-faults.ts'
import { balanced, chosen, type Drawn, type Plan, readModeOf, type Setup } from '../plans/plan.ts'
import { Driver, type SimulationResult, waitUntil } from './driver.ts'

const FAULTS_MS = 8_000
const HEAL = { timeoutMs: 60_000 } as const
/** A follower with such a disk keeps its lease, but has unapplied entries most of the time. */
const SLOW_SYNC_MS = [20, 70] as const

export function drawHolderPlan(dice: Dice): Drawn {
  const isCacheMode = dice.chance(0.8)
  const isForHits = dice.chance(0.5) && isCacheMode
  const setup: Setup = {
    topology: balanced(dice.pick([3, 3, 3, 5])),
    timing: dice.pick(['shipped', 'shipped', 'slowed'] as const),
    features: chosen({
      leases: !isForHits,
      'cache leases': isForHits,
      eviction: true,
      'cache mode': isCacheMode,
      'slow hardware': dice.chance(0.5),
    }),
    settings: { segmentBytes: dice.pick([500, 4_000, 100_000]), evictAfterMs: 8_000 },
    clients: ['steady readers'],
    actions: chosen({ flush: dice.chance(0.3), 'stopped clocks': isForHits && dice.chance(0.5) }),
  }
  const others = drawFaults(dice, setup, {
    meanMs: dice.pick([400, 1_000]),
    randomCount: dice.pick([0, 1, 3]),
    aimedRatio: 0.1,
    // Only the general preset lets a duplicate replace its original.
    except: [...HOLDER_FAULTS, 'duplicate server'],
  })
  const aimed = dice.some(HOLDER_FAULTS, dice.pick([1, 2, 4]))
  return { ...setup, faults: { ...others, names: [...aimed, ...others.names] } }
}

export class HolderRun {
  readonly #plan: Plan
  readonly #cluster: SmallCluster
  readonly #driver: Driver

  constructor(plan: Plan, onTrace: OnTrace) {
    this.#plan = plan
    this.#cluster = SmallCluster.of(plan, onTrace)
    this.#driver = new Driver(plan, this.#cluster)
  }

  run(): Promise<SimulationResult> {
    return this.#driver.run(() => this.#run())
  }

  async #run(): Promise<void> {
    const cluster = this.#cluster
    const { world, servers } = cluster
    const { features, actions } = this.#plan
    const { faults } = this.#driver
    await waitUntil(world, () => whyIncomplete(servers), HEAL)
    for (const request of ['eviction keep session:', 'eviction evict all'])
      await configure(cluster, request)
    await configure(cluster, `read-mode ${readModeOf(this.#plan)}`)
    await configure(cluster, `cache-mode ${features.includes('cache mode') ? 'on' : 'off'}`)
    const { host: slow } = world.pick(servers.filter(({ isLeader }) => !isLeader))
    if (features.includes('slow hardware')) slow.syncDelayMs = slow.usualSyncDelayMs = SLOW_SYNC_MS

    const readers = new SteadyReaders(cluster, this.#driver)
    const clocks = new StoppedClocks(cluster, this.#driver, this.#plan.timing)
    faults.start()
    for (const endMs = world.nowMs + FAULTS_MS; world.nowMs < endMs;) {
      await world.runFor(world.between(200, 2_000))
      if (actions.includes('stopped clocks')) await clocks.strike()
      if (!actions.includes('flush')) continue
      faults.count('flush')
      readers.flush()
    }
    faults.stop()

    await waitUntil(world, () => whyIncomplete(servers) ?? this.#whyNoHolder(), HEAL)
    readers.isStopped = true
    await waitUntil(world, () => whyDifferent(servers), HEAL)
  }

  #whyNoHolder(): string | null {
    const { leader, servers } = this.#cluster
    leader?.replica?.admin.changeSetting('reads', readModeOf(this.#plan))
    return servers.some(holdsLease) ? null : 'no follower holds a lease'
  }
}
