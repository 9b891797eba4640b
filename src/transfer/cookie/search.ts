/** Finds the keys of a browser's session in memcached or in a store, and the entries that would keep them. */

import { textOf } from '../../protocol/latin1.ts'
import { isReadable } from '../../protocol/programs/key-shapes.ts'
import { type KnownKey, recognizeKey } from '../../protocol/programs/known-keys.ts'
import { isKnownCache, isLock } from '../../protocol/programs/possible-sessions.ts'
import { recognizeSession } from '../../protocol/programs/session-values.ts'
import type { Peer } from '../memcached/peer.ts'
import type { Cookie, IdRange } from './cookie.ts'
import { type DerivedEntry, Neighbours } from './neighbours.ts'

/** A session has a few keys at most, but a program can also cache many items under its ID. */
const KEYS_MAX = 8
const EXAMINED_KEYS_MAX = 1_000
const LONG_TOKEN = /[\w,+-]{16,}/g

export interface FoundSession {
  /** A latin1 string that has the ID, so it must not be shown. */
  readonly key: string
  /** The key without its IDs. */
  readonly name: string
  /** Present if the key or its value is recognized. */
  readonly known?: KnownKey
  /** null if no entry can select the key. */
  readonly entry: DerivedEntry | null
}

export async function findSessions(source: Peer, cookie: Cookie): Promise<FoundSession[]> {
  if (!cookie.hasId) return []
  const ranges = new Map<string, IdRange>()
  await source.list([''], ({ key }) => {
    const range = ranges.size < EXAMINED_KEYS_MAX && cookie.locateIn(key)
    if (range && !isLock(key) && (!isKnownCache(key) || recognizeKey(key))) ranges.set(key, range)
  })
  const candidates = [...ranges]
    .sort(([a], [b]) => a.length - b.length || Number(a > b) - Number(a < b))
    .slice(0, KEYS_MAX)
    .map(([key, range]) => ({ key, range, neighbours: new Neighbours(key, range[0]) }))
  if (candidates.length === 0) return []
  await source.list([''], ({ key }) => {
    for (const { neighbours } of candidates) neighbours.add(key)
  })
  const answers = await source.ask(candidates.map(({ key }) => ({ kind: 'fetch', key })))
  return candidates.map(({ key, range: [start, end], neighbours }, at) => {
    const known = recognizeKey(key) ?? knownByValue(key, answers[at]?.value)
    const [before, after] = [key.slice(0, start), key.slice(end)].map((part) =>
      textOf(part).replace(LONG_TOKEN, (token) => (isReadable(token) ? token : '…')),
    )
    return { key, name: `${before}<ID>${after}`, entry: neighbours.entry, ...(known && { known }) }
  })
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
