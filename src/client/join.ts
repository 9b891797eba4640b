/**
 * Divides a request that is about several shards into one for each of them, and makes one result of
 * theirs. Pure.
 */
import { ERROR_CODES, StoreError } from './errors.ts'
import { getManyRequest, type Request } from './requests.ts'

/** @returns the request for each shard that has a part in it. */
export function partsOf(
  request: Request,
  count: number,
  shardOf: (key: string) => number,
): Map<number, Request> {
  const { verb, keys, isLocal } = request
  // Servers bring it to the other shards.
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

/** @param results Those of all parts. */
export function joined({ keys, verb }: Request, results: readonly unknown[]): unknown {
  if (keys) return inOrder(keys, results as Map<string, unknown>[])
  return verb === 'stats' ? sumsOf(results as Map<string, string>[]) : results[0]
}

/** What `stats` says in whole numbers that are no amounts. */
const NO_AMOUNTS = ['pid', 'uptime', 'time', 'pointer_size', 'threads', 'accepting_conns']

/**
 * Adds up what the leaders count. Groups of statistics such as `settings`, which do not name the shard, are
 * those of the first.
 * @throws StoreError if a server of another shard has answered, as none of the right one was reached.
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
      const isAmount = !NO_AMOUNTS.includes(name) && /^\d+$/.test(count) && /^\d+$/.test(sum)
      if (isAmount) sums.set(name, String(BigInt(sum) + BigInt(count)))
    }
  }
  sums.delete('shard')
  return sums
}

function inOrder(keys: readonly string[], found: readonly Map<string, unknown>[]) {
  const all = new Map(found.flatMap((part) => [...part]))
  return new Map(keys.flatMap((key) => (all.has(key) ? [[key, all.get(key)]] : [])))
}

/** @param errors Those of the parts that have failed. @param isDoneInPart Whether others have changed something. */
export function failureOfAll(errors: readonly StoreError[], isDoneInPart: boolean): StoreError {
  const error = errors.find(({ definite }) => !definite) ?? (errors[0] as StoreError)
  if (!isDoneInPart || !error.definite) return error
  const code = ERROR_CODES[error.code] ? 'unknown' : error.code
  return new StoreError(code, `${error.message}; other shards applied it`, false)
}
