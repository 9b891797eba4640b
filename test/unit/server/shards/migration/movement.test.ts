/** How many keys the planner moves, and how many ranges the shards have on the way. */
import { expect, test } from 'vitest'
import { HASHES, RANGES_MAX, widthOf } from '../../../../../src/protocol/cluster/hash-ranges.ts'
import { layoutOf, plannedRanges } from '../../../../../src/protocol/cluster/layout.ts'
import {
  groupIdOf,
  migrationStateOf,
  rangeOf,
  rangesOf,
} from '../../../../../src/protocol/cluster/shard-map.ts'
import { SHARDS_MAX, type ShardState } from '../../../../../src/protocol/cluster/shard-state.ts'
import {
  type KnownShard,
  nextStep,
  planned,
  withImported,
} from '../../../../../src/server/shards/migration/planner.ts'
import { World } from '../../../../simulation/harness/environment/world.ts'
import { longTest } from '../../../../support/long.ts'
import { UNHINDERED } from '../../../../support/server/migration.ts'

/** Shard leaders that take their steps in random order. A group exists as soon as it is planned. */
class Leaders {
  movedWidth = 0
  rangesMost = 0
  readonly #world = new World(1)
  readonly #shards: KnownShard[]
  readonly #base: number
  readonly #batchWidth: number
  #groupCount = 0

  constructor(base: number, batchCount = 40) {
    this.#base = base
    this.#batchWidth = HASHES / batchCount
    this.#shards = Array.from({ length: base }, (_, index) =>
      this.#viewOf(groupIdOf('c', index), { index, count: base }),
    )
  }

  get ranges() {
    return this.#shards.map((_, index) => rangesOf(this.#stateOf(index)))
  }

  /** Gives each shard `RANGES_MAX` ranges, which would take many interrupted plans. */
  fragment(): void {
    const { length } = this.#shards
    for (let index = 0; index < length; index++) {
      const ranges = Array.from({ length: RANGES_MAX }, (_, at) =>
        rangeOf({ index: at * length + index, count: RANGES_MAX * length }),
      )
      const own = this.#stateOf(index)
      this.#log(index, { ...own, moves: { ...migrationStateOf(own), ranges, had: ranges } })
    }
  }

  /** Runs a resharding to its end. @returns the fraction of all hashes that moved. */
  reshard(count: number, base = this.#base): number {
    this.movedWidth = 0
    this.begin(count, base, Number.POSITIVE_INFINITY)
    expect(this.ranges).toEqual(plannedRanges(layoutOf(count, base)))
    return this.movedWidth / HASHES
  }

  /** Plans a resharding, and takes at most `stepsMax` steps. */
  begin(count: number, base: number, stepsMax: number): void {
    const shards = this.#shards
    this.#log(0, planned(this.#stateOf(0), layoutOf(count, base), 'c', 0))
    while (shards.length < count) {
      const lastSequence = { index: shards.length, count }
      const moves = { ...migrationStateOf(lastSequence), ranges: [], had: [] }
      shards.push(
        this.#viewOf(`c-${lastSequence.index}-${++this.#groupCount}`, { ...lastSequence, moves }),
      )
    }
    for (let steps = 0; steps < stepsMax; steps++) {
      const first = this.#world.integer(0, shards.length - 1)
      if (!shards.some((_, at) => this.#step((first + at) % shards.length))) return
      shards.length = this.#stateOf(0).count
    }
  }

  #viewOf(group: string, state: ShardState): KnownShard {
    return { group, leader: 'x', members: [], state, stateIndex: 1, flush: 0 }
  }

  #stateOf(index: number): ShardState {
    return this.#shards[index]?.state as ShardState
  }

  #log(index: number, state: ShardState): void {
    this.#shards[index] = this.#viewOf(this.#shards[index]?.group ?? '', state)
    const { ranges, had } = migrationStateOf(state)
    this.rangesMost = Math.max(this.rangesMost, ranges.length, had.length)
  }

  #step(index: number): boolean {
    const own = this.#stateOf(index)
    const others = this.#shards.map((view, shard) => (shard === index ? null : view))
    const step = nextStep({
      ...UNHINDERED,
      own,
      group: this.#shards[index]?.group ?? '',
      others,
      itemCount: widthOf(rangesOf(own)),
      batchSize: { count: this.#batchWidth, bytes: 1 },
    })
    if (step?.kind === 'change') this.#log(index, step.state)
    for (const { outgoing, from } of step?.kind === 'take' ? step.offers.slice(0, 1) : []) {
      this.#log(index, withImported(own, outgoing, from, 0))
      this.movedWidth += widthOf([outgoing.range])
    }
    return step !== null
  }
}

test.each([2, 7, 15])('one shard more than %i, and back, moves only its share', (count) => {
  const leaders = new Leaders(count)
  expect(leaders.reshard(count + 1)).toBeCloseTo(1 / (count + 1), 7)
  expect(leaders.reshard(count)).toBeCloseTo(1 / (count + 1), 7)
})

longTest(
  'a cluster that grows and shrinks one shard at a time moves the minimum at each step',
  () => {
    const leaders = new Leaders(2)
    for (let count = 3; count <= SHARDS_MAX; count++)
      expect(leaders.reshard(count)).toBeCloseTo(1 / count, 7)
    for (let count = SHARDS_MAX; count > 1; count--)
      expect(leaders.reshard(count - 1)).toBeCloseTo(1 / count, 7)
    expect(leaders.rangesMost).toBeLessThanOrEqual(RANGES_MAX)
  },
)

function reshardRandomly(base: number, times: number): void {
  const [world, leaders] = [new World(base), new Leaders(base)]
  for (let left = times, before = base; left > 0; left--) {
    const count = world.integer(1, SHARDS_MAX)
    const minimum = Math.abs(count - before) / Math.max(count, before)
    expect(leaders.reshard(count)).toBeCloseTo(minimum, 7)
    before = count
  }
  expect(leaders.rangesMost).toBeLessThanOrEqual(RANGES_MAX)
}

longTest.each([1, 2, 3, 7, 11, 16])(
  'each of 100 random sizes moves the minimum, from %i shard(s)',
  (base) => reshardRandomly(base, 100),
)

test('shards that have as many ranges as they may get no more, and still finish', () => {
  const leaders = new Leaders(5)
  leaders.fragment()
  leaders.reshard(5, SHARDS_MAX)
  expect(leaders.rangesMost).toBe(RANGES_MAX)
})

longTest('plans that are replaced halfway stay within the limit', () => {
  const [world, leaders] = [new World(1), new Leaders(8, 1_000)]
  for (let left = 500; left > 0; left--)
    leaders.begin(world.integer(1, SHARDS_MAX), 8, world.integer(1, 200))
  leaders.reshard(3)
  expect(leaders.rangesMost).toBeLessThanOrEqual(RANGES_MAX)
})
