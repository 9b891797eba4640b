/**
 * A model of shard ownership, with the real planner and shard table but no Raft, network or items.
 * A seed takes milliseconds, so it reaches orders of recoveries, plans and late reports that the
 * full simulator rarely draws.
 */
import { nextEpoch, originOf } from '../../../../src/protocol/cluster/cluster-id.ts'
import {
  ALL_HASHES,
  difference,
  HASHES,
  widthOf,
} from '../../../../src/protocol/cluster/hash-ranges.ts'
import { layoutOf, plannedRanges } from '../../../../src/protocol/cluster/layout.ts'
import {
  bootstrapState,
  groupIdOf,
  groupsOf,
  migrationStateOf,
  rangesOf,
} from '../../../../src/protocol/cluster/shard-map.ts'
import type { Plan, ShardState } from '../../../../src/protocol/cluster/shard-state.ts'
import type { ShardView } from '../../../../src/server/peers/peer-messages.ts'
import {
  hasEnded,
  isReplaced,
  newestPlan,
  nextStep,
  type Offer,
  planned,
  withDeclined,
  withImported,
} from '../../../../src/server/shards/migration/planner.ts'
import { ShardTable } from '../../../../src/server/shards/topology/shard-table.ts'
import { UNHINDERED } from '../../../support/server/migration.ts'
import { World } from '../environment/world.ts'

const FAULT_STEPS = 600
const HEAL_ROUNDS = 300
const SHARDS_MAX = 4
const RECOVERIES_MAX = 5

/** A Raft group: its committed states, and what its leader knows of the other groups. */
class Group {
  readonly id: string
  readonly index: number
  readonly history: ShardView[] = []
  table: ShardTable
  unlisted: ShardState | null = null
  /** The source group and ID of each batch whose items have arrived. */
  readonly pulled = new Set<string>()
  isRetired = false

  constructor(id: string, state: ShardState) {
    this.id = id
    this.index = state.index
    this.table = new ShardTable(state.index)
    this.commit(state)
  }

  get view(): ShardView {
    return this.history.at(-1) as ShardView
  }

  get state(): ShardState {
    return this.view.state as ShardState
  }

  commit(state: ShardState): void {
    const stateIndex = this.history.length + 1
    const raft = { term: 1, leader: this.id, configIndex: 1, members: [] }
    this.history.push({ ...raft, group: this.id, state, stateIndex, flush: 0 })
  }

  /** The other shards, as `ShardRouter` passes them to the planner. */
  situation() {
    const known = [this.state, ...this.table.views.map(({ state }) => state), this.unlisted]
    const plan = newestPlan(known)
    if (plan) {
      this.unlisted = known.find((state) => state?.moves?.plan === plan) ?? null
      this.table.setPlan(plan)
    }
    const count = plan?.groups.length ?? this.state.count
    const others = Array.from({ length: count }, (_, shard) => this.table.view(shard))
    const states = others.map((other, shard) => {
      return shard === this.index ? this.state : (other?.state ?? null)
    })
    if (plan) this.isRetired ||= hasEnded(this.id, plan, states)
    const surplus = this.table.views.filter(({ state }) => state && state.index >= count)
    return { others, surplus, unlisted: this.unlisted }
  }

  learn(view: ShardView): void {
    const newest = newestPlan([this.state, this.unlisted])?.number ?? 0
    if (this.index === 0 && (view.state?.moves?.plan?.number ?? 0) > newest) {
      this.unlisted = view.state
    }
    this.table.learn(view, view.leader)
    this.situation()
  }
}

export class OwnershipModel {
  readonly trace: string[] = []
  readonly #world: World
  #running: Group[]
  /** Includes the groups that are gone, whose reports may still arrive second-hand. */
  readonly #all: Group[]
  recoveryCount = 0

