import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { KEY_PATTERNS, recognizeKey, softwareOfPrefix } from '../../../src/protocol/known-keys.ts'
import { ItemKey } from '../../../src/server/keystore/item-key.ts'
import { mayHaveMarker } from '../../../src/server/keystore/marker-filter.ts'
import { ROOT } from '../../support/root.ts'

const USES = {
  sessions: 'session',
  'session locks': 'sessionLock',
  'cached sessions': 'cachedSession',
  'logout index': 'logoutIndex',
  locks: 'lock',
  'rate limits': 'rateLimit',
  results: 'result',
}
const PAGE = readFileSync(join(ROOT, 'docs/reference/key-patterns.md'), 'utf8')
const ROWS = [...PAGE.matchAll(/^\| (\S+) \| ([a-z ]+) \| `(.+?)` \| `(.+?)` \| .+ \|$/gm)].map(
  ([, software, stores, prefix = '', example = '']) => {
    return { software, use: USES[stores as keyof typeof USES], prefix, example }
  },
)

const ID = 'k3v9x0q2m7c1z8b4n6t5r0w2y9u1e7as'
const HEX = '5d1c7a90be34f6028c9e1b7d4a3f6082'
const UUID = '3f2b8c1e-7a4d-4e59-9c06-d1b5a7e8f240'

function passesFilter(text: string): boolean {
  const key = new ItemKey()
  key.pointAt(Buffer.from(`set ${text} 0`, 'latin1'), 4, 4 + text.length, 0)
  return mayHaveMarker(key)
}

test('the manual lists exactly the patterns of the table', () => {
  expect(ROWS.map(({ software, use, prefix }) => [software, use, prefix])).toEqual(
    KEY_PATTERNS.map(({ software, use, namespace, marker }) => {
      return [software, use, namespace ? `…${marker}` : marker]
    }),
  )
})

test.each(ROWS)('recognizes the example $example', ({ software, use, prefix, example }) => {
  const marker = prefix.replace('…', '')
  const expected = example.slice(0, example.indexOf(marker)) + marker
  expect(recognizeKey(example)).toEqual({ software, use, prefix: expected })
})

test.each([
  ['Django', 'shop:12:django.contrib.sessions.cache', ID],
  ['Django', 'caf\xc3\xa9 \n:1:django.contrib.sessions.cache', ID],
  ['Django', ':1:django.contrib.sessions.cache', `d${ID.slice(1)}`],
  ['Rails', 'shop:_session_id:', `2::${HEX}${HEX}`],
  ['Rails', '_session_id:', HEX],
  ['Rails', 'rack:session:', `2::${HEX}${HEX}`],
  ['PHP', 'shop.memc.sess.key.', 'lockd0,-A'],
  ['SimpleSAMLphp', 'sso.session.', HEX],
  ['MediaWiki', 'wiki-en_:MWSession:', ID],
  ['Flask-Session', 'shop:session:', `${ID}_-AbCdEfGhI`],
  ['Flask-Limiter', 'LIMITER/', '::1/api.search/100/1/day/expires'],
  ['Celery', ':1:celery-task-meta-', 'nightly-report'],
])('%s: the prefix %j includes the namespace and ends before the ID', (software, prefix, id) => {
  expect(recognizeKey(prefix + id)).toMatchObject({ software, prefix })
})

test.each([
  '',
  `user.42.session.${HEX}`,
  `cache:query.session.${HEX}`,
  `:1:views.decorators.cache.cache_page..GET.${HEX}.${HEX}.en-us.UTC`,
  `views/talks/by_session_id:${HEX}`,
  'session:42',
  'session:schedule:2024',
  `user:42:session:${UUID}`,
  `${ID}:session:${UUID}`,
  `laravel_cache_${ID}AbCdEfGh`,
  `laravel_cache:session:${ID}AbCdEfGh`,
  'my_wiki:pcache:idhash:1842-0!canonical',
  `page:sf2s${ID}`,
  'sf2settings',
  'LIMITER/settings',
  'page:/docs/rlflx:intro',
  'tab:chord-unlock-tutorial',
])('does not recognize %j', (key) => {
  expect(recognizeKey(key)).toBeNull()
})

test('the filter passes every example, wherever its marker lies', () => {
  for (const { prefix, example } of ROWS) {
    const lengths = prefix.startsWith('…') ? [0, 1, 2, 3, 4, 5, 6] : [0]
    for (const length of lengths) expect(passesFilter('n'.repeat(length) + example)).toBe(true)
  }
})

test('the filter stops nearly all ordinary keys', () => {
  const keys = Array.from({ length: 10_000 }, (_, at) => {
    return `:1:views.decorators.cache.cache_page..GET.${Math.imul(at, 0x2545f491).toString(16)}.en-us`
  })
  expect(keys.filter(passesFilter).length).toBeLessThan(200)
})

test.each([
  ['my_wiki:MWSession:', 'MediaWiki'],
  ['rack:session:', 'Rails'],
  ['.session.', 'SimpleSAMLphp'],
  ['session:', null],
  ['cart:', null],
])('the prefix %s belongs to %s', (prefix, software) => {
  expect(softwareOfPrefix(prefix)).toBe(software)
})
