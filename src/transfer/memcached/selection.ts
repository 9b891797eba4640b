/** Which keys a copy covers. Pure. */
import { StoreError } from '../../client/errors.ts'
import { prefixesOf } from '../../protocol/cluster/eviction-settings.ts'
import { recognizeKey } from '../../protocol/known-keys.ts'
import type { StatLines } from './peer.ts'

export interface Selection {
  /** Every selected key has one of these, as latin1 strings. */
  readonly prefixes: readonly string[]
  includes(key: string): boolean
}

export function selectPrefixes(prefixes: readonly string[]): Selection {
  return { prefixes, includes: (key) => has(key, prefixes) && !isSessionLock(key) }
}

/** The keys that the store never evicts. @param settings Its reply to `stats settings`. */
export function selectKept(settings: StatLines): Selection {
  const [evict = [], keep = [], except = []] = ['evict', 'keep', 'except'].map((name) =>
    prefixesOf(settings.get(`${name}_prefixes`)?.split(',') ?? []),
  )
  const evictsAll = evict.includes('')
  if (evictsAll && keep.length === 0) {
    const advice = 'set the prefixes of your sessions with store config keep, or give --prefix'
    throw new StoreError(
      'invalid',
      `the store keeps no keys, so there is nothing to copy: ${advice}`,
    )
  }
  const isKept = (key: string) => !has(key, evict) || (has(key, keep) && !has(key, except))
  return {
    prefixes: evictsAll ? keep : [''],
    includes: (key) => isKept(key) && !isSessionLock(key),
  }
}

function has(key: string, prefixes: readonly string[]): boolean {
  return prefixes.some((prefix) => key.startsWith(prefix))
}

/** A copy of such a lock would outlive its holder. */
function isSessionLock(key: string): boolean {
  return recognizeKey(key)?.use === 'sessionLock'
}
