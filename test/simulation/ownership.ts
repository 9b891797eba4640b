/** No key ever has two shards; and once faults are over each has one. */

import { originOf } from '../../src/protocol/cluster-id.ts'
import { overlap, widthOf } from '../../src/protocol/hash-ranges.ts'
import { rangesOf, type ShardState } from '../../src/protocol/shards.ts'
import { wantedRange } from '../../src/server/shards/moving.ts'
import { fail } from './checkers.ts'

interface Known {
  readonly index: number
  readonly state: ShardState
}

export class Ownership {
  /** The newest configuration that was applied anywhere, by the ids of the groups. */
  readonly #known = new Map<string, Known>()
  /** How many pieces have arrived. */
  takenCount = 0
  readonly #trace: (line: () => string) => void

  constructor(trace: (line: () => string) => void = () => {}) {
    this.#trace = trace
  }

  applied(group: string, index: number, state: ShardState | undefined): void {
    if (!state || index <= (this.#known.get(group)?.index ?? 0)) return
    const before = this.#known.get(group)?.state
    if (widthOf(rangesOf(state)) > widthOf(before ? rangesOf(before) : [])) this.takenCount++
    this.#known.set(group, { index, state })
    this.#trace(() => {
      const { epoch = 0, gift = null, taken = {} } = state.moves ?? {}
      const has = JSON.stringify({ epoch, ranges: rangesOf(state), gift, taken })
      return `${group}, entry ${index}: ${has}`
    })
    for (const [otherGroup, other] of this.#known) {
      if (otherGroup === group) continue
      for (const range of rangesOf(other.state)) {
        const both = rangesOf(state).some((own) => overlap(own, range))
        if (both) fail('a key has one shard', `${JSON.stringify([other.state, state])}`)
      }
    }
  }

  /** Whether each shard has the keys that it is to have. */
  get isComplete(): boolean {
    const states = [...this.#known.values()].map(({ state }) => state)
    const [plan] = states
      .flatMap(({ moves }) => moves?.plan ?? [])
      .sort((a, b) => b.number - a.number)
    if (!plan) return true
    const { groups, firsts, isHeld, ended } = plan
    // A group that has ended may not have heard what became of its last gift.
    const there = [...this.#known].filter(([group]) => !ended.includes(originOf(group)))
    if (there.some(([, { state }]) => state.moves?.gift)) return false
    if (isHeld) return true
    return (
      groups.length === firsts.length &&
      groups.every((group, shard) => {
        const state = group === null ? undefined : this.#known.get(group)?.state
        const wanted = wantedRange(plan, shard)
        return state !== undefined && `${rangesOf(state)}` === `${wanted ? [wanted] : []}`
      })
    )
  }

  checkComplete(): void {
    if (this.isComplete) return
    const states = [...this.#known.values()].map(({ state }) => state)
    fail('every key has its shard once faults are over', JSON.stringify(states))
  }
}
