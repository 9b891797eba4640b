/** Finds the shard that owns a key, according to the known shard map. Pure. */
import { isIn } from '../protocol/cluster/hash-ranges.ts'
import { shardOfHash } from '../protocol/cluster/shard-map.ts'
import type { ShardStatus } from '../protocol/cluster/status.ts'
import { hashOf } from '../protocol/key-hash.ts'
import { keyBytes } from './key-strings.ts'

/** Hashes the key's bytes. */
export function hashOfUtf8(key: string): number {
  const isAscii = Buffer.byteLength(key) === key.length
  return hashOf(isAscii ? key : keyBytes(key))
}

/** @param shards Empty in an unsharded cluster. */
export function shardOf(key: string, shards: readonly Pick<ShardStatus, 'ranges'>[]): number {
  return shards.length < 2 ? 0 : ownerOfHash(hashOfUtf8(key), shards)
}

export function ownerOfHash(hash: number, shards: readonly Pick<ShardStatus, 'ranges'>[]): number {
  const found = shards.findIndex(({ ranges }) => ranges?.some((range) => isIn(range, hash)))
  return found === -1 ? shardOfHash(hash, shards.length) : found
}
