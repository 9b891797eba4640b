/**
 * How a cluster is divided into shards. Pure.
 *
 * Each shard is a Raft group of its own, and has the keys whose hashes are in its range. The ranges
 * are equal parts of all hashes. A shard's group has an id that begins with the cluster's, as no log
 * may ever take another group's entries; that of the first shard is the cluster's own:
 *
 *     <cluster>                    shard 0, or a cluster that is not divided
 *     <cluster>-<shard>            those that were founded together with it
 *     <cluster>-<shard>-<random>   those that came later
 *
 * What a recovery appends (cluster-id.ts) comes behind that.
 */

import { hashOf } from '../key-hash.ts'
import { HASHES, type HashRange, isIn } from './hash-ranges.ts'

/** Which shard this is, of how many. */
export interface ShardPlace {
  readonly index: number
  readonly count: number
}

/**
 * Which shard a group is, and which keys it has. Who owns a hash stands in its owner's own log, and
 * nowhere else: what others know of it is advice.
 */
export interface ShardState extends ShardPlace {
  /** Absent as long as no keys have moved: then it has its equal part. */
  readonly moves?: Moves | undefined
  /** Somebody has left it so many servers on purpose: no other shard makes up for that, until the next plan. */
  readonly serversMin?: number | undefined
}

export interface Moves {
  /** Grows with each change of the ranges. Of two shards that name the same hash, the higher one has it. */
  readonly epoch: number
  readonly ranges: readonly HashRange[]
  /** All that it has ever had. */
  readonly had: readonly HashRange[]
  /** The piece that came back last, and with which epoch. */
  readonly returned: { readonly range: HashRange; readonly epoch: number } | null
  /** The epoch since which it has had all its other keys without a pause. */
  readonly since: number
  /** What it is giving away. Its items stay until the other shard has them. */
  readonly gift: Gift | null
  /** The last gift of each other shard, by the first id of its group, and what came of it. */
  readonly taken: Readonly<Record<string, Taken>>
  /** Is added to the places of all commands, so that no CAS unique of an item that came fits a later version. */
  readonly firstPlace: number
  readonly plan: Plan | null
  /**
   * The shard was recovered from the data of one server, which may be old: it has no keys until it has heard
   * from the others which ones they have.
   */
  readonly isUnsure?: boolean | undefined
  /** The recovered groups of other shards that it knows of, and the highest place of these or itself at that time. */
  readonly heard?: { readonly groups: readonly string[]; readonly place: number }
}

/** A piece on its way to another shard. */
export interface Gift {
  /** The epoch with which the giver gave it. */
  readonly id: number
  readonly range: HashRange
  /** The id with which the other shard's group was founded. */
  readonly to: string
}

export interface Taken {
  readonly id: number
  /** Whether it was taken; if not, the giver has it again. */
  readonly isTaken: boolean
}

/** Which keys each shard is to have. The first shard decides it, and the others have copies. */
export interface Plan {
  readonly number: number
  /** The first hash of each shard, in their order; one that is to have no keys has that of the next. */
  readonly firsts: readonly number[]
  /**
   * The groups of all shards that there are, by the ids with which they were founded; null for one that
   * still has to be founded. Those behind `firsts` end once they have no keys any more.
   */
  readonly groups: readonly (string | null)[]
  /** Groups that have ended lately. Servers that still have data of them begin anew. */
  readonly ended: readonly string[]
  /** The number of the newest `flush_all` when the plan was made. */
  readonly flush: number
  /** Somebody wants that no more keys move for now. */
  readonly isHeld: boolean
  /** Those of the first shard, with which later ones begin. */
  readonly settings: PlanSettings
}

/** Settings of the cluster, as each group's configuration has them (`Config`). */
export interface PlanSettings {
  readonly itemSizeMax?: number
  readonly reads?: 'lease'
}

/** The settings that a group takes from its first plan; none if it was founded together with its cluster. */
export function firstSettings(before: ShardState, next: ShardState): PlanSettings {
  const { plan, had } = before.moves ?? {}
  return plan === null && had?.length === 0 ? (next.moves?.plan?.settings ?? {}) : {}
}

