import { expect, test } from 'vitest'
import { parseForms, parseSuffixes, prefixWarnings } from '../../../../src/options/prefixes.ts'
import { whyNoList } from '../../../../src/protocol/cluster/eviction-settings.ts'
import { KeyForm } from '../../../../src/protocol/programs/key-forms.ts'
import { mustSurvive } from '../../../../src/protocol/programs/possible-sessions.ts'
import { EvictionRule } from '../../../../src/server/keystore/evictable.ts'
import { PINNED } from '../../../../src/server/keystore/item.ts'
import { HAS_LONG_TESTS } from '../../../support/long.ts'
import { PROGRAMS } from '../../../support/session-samples.ts'

const MD5 = '5d1c7a90be34f6028c9e1b7d4a3f6082'
const SHA1 = `${MD5}01234567`
const TOMCAT = MD5.toUpperCase()
const UUID = '6f1c2a90-ab31-41ee-8c99-0242ac120002'
const ID_COUNT = HAS_LONG_TESTS ? 1_000_000 : 5_000

test.each([
  ['{hex:32}', [MD5, TOMCAT], [`${MD5}0`, MD5.slice(1), `g${MD5.slice(1)}`, `${MD5}.lock`]],
  [
    'a:{alnum:40}',
    [`a:Z${SHA1.slice(1)}`],
    [`a:${SHA1}`, `b:Z${SHA1.slice(1)}`, `a:_${SHA1.slice(1)}`],
  ],
  ['{base64url:32}', [`-${MD5.slice(1)}`, `_${MD5.slice(1)}`], [MD5, TOMCAT, `+${MD5.slice(1)}`]],
  ['{base32:26}', [MD5.slice(6), `v${MD5.slice(7)}`], [`w${MD5.slice(7)}`, `A${MD5.slice(7)}`]],
  [
    'a{uuid}',
    [`a${UUID}`, `a${UUID.toUpperCase()}`],
    [UUID, `a${UUID}0`, `a${SHA1.slice(4)}`, `a${UUID.replace('0-', '-0')}`, `a${'-'.repeat(36)}`],
  ],
  ['{digits:2-4}', ['12', '123', '1234'], ['1', '12345', '12a']],
  ['{alnum:31-33}', [MD5.slice(1), `${MD5}z`], [MD5, `${MD5}0`, `${MD5}zz`]],
  [
    '{tomcat:32}',
    [TOMCAT, `${TOMCAT}-n1.web-01`, `${TOMCAT}.a`],
    [MD5, `${TOMCAT}0`, `lock:${TOMCAT}`],
  ],
])('%s keeps exactly the keys of its form', (form, kept, cached) => {
  const rule = new EvictionRule({ evict: ['all'], keep: [], keepId: [form] })
  expect(kept.filter((key) => rule.allowsKey(key))).toEqual([])
  expect(cached.filter((key) => !rule.allowsKey(key))).toEqual([])
  expect(rule.allowsKey(KeyForm.parse(form)?.example ?? '')).toBe(false)
  expect([...kept, ...cached].filter((key) => KeyForm.parse(form)?.matches(key))).toEqual(kept)
})

test.each(['{uuid:36}', '{hex:4-4}', '{hex:5-4}', '{hex:4-251}', '{tomcat:32-40}', '{hex}'])(
  '%s is no form',
  (text) => expect(KeyForm.parse(text)).toBe(null),
)

test('the bytes that follow a key do not complete its ID', () => {
  const form = new KeyForm('', 'tomcat', 32)
  const bytes = Buffer.from(`${TOMCAT}.a`)
  expect([31, 32].map((length) => form.matchesBytes(bytes, 0, length))).toEqual([false, true])
})

test('a pinned item, and a key outside the evicted prefixes, are kept without a form', () => {
  const rule = new EvictionRule({ evict: ['page:'], keep: [], keepId: ['{hex:32}'] })
  const allowed = [rule.allowsKey('page:1'), rule.allowsKey('page:1', PINNED), rule.allowsKey('a')]
  expect(allowed).toEqual([true, false, false])
})

test('only the list of suffixes refuses the word all', () => {
  expect([whyNoList('keep', ['all']), whyNoList('exceptSuffix', [':lock'])]).toEqual([null, null])
  expect(whyNoList('exceptSuffix', ['all'])).toContain('is no suffix')
})

