/** Tells how a key is stored, for listings and the header `Raftcached-Kind`. */
import type { KeyKind } from '../page/snapshot.ts'
import type { Replica } from '../server/replica/replica.ts'

/** Returns null while the server has no replica, and so does not know the settings. */
export type KindOf = (key: string) => KeyKind | null

/** All shards have the same settings, but a lock of another shard is judged by its key alone. */
export function kindOf(replica: Replica | null, key: string): KeyKind | null {
  if (!replica) return null
  const { items } = replica.machine
  if (!items.evictable?.rule.allowsKey(key, items.look(key)?.marks)) return 'kept'
  return replica.volatileCache?.machineFor(key) ? 'volatile' : 'cached'
}
