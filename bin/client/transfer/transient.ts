/** Which items a live restore and an export omit. Pure. */
import { type Item, PINNED, STALE, WON } from '../../../src/server/keystore/arena.ts'

/** Whether the item, stored again without its state bits, would pass for a valid value. */
export function isTransient(item: Item): boolean {
  return (item.marks & PINNED) !== 0 || isInvalid(item)
}

/**
 * Whether the item is invalidated, or is the placeholder that `mg` with `N` creates. An export
 * omits only these items: its output has always included locks.
 */
export function isInvalid({ marks, value }: Item): boolean {
  // An item with a value stays valid while a client refreshes it.
  const isPlaceholder = (marks & WON) !== 0 && value.length === 0
  return isPlaceholder || (marks & STALE) !== 0
}

export function describeTransient(count: number): string {
  return count === 1
    ? '1 lock, placeholder or invalidated item'
    : `${count} locks, placeholders or invalidated items`
}
