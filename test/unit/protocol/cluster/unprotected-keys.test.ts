import { expect, test } from 'vitest'
import type { EvictionLists } from '../../../../src/protocol/cluster/eviction-settings.ts'
import {
  keepAdviceFor,
  readUnprotected,
  statsOfUnprotected,
} from '../../../../src/protocol/cluster/unprotected-keys.ts'
import { ItemStore } from '../../../../src/server/keystore/item-store.ts'
import { unprotectedIn } from '../../../../src/server/keystore/merged-items.ts'

const ID = 'k3v9x0q2m7c1z8b4n6t5r0w2y9u1e7as'
const DJANGO = ':1:django.contrib.sessions.cache'
const ITEM = {
  flags: 0,
  expiresAtMs: 0,
  casUnique: 1,
  marks: 0,
  value: Buffer.from('v'),
  isFetched: false,
  accessedS: 0,
}

function storeWith(lists: Partial<EvictionLists>, keys: readonly string[]): ItemStore {
  const items = new ItemStore()
  items.setEviction({ evict: ['all'], keep: [], ...lists })
  for (const key of keys) items.set(key, ITEM)
  return items
}

/** The advice as `raftcached status` derives it from `stats`. */
function adviceOf(items: ItemStore, userPrefix = '') {
  const stats = new Map(statsOfUnprotected(unprotectedIn({ stores: [items] }, userPrefix)))
  return keepAdviceFor(readUnprotected(stats.set('kept_evictions', '0')))
}

test('names the software and the prefixes to add, but no ID', () => {
  const items = storeWith({ keep: ['queue:'] }, [DJANGO + ID, 'rlflx:10.0.0.7', 'page:1'])
  expect(adviceOf(items)).toEqual({
    text: `keys that look like Django sessions and rate-limiter-flexible rate limits can be evicted (${DJANGO} rlflx:)`,
    commands: [`raftcached config keep --add ${DJANGO} rlflx:`],
    additions: { except: [], exceptSuffix: [], keep: [DJANGO, 'rlflx:'], keepId: [] },
  })
})

test('quotes prefixes for a shell, and escapes control characters', () => {
  const keys = [`it's, 5%2C caf\xc3\xa9${DJANGO}${ID}`, `\x1b${DJANGO}${ID}`]
  expect(adviceOf(storeWith({ keep: ['a,b', '$x'] }, keys))?.commands[0]).toBe(
    `raftcached config keep --add '\\x1b${DJANGO}' 'it'\\''s, 5%2C café${DJANGO}'`,
  )
})

test("leaves PHP's session locks evictable", () => {
  expect(adviceOf(storeWith({ except: ['tmp:'] }, [`memc.sess.key.${ID}`]))?.commands).toEqual([
    'raftcached config except --add memc.sess.key.lock.',
    'raftcached config keep --add memc.sess.key.',
  ])
})

test('removes an exception that is too broad', () => {
  const items = storeWith({ keep: [DJANGO], except: [':1:'] }, [DJANGO + ID])
  expect(adviceOf(items)?.commands[0]).toBe('raftcached config except --remove :1:')
})

test.each([
  ['kept', { keep: [':1:django'] }, DJANGO + ID],
  ['not covered by evict', { evict: ['page:'] }, DJANGO + ID],
  ['stored while eviction is off', { evict: [] }, DJANGO + ID],
  ['a session lock', {}, `memc.sess.key.lock.${ID}`],
  ['a deliberate exception', { except: ['rlflx:'] }, 'rlflx:10.0.0.7'],
])('says nothing about a key that is %s', (_, lists, key) => {
  expect(adviceOf(storeWith(lists, [key]))).toBeNull()
})

test('an exception for some keys of a prefix does not hide the others', () => {
  const items = storeWith({ except: ['rlflx:10.'] }, ['rlflx:10.0.0.7', 'rlflx:192.0.2.1'])
  expect(adviceOf(items)?.commands[0]).toBe('raftcached config keep --add rlflx:')
})

test('finds one session among many pages that were stored before eviction was turned on', () => {
  const pages = Array.from({ length: 100_000 }, (_, at) => `page:${at}`)
  const items = storeWith({ evict: [] }, [...pages, DJANGO + ID])
  items.setEviction({ evict: ['all'], keep: [] })
  while (items.evictable?.isCounting) items.countEvictable()
  expect(adviceOf(items)?.text).toContain(DJANGO)
})

test('the advice outlasts a flush, but not a change of the lists', () => {
  const items = storeWith({}, [DJANGO + ID])
  items.clear()
  expect(adviceOf(items)).not.toBeNull()
  items.setEviction({ evict: ['all'], keep: [DJANGO] })
  expect(adviceOf(items)).toBeNull()
})

test('a user with a prefix sees only its own keys', () => {
  const items = storeWith({}, [`shop${DJANGO}${ID}`, `blog${DJANGO}${ID}`])
  expect(adviceOf(items, 'shop:')?.commands[0]).toBe(`raftcached config keep --add shop${DJANGO}`)
  expect(adviceOf(items, 'wiki:')).toBeNull()
})

test('remembers a bounded number of prefixes, and recommends no list that is too long', () => {
  const keys = Array.from({ length: 100 }, (_, at) => `site${at}${DJANGO}${ID}`)
  const items = storeWith({}, keys)
  expect(items.evictable?.unprotected).toHaveLength(32)
  expect(adviceOf(items)).toMatchObject({
    text: expect.stringMatching(/use fewer or shorter prefixes$/),
    commands: [],
  })
})

test('does not advise keeping locks that may never expire', () => {
  const locks = ['app:laravel_unique_job:Reindex:1', 'app:laravel-queue-overlap:Bill:1']
  expect(adviceOf(storeWith({}, locks))).toBeNull()
})

const SAML = '.session.5d1c7a90be34f6028c9e1b7d4a3f6082'
const INDEX = '.saml.LogoutStore.'

test.each([
  [['.session.'], [SAML], INDEX],
  [['.session.'], [`${INDEX}5d1c:7`, SAML], INDEX],
  [['sp1.sess'], [`sp1${SAML}`], `sp1${INDEX}`],
  [['s:'], [`s:${ID}AbCdEfGh_-w`], 'd:'],
  [[], [SAML], `.session. ${INDEX}`],
])('with keep %j, the keys %j need %s for a logout', (keep, keys, added) => {
  expect(adviceOf(storeWith({ keep }, keys))?.commands).toEqual([
    `raftcached config keep --add ${added}`,
  ])
})

test.each([{ keep: ['.session.', INDEX] }, { keep: ['.session.'], except: [INDEX] }])(
  'says nothing about an empty logout index under %j',
  (lists) => {
    const items = storeWith(lists, [SAML])
    expect([adviceOf(items), items.evictable?.unmatchedKeep]).toEqual([null, []])
  },
)
