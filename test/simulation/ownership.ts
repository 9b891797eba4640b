/**
 * What must hold of keys that move: no key ever has two shards, and once faults are over each has one; a piece
 * arrives with the items that it left with, and soon; no shard draws a CAS unique that a key may have had.
 */
import { crc32 } from 'node:zlib'
import { originOf } from '../../src/protocol/cluster/cluster-id.ts'
import {
  HASHES,
  type HashRange,
  isIn,
  overlap,
  widthOf,
} from '../../src/protocol/cluster/hash-ranges.ts'
import {
  groupsOf,
  hasHash,
  rangesOf,
  type ShardState,
} from '../../src/protocol/cluster/shard-map.ts'
import type { StateMachine } from '../../src/server/keystore/state-machine.ts'
import { newestPlan, wantedRange } from '../../src/server/shards/migration/planner.ts'
import { fail } from './checkers.ts'

/** An item with less time left may expire on its way. */
const MORTAL_MS = 600_000

interface Known {
  readonly index: number
  readonly state: ShardState
  readonly place: number
}

/** A piece as it was when it left. */
interface Given {
  readonly id: number
  readonly range: HashRange
  readonly to: string
  readonly items: ReadonlyMap<string, { readonly text: string; readonly leftMs: number }>
  readonly flush: number
  readonly place: number
  /** Since when nothing has been in its way. */
  sinceMs: number | null
}

export class Ownership {
  /** The newest configuration that was applied anywhere, by the first ids of the groups. */
  readonly #known = new Map<string, Known>()
  /** What is on its way, by its giver. */
  readonly #given = new Map<string, Given>()
  /** Of groups that were lost and have no keys yet, the highest place that they had. */
  readonly #lostPlaces = new Map<string, number>()
  /** How many pieces have arrived. */
  takenCount = 0
  onTaken = (_giver: string, _taker: string, _isFirst: boolean) => {}
  readonly #trace: (line: () => string) => void

  constructor(trace: (line: () => string) => void = () => {}) {
    this.#trace = trace
  }

  /** To be called when a configuration was applied. @returns whether that was the first time. */
  applied(group: string, machine: StateMachine): boolean {
    const origin = originOf(group)
    const { configIndex: index, appliedPlace: place } = machine
    const { shard: state } = machine.config
    const before = this.#known.get(origin)
    if (!state || index <= (before?.index ?? 0)) return false
    this.#known.set(origin, { index, state, place })
    this.#trace(() => `${group}, entry ${index}: ${JSON.stringify(state)}`)
    for (const [otherOrigin, other] of this.#known) {
      if (otherOrigin === origin) continue
      for (const range of rangesOf(other.state)) {
        const both = rangesOf(state).some((own) => overlap(own, range))
        if (both) fail('a key has one shard', `${JSON.stringify([other.state, state])}`)
      }
    }
    const { gift, taken = {}, isUnsure } = state.moves ?? {}
    if (isUnsure) return true
    if (place < (this.#lostPlaces.get(origin) ?? 0)) fail('CAS uniques only grow', group)
    this.#lostPlaces.delete(origin)
    for (const [giver, given] of this.#given) {
      if (given.to !== origin || taken[giver]?.id !== given.id) continue
      this.#given.delete(giver)
      if (!taken[giver].isTaken) continue
      this.takenCount++
      this.onTaken(giver, origin, before !== undefined && rangesOf(before.state).length === 0)
      if (index === machine.appliedIndex) checkArrived(given, machine)
    }
    if (gift && gift.id !== before?.state.moves?.gift?.id) {
      const items = itemsIn(machine, gift.range)
      this.#given.set(origin, { ...gift, items, place, flush: machine.flushes.done, sinceMs: null })
    }
    return true
  }

  /** To be called often while there are no faults. */
  checkWaits(nowMs: number, boundMs: number): void {
    for (const [giver, given] of this.#given) {
      given.sinceMs ??= nowMs
      if (nowMs - given.sinceMs <= boundMs) continue
      fail('the wait for a piece is bounded', `${given.id} of ${giver}, more than ${boundMs} ms`)
    }
  }

  /** There is a fault. */
  excuseWaits(): void {
    for (const given of this.#given.values()) given.sinceMs = null
  }

  /** Whether all shards know this group, and one of the first two, which never end, can tell it of the others. */
  mayLose(origin: string): boolean {
    const there = this.#there
    const isNamed = there.every(([each, { state }]) => groupsOf(state, each).includes(origin))
    return (
      isNamed &&
      there.some(
        ([each, { state }]) => each !== origin && state.index < 2 && !state.moves?.isUnsure,
      )
    )
  }

  /** All disks of a group are gone. @returns whether writes to a hash may be lost with them. */
  lose(origin: string): (hash: number) => boolean {
    const place = Math.max(this.#known.get(origin)?.place ?? 0, this.#lostPlaces.get(origin) ?? 0)
    this.#lostPlaces.set(origin, place)
    this.#known.delete(origin)
    this.#given.delete(origin)
    const states = [...this.#known.values()].map(({ state }) => state)
    const pieces = [...this.#given.values()].map(({ range }) => range)
    return (hash) =>
      !states.some((state) => hasHash(state, hash)) && !pieces.some((range) => isIn(range, hash))
  }

  hasEnded(group: string | null): boolean {
    return this.#plan?.ended.includes(originOf(group ?? '')) ?? false
  }

  get #plan() {
    return newestPlan([...this.#known.values()].map(({ state }) => state))
  }

  /** A group that has ended may not have heard what became of its last gift. */
  get #there(): [origin: string, Known][] {
    const plan = this.#plan
    return [...this.#known].filter(([origin]) => plan?.groups.includes(origin) ?? true)
  }

  /** Whether each shard has the keys that it is to have. */
  get isComplete(): boolean {
    const plan = this.#plan
    const states = this.#there.map(([, { state }]) => state)
    if (states.length > 0 && widthOf(states.flatMap(rangesOf)) !== HASHES) return false
    if (states.some(({ moves }) => moves?.gift || moves?.isUnsure)) return false
    if (!plan || plan.isHeld) return true
    const { groups, firsts } = plan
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

function itemsIn(machine: StateMachine, range: HashRange): Given['items'] {
  const { items } = machine.itemsAfter(null, Number.POSITIVE_INFINITY, range)
  return new Map(
    items.map(([key, { flags, casUnique, marks, value, expiresAtMs }]) => {
      const leftMs = expiresAtMs === 0 ? Number.MAX_SAFE_INTEGER : expiresAtMs - machine.timeMs
      return [key, { text: `${flags} ${casUnique} ${marks} ${crc32(value)}`, leftMs }]
    }),
  )
}

function checkArrived(given: Given, machine: StateMachine): void {
  const wrong = (what: string) => fail('items taken are items given', `piece ${given.id}: ${what}`)
  if (machine.appliedPlace < given.place) fail('CAS uniques only grow', `piece ${given.id}`)
  const left: Given['items'] = machine.flushes.done > given.flush ? new Map() : given.items
  const came = itemsIn(machine, given.range)
  for (const [key, { text, leftMs }] of came) {
    const before = left.get(key)
    if (before?.text !== text || leftMs > before.leftMs) wrong(`${key} is another one`)
  }
  for (const [key, { leftMs }] of left) {
    if (!came.has(key) && leftMs > MORTAL_MS) wrong(`${key} is missing`)
  }
}
