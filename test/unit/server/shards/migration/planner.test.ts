/** Key migration among several shards, whose leaders take their steps in any order. */
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { nextEpoch } from '../../../../../src/protocol/cluster/cluster-id.ts'
import {
  ALL_HASHES,
  difference,
  type HashRange,
  overlap,
  widthOf,
} from '../../../../../src/protocol/cluster/hash-ranges.ts'
import { layoutOf, plannedRanges } from '../../../../../src/protocol/cluster/layout.ts'
import {
  acceptsHash,
  groupIdOf,
  migrationStateOf,
  rangesOf,
} from '../../../../../src/protocol/cluster/shard-map.ts'
import type { ShardState } from '../../../../../src/protocol/cluster/shard-state.ts'
import {
  type KnownShard,
  nextStep,
  type Offer,
  planned,
  withDeclined,
  withImported,
} from '../../../../../src/server/shards/migration/planner.ts'
import { World } from '../../../../simulation/harness/environment/world.ts'
import { UNHINDERED } from '../../../../support/server/migration.ts'

const COUNT = 3

class Shards {
  states: ShardState[] = Array.from({ length: COUNT }, (_, index) => ({ index, count: COUNT }))
  /** What others know, which may be old. */
  known = [...this.states]

  /** For each shard, the ranges whose items it has removed. */
  readonly gone: HashRange[][] = this.states.map(() => [])
  readonly groups = this.states.map(({ index }) => groupIdOf('c', index))

  viewOf(state: ShardState): KnownShard {
    const members = [{ voter: true }, { voter: true }]
    return {
      group: this.groups[state.index] as string,
      leader: 'x',
      members,
      state,
      stateIndex: 1,
      flush: 0,
    }
  }

  step(
    index: number,
    declines: boolean,
    known = this.known.map((state) => this.viewOf(state)),
  ): boolean {
    const own = this.states[index] as ShardState
    const others = known.map((view, shard) => (shard === index ? null : view))
    const step = nextStep({
      ...UNHINDERED,
      own,
      group: this.groups[index] as string,
      others,
      itemCount: widthOf(rangesOf(own)) / 400_000,
    })
    if (!step) return false
    if (step.kind === 'change') this.gone[index]?.push(...step.gone)
    if (step.kind !== 'take') this.states[index] = step.state
    else {
      const { outgoing, from } = step.offers[0] as Offer
      // A group sends only what it still gives. One that is lost may have done so just before.
      const giver = this.states[this.groups.indexOf(from.group)]
      if (this.groups.includes(from.group) && giver?.moves?.gift?.id !== outgoing.id) return false
      const state = declines
        ? withDeclined(own, outgoing, from)
        : withImported(own, outgoing, from, 0)
      this.states[index] = state
    }
    return true
  }

  tell(index: number): void {
    this.known[index] = this.states[index] as ShardState
  }

  check(): void {
    for (const one of this.states) {
      for (const other of this.states) {
        if (one === other) continue
        const both = rangesOf(one).flatMap((a) => rangesOf(other).map((b) => overlap(a, b)))
        expect(both.filter(Boolean)).toEqual([])
      }
    }
  }
}

const contiguous = fc
  .array(fc.integer({ min: 0, max: 2 ** 32 - 1 }), { minLength: COUNT - 1, maxLength: COUNT - 1 })
  .map((drawn) => ({ firsts: [0, ...drawn.sort((a, b) => a - b)] }))
const derived = fc.integer({ min: 1, max: 6 }).map((base) => layoutOf(COUNT, base))

test('no hash ever has two owners, and each ends with its planned owner', () => {
  const turn = fc.tuple(fc.nat(COUNT - 1), fc.constantFrom('step', 'tell', 'decline'))
  fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.oneof(contiguous, derived), fc.array(turn)), { maxLength: 4 }),
      (plans) => {
        const shards = new Shards()
        for (const [wanted, turns] of plans) {
          shards.states[0] = planned(shards.states[0] as ShardState, wanted, 'c', 0)
          for (const [index, what] of turns) {
            if (what === 'tell') shards.tell(index)
            else shards.step(index, what === 'decline')
            shards.check()
          }
        }
        for (let at = 0, idle = 0; idle < 2 * COUNT; at++) {
          const index = at % COUNT
          idle = shards.step(index, false) ? 0 : idle + 1
          shards.tell(index)
          expect(at).toBeLessThan(10_000)
        }
        const { plan } = migrationStateOf(shards.states[0] as ShardState)
        expect(widthOf(shards.states.flatMap(rangesOf))).toBe(widthOf([ALL_HASHES]))
        for (const state of plan ? shards.states : []) {
          expect(rangesOf(state)).toEqual(plan && plannedRanges(plan)[state.index])
        }
      },
    ),
  )
})

