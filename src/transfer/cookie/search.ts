/** Finds the keys of a browser's session in memcached or in a store, and the entries that would keep them. */

import { textOf } from '../../protocol/latin1.ts'
import { withoutIds } from '../../protocol/programs/hidden-ids.ts'
import { type KnownKey, recognizeKey } from '../../protocol/programs/known-keys.ts'
import { isKnownCache, isLock, SESSION_NAME } from '../../protocol/programs/possible-sessions.ts'
import { recognizeSession } from '../../protocol/programs/session-values.ts'
import type { Peer } from '../memcached/peer.ts'
import type { Cookie, IdMatch } from './cookie.ts'
import { Neighbours } from './neighbours.ts'
import type { DerivedEntry, KeyGroup } from './tally.ts'

/** A program can cache many items under a session's ID. So many kinds of such keys are examined. */
const KINDS_MAX = 8
const KEYS_MAX = 1_000
const LEADING_WORDS = /^([A-Za-z]+[:.]|[A-Za-z][a-z]{2,}[_-])+(?=.{16})/

/**
 * `session`: the key, its value or the circumstances show that this is the session.
 * `companion`: another key is the session. This key may be a part of that session, or its cache.
 */
export type KeyRole = 'session' | 'companion' | 'unknown'

export interface FoundSession {
  /** A latin1 string that has the ID, so it must not be shown. */
  readonly key: string
  /** The key without its IDs. */
  readonly name: string
  /** Empty if the cookie has no name that is safe to show. */
  readonly cookieName: string
  readonly role: KeyRole
  /** Present if the key or its value is recognized. */
  readonly known?: KnownKey
  /** null if no entry can select the key. */
  readonly entry: DerivedEntry | null
  /** The keys that look like this key of other users. */
  readonly kin: readonly KeyGroup[]
}

/**
 * @param isSettled Whether nothing needs to be done about a key. Such keys are left out first.
 * @returns one key of each kind. Locks and well-known caches are left out.
 */
export async function findSessions(
  source: Peer,
  cookie: Cookie,
  isSettled: (key: string) => boolean = () => false,
): Promise<FoundSession[]> {
  if (cookie.count === 0) return []
  const openFirst = (a: string, b: string): number =>
    Number(isSettled(a)) - Number(isSettled(b)) || inOrder(a, b)
  const byKind = new Map<string, IdMatch & { key: string }>()
  await source.list([''], ({ key }) => {
    const match = byKind.size < KEYS_MAX && cookie.locateIn(key)
    if (!match || isLock(key) || (isKnownCache(key) && !recognizeKey(key))) return
    const kind = `${key.slice(0, match.start)} ${key.slice(match.end).replace(/\w*\d\w*/g, '')}`
    const earlier = byKind.get(kind)
    if (!earlier || openFirst(key, earlier.key) < 0) byKind.set(kind, { ...match, key })
  })
  const matches = [...byKind.values()]
    .sort((a, b) => openFirst(a.key, b.key))
    .slice(0, KINDS_MAX)
    .sort((a, b) => inOrder(a.key, b.key))
  if (matches.length === 0) return []
  const answers = await source.ask(matches.map(({ key }) => ({ kind: 'fetch', key })))
  const found = matches.map((match, at) => {
    const { key } = match
    const known = recognizeKey(key) ?? knownByValue(key, answers[at]?.value)
    const name = nameOf(key, match)
    const isEvident = known ? /session$/i.test(known.use) : SESSION_NAME.test(name)
    const candidates = idStartsOf(key, match).map((start) => new Neighbours(key, start, known))
    return { ...match, name, known, isEvident, candidates }
  })
  const all = found.flatMap(({ candidates }) => candidates)
  await source.list([''], ({ key }) => {
    for (const each of all) each.add(key)
  })
  return found.map(({ key, name, known, candidates, isEvident, cookie: own }) => {
    const { entry, kin } = bestOf(candidates)
    const ofCookie = found.filter((each) => each.cookie === own)
    // Among several cookies, the ID can be that of a visitor, under which a site caches something.
    const isSessionCookie = cookie.count === 1 || SESSION_NAME.test(`${own.name}=`)
    const isSession = isEvident || (ofCookie.length === 1 && isSessionCookie)
    const isCompanion = ofCookie.some((each) => each.isEvident)
    const role = isSession ? 'session' : isCompanion ? 'companion' : 'unknown'
    return { key, name, cookieName: own.name, role, entry, kin, ...(known && { known }) }
  })
}

/** A cookie can hold the whole key. The words at its start are then a prefix, unless an ID spells them by chance. */
function idStartsOf(key: string, { start, end }: IdMatch): number[] {
  const words = LEADING_WORDS.exec(key.slice(start, end))?.[0]
  return words ? [start + words.length, start] : [start]
}

/** @param candidates The longer prefix first. A second key shows that the prefix is no part of the ID. */
function bestOf(candidates: readonly Neighbours[]): Neighbours {
  const usable = candidates.filter(({ entry }) => entry)
  const best = usable.find(({ entry }) => Number(entry?.count) > 1) ?? usable.at(-1)
  return best ?? (candidates.at(-1) as Neighbours)
}

/** The likeliest session first. */
function inOrder(a: string, b: string): number {
  const named = Number(SESSION_NAME.test(b)) - Number(SESSION_NAME.test(a))
  return named || a.length - b.length || Number(a > b) - Number(a < b)
}

function nameOf(key: string, { start, end }: IdMatch): string {
  return textOf(`${withoutIds(key.slice(0, start))}<ID>${withoutIds(key.slice(end))}`)
}

function knownByValue(key: string, value: Buffer | undefined): KnownKey | null {
  const { software, form } = (value && recognizeSession(key, value)) ?? {}
  return software && form
    ? { software, use: 'session', prefix: form.prefix, form: form.text }
    : null
}
