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
  const [evict, keep, except] = prefixListsOf(settings)
  if (evict.includes('') && keep.length === 0) {
    const advice = 'set the prefixes of your sessions with store config keep, or give --prefix'
    throw new StoreError(
      'invalid',
      `the store keeps no keys, so there is nothing to copy: ${advice}`,
    )
  }
  return selectByLists(evict, keep, except)
}

/** As latin1 strings. */
type Prefixes = readonly string[]

export function prefixListsOf(
  settings: StatLines,
): [evict: Prefixes, keep: Prefixes, except: Prefixes] {
  const listOf = (name: string) => prefixesOf(settings.get(`${name}_prefixes`)?.split(',') ?? [])
  return [listOf('evict'), listOf('keep'), listOf('except')]
}

/** The keys that these eviction settings keep. */
export function selectByLists(evict: Prefixes, keep: Prefixes, except: Prefixes): Selection {
  const isKept = (key: string) => !has(key, evict) || (has(key, keep) && !has(key, except))
  return {
    prefixes: evict.includes('') ? keep : [''],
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
