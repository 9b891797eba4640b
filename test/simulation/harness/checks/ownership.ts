/**
 * Migration invariants: a key never has two owners, and has one after the faults; a batch arrives
 * intact and within a time bound; no shard reuses a CAS unique that a key may have had.
 */
import { crc32 } from 'node:zlib'
import { originOf } from '../../../../src/protocol/cluster/cluster-id.ts'
import {
  HASHES,
  type HashRange,
  isIn,
  overlap,
  RANGES_MAX,
  widthOf,
} from '../../../../src/protocol/cluster/hash-ranges.ts'
import { plannedRanges } from '../../../../src/protocol/cluster/layout.ts'
import { groupsOf, ownsHash, rangesOf } from '../../../../src/protocol/cluster/shard-map.ts'
import type { ShardState } from '../../../../src/protocol/cluster/shard-state.ts'
import type { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { newestPlan } from '../../../../src/server/shards/migration/planner.ts'
import { fail } from './invariants.ts'

/** An item with a shorter remaining lifetime may expire during its migration. */
const MORTAL_MS = 600_000

interface Known {
  readonly index: number
  readonly state: ShardState
  readonly place: number
}

/** A migration batch as it left the source shard. */
interface Batch {
  readonly id: number
  readonly range: HashRange
  readonly to: string
  readonly items: ReadonlyMap<string, { readonly text: string; readonly leftMs: number }>
  readonly flush: number
  readonly place: number
  /** Start of the current fault-free period. */
  sinceMs: number | null
}

export class Ownership {
  /** The newest configuration applied on any server, by each group's original ID. */
  readonly #known = new Map<string, Known>()
  /** Batches in flight, by source shard. */
  readonly #batches = new Map<string, Batch>()
  /** The highest sequence number of each lost group that has not recovered its ranges yet. */
  readonly #lostSequences = new Map<string, number>()
  /** Number of batches imported. */
  importedCount = 0
  /** Called for each new configuration of a shard. */
  onStep = (_group: string, _state: ShardState) => {}
  onImported = (_source: string, _target: string, _isFirst: boolean) => {}
  /** A target may evict an item before the rest of its batch has arrived. */
  wasEvicted = (_key: string, _casUnique: string) => false
  readonly #trace: (line: () => string) => void

  constructor(trace: (line: () => string) => void = () => {}) {
    this.#trace = trace
  }

  /** Call after a configuration is applied. */
  applied(group: string, machine: StateMachine): void {
    const origin = originOf(group)
    const { configIndex: index, appliedSequence: place } = machine
    const { shard: state } = machine.config
    const before = this.#known.get(origin)
    if (!state || index <= (before?.index ?? 0)) return
    this.#known.set(origin, { index, state, place })
    this.#trace(() => `${group}, entry ${index}: ${JSON.stringify(state)}`)
    if (rangesOf(state).length > RANGES_MAX) fail('a shard has few ranges', JSON.stringify(state))
    for (const [otherOrigin, other] of this.#known) {
      if (otherOrigin === origin) continue
      for (const range of rangesOf(other.state)) {
        const both = rangesOf(state).some((own) => overlap(own, range))
        if (both) fail('a key has one shard', `${JSON.stringify([other.state, state])}`)
      }
    }
    const { gift: outgoing, taken = {}, isUnsure } = state.moves ?? {}
    this.onStep(group, state)
    if (isUnsure) return
    if (place < (this.#lostSequences.get(origin) ?? 0)) fail('CAS uniques only grow', group)
    this.#lostSequences.delete(origin)
    for (const [source, batch] of this.#batches) {
      if (batch.to !== origin || taken[source]?.id !== batch.id) continue
      this.#batches.delete(source)
      if (!taken[source].isTaken) continue
      this.importedCount++
      this.onImported(source, origin, before !== undefined && rangesOf(before.state).length === 0)
      if (index === machine.appliedIndex) checkArrived(batch, machine, this.wasEvicted)
    }
    if (outgoing && outgoing.id !== before?.state.moves?.gift?.id) {
      const items = itemsIn(machine, outgoing.range)
      this.#batches.set(origin, {
        ...outgoing,
        items,
        place,
        flush: machine.flushes.done,
        sinceMs: null,
      })
    }
  }

  /** Call regularly while there are no faults. */
  checkWaits(nowMs: number, boundMs: number): void {
    for (const [source, batch] of this.#batches) {
      batch.sinceMs ??= nowMs
      if (nowMs - batch.sinceMs <= boundMs) continue
      fail('the wait for a batch is bounded', `${batch.id} of ${source}, more than ${boundMs} ms`)
    }
  }

  /** Restarts the time bounds; call during a fault. */
  excuseWaits(): void {
    for (const batch of this.#batches.values()) batch.sinceMs = null
  }

  /** Whether all shards know this group, and shard 0 or 1 (never retired) can help it recover. */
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

  /** Records the loss of all of a group's disks. @returns whether a hash may have lost writes. */
  lose(origin: string): (hash: number) => boolean {
    const place = Math.max(
      this.#known.get(origin)?.place ?? 0,
      this.#lostSequences.get(origin) ?? 0,
    )
    this.#lostSequences.set(origin, place)
    this.#known.delete(origin)
    this.#batches.delete(origin)
    const states = [...this.#known.values()].map(({ state }) => state)
    const migrating = [...this.#batches.values()].map(({ range }) => range)
    return (hash) =>
      !states.some((state) => ownsHash(state, hash)) &&
      !migrating.some((range) => isIn(range, hash))
  }

  hasEnded(group: string | null): boolean {
    return this.#plan?.ended.includes(originOf(group ?? '')) ?? false
  }

  get #plan() {
    return newestPlan([...this.#known.values()].map(({ state }) => state))
  }

  /** Excludes retired groups, which may never learn the outcome of their last migration. */
  get #there(): [origin: string, Known][] {
    const plan = this.#plan
    return [...this.#known].filter(([origin]) => plan?.groups.includes(origin) ?? true)
  }

  /** Whether each shard owns exactly its planned ranges. */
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
        return state !== undefined && `${rangesOf(state)}` === `${plannedRanges(plan)[shard]}`
      })
    )
  }

  checkComplete(): void {
    if (this.isComplete) return
    const states = [...this.#known.values()].map(({ state }) => state)
    fail('every key has its shard once faults are over', JSON.stringify(states))
  }
}

function itemsIn(machine: StateMachine, range: HashRange): Batch['items'] {
  const { items } = machine.itemsAfter(null, Number.POSITIVE_INFINITY, range)
  return new Map(
    items.map(([key, { flags, casUnique, marks, value, expiresAtMs }]) => {
      const leftMs = expiresAtMs === 0 ? Number.MAX_SAFE_INTEGER : expiresAtMs - machine.timeMs
      return [key, { text: `${flags} ${casUnique} ${marks} ${crc32(value)}`, leftMs }]
    }),
  )
}

function checkArrived(
  batch: Batch,
  machine: StateMachine,
  wasEvicted: Ownership['wasEvicted'],
): void {
  const wrong = (what: string) =>
    fail('imported items equal exported items', `batch ${batch.id}: ${what}`)
  if (machine.appliedSequence < batch.place) fail('CAS uniques only grow', `batch ${batch.id}`)
  const left: Batch['items'] = machine.flushes.done > batch.flush ? new Map() : batch.items
  const came = itemsIn(machine, batch.range)
  for (const [key, { text, leftMs }] of came) {
    const before = left.get(key)
    if (before?.text !== text || leftMs > before.leftMs) wrong(`${key} is another one`)
  }
  for (const [key, { text, leftMs }] of left) {
    if (came.has(key) || wasEvicted(key, text.split(' ')[1] ?? '')) continue
    if (leftMs > MORTAL_MS) wrong(`${key} is missing`)
  }
}