test('ownership stays unique if shards are recovered from any earlier state and gossip is late', () => {
  for (let seed = 1; seed <= (process.env.LONG ? 5_000 : 40); seed++) {
    const world = new World(seed)
    const shards = new Shards()
    const views = () => shards.states.map((state) => shards.viewOf(state))
    const told = views().map((view) => [view])
    const knows = shards.states.map(views)
    for (let at = 0; at < 400; at++) {
      const isCalm = at >= 200
      const index = isCalm ? at % COUNT : world.integer(0, COUNT - 1)
      const own = shards.states[index] as ShardState
      const before = told[index] ?? []
      const known = knows[index] ?? []
      for (const [other, all] of told.entries()) {
        // A new leader may know less than the one before.
        if (isCalm || world.chance(0.4))
          known[other] = world.pick(all.slice(isCalm ? -1 : -world.integer(1, 4)))
      }
      if (!isCalm && world.chance(0.02)) {
        const group = shards.groups[index] as string
        const old = world.pick(before.filter((view) => view.group === group)).state as ShardState
        shards.groups[index] = nextEpoch(group, 'a')
        shards.states[index] = { ...old, moves: { ...migrationStateOf(old), isUnsure: true } }
      } else if (!isCalm && index === 0 && !own.moves?.isUnsure && world.chance(0.15)) {
        const drawn = [0, world.integer(0, 2 ** 32 - 1), world.integer(0, 2 ** 32 - 1)]
        shards.states[0] = planned(own, { firsts: drawn.sort((a, b) => a - b) }, 'c', 0)
      } else if (!shards.step(index, !isCalm && world.chance(0.1), known)) continue
      before.push(shards.viewOf(shards.states[index] as ShardState))
      const all = shards.states.flatMap(rangesOf)
      const width = 2 ** 32 - widthOf(difference([ALL_HASHES], all))
      if (widthOf(all) !== width) throw new Error(`seed ${seed}: two shards have a hash`)
    }
    expect(widthOf(shards.states.flatMap(rangesOf)), `seed ${seed}`).toBe(2 ** 32)
  }
})

test('a write sent before a range migrated away is not accepted once the range is back', () => {
  const shards = new Shards()
  shards.states[0] = planned(shards.states[0] as ShardState, { firsts: [0, 100, 200] }, 'c', 0)
  const run = () => {
    for (let at = 0; at < 200; at++) {
      shards.step(at % COUNT, false)
      shards.tell(at % COUNT)
    }
  }
  run()
  const away = shards.states[0] as ShardState
  expect([acceptsHash(away, 5, 0), acceptsHash(away, 500, 99)]).toEqual([true, false])
  shards.states[0] = planned(away, layoutOf(COUNT, COUNT), 'c', 0)
  run()
  const back = shards.states[0] as ShardState
  const { epoch } = migrationStateOf(back)
  expect([acceptsHash(back, 500, 0), acceptsHash(back, 500, epoch)]).toEqual([false, true])
})

test('a recovered shard removes the items of the ranges that have migrated away', () => {
  const shards = new Shards()
  const old = shards.states[1] as ShardState
  const run = () => {
    for (let at = 0; at < 200; at++) {
      shards.step(at % COUNT, false)
      shards.tell(at % COUNT)
    }
  }
  shards.states[0] = planned(shards.states[0] as ShardState, { firsts: [0, 100, 200] }, 'c', 0)
  run()
  shards.states[1] = { ...old, moves: { ...migrationStateOf(old), isUnsure: true } }
  shards.tell(1)
  shards.gone[1] = []
  run()
  const migrated = difference(rangesOf(old), rangesOf(shards.states[1] as ShardState))
  expect(widthOf(migrated)).toBeGreaterThan(0)
  expect(difference(migrated, shards.gone[1])).toEqual([])
})

test('a recovered shard owns its recorded ranges, minus those others own, plus unowned ones', () => {
  const shards = new Shards()
  const old = shards.states.map((state) => state)
  shards.states[0] = planned(shards.states[0] as ShardState, { firsts: [0, 100, 200] }, 'c', 0)
  for (let at = 0; at < 200; at++) {
    shards.step(at % COUNT, false)
    shards.tell(at % COUNT)
  }
  for (const index of [0, 2, 1]) {
    const state = old[index] as ShardState
    const isUnsure = { ...migrationStateOf(state), isUnsure: true }
    shards.states[index] = { ...state, moves: isUnsure }
    shards.tell(index)
    expect(rangesOf(shards.states[index] as ShardState)).toEqual([])
  }
  for (let at = 0; at < 30; at++) {
    shards.step(at % COUNT, false)
    shards.check()
    shards.tell(at % COUNT)
  }
  expect(widthOf(shards.states.flatMap(rangesOf))).toBe(2 ** 32)
})
