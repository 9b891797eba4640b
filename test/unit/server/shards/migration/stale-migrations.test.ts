/** Shards that get late gossip about each other, or were recovered from old data. */
import { expect, test } from 'vitest'
import { overlap, widthOf } from '../../../../../src/protocol/cluster/hash-ranges.ts'
import { layoutOf } from '../../../../../src/protocol/cluster/layout.ts'
import {
  bootstrapState,
  groupIdOf,
  migrationStateOf,
  rangesOf,
} from '../../../../../src/protocol/cluster/shard-map.ts'
import type {
  MigrationState,
  Plan,
  ShardState,
} from '../../../../../src/protocol/cluster/shard-state.ts'
import {
  type KnownShard,
  nextStep,
  type Offer,
  planned,
  withImported,
} from '../../../../../src/server/shards/migration/planner.ts'
import { ShardTable } from '../../../../../src/server/shards/topology/shard-table.ts'
import { UNHINDERED } from '../../../../support/server/migration.ts'

const VOTERS = [{ voter: true }, { voter: true }]

/** Two shards whose leaders take steps in turn. */
class Pair {
  states: ShardState[] = [0, 1].map((index) => ({ index, count: 2 }))
  /** What was taken though it was there. */
  readonly takenAgain: string[] = []

  run(steps: number): void {
    for (let at = 0; at < steps; at++) this.#step(at % 2)
  }

  #step(index: number): void {
    const own = this.states[index] as ShardState
    const others = this.states.map((state) => {
      if (state.index === index) return null
      return {
        group: groupIdOf('c', state.index),
        leader: 'x',
        members: VOTERS,
        state,
        stateIndex: 1,
        flush: 0,
      }
    })
    const step = nextStep({
      ...UNHINDERED,
      own,
      group: groupIdOf('c', index),
      others,
      itemCount: 4_000,
    })
    if (!step) return
    if (step.kind !== 'take') this.states[index] = step.state
    else {
      const { outgoing, from } = step.offers[0] as Offer
      const isThere = rangesOf(own).some((range) => overlap(range, outgoing.range))
      if (isThere) this.takenAgain.push(`shard ${index} takes gift ${outgoing.id}`)
      this.states[index] = withImported(own, outgoing, from, 0)
    }
  }
}

test.each([0, 5])(
  'a shard recovered from data of step %i owns the ranges that the other lacks',
  (steps) => {
    const pair = new Pair()
    const before = pair.states[0] as ShardState
    pair.states[0] = planned(before, { firsts: [0, 1_000] }, 'c', 0)
    pair.run(steps)
    const old = steps === 0 ? before : (pair.states[0] as ShardState)
    pair.run(100)
    pair.states[0] = { ...old, moves: { ...migrationStateOf(old), isUnsure: true } }
    pair.run(200)
    expect(pair.takenAgain).toEqual([])
    expect(widthOf(pair.states.flatMap(rangesOf))).toBe(2 ** 32)
  },
)

/** A shard that has logged the recovery of shard 0. */
function informed(group: string, position: ShardState) {
  const state = bootstrapState(group, position)
  const moves = { ...migrationStateOf(state), heard: { groups: ['c.1-ab'], place: 0 } }
  const rest = { leader: 'x', members: VOTERS, stateIndex: 1, flush: 0 }
  return { group, state: { ...state, moves }, ...rest }
}

function recovering(state: ShardState, rest: Partial<MigrationState> = {}): ShardState {
  return { ...state, moves: { ...migrationStateOf(state), ranges: [], isUnsure: true, ...rest } }
}

/** The state of the recovered shard 0 after one step. */
function nextOfFirst(own: ShardState, others: (KnownShard | null)[]): ShardState {
  const step = nextStep({ ...UNHINDERED, own, others, group: 'c.1-ab', itemCount: 0 })
  return step?.kind === 'change' ? step.state : own
}

