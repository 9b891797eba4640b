/**
 * Shards and hash range ownership. Pure.
 *
 * Each shard is a separate Raft group and owns the keys whose hashes are in its ranges. Initially
 * the hash space is split equally. Group IDs start with the cluster ID but differ from each other,
 * because a log must never accept another group's entries:
 *
 *     <cluster>                    shard 0, or an unsharded cluster
 *     <cluster>-<shard>            a shard bootstrapped with the cluster
 *     <cluster>-<shard>-<random>   a shard added later
 *
 * A recovery suffix (cluster-id.ts) may follow.
 */

import { hashOf } from '../key-hash.ts'
import { HASHES, type HashRange, isIn } from './hash-ranges.ts'
import type { SettingValues } from './settings.ts'
import type { MigrationState, Plan, ShardPosition, ShardState } from './shard-state.ts'

/** The settings that a shard inherits from its first plan; none for the initial shards. */
export function initialSettings(before: ShardState, next: ShardState): SettingValues {
  const { plan, had } = before.moves ?? {}
  return plan === null && had?.length === 0 ? (next.moves?.plan?.settings ?? {}) : {}
}

/** The state of a new group. Shards added after the cluster's bootstrap start without keys. */
export function bootstrapState(groupId: string, position: ShardPosition): ShardState {
  const isLater = GROUP_ID.exec(groupId)?.[3] !== undefined
  return isLater ? { ...position, moves: NO_KEYS } : position
}

const NO_KEYS: MigrationState = {
  epoch: 0,
  ranges: [],
  had: [],
  returned: null,
  since: 0,
  gift: null,
  taken: {},
  firstPlace: 0,
  plan: null,
}

export function migrationStateOf(state: ShardState): MigrationState {
  if (state.moves) return state.moves
  const ranges = rangesOf(state)
  return { ...NO_KEYS, ranges, had: ranges }
}

/** Whether a shard has never owned a key. */
export function isUnused(state: ShardState | null | undefined): boolean {
  return state?.moves?.had.length === 0
}

/** The group IDs of all shards, as in `Plan`, according to one shard's state. */
export function groupsOf({ moves, count }: ShardState, group: string): Plan['groups'] {
  if (moves?.plan) return moves.plan.groups
  return Array.from({ length: count }, (_, shard) => groupIdOf(clusterOfGroup(group), shard))
}

/** The ranges that the shard owns. */
export function rangesOf(state: ShardState): readonly HashRange[] {
  const { moves } = state
  if (moves?.isUnsure) return []
  return moves ? moves.ranges : [rangeOf(state)]
}

export function ownsHash(state: ShardState, hash: number): boolean {
  const { moves } = state
  if (!moves) return shardOfHash(hash, state.count) === state.index
  if (moves.isUnsure) return false
  for (const range of moves.ranges) if (isIn(range, hash)) return true
  return false
}

/**
 * Whether to accept a request routed with the ranges of `epoch`. It is rejected if the key has
 * migrated away and back since then: earlier requests may have been rejected in between, and their
 * retries would be applied after this one.
 */
export function acceptsHash(state: ShardState, hash: number, epoch: number): boolean {
  if (!ownsHash(state, hash)) return false
  const { moves } = state
  if (!moves || epoch === Number.POSITIVE_INFINITY) return true
  const { returned, since } = moves
  return epoch >= (returned && isIn(returned.range, hash) ? returned.epoch : since)
}

const GROUP_ID = /^([^.-]+)(?:-(\d+)(?:-([0-9a-f]+))?)?/

export function shardOfHash(hash: number, count: number): number {
  return Math.floor((hash * count) / HASHES)
}

export function shardOfKey(key: string, count: number): number {
  return shardOfHash(hashOf(key), count)
}

/** A shard's equal share of the hash space. */
export function rangeOf({ index, count }: ShardPosition): HashRange {
  const firstOf = (shard: number) => Math.ceil((shard * HASHES) / count)
  return [firstOf(index), firstOf(index + 1) - 1]
}

/** Splits the hash space equally. @returns the first hash of each range (`Plan.firsts`). */
export function equalBoundaries(count: number): number[] {
  return Array.from({ length: count }, (_, index) => rangeOf({ index, count })[0])
}

export function groupIdOf(clusterId: string, shard: number): string {
  return shard === 0 ? clusterId : `${clusterId}-${shard}`
}

/** The ID of the group's cluster, without a recovery suffix. */
export function clusterOfGroup(groupId: string): string {
  return GROUP_ID.exec(groupId)?.[1] ?? groupId
}

/** The ID for display: without the shard, but with the recovery suffix. */
export function withoutShard(groupId: string): string {
  return groupId.replace(GROUP_ID, '$1')
}

export function shardOfGroup(groupId: string): number {
  return Number(GROUP_ID.exec(groupId)?.[2] ?? 0)
}

/** What the other shards know about a shard that has lost all its servers. */
export interface LostShard {
  /** Its last group ID. */
  readonly group: string
  /** The total shard count. */
  readonly count: number
  readonly isSingle: boolean
  /** Those of a surviving shard; absent if no server has reported them. */
  readonly settings?: SettingValues | undefined
}
