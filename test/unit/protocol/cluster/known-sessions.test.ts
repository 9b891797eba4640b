/** Which prefixes a server keeps by itself, from the keys that it has stored. */
import { expect, test } from 'vitest'
import { withChosenLists } from '../../../../src/protocol/cluster/chosen-lists.ts'
import type { EvictionLists } from '../../../../src/protocol/cluster/eviction-settings.ts'
import {
  type KeepingSettings,
  withKnownSessions,
} from '../../../../src/protocol/cluster/known-sessions.ts'
import { PROTOCOL, SINCE } from '../../../../src/protocol/cluster/versions.ts'
import { parseCommand } from '../../../../src/protocol/commands/commands.ts'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { keysOf } from '../../../support/items.ts'

const DJANGO = ':1:django.contrib.sessions.cache'
const PHP = 'memc.sess.key.'
const CARTS = { version: 1, evict: ['all'], keep: ['cart:'] }
const NOTHING = { ...CARTS, keep: [] }
const STORE = { cacheMode: 'on', whenFull: 'evict', protocol: PROTOCOL, eviction: CARTS } as const
const LIMIT_BYTES = 2 ** 20

function listsAfter(
  keys: readonly string[],
  given: KeepingSettings = {},
  isVolatile = false,
  keptBytes = 0,
): EvictionLists | null {
  const settings = { ...STORE, ...given }
  const machine = new StateMachine()
  const eviction = { version: 1, ...settings.eviction }
  machine.configure({ members: [], floor: 2, protocol: PROTOCOL, eviction }, 0)
  while (machine.items.evictable?.isCounting) machine.items.countEvictable()
  for (const [at, key] of keys.entries())
    machine.applyAlone(parseCommand(Buffer.from(`set ${key} 0 0 1\r\nx\r\n`)), at + 1)
  const seen = machine.items.evictable?.seenPrefixes.confirmed ?? []
  return withKnownSessions(settings, seen, isVolatile, { keptBytes, limitBytes: LIMIT_BYTES })
}

test.each([
  [DJANGO, { keep: ['cart:', DJANGO], except: [`${DJANGO}d_db`] }],
  [PHP, { keep: ['cart:', PHP], except: [`${PHP}lock.`] }],
  ['my_wiki:MWSession:', { keep: ['cart:', 'my_wiki:MWSession:'] }],
  ['.session.', { keep: ['cart:', '.session.', '.saml.LogoutStore.'] }],
])('three sessions under %s are kept, but not their locks', (prefix, lists) => {
  expect(listsAfter(keysOf(prefix, 3))).toMatchObject(lists)
})

test('no exception is added that would cover a kept key', () => {
  const sessions = keysOf('ci_session:', 3)
  expect(listsAfter(sessions, { eviction: NOTHING }, true)?.exceptSuffix).toEqual([':lock'])
  expect(listsAfter(sessions)).toMatchObject({ keep: ['cart:', 'ci_session:'], exceptSuffix: [] })
  const eviction = { ...CARTS, keep: [`${DJANGO}d_db`] }
  expect(listsAfter(keysOf(DJANGO, 3), { eviction })?.except).toEqual([])
})

test('the logout index of kept sessions needs no key of its own', () => {
  const eviction = { ...CARTS, keep: ['.session.'] }
  expect(listsAfter(keysOf('.session.', 1), { eviction })?.keep).toContain('.saml.LogoutStore.')
})

test.each([
  ['two sessions', keysOf(DJANGO, 2)],
  ['one session that is written often', Array<string>(9).fill(keysOf(DJANGO, 1).join())],
  ['rate limits', keysOf('rlflx:', 9)],
  ['locks', keysOf(`${PHP}lock.`, 9)],
  ["a database's cached sessions", keysOf(`${DJANGO}d_db`, 9)],
  ['a URL', keysOf(`page:/search?q=${PHP}`, 9)],
  ['a long namespace', keysOf(`${'a'.repeat(33)}${PHP}`, 9)],
])('nothing is kept for %s', (_, keys) => expect(listsAfter(keys)).toBeNull())

test.each<[string, KeepingSettings, boolean, boolean]>([
  ['has a volatile cache', { eviction: NOTHING, cacheMode: undefined }, true, true],
  ['keeps nothing', { eviction: NOTHING }, false, false],
  ['is not in cache mode', { cacheMode: undefined }, false, false],
  ['has an older member', { protocol: SINCE.knownSessions - 1 }, false, false],
  ['excepts the prefix', { eviction: { ...CARTS, except: ['memc.'] } }, false, false],
  ['names the prefix as cache', { eviction: { ...CARTS, evict: ['memc.'] } }, false, false],
  [
    'has no room in its list',
    { eviction: { ...CARTS, keep: keysOf('', 32).map((key) => key.slice(-2)) } },
    false,
    false,
  ],
])('whether sessions are kept by a store that %s', (_, settings, isVolatile, isKept) => {
  expect(listsAfter(keysOf(PHP, 3), settings, isVolatile) !== null).toBe(isKept)
})

test('a store that refuses writes when it is full keeps only what leaves half of its memory', () => {
  const [keys, refusing] = [keysOf(PHP, 100), { whenFull: undefined }]
  const keptBytes = LIMIT_BYTES / 2 - 1_000
  expect(listsAfter(keys, refusing)).not.toBeNull()
  expect(listsAfter(keys, refusing, false, keptBytes)).toBeNull()
  expect(listsAfter(keys, {}, false, keptBytes)).not.toBeNull()
})

test('imitations neither fill the list nor hide the sessions around them', () => {
  const imitations = Array.from({ length: 100 }, (_, at) => keysOf(`page:${at}:${PHP}`, 4)).flat()
  const [first = '', ...later] = keysOf(DJANGO, 3)
  const flooded = listsAfter(imitations) as EvictionLists
  expect(flooded.keep).toHaveLength(7)
  expect(listsAfter(imitations, { eviction: flooded })).toBeNull()
  const defaults = [PHP, '_session_id:', 'rack:session:'].flatMap((prefix) => keysOf(prefix, 3))
  const keys = [first, ...imitations, ...later, ...defaults]
  expect(listsAfter(keys, { eviction: flooded })?.keep).toEqual([...flooded.keep, DJANGO, PHP])
})

test('a prefix that an operator has removed does not return, whoever had added it', () => {
  const added = { version: 1, ...(listsAfter(keysOf(PHP, 3)) as EvictionLists) }
  for (const eviction of [added, { ...CARTS, keep: ['cart:', PHP] }]) {
    const removed = withChosenLists({ ...STORE, eviction }, { keep: ['cart:'] }, 0, true)
    expect(listsAfter(keysOf(PHP, 3), removed)).toBeNull()
    expect(listsAfter(keysOf(DJANGO, 3), removed)?.keep).toEqual(['cart:', DJANGO])
  }
})

test('the record of removals is bounded, and needs every member', () => {
  const eviction = { ...CARTS, keep: Array.from({ length: 20 }, (_, at) => `site${at}:${PHP}`) }
  const decidedAt = (protocol: number) =>
    withChosenLists({ protocol, eviction }, { keep: [] }, 0, true).eviction
  expect(decidedAt(PROTOCOL)).toHaveProperty('decided.length', 8)
  expect(decidedAt(SINCE.knownSessions - 1)).not.toHaveProperty('decided')
})
