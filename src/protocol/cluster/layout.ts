/**
 * Which hash ranges a plan assigns to each shard. Pure.
 *
 * A layout starts from `base` equal, contiguous shards, and adds or removes one shard at a time. A
 * new shard takes an equal part from each other shard, and a removed shard is divided among the
 * others. Any two layouts with the same base therefore differ only in the keys of the shards that
 * one of them lacks, whatever sizes the cluster had in between. No shard has more than 24 ranges.
 *
 * Plans in logs name only the base and the count, so the result for a given pair must never change.
 */
import {
  ALL_HASHES,
  difference,
  HASHES,
  type HashRange,
  intersection,
  widthOf,
  withRange,
} from './hash-ranges.ts'
import { equalBoundaries, rangeOf } from './shard-map.ts'
import type { Layout } from './shard-state.ts'

type RangesByShard = readonly (readonly HashRange[])[]

/** A range that must migrate to shard `to`. */
export interface Move {
  readonly range: HashRange
  readonly to: number
}

/** By base and count, each of which is at most `SHARDS_MAX`. */
const derived = new Map<string, RangesByShard>()

export function layoutOf(count: number, base: number): Layout {
  return { firsts: equalBoundaries(count), ...(base !== count && { base }) }
}

export function baseOf({ firsts, base }: Layout): number {
  return base ?? firsts.length
}

/** Whether the shards get the same ranges without `base`. */
function isContiguous(layout: Layout): boolean {
  return layout.firsts.length === 1 || layout.firsts.length === baseOf(layout)
}

export function plannedRanges(layout: Layout): RangesByShard {
  const { firsts } = layout
  if (!isContiguous(layout)) return derive(firsts.length, baseOf(layout))
  return firsts.map((first, shard): HashRange[] => {
    const last = (firsts[shard + 1] ?? HASHES) - 1
    return first <= last ? [[first, last]] : []
  })
}

/** The parts of shard `from`'s ranges that the layout assigns to other shards. */
export function movesOf(layout: Layout, from: number, ranges: readonly HashRange[]): Move[] {
  return plannedRanges(layout).flatMap((wanted, to) => {
    return to === from ? [] : intersection(ranges, wanted).map((range) => ({ range, to }))
  })
}

function derive(count: number, base: number): RangesByShard {
  if (count === base) return plannedRanges(layoutOf(count, base))
  const key = `${base} ${count}`
  const shards =
    derived.get(key) ??
    (count > base ? withShard(derive(count - 1, base)) : withoutLast(derive(count + 1, base)))
  derived.set(key, shards)
  return shards
}

function withShard(shards: RangesByShard): RangesByShard {
  const kept = shards.map((ranges, index) => lowest(ranges, shareOf(index, shards.length + 1)))
  return [...kept, difference([ALL_HASHES], kept.flat())]
}

function withoutLast(shards: RangesByShard): RangesByShard {
  let free = shards.at(-1) ?? []
  return shards.slice(0, -1).map((ranges, index) => {
    const added = lowest(free, shareOf(index, shards.length - 1) - widthOf(ranges))
    free = difference(free, added)
    return added.reduce<readonly HashRange[]>(withRange, ranges)
  })
}

function shareOf(index: number, count: number): number {
  return widthOf([rangeOf({ index, count })])
}

/** The lowest `width` hashes of the ranges. */
function lowest(ranges: readonly HashRange[], width: number): HashRange[] {
  return ranges.flatMap(([first, last], at): HashRange[] => {
    const left = width - widthOf(ranges.slice(0, at))
    return left > 0 ? [[first, Math.min(last, first + left - 1)]] : []
  })
}