/** What a new group has: those that are founded later than their cluster have no keys yet. */
export function foundedState(groupId: string, place: ShardPlace): ShardState {
  const isLater = GROUP_ID.exec(groupId)?.[3] !== undefined
  return isLater ? { ...place, moves: NO_KEYS } : place
}

const NO_KEYS: Moves = {
  ...{ epoch: 0, ranges: [], had: [], returned: null, since: 0 },
  ...{ gift: null, taken: {}, firstPlace: 0, plan: null },
}

export function movesOf(state: ShardState): Moves {
  if (state.moves) return state.moves
  const ranges = rangesOf(state)
  return { ...NO_KEYS, ranges, had: ranges }
}

/** The groups of all shards as in `Plan`, by what one of them has in its log. */
export function groupsOf({ moves, count }: ShardState, group: string): Plan['groups'] {
  if (moves?.plan) return moves.plan.groups
  return Array.from({ length: count }, (_, shard) => groupIdOf(clusterOfGroup(group), shard))
}

/** The ranges that a shard has. */
export function rangesOf(state: ShardState): readonly HashRange[] {
  const { moves } = state
  if (moves?.isUnsure) return []
  return moves ? moves.ranges : [rangeOf(state)]
}

export function hasHash(state: ShardState, hash: number): boolean {
  const { moves } = state
  if (!moves) return shardOfHash(hash, state.count) === state.index
  if (moves.isUnsure) return false
  for (const range of moves.ranges) if (isIn(range, hash)) return true
  return false
}

/**
 * Whether a request belongs here that was sent when its sender knew the ranges of that epoch. If the key
 * has left since then, and come back, it does not: others that were sent before it may have been refused,
 * and would come later.
 */
export function takesHash(state: ShardState, hash: number, epoch: number): boolean {
  if (!hasHash(state, hash)) return false
  const { moves } = state
  if (!moves || epoch === Number.POSITIVE_INFINITY) return true
  const { returned, since } = moves
  return epoch >= (returned && isIn(returned.range, hash) ? returned.epoch : since)
}

/** So many groups that have ended are remembered. */
export const ENDED_MAX = 16

/** More would have more members than fit into a datagram. */
export const SHARDS_MAX = 16

const GROUP_ID = /^([^.-]+)(?:-(\d+)(?:-([0-9a-f]+))?)?/

export function shardOfHash(hash: number, count: number): number {
  return Math.floor((hash * count) / HASHES)
}

export function shardOfKey(key: string, count: number): number {
  return shardOfHash(hashOf(key), count)
}

/** The first and the last hash of a shard's range. */
export function rangeOf({ index, count }: ShardPlace): HashRange {
  const firstOf = (shard: number) => Math.ceil((shard * HASHES) / count)
  return [firstOf(index), firstOf(index + 1) - 1]
}

/** Divides all hashes into equal parts. @returns the first hash of each (`Plan`). */
export function equalFirsts(count: number): number[] {
  return Array.from({ length: count }, (_, index) => rangeOf({ index, count })[0])
}

export function groupIdOf(clusterId: string, shard: number): string {
  return shard === 0 ? clusterId : `${clusterId}-${shard}`
}

/** The id of the cluster that a group belongs to, without anything about its recoveries. */
export function clusterOfGroup(groupId: string): string {
  return GROUP_ID.exec(groupId)?.[1] ?? groupId
}

/** The id as people are shown it: without the shard, and with all recoveries. */
export function withoutShard(groupId: string): string {
  return groupId.replace(GROUP_ID, '$1')
}

export function shardOfGroup(groupId: string): number {
  return Number(GROUP_ID.exec(groupId)?.[2] ?? 0)
}

/** What the other shards know about a shard that has lost all its servers. */
export interface LostShard {
  /** The id that its group had last. */
  readonly group: string
  /** How many shards there are. */
  readonly count: number
  readonly isSingle: boolean
}
