/** Finds the keys of a browser's session in memcached or in a store, and the entries that would keep them. */

import { textOf } from '../../protocol/latin1.ts'
import { isReadable } from '../../protocol/programs/key-shapes.ts'
import { type KnownKey, recognizeKey } from '../../protocol/programs/known-keys.ts'
import { isKnownCache, isLock, SESSION_NAME } from '../../protocol/programs/possible-sessions.ts'
import { recognizeSession } from '../../protocol/programs/session-values.ts'
import type { Peer } from '../memcached/peer.ts'
import type { Cookie, IdMatch } from './cookie.ts'
import { type DerivedEntry, Neighbours } from './neighbours.ts'

/** A program can cache many items under a session's ID. So many prefixes of such keys are examined. */
const PREFIXES_MAX = 8
const KEYS_MAX = 1_000
const LEADING_WORDS = /^([A-Za-z]+[:.]|[A-Za-z][a-z]{2,}[_-])+(?=.{16})/
const LONG_TOKEN = /[\w,+-]{16,}/g

/**
 * `session`: the key, its value or the circumstances show that this is the session.
 * `companion`: another key is the session, so this key is probably that session's cache.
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
}

/** @returns one key for each prefix. Locks and well-known caches are left out. */
export async function findSessions(source: Peer, cookie: Cookie): Promise<FoundSession[]> {
  if (cookie.count === 0) return []
  const byPrefix = new Map<string, IdMatch & { key: string }>()
  await source.list([''], ({ key }) => {
    const match = byPrefix.size < KEYS_MAX && cookie.locateIn(key)
    if (!match || isLock(key) || (isKnownCache(key) && !recognizeKey(key))) return
    const prefix = key.slice(0, match.start)
    const earlier = byPrefix.get(prefix)
    if (!earlier || inOrder(key, earlier.key) < 0) byPrefix.set(prefix, { ...match, key })
  })
  const matches = [...byPrefix.values()]
    .sort((a, b) => inOrder(a.key, b.key))
    .slice(0, PREFIXES_MAX)
  if (matches.length === 0) return []
  const neighbours = matches.map((match) =>
    idStartsOf(match.key, match).map((start) => new Neighbours(match.key, start)),
  )
  const all = neighbours.flat()
  await source.list([''], ({ key }) => {
    for (const each of all) each.add(key)
  })
  const answers = await source.ask(matches.map(({ key }) => ({ kind: 'fetch', key })))
  const found = matches.map((match, at) => {
    const known = recognizeKey(match.key) ?? knownByValue(match.key, answers[at]?.value)
    const name = nameOf(match.key, match)
    const isEvident = known ? /session$/i.test(known.use) : SESSION_NAME.test(name)
    return { ...match, name, known, isEvident, entry: bestEntryOf(neighbours[at] ?? []) }
  })
  return found.map(({ key, name, known, entry, isEvident, cookie: own }) => {
    const ofCookie = found.filter((each) => each.cookie === own)
    // Among several cookies, the ID can be that of a visitor, under which a site caches something.
    const isSessionCookie = cookie.count === 1 || SESSION_NAME.test(`${own.name}=`)
    const isSession = isEvident || (ofCookie.length === 1 && isSessionCookie)
    const isCompanion = ofCookie.some((each) => each.isEvident)
    const role = isSession ? 'session' : isCompanion ? 'companion' : 'unknown'
    return { key, name, cookieName: own.name, role, entry, ...(known && { known }) }
  })
}

/** A cookie can hold the whole key. The words at its start are then a prefix, unless an ID spells them by chance. */
function idStartsOf(key: string, { start, end }: IdMatch): number[] {
  const words = LEADING_WORDS.exec(key.slice(start, end))?.[0]
  return words ? [start + words.length, start] : [start]
}

/** @param candidates The longer prefix first. A second key shows that the prefix is no part of the ID. */
function bestEntryOf(candidates: readonly Neighbours[]): DerivedEntry | null {
  const entries = candidates.flatMap(({ entry }) => entry ?? [])
  return entries.find(({ count }) => count > 1) ?? entries.at(-1) ?? null
}

/** The likeliest session first. */
function inOrder(a: string, b: string): number {
  const named = Number(SESSION_NAME.test(b)) - Number(SESSION_NAME.test(a))
  return named || a.length - b.length || Number(a > b) - Number(a < b)
}

function nameOf(key: string, { start, end }: IdMatch): string {
  const [before, after] = [key.slice(0, start), key.slice(end)].map((part) =>
    textOf(part).replace(LONG_TOKEN, (token) => (isReadable(token) ? token : '…')),
  )
  return `${before}<ID>${after}`
}

function knownByValue(key: string, value: Buffer | undefined): KnownKey | null {
  const { software, form } = (value && recognizeSession(key, value)) ?? {}
  return software && form
    ? { software, use: 'session', prefix: form.prefix, form: form.text }
    : null
}

/** The prefix or the form to keep; null if there is none. What we know of a program beats the neighbours. */
export function entryOf({
  known,
  entry,
}: FoundSession): Pick<DerivedEntry, 'prefix' | 'form'> | null {
  return known ?? entry
}
