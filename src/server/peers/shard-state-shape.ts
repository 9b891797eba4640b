/** Validates shard state received from peers. shard-map.ts explains the serialized field names. */

import { SHARD } from '../../protocol/cluster/balancer.ts'
import { isRange, RANGES_MAX } from '../../protocol/cluster/hash-ranges.ts'
import { areSettingValues } from '../../protocol/cluster/settings.ts'
import {
  type Check,
  countWithin,
  hasShape,
  isBoolean,
  isCount,
  isName,
  isNameOrNull,
  listOf,
  optional,
  type Shape,
  shaped,
} from '../../protocol/cluster/shape.ts'
import { ENDED_MAX, SHARDS_MAX } from '../../protocol/cluster/shard-map.ts'

const isRanges = listOf(isRange, RANGES_MAX)
const orNull =
  (check: Check): Check =>
  (value) =>
    value === null || check(value)

const isOutgoingMigration = shaped({ id: isCount, range: isRange, to: isName })
const isPlan = shaped({
  number: isCount,
  firsts: listOf(isCount, SHARDS_MAX, 1),
  base: optional(countWithin(1, SHARDS_MAX)),
  groups: listOf(isNameOrNull, SHARDS_MAX, 1),
  ended: listOf(isName, ENDED_MAX),
  flush: isCount,
  isHeld: isBoolean,
  settings: areSettingValues,
})
const isMigrationOutcome = shaped({ id: isCount, isTaken: isBoolean })
const recordOf =
  (check: Check): Check =>
  (value) =>
    typeof value === 'object' && value !== null && Object.values(value).every(check)
const isPlacement = shaped({
  moves: recordOf(countWithin(0, SHARDS_MAX - 1)),
  serverCount: isCount,
})

const MOVES: Shape = {
  epoch: isCount,
  ranges: isRanges,
  had: isRanges,
  returned: orNull(shaped({ range: isRange, epoch: isCount })),
  since: isCount,
  gift: orNull(isOutgoingMigration),
  taken: recordOf(isMigrationOutcome),
  firstPlace: isCount,
  plan: orNull(isPlan),
  isUnsure: optional(isBoolean),
  heard: optional(shaped({ groups: listOf(isName, SHARDS_MAX), place: isCount })),
}
const STATE: Shape = {
  ...SHARD,
  moves: optional(shaped(MOVES)),
  serversMin: optional(isCount),
  placement: optional(isPlacement),
}

export const isShardStateOrNull: Check = (value) => {
  return value === null || hasShape(value as Record<string, unknown>, STATE)
}