test.each(PROGRAMS)('$form misses no ID of $software', ({ form, key }) => {
  const rule = new EvictionRule({ evict: ['all'], keep: [], keepId: [form] })
  let missedCount = 0
  for (let count = 0; count < ID_COUNT; count++) if (rule.allowsKey(key())) missedCount++
  expect(missedCount).toBe(0)
})

test('exceptions apply to prefixes and to forms', () => {
  const lists = { keep: ['ci:'], keepId: ['{hex:2}'], except: ['a'], exceptSuffix: [':lock', 'f'] }
  const rule = new EvictionRule({ evict: ['all'], ...lists })
  const keys = ['ci:1', 'ci:1:lock', '00', 'a0', '0f']
  expect(keys.filter((key) => !rule.allowsKey(key))).toEqual(['ci:1', '00'])
})

test('a prefix with braces stays literal, and causes a warning', () => {
  const rule = new EvictionRule({ evict: ['all'], keep: ['{hex:32}'] })
  expect([rule.allowsKey(MD5), rule.allowsKey('{hex:32}1')]).toEqual([true, false])
  expect(prefixWarnings({ keep: ['{hex:32}', '{user}:'] })).toEqual([
    expect.stringMatching(/'\{hex:32\}' literally.*--keep-id/),
  ])
})

test.each([
  'session:',
  'all',
  '{hex}',
  '{hex:0}',
  '{hex:032}',
  '{hex:251}',
  '{HEX:32}',
  '{constructor:32}',
  '{hex:32}:data',
  '{hex:32}*',
  '{hex:8}{hex:8}',
])('the form %s is refused', (text) => {
  expect(() => parseForms(text)).toThrow(`"${text}" is not the form of a key: write an optional`)
})

test.each([
  '{hex:64},a:{alnum:40}',
  '"{hex:64} a:{alnum:40}"',
  "'{hex:64}' 'a:{alnum:40}'\r",
  '["{hex:64}", "a:{alnum:40}"]',
  '{hex:64} a:{alnum:40} # all sessions',
  '{hex:64} a:{alnum:40}# sessions',
])('forms can be written as %j', (text) => {
  expect(parseForms(text)).toEqual(['{hex:64}', 'a:{alnum:40}'])
})

test.each(['all', '*:lock', ''])('the suffix %j is refused', (text) => {
  expect(() => parseSuffixes(text)).toThrow('suffix')
})

test.each([
  `_lock${SHA1}`,
  `lock_${MD5}`,
  `:1:report_lock_${MD5}`,
  `lock_user_${MD5}`,
  `jobLock:${MD5}`,
  'mutex-3f2b8c1e-7a4d-4e59-9c06-d1b5a7e8f240',
  `semaphore:Zk3pv9XqA2Mc7Lz8B4nT6r0Wy5uE1aSd`,
  `${MD5}lock`,
  `lock:${TOMCAT}-n1.web-01`,
  `app:framework/schedule-${SHA1}`,
  `w3tc_1__0_pgcache_${MD5}`,
  `w3tc_1_example.org_0_dbcache_${MD5}_gzip`,
  `:1:sorl-thumbnail||image||${MD5}`,
])('the name of %s marks a lock or a cache', (key) => expect(mustSurvive(key)).toBe(false))

test.each([
  `${TOMCAT}-n1.web-01`,
  `${TOMCAT}.a`,
  `validity:${TOMCAT}-n1.lock.example.org`,
  `block:${MD5}`,
  `sherlock_${MD5}`,
  'smart_lock_cache:Zk3pv9XqA2Mc7Lz8B4nT6r0Wy5uE1aSdH8gJ2fQx',
  'semaphore_cache:Zk3pv9XqA2Mc7Lz8B4nT6r0Wy5uE1aSdH8gJ2fQx',
  'lock-and-key-cache-Zk3pv9XqA2Mc7Lz8B4nT6r0Wy5uE1aSdH8gJ2fQx',
  'smart_lock_Zk3pv9XqA2Mc7Lz8B4nT6r0Wy5uE1aSdH8gJ2fQx',
  `lock_shop_session:${MD5}`,
  '_lock_Xq-2Mc7Lz8B4nT6r0Wy5uE1aSd',
  'lockZk3pv9XqA2Mc7Lz8B4nT6r0Wy5uE',
  'w3tc_9XqA2Mc7Lz8B4nT6r0Wy5uE1aSd',
])('%s may still be a session', (key) => expect(mustSurvive(key)).toBe(true))
