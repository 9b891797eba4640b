/** Asserts the invariants of `MigrationState` before a leader logs its shard's next state. */
import { overlap } from '../../../protocol/cluster/hash-ranges.ts'
import { migrationStateOf } from '../../../protocol/cluster/shard-map.ts'
import type { MigrationState, ShardState } from '../../../protocol/cluster/shard-state.ts'
import { violated } from '../../../protocol/invariant.ts'

export function assertTransition(from: ShardState, to: ShardState): void {
  const before = migrationStateOf(from)
  const after = migrationStateOf(to)
  const why = whyInvalid(before, after)
  // An earlier leader may have logged an invalid state, which must not stop each of its successors.
  if (why === null || !isDisjoint(before) || !Number.isSafeInteger(before.epoch)) return
  violated(why, {
    shard: to.index,
    epochBefore: before.epoch,
    epoch: after.epoch,
    ranges: JSON.stringify(after.ranges),
    outgoing: JSON.stringify(after.gift),
  })
}

function whyInvalid(before: MigrationState, after: MigrationState): string | null {
  if (!isDisjoint(after)) return "a shard's hash ranges overlap"
  if (after.epoch < before.epoch) return "a shard's epoch decreases"
  const isUnannounced = after.epoch === before.epoch && `${after.ranges}` !== `${before.ranges}`
  return isUnannounced ? "a shard's hash ranges change within an epoch" : null
}

function isDisjoint({ ranges, gift: outgoing }: MigrationState): boolean {
  const isSorted = ranges.every(([first], at) => first > (ranges[at - 1]?.[1] ?? -1))
  return isSorted && !ranges.some((range) => outgoing && overlap(range, outgoing.range))
}
