/**
 * The peer protocol versions that have changed the effect of a log entry. Each entry is replayed by
 * the rules of the version that its own configuration records. Only readers of stored data use this.
 */

export const STORED_SINCE = {
  /** Entries hold several commands, which changes their sequence numbers. */
  groups: 5,
  /** Flushes are numbered, and commands are checked against the shard's hash ranges. */
  shards: 10,
  /** Expired items are swept by bucket, instead of one slice per second. */
  eviction: 11,
  /** The setting `cacheMode` takes effect. */
  cacheMode: 12,
  /** A `delete` may stand for a refused `set` (refused-sets.ts). */
  refusedSets: 13,
  /** The reply to an `append` or `prepend` that would be too long describes the item. */
  joinReasons: 13,
  /** The setting `whenFull` takes effect, under which `evict` may name kept items. */
  whenFull: 14,
  /** Entries count towards the checksum of the applied entries (history.ts). */
  history: 14,
  /** Without shards, `flush_all` in cache mode removes the evictable items by itself. */
  flushesAtOnce: 18,
  /** Without shards, a delayed flush in cache mode precedes the first entry at or after its time. */
  flushesOnTime: 19,
} as const
