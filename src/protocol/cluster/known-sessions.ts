/**
 * Chooses the prefixes of well-known sessions that a server keeps by itself. Pure.
 *
 * Only prefixes are added, and never forms, because a wrongly kept page outlives a flush. A visitor's URL
 * or name can become part of a key, and so imitate a session. Hence the namespace must be plain, and the
 * server decides on only a few prefixes in the life of a store.
 */
import { escapeKey } from '../escaped-key.ts'
import {
  cachedSessionPrefixesOf,
  type KnownKey,
  lockPrefixesOf,
  lockSuffixesOf,
  namespaceOf,
  recognizePrefix,
} from '../programs/known-keys.ts'
import { logoutIndexesOf } from '../programs/logout-indexes.ts'
import {
  coversPrefix,
  type EvictionLists,
  hasKeptEntry,
  keptEntriesOf,
  LIST_NAMES,
  namedCacheOf,
  type PrefixList,
  prefixesOf,
  unionOf,
  whyNoList,
  withoutPrefixes,
} from './eviction-settings.ts'
import type { SettingValues } from './settings.ts'
import { SINCE } from './versions.ts'

const DECIDED_MAX = 8
/** Imitations must leave room for a prefix with a default namespace, which a visitor cannot choose. */
const IMITABLE_MAX = 6
const PLAIN_NAMESPACE = /^([\w.:][\w.:-]{0,31})?$/
/** None, and those of Django and SimpleSAMLphp. */
const DEFAULT_NAMESPACE = /^(|:1:|simpleSAMLphp)$/
/** Under `when-full refuse`, kept keys that fill the memory fail writes which succeeded before. */
const REFUSING_KEPT_SHARE_MAX = 0.5

/** A prefix under which several evictable keys have been recognized. */
export interface SeenPrefix {
  readonly known: KnownKey
  /** At least the size of its items. */
  readonly bytes: number
}

export interface KeepingSettings extends SettingValues {
  readonly eviction?: EvictionLists
  readonly protocol?: number
}

export interface StoreSize {
  readonly keptBytes: number
  readonly limitBytes: number
}

export function mayBeKeptUnasked({ use, prefix, form }: KnownKey): boolean {
  const namespace = namespaceOf(prefix)
  if (form || namespace === null) return false
  return (use === 'session' || use === 'logoutIndex') && PLAIN_NAMESPACE.test(namespace)
}

export function hasDefaultNamespace(prefix: string): boolean {
  const namespace = namespaceOf(prefix)
  return namespace !== null && DEFAULT_NAMESPACE.test(namespace)
}

/**
 * The server acts only where a restart or an outage would remove the sessions. Elsewhere, a first entry
 * would expose the sessions that it does not know to the flush after an outage.
 * @param isVolatile Whether the next start removes every evictable item.
 * @returns the lists with the prefixes that are to be kept now; null if there are none.
 */
export function withKnownSessions(
  { eviction, cacheMode, whenFull, protocol = 0 }: KeepingSettings,
  seen: readonly SeenPrefix[],
  isVolatile: boolean,
  { keptBytes, limitBytes }: StoreSize,
): EvictionLists | null {
  if (!eviction || protocol < SINCE.knownSessions) return null
  if (!isVolatile && !(cacheMode && hasKeptEntry(eviction))) return null
  let roomBytes = whenFull ? Infinity : REFUSING_KEPT_SHARE_MAX * limitBytes - keptBytes
  let lists = eviction
  for (const { known, bytes } of seen.toSorted((a, b) => b.bytes - a.bytes)) {
    const longer = bytes <= roomBytes ? withSession(lists, known) : null
    if (!longer) continue
    lists = longer
    roomBytes -= bytes
  }
  return lists === eviction ? null : lists
}

/** @returns null if the prefix has been decided, or does not fit. */
function withSession(lists: EvictionLists, known: KnownKey): EvictionLists | null {
  const { keep, except = [], exceptSuffix = [], decided = [] } = lists
  const isOpen = (prefix: string): boolean =>
    !decided.includes(escapeKey(prefix)) && !coversPrefix([...keep, ...namedCacheOf(lists)], prefix)
  if (!isOpen(known.prefix)) return null
  const indexes = logoutIndexesOf([known.prefix]).map(({ prefix }) => prefix)
  const added = [known.prefix, ...indexes.filter(isOpen)].map(escapeKey)
  const decidedMax = hasDefaultNamespace(known.prefix) ? DECIDED_MAX : IMITABLE_MAX
  if (decided.length + added.length > decidedMax) return null
  // An exception overrides every entry, so it must cover no key that is kept already.
  const exceptions = [...lockPrefixesOf(known), ...cachedSessionPrefixesOf(known)].filter(
    (prefix) =>
      !prefixesOf(keep).some((kept) => kept.startsWith(prefix) || prefix.startsWith(kept)),
  )
  const suffixes = keptEntriesOf(lists).length === 0 ? lockSuffixesOf(known) : []
  const longer = {
    ...lists,
    keep: unionOf(keep, added),
    except: unionOf(except, exceptions.map(escapeKey)),
    exceptSuffix: unionOf(exceptSuffix, suffixes),
    decided: [...decided, ...added],
  }
  return LIST_NAMES.every((name) => whyNoList(name, longer[name] ?? []) === null) ? longer : null
}

/**
 * The record once an operator has replaced `keep`. A full record needs no further entry, because the server
 * then adds nothing.
 */
export function decidedAfter({ keep, decided = [] }: EvictionLists, next: PrefixList): PrefixList {
  const removed = withoutPrefixes(keep, next).filter((word) => {
    const known = recognizePrefix(prefixesOf([word])[0] as string)
    return known !== null && mayBeKeptUnasked(known)
  })
  return unionOf(decided, removed).slice(0, DECIDED_MAX)
}
