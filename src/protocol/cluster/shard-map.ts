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
 * A recovery suffix (cluster-id.ts) may follow. The state types below are serialized as they are,
 * so their property names are disk and wire format.
 */

import { hashOf } from '../key-hash.ts'
import { HASHES, type HashRange, isIn } from './hash-ranges.ts'
import type { SettingValues } from './settings.ts'

/** A shard's index and the total shard count. */
export interface ShardPosition {
  readonly index: number
  readonly count: number
}

/** Only the owner's log is authoritative for a hash range; what other shards know is a hint. */
export interface ShardState extends ShardPosition {
  /** Absent until the first migration; until then the shard owns its equal share. */
  readonly moves?: MigrationState | undefined
  /** Server count left after an operator moved a server out. Not rebalanced until the next plan. */
  readonly serversMin?: number | undefined
  /** Only in shard 0: the servers that are changing shards. */
  readonly placement?: Placement | undefined
}

export interface Placement {
  /** The new shard of each server, by its ID before the move. */
  readonly moves: Readonly<Record<string, number>>
  /** The number of live members in all shards. It is lower while servers are between shards. */
  readonly serverCount: number
}

export interface MigrationState {
  /** Increases with each range change. If two shards claim a hash, the higher epoch wins. */
  readonly epoch: number
  readonly ranges: readonly HashRange[]
  /** Includes every hash that the shard has ever owned. */
  readonly had: readonly HashRange[]
  /** The range that most recently returned to this shard, and the epoch of its return. */
  readonly returned: { readonly range: HashRange; readonly epoch: number } | null
  /** The epoch since which the shard has continuously owned all its other ranges. */
  readonly since: number
  /** `gift` is the serialized name of the outgoing migration. Items stay until imported. */
  readonly gift: OutgoingMigration | null
  /** The outcome of the last migration from each source shard, by original group ID. */
  readonly taken: Readonly<Record<string, MigrationOutcome>>
  /** Offset for command sequence numbers; keeps new CAS uniques above those of imported items. */
  readonly firstPlace: number
  readonly plan: Plan | null
  /**
   * The shard was recovered from one server's possibly stale data. It owns no keys until the other
   * shards have reported their ranges.
   */
  readonly isUnsure?: boolean | undefined
  /** Known recovered groups of other shards, and the highest sequence number (ours too) then. */
  readonly heard?: { readonly groups: readonly string[]; readonly place: number }
}

/** A hash range that is migrating to another shard. */
export interface OutgoingMigration {
  /** The source shard's epoch when the migration started. */
  readonly id: number
  readonly range: HashRange
  /** The target shard's original group ID. */
  readonly to: string
}

export interface MigrationOutcome {
  readonly id: number
  /** Whether the target accepted the range. If not, it returns to the source. */
  readonly isTaken: boolean
}

/** An assignment of all hashes to shards; layout.ts derives the ranges. */
export interface Layout {
  /** One entry per shard. Without `base`, each is the first hash of that shard's only range. */
  readonly firsts: readonly number[]
  /** The number of equal, contiguous shards from which the layout is derived. */
  readonly base?: number | undefined
}

/** A resharding plan. Shard 0 decides it, and the other shards store copies. */
export interface Plan extends Layout {
  readonly number: number
  /**
   * The original group ID of each shard; null if it is not bootstrapped yet. Shards beyond the end
   * of `firsts` are retired once they own no keys.
   */
  readonly groups: readonly (string | null)[]
  /** Recently retired groups. Servers that still have their data start again empty. */
  readonly ended: readonly string[]
  /** Sequence number of the latest `flush_all` when the plan was created. */
  readonly flush: number
  /** An operator has paused migration. */
  readonly isHeld: boolean
  /** The settings of shard 0, which new shards inherit. */
  readonly settings: SettingValues
}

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
  ...{ epoch: 0, ranges: [], had: [], returned: null, since: 0 },
  ...{ gift: null, taken: {}, firstPlace: 0, plan: null },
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

/** The number of retired groups that a plan remembers. */
export const ENDED_MAX = 16

export const SHARDS_MAX = 16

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
}
