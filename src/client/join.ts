/** Splits a multi-shard request into one request per shard, and merges the results. Pure. */
import { ERROR_CODES, StoreError } from './errors.ts'
import { getManyRequest, type LibraryRequest } from './requests.ts'

/** @returns the request for each shard involved. */
export function partsOf(
  request: LibraryRequest,
  count: number,
  shardOf: (key: string) => number,
): Map<number, LibraryRequest> {
  const { verb, keys, isLocal } = request
  // Servers propagate `flush_all` to the other shards.
  if (verb === 'flushAll') return new Map([[0, request]])
  if (!keys) return new Map(Array.from({ length: count }, (_, shard) => [shard, request]))
  const keysOf = new Map<number, string[]>()
  for (const key of keys) {
    const shard = shardOf(key)
    const others = keysOf.get(shard)
    if (others) others.push(key)
    else keysOf.set(shard, [key])
  }
  if (keysOf.size === 1) return new Map([...keysOf.keys()].map((shard) => [shard, request]))
  return new Map(
    [...keysOf].map(([shard, own]) => [
      shard,
      getManyRequest(verb as 'get' | 'gets', own, isLocal),
    ]),
  )
}

/** @param results The results of all parts. */
export function mergeResults({ keys, verb }: LibraryRequest, results: readonly unknown[]): unknown {
  if (keys) return inOrder(keys, results as Map<string, unknown>[])
  return verb === 'stats' ? sumsOf(results as Map<string, string>[]) : results[0]
}

/** Integer statistics that must not be summed. */
const NOT_SUMMED = ['pid', 'uptime', 'time', 'pointer_size', 'threads', 'accepting_conns']

/**
 * Sums the leaders' counters. Groups without a `shard` field, such as `settings`, are shard 0's.
 * @throws StoreError if a shard was unreachable, so that a server of another shard replied.
 */
function sumsOf(statistics: readonly Map<string, string>[]): Map<string, string> {
  const sums = new Map(statistics[0])
  if (!sums.has('shard')) return sums
  for (const [shard, counts] of statistics.entries()) {
    if (counts.get('shard') !== String(shard)) {
      throw new StoreError('notRead', `stats: no server of shard ${shard} can be reached`)
    }
    if (shard === 0) continue
    for (const [name, count] of counts) {
      const sum = sums.get(name) ?? '0'
      const isSummed = !NOT_SUMMED.includes(name) && /^\d+$/.test(count) && /^\d+$/.test(sum)
      if (isSummed) sums.set(name, String(BigInt(sum) + BigInt(count)))
    }
  }
  sums.delete('shard')
  return sums
}

function inOrder(keys: readonly string[], found: readonly Map<string, unknown>[]) {
  const all = new Map(found.flatMap((part) => [...part]))
  return new Map(keys.flatMap((key) => (all.has(key) ? [[key, all.get(key)]] : [])))
}

/** @param isDoneInPart Whether the parts that did not fail modified data. */
export function failureOfAll(errors: readonly StoreError[], isDoneInPart: boolean): StoreError {
  const error = errors.find(({ definite }) => !definite) ?? (errors[0] as StoreError)
  if (!isDoneInPart || !error.definite) return error
  const code = ERROR_CODES[error.code] ? 'unknown' : error.code
  return new StoreError(code, `${error.message}; other shards applied it`, false)
}