test.each([
  { name: 'an original shard', second: 'c-1', count: 2, groups: ['c', 'c-1'] },
  { name: 'an added shard', second: 'c-1-aaaa', count: 3, groups: ['c', 'c-1-aaaa', 'c-2-bbbb'] },
])('a recovery that finds no plan, and $name, names only groups that exist', (each) => {
  const second = informed(each.second, { index: 1, count: each.count })
  const others = [null, second, informed('c-2-bbbb', { index: 2, count: 3 })]
  const { count, groups } = each
  const state = nextOfFirst(recovering({ index: 0, count: 3 }), others)
  expect(state).toMatchObject({ count, moves: { plan: { groups } } })
})

test('two shards that were lost with the first plan do not wait for the shard that it added', () => {
  const second = informed('c-1', { index: 1, count: 3 })
  const third = informed('c-2.1-cd', recovering({ index: 2, count: 4 }))
  const heard = { groups: [third.group], place: 0 }
  const own = recovering({ index: 0, count: 4 }, { heard })
  const state = nextOfFirst(own, [null, second, third, null])
  expect(state.moves?.plan?.groups).toEqual(['c', 'c-1', 'c-2'])
})

test('shard 0 recovers again when it finds a shard that its old plan did not name yet', () => {
  const old = planned({ index: 0, count: 1 }, layoutOf(2, 2), 'c', 0)
  const plan = { ...(old.moves?.plan as Plan), number: 2, groups: ['c', 'c-1-aaaa'] }
  const alone = nextOfFirst(recovering(old), [null, null])
  expect(alone.moves?.isUnsure).toBeUndefined()
  // A beacon names the leader before the shard's state arrives.
  const second = informed('c-1-aaaa', { index: 1, count: 2 })
  expect(nextOfFirst(alone, [null, { ...second, state: null }])).toBe(alone)
  const state = { ...second.state, moves: { ...second.state.moves, plan } }
  expect(nextOfFirst(alone, [null, { ...second, state }]).moves?.isUnsure).toBe(true)
})

test('a migration older than the last one is not accepted again', () => {
  const own = { index: 1, count: 2 }
  const moves = { ...migrationStateOf(own), epoch: 10, taken: { c: { id: 9, isTaken: true } } }
  const gift = { id: 5, range: [2 ** 31, 2 ** 31 + 99] as const, to: 'c-1' }
  const theirs = { index: 0, count: 2 }
  const state = { ...theirs, moves: { ...migrationStateOf(theirs), epoch: 5, gift } }
  const step = nextStep({
    ...UNHINDERED,
    own: { ...own, moves },
    group: 'c-1',
    itemCount: 100,
    others: [{ group: 'c', leader: null, members: VOTERS, state, stateIndex: 1, flush: 0 }, null],
  })
  expect(step).toBe(null)
})

test('another group replaces one whose bootstrap server was only reported and is gone', () => {
  const address = (id: string) => ({ id, cip: id, cport: 7001, sip: id, sport: 6001 })
  const table = new ShardTable(0)
  table.setPlan({ groups: ['c', null], ended: [] })
  table.hint({ ...address('x'), cluster: 'c-1-aaaa' })
  const members = [{ ...address('y'), voter: true }]
  const nothing = { state: null, stateIndex: 1, flush: 0 }
  const view = { group: 'c-1-bbbb', term: 1, leader: 'y', configIndex: 3, members, ...nothing }
  table.learn(view, 'y')
  expect(table.view(1)).toMatchObject({ group: 'c-1-bbbb', leader: 'y' })
})

test('a group bootstrapped for an earlier plan retires once it learns the current plan', () => {
  const own = planned({ index: 0, count: 1 }, { firsts: [0] }, 'c', 0)
  const endedWith = (known: object) => {
    const moves = { ...migrationStateOf(own), ranges: [], had: [], ...known }
    const state = { index: 1, count: 1, moves }
    const step = nextStep({
      ...UNHINDERED,
      own,
      group: 'c',
      itemCount: 0,
      others: [null],
      surplus: [
        { group: 'c-1-aaaa', leader: 'x', members: VOTERS, state, stateIndex: 1, flush: 0 },
      ],
    })
    return step?.kind === 'change' ? step.state.moves?.plan?.ended : []
  }
  expect(endedWith({})).toEqual(['c-1-aaaa'])
  expect(endedWith({ plan: null })).toEqual([])
  expect(endedWith({ had: [[0, 9]] })).toEqual([])
})
