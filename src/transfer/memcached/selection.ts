/** Which keys a copy covers. Pure. */

import {
  ALL_KEYS,
  coversPrefix,
  type EvictionLists,
  formsOf,
  listsIn,
  prefixesOf,
} from '../../protocol/cluster/eviction-settings.ts'
import type { StatLines } from '../../protocol/memcached/stat-lines.ts'
import type { KeyForm } from '../../protocol/programs/key-forms.ts'
import { recognizeKey } from '../../protocol/programs/known-keys.ts'
import { logoutIndexesOf } from '../../protocol/programs/logout-indexes.ts'
import {
  isKnownCache,
  isSessionLock,
  mustSurvive,
} from '../../protocol/programs/possible-sessions.ts'
import { EvictionRule, possibleSessionsUnder } from '../../server/keystore/evictable.ts'

export interface Selection {
  /** They identify the copy, as latin1 strings. Every selected key has one, unless `hasOthers`. */
  readonly prefixes: readonly string[]
  readonly hasOthers?: boolean
  includes(key: string): boolean
  /** Whether a selected key is evictable, so that a copy is complete without it. */
  isOptional?(key: string): boolean
}

/** The prefixes that a listing needs in order to find every selected key. */
export function listedPrefixesOf({ prefixes, hasOthers }: Selection): readonly string[] {
  return hasOthers ? [''] : prefixes
}

export function selectPrefixes(prefixes: readonly string[]): Selection {
  const includes = (key: string): boolean =>
    prefixes.some((prefix) => key.startsWith(prefix)) && !isSessionLock(key)
  return withLogoutIndexes({ prefixes, includes })
}

/** Leaves the prefixes as they are, so that a copy that an older version has begun can resume. */
function withLogoutIndexes(selection: Selection): Selection {
  const missing = logoutIndexesOf(selection.prefixes).filter(
    ({ prefix }) => !selection.includes(prefix),
  )
  if (missing.length === 0) return selection
  const includes = (key: string): boolean =>
    selection.includes(key) || missing.some(({ prefix }) => key.startsWith(prefix))
  return { ...selection, hasOthers: true, includes }
}

/** Whether a store has been asked to guess at sessions. @param settings Its reply to `stats settings`. */
export function persistsSessionsIn(settings: StatLines): boolean {
  return settings.get('possible_sessions') === 'on' || settings.has('persist_sessions')
}

/**
 * The keys that a store keeps. In cache mode, also those of `selectSurviving`, unless a volatile cache
 * would lose them at its next restart.
 */
export function selectByDefault(settings: StatLines): Selection {
  const isCacheMode = settings.get('cache_mode') === 'on' && !settings.has('volatile_cache')
  return isCacheMode || settings.has('persist_sessions')
    ? selectSurviving(settings)
    : withLogoutIndexes(selectKept(listsIn(settings)))
}

export function selectKept(lists: EvictionLists): Selection {
  const rule = new EvictionRule(lists)
  const kept = [...prefixesOf(lists.keep), ...formsOf(lists.keepId).map(({ prefix }) => prefix)]
  return {
    prefixes: coversPrefix(lists.evict, '') ? kept : [''],
    includes: (key) => !rule.allowsKey(key) && !isSessionLock(key),
  }
}

/**
 * The kept keys and the recognized ones, unless a list names those as cache. Possible sessions need a store
 * that persists them: cached pages look the same, and must not outlive the keys that have purged them.
 * @param forms Those of further sessions, which their values have revealed.
 */
export function selectSurviving(settings: StatLines, forms: readonly KeyForm[] = []): Selection {
  const lists = listsIn(settings)
  const kept = selectKept(lists)
  const isPossibleSession = possibleSessionsUnder(lists)
  const guesses = persistsSessionsIn(settings)
  const isRecognized = (key: string): boolean =>
    recognizeKey(key) !== null || forms.some((form) => form.matches(key))
  const includes = (key: string): boolean =>
    kept.includes(key) || ((guesses || isRecognized(key)) && isPossibleSession(key))
  return {
    prefixes: kept.prefixes,
    hasOthers: true,
    includes,
    isOptional: (key) => !kept.includes(key),
  }
}

/**
 * What a joining machine brings along. A page could be older than the cluster's last invalidation, so
 * recognized cache stays behind, even if nothing is evictable, unless `keep` names it.
 * @param own The settings of its own server, if it has one.
 */
export function selectForJoin(
  cluster: StatLines,
  own: StatLines | null,
  forms: readonly KeyForm[],
): Selection {
  const all = own ? [cluster, own] : [cluster]
  const selections = all.map((settings) => selectSurviving(settings, forms))
  const named = all
    .map(listsIn)
    .map(({ keep, keepId }) => new EvictionRule({ evict: [ALL_KEYS], keep, keepId }))
  const includes = (key: string): boolean =>
    selections.some((selection) => selection.includes(key)) &&
    (mustSurvive(key) || !isKnownCache(key) || named.some((rule) => !rule.allowsKey(key)))
  // No prefixes, so that a rerun resumes the copy although the lists have changed.
  return { ...selectSurviving(cluster), prefixes: [], includes }
}
