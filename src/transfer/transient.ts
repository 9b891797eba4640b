/** Which items a live restore and an import omit. Pure. */
import { type KeystoreItem, PINNED, STALE, WON } from '../server/keystore/item.ts'

/**
 * Whether the item is a lock, an invalidated item, or the placeholder that `mg` with `N` creates.
 * Stored again without its state bits, it would pass for a valid value.
 */
export function isTransient({ marks, value }: KeystoreItem): boolean {
  // An item with a value stays valid while a client refreshes it.
  const isPlaceholder = (marks & WON) !== 0 && value.length === 0
  return isPlaceholder || (marks & (PINNED | STALE)) !== 0
}

export function describeTransient(count: number): string {
  return count === 1
    ? '1 lock, placeholder or invalidated item'
    : `${count} locks, placeholders or invalidated items`
}
