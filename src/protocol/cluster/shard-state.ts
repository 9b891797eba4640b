/**
 * The state that a shard logs and gossips; shard-map.ts has the operations on it. It is serialized
 * as it is, so its property names are disk and wire format.
 */
import { areRanges, isRange } from './hash-ranges.ts'
import { SETTING_VALUES } from './settings.ts'
import {
  countWithin,
  isBoolean,
  isCount,
  isName,
  listOf,
  optional,
  orNull,
  recordOf,
  type Shaped,
  shaped,
} from './shape.ts'

export const SHARDS_MAX = 16
/** The number of retired groups that a plan remembers. */
export const ENDED_MAX = 16

export const isShardIndex = countWithin(0, SHARDS_MAX - 1)
export const isShardCount = countWithin(1, SHARDS_MAX)

export const SHARD_POSITION = {
  index: isShardIndex,
  count: isShardCount,
}
/** A shard's index and the total shard count. */
export type ShardPosition = Shaped<typeof SHARD_POSITION>

const OUTGOING_MIGRATION = {
  /** The source shard's epoch when the migration started. */
  id: isCount,
  range: isRange,
  /** The target shard's original group ID. */
  to: isName,
}
/** A hash range that is migrating to another shard. */
export type OutgoingMigration = Shaped<typeof OUTGOING_MIGRATION>

const MIGRATION_OUTCOME = {
  id: isCount,
  /** Whether the target accepted the range. If not, it returns to the source. */
  isTaken: isBoolean,
}
export type MigrationOutcome = Shaped<typeof MIGRATION_OUTCOME>

export const LAYOUT = {
  /** One entry per shard. Without `base`, each is the first hash of that shard's only range. */
  firsts: listOf(isCount, SHARDS_MAX, 1),
  /** The number of equal, contiguous shards from which the layout is derived. */
  base: optional(isShardCount),
}
/** An assignment of all hashes to shards; layout.ts derives the ranges. */
export type Layout = Shaped<typeof LAYOUT>

export const PLAN = {
  ...LAYOUT,
  number: isCount,
  /**
   * The original group ID of each shard; null if it is not bootstrapped yet. Shards beyond the end
   * of `firsts` are retired once they own no keys.
   */
  groups: listOf(orNull(isName), SHARDS_MAX, 1),
  /** Recently retired groups. Servers that still have their data start again empty. */
  ended: listOf(isName, ENDED_MAX),
  /** Sequence number of the latest `flush_all` when the plan was created. */
  flush: isCount,
  /** An operator has paused migration. */
  isHeld: isBoolean,
  /** The settings of shard 0, which new shards inherit. */
  settings: shaped(SETTING_VALUES),
}
/** A resharding plan. Shard 0 decides it, and the other shards store copies. */
export type Plan = Shaped<typeof PLAN>

const MIGRATION_STATE = {
  /**
   * If two shards claim a hash, the higher epoch wins.
   * Invariant: it never decreases, and increases with each change of `ranges`.
   */
  epoch: isCount,
  /** Invariant: the ranges are sorted and disjoint, and none overlaps the outgoing range. */
  ranges: areRanges,
  /** Includes every hash that the shard has ever owned. */
  had: areRanges,
  /** The range that most recently returned to this shard, and the epoch of its return. */
  returned: orNull(shaped({ range: isRange, epoch: isCount })),
  /** The epoch since which the shard has continuously owned all its other ranges. */
  since: isCount,
  /** `gift` is the serialized name of the outgoing migration. Items stay until imported. */
  gift: orNull(shaped(OUTGOING_MIGRATION)),
  /** The outcome of the last migration from each source shard, by original group ID. */
  taken: recordOf(shaped(MIGRATION_OUTCOME)),
  /** Offset for command sequence numbers; keeps new CAS uniques above those of imported items. */
  firstPlace: isCount,
  plan: orNull(shaped(PLAN)),
  /**
   * The shard was recovered from one server's possibly stale data. It owns no keys until the other
   * shards have reported their ranges.
   */
  isUnsure: optional(isBoolean),
  /** Known recovered groups of other shards, and the highest sequence number (ours too) then. */
  heard: optional(shaped({ groups: listOf(isName, SHARDS_MAX), place: isCount })),
}
export type MigrationState = Shaped<typeof MIGRATION_STATE>

const PLACEMENT = {
  /** The new shard of each server, by its ID before the move. */
  moves: recordOf(isShardIndex),
  /** The number of live members in all shards. It is lower while servers are between shards. */
  serverCount: isCount,
}
export type Placement = Shaped<typeof PLACEMENT>

export const SHARD_STATE = {
  ...SHARD_POSITION,
  /** Absent until the first migration; until then the shard owns its equal share. */
  moves: optional(shaped(MIGRATION_STATE)),
  /** Server count left after an operator moved a server out. Not rebalanced until the next plan. */
  serversMin: optional(isCount),
  /** Only in shard 0: the servers that are changing shards. */
  placement: optional(shaped(PLACEMENT)),
}
/** Only the owner's log is authoritative for a hash range; what other shards know is a hint. */
export type ShardState = Shaped<typeof SHARD_STATE>