  constructor(seed: number) {
    this.#world = new World(seed)
    const count = this.#world.integer(2, SHARDS_MAX)
    this.#running = Array.from({ length: count }, (_, index) => {
      return new Group(groupIdOf('c', index), { index, count })
    })
    this.#all = [...this.#running]
  }

  /** @throws Error if a hash has two owners, or has none after the faults. */
  run(): void {
    const world = this.#world
    const planRatio = world.pick([0.01, 0.03, 0.1])
    const lossRatio = world.pick([0.005, 0.02])
    let stalled: Group | null = null
    for (let at = 0; at < FAULT_STEPS; at++) {
      if (world.chance(0.02)) stalled = world.pick([null, ...this.#running])
      const group = world.pick(this.#running)
      if (world.chance(planRatio)) this.#reshard()
      if (world.chance(0.05)) this.#bootstrap()
      if (world.chance(lossRatio)) this.#lose(group)
      else if (group.isRetired && world.chance(0.1)) this.#stop(group)
      else if (group !== stalled) this.#actOnLateReports(group)
    }
    this.trace.push('faults stop')
    for (let round = 0; !this.#isComplete; round++) {
      if (round === HEAL_ROUNDS) throw new Error('some hashes never reach their planned owner')
      this.#healOnce()
    }
  }

  #actOnLateReports(group: Group): void {
    const world = this.#world
    // A new leader may know less than its predecessor.
    if (world.chance(0.03)) {
      group.table = new ShardTable(group.index)
      group.unlisted = null
      group.pulled.clear()
    }
    for (const { history, id } of this.#all) {
      const isHeard = world.chance(this.#running.some((each) => each.id === id) ? 0.5 : 0.05)
      if (isHeard) group.learn(world.pick(history.slice(-world.pick([1, 1, 2, 4, 20]))))
    }
    this.#step(group, world.chance(0.1))
  }

  #healOnce(): void {
    for (const group of this.#running) {
      // A leader that sends no beacons is forgotten.
      for (const view of group.table.views) {
        if (this.#running.every(({ id }) => id !== view.group)) {
          group.table.leaderGone(view.state?.index ?? 0)
        }
      }
      for (const other of this.#running) group.learn(other.view)
      const known = newestPlan([group.state, group.unlisted])
      if (group.isRetired || (known && isReplaced(group.id, known))) this.#stop(group)
      else this.#step(group, false)
    }
    const plan = this.#first.state.moves?.plan
    if (plan) this.#createMissing(plan)
  }

  get #first(): Group {
    return this.#running.find(({ index }) => index === 0) as Group
  }

  get #isComplete(): boolean {
    const { plan } = migrationStateOf(this.#first.state)
    const named = groupsOf(this.#first.state, 'c').map((origin) => {
      return this.#running.find(({ id }) => originOf(id) === origin)?.state
    })
    if (widthOf(named.flatMap((state) => (state ? rangesOf(state) : []))) < HASHES) return false
    if (named.some((state) => state?.moves?.isUnsure || state?.moves?.gift)) return false
    if (!plan || plan.isHeld) return true
    const wanted = plannedRanges(plan)
    return named.every((state, shard) => state && `${rangesOf(state)}` === `${wanted[shard]}`)
  }

  #commit(group: Group, state: ShardState): void {
    group.commit(state)
    this.trace.push(`${group.id}: ${JSON.stringify(state)}`)
    const owned = this.#running.flatMap((each) => rangesOf(each.state))
    const distinct = HASHES - widthOf(difference([ALL_HASHES], owned))
    if (widthOf(owned) !== distinct) throw new Error('a hash has two owners')
  }

  #step(group: Group, declines: boolean): void {
    const own = group.state
    const step = nextStep({
      ...UNHINDERED,
      ...group.situation(),
      own,
      group: group.id,
      itemCount: widthOf(rangesOf(own)) / 1_000_000,
    })
    if (!step) return
    if (step.kind !== 'take') return this.#commit(group, step.state)
    const { outgoing, from } = step.offers[0] as Offer
    // A source sends only its current batch, and may be lost before the target logs the outcome.
    const batch = `${from.group} ${outgoing.id}`
    if (!group.pulled.has(batch)) {
      const source = this.#running.find(({ id }) => id === from.group)
      if (source?.state.moves?.gift?.id === outgoing.id) group.pulled.add(batch)
      return
    }
    const next = declines ? withDeclined(own, outgoing, from) : withImported(own, outgoing, from, 0)
    this.#commit(group, next)
  }

  #reshard(): void {
    const world = this.#world
    const first = this.#first
    const { others } = first.situation()
    const { state } = first
    const isKnown = groupsOf(state, 'c').every((id, at) => at === 0 || !id || others[at]?.state)
    if (state.moves?.isUnsure || !isKnown) return
    const layout = layoutOf(world.integer(2, SHARDS_MAX), world.integer(1, 6))
    this.#commit(first, planned(state, world.chance(0.15) ? null : layout, first.id, 0))
  }

  /** A load balancer creates the groups of a recent plan, which shard 0 may have lost since. */
  #bootstrap(): void {
    const views = this.#all.flatMap(({ index, history }) => (index === 0 ? history : []))
    const plan = this.#world.pick(views.slice(-3)).state?.moves?.plan
    if (plan) this.#createMissing(plan)
  }

  #createMissing({ groups }: Plan): void {
    for (const [index, named] of groups.entries()) {
      if (named !== null || this.#running.some((group) => group.index === index)) continue
      const id = `c-${index}-${this.#all.length}`
      this.#start(new Group(id, bootstrapState(id, { index, count: groups.length })))
    }
  }

  #start(group: Group): void {
    this.#running.push(group)
    this.#all.push(group)
    this.trace.push(`${group.id} starts: ${JSON.stringify(group.state)}`)
  }

  #stop(group: Group): void {
    this.#running = this.#running.filter((each) => each !== group)
    this.trace.push(`${group.id} stops`)
  }

  /** Recovers a group from any of its earlier states, or from none. */
  #lose(group: Group): void {
    const world = this.#world
    const origin = originOf(group.id)
    const isNamed = this.#running.every(({ state }) => groupsOf(state, 'c').includes(origin))
    // Shards 0 and 1 are never retired here, so every earlier state knows a shard that runs.
    const hasWitness = this.#running.some(({ id, index, state }) => {
      return id !== group.id && index < 2 && !state.moves?.isUnsure
    })
    if (!isNamed || !hasWitness || this.recoveryCount === RECOVERIES_MAX) return
    this.recoveryCount++
    const old = world.pick(group.history.slice(-world.pick([1, 3, 100]))).state as ShardState
    const position = { index: group.index, count: group.state.count }
    const state = world.chance(0.3)
      ? { ...position, moves: { ...migrationStateOf(position), ranges: [], isUnsure: true } }
      : { ...old, moves: { ...migrationStateOf(old), isUnsure: true } }
    this.#stop(group)
    this.#start(new Group(nextEpoch(group.id, 'a'), state))
  }
}
