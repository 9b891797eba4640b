import { expect, test } from 'vitest'
import {
  type EvictionLists,
  formsOf,
  LIST_NAMES,
  LISTS,
  statOfList,
} from '../../../../src/protocol/cluster/eviction-settings.ts'
import { mayBeSession } from '../../../../src/protocol/programs/possible-sessions.ts'
import {
  type ChosenLists,
  modeFlagsOf,
  recommend,
} from '../../../../src/transfer/memcached/recommendation.ts'
import {
  selectByDefault,
  selectForJoin,
  selectPrefixes,
  selectSurviving,
} from '../../../../src/transfer/memcached/selection.ts'
import { surveyOf } from '../../../support/survey.ts'

const HEX = '5d1c7a90be34f6028c9e1b7d4a3f6082'
const RAILS = `_session_id:${HEX}`
const LARAVEL = 'laravel_cache_:Zk3pv9XqA2Mc7Lz8B4nT6r0Wy5uE1aSdH8gJ2fQx'
const DIGEST = 'Zk3_v9Xq-2Mc7Lz8B4nT6r0Wy5uE1-SdH8gJ2fQx_7w'
const SAML = `.session.${HEX}`
const INDEX = '.saml.LogoutStore.'
const VOLATILE = '--cache-mode --volatile-cache --when-full evict'
const PERSISTING = '--cache-mode --persist-sessions --when-full evict'

const GUESS = { isGuessWanted: true }

/** The reply to `stats settings` of a store in cache mode. */
function settingsOf(lists: EvictionLists, persistWord = 'on'): Map<string, string> {
  const stats = LIST_NAMES.map((name) => [LISTS[name].stat, statOfList(lists[name] ?? [])] as const)
  return new Map([...stats, ['cache_mode', 'on'], ['possible_sessions', persistWord]])
}

async function adviceFor(...args: Parameters<typeof surveyOf>) {
  const recommendation = recommend(await surveyOf(...args))
  const flags = modeFlagsOf(recommendation).join(' ')
  return {
    ...recommendation,
    flags,
    isCopied: selectSurviving(settingsOf(recommendation.lists)).includes,
  }
}

test.each([
  LARAVEL,
  '8kq2v0d7m1c5r9t3b6n4h0j2la',
  'Zk3_v9Xq-2Mc7Lz8B4nT6r0Wy5uE1-Sd',
  'app:3f2b8c1e-7a4d-4e59-9c06-d1b5a7e8f240',
  `s:${DIGEST}`,
  `d:${DIGEST}`,
  'd:alice@https://id.example.org/',
  `${HEX}-n1.tomcat2`,
  'sess:17',
  'shop:UserSession:17',
])('%s may be a session', (key) => expect(mayBeSession(key)).toBe(true))

test.each([
  'page:17',
  'post:how-to-bake-bread-in-2024-at-home',
  'assessment:4',
  `a:${DIGEST}`,
  `tokens/${HEX}${HEX}`,
  `global:resourceloader-filter:minify-js:9:${HEX}`,
  `:1:template.cache.menu.${HEX}`,
  `:1:django.contrib.sessions.cached_db${HEX}`,
  `views/posts/show:${HEX}`,
  `ci_session:${HEX}:lock`,
  `lock:${HEX}`,
])('%s is no session', (key) => expect(mayBeSession(key)).toBe(false))

test('the cache is volatile if all sessions are kept', async () => {
  expect(await adviceFor([RAILS, 'page:1'], { expiresS: -1 })).toMatchObject({
    flags: '--keep _session_id: --cache-mode --volatile-cache --when-full evict',
    warnings: [],
    keptBytes: 100,
    sessionsWithoutExpiry: 1,
  })
})

test('neither a known session nor many pages hide a possible session', async () => {
  const pages = Array.from({ length: 30_000 }, (_, at) => `page:${at}`)
  const { flags, warnings } = await adviceFor([RAILS, ...pages, LARAVEL])
  expect(flags).toBe(`--keep _session_id: ${VOLATILE}`)
  expect(warnings).toEqual([
    expect.stringMatching(/another program's sessions among 1 key .*lost now and at each restart/),
  ])
})

test('an option gets the possible sessions beside the known sessions', async () => {
  const found = await surveyOf([RAILS, 'page:1', LARAVEL])
  const recommendation = recommend(found, {}, GUESS)
  expect(modeFlagsOf(recommendation).join(' ')).toBe(`--keep _session_id: ${PERSISTING}`)
  const { includes } = selectSurviving(settingsOf(recommendation.lists))
  expect([RAILS, LARAVEL, 'page:1'].map(includes)).toEqual([true, true, false])
})

test.each([[[]], [['page:1']], [[LARAVEL]], [[`sess_${HEX}`]], [[RAILS, 'session:17']]])(
  'unasked, the cache of %j is volatile',
  async (keys) => {
    const { flags, rows } = await adviceFor(keys)
    expect(flags).toContain(VOLATILE)
    expect(rows.filter(({ fate }) => fate === 'copy')).toEqual([])
  },
)

test('recognized keys are kept beside chosen prefixes, unless a list says otherwise', async () => {
  const found = await surveyOf([RAILS, 'rlflx:10.0.0.1'])
  const keepFor = (chosen: ChosenLists) => recommend(found, chosen).lists.keep
  expect(keepFor({ keep: ['cart:'] })).toEqual(['cart:', '_session_id:', 'rlflx:'])
  expect(keepFor({ evict: ['all'] })).toEqual(['_session_id:', 'rlflx:'])
  expect(keepFor({ keep: ['_s'] })).toEqual(['_s', 'rlflx:'])
  expect(keepFor({ keep: ['cart:'], except: ['_session_id:', 'rlflx:'] })).toEqual(['cart:'])
  expect(keepFor({ keep: [] })).toEqual([])
})

test('neither rate limits nor a mistyped prefix count as known sessions', async () => {
  const found = await surveyOf(['rlflx:10.0.0.1', LARAVEL])
  for (const chosen of [{}, { keep: ['rlflx:'] }, { keep: ['rlflx:', 'sesion:'] }])
    expect(recommend(found, chosen).hasFoundSessions).toBe(false)
})

test.each<[string[], ChosenLists, boolean]>([
  [[], {}, false],
  [[`last_commit:${HEX}`], {}, false],
  [[`last_commit:${HEX}`], {}, true],
  [['page:1'], { keep: ['sesion:'] }, true],
])(
  'warns that no session is among %j, with %j and a guess: %s',
  async (keys, chosen, isGuessWanted) => {
    const { warnings } = recommend(await surveyOf(keys), chosen, { isGuessWanted })
    expect(warnings.at(-1)).toMatch(/^no key looks like a session.*may be lost.*--cookie/)
  },
)

test('a copy carries possible sessions only for a store that persists them', () => {
  const lists = { evict: ['all'], keep: ['cart:'] }
  const [persisting, plain] = [settingsOf(lists), settingsOf(lists, 'off')]
  const keys = ['cart:1', RAILS, LARAVEL, `permissions:${HEX}`]
  for (const { includes } of [selectByDefault(plain), selectForJoin(plain, plain, [])])
    expect(keys.map(includes)).toEqual([true, true, false, false])
  for (const { includes } of [
    selectByDefault(persisting),
    selectForJoin(persisting, null, []),
    selectForJoin(plain, persisting, []),
  ])
    expect(keys.map(includes)).toEqual([true, true, true, true])
  const revealed = selectForJoin(plain, null, formsOf(['laravel_cache_:{alnum:40}']))
  expect(keys.map(revealed.includes)).toEqual([true, true, true, false])
})

test('cached keys without an expiry are not counted as sessions', async () => {
  const { sessionsWithoutExpiry } = await adviceFor([RAILS, `query:${HEX}`], { expiresS: -1 })
  expect(sessionsWithoutExpiry).toBe(1)
})

test.each([
  `mod_ssl-sess:${HEX}${HEX}`,
  `gnutls_session:${HEX}${HEX}`,
  `mod_gnutls:www.example.org:443.${HEX.toUpperCase()}`,
  `authn-socache:${HEX}`,
  `h2o:ssl-session-cache:${DIGEST}`,
  `nghttpx:tls-session-cache:${HEX}${HEX}`,
])('%s never reaches the disk on a guess', async (secret) => {
  const { lists } = recommend(await surveyOf([secret, RAILS]), {}, GUESS)
  expect(selectSurviving(settingsOf(lists)).includes(secret)).toBe(false)
})

test('sessions whose prefixes do not fit are named, and eviction stays on', async () => {
  const keys = Array.from({ length: 40 }, (_, at) => `site${at}:${RAILS}`)
  const { flags, lists, warnings } = await adviceFor([...keys, `a,b:${RAILS}`])
  expect([lists.keep.length, flags.endsWith(VOLATILE)]).toEqual([32, true])
  expect(warnings).toEqual([expect.stringMatching(/^not all prefixes fit .* 9 keys/)])
})

test('no well-known lock is kept or copied, also under a wider prefix', async () => {
  const locks = ['app:laravel_unique_job:Reindex', `app:framework/schedule-${HEX}01234567`]
  for (const chosen of [{}, { keep: ['app:'] }]) {
    const { lists } = recommend(await surveyOf(locks), chosen)
    expect(locks.filter(selectSurviving(settingsOf(lists)).includes)).toEqual([])
  }
})

test('the lock of a CodeIgniter session is neither kept nor copied', async () => {
  const { isCopied, flags } = await adviceFor([`ci_session:${HEX}`])
  expect([`ci_session:${HEX}`, `ci_session:${HEX}:lock`].map(isCopied)).toEqual([true, false])
  expect(flags).toContain('--keep ci_session: --except-suffix :lock ')
})

test('chosen lists decide on possible sessions', async () => {
  const found = await surveyOf([`a${HEX}`, `b${HEX}`], { configured: ['a', 'b'] })
  const fates = (chosen: ChosenLists, isGuessWanted = false) =>
    recommend(found, chosen, { isGuessWanted }).rows.map(({ fate }) => fate)
  expect(fates({ keep: ['a'] })).toEqual(['keep', 'cache'])
  expect(fates({ keep: ['a'] }, true)).toEqual(['keep', 'copy'])
  expect(fates({ evict: ['b'] })).toEqual(['keep', 'cache'])
})

test('a memcached that does not evict is replaced by a server that does not', async () => {
  expect((await adviceFor([RAILS, LARAVEL], { evictions: 'off' })).flags).toBe('-M')
})

test.each<[string[], ChosenLists, string[]]>([
  [[SAML], {}, [INDEX, '.session.']],
  [[`shop${SAML}`], {}, [`shop${INDEX}`, 'shop.session.']],
  [[], { keep: ['sp1.session.'] }, ['sp1.session.', `sp1${INDEX}`]],
  [[SAML], { keep: ['.sess'] }, ['.sess', INDEX]],
  [[SAML], { keep: ['.s'] }, ['.s']],
  [[SAML], { keep: ['cart:'] }, ['cart:', INDEX, '.session.']],
  [[SAML], { evict: ['.saml.'] }, [INDEX]],
  [[`s:${DIGEST}`], { keep: ['s:'] }, ['s:', 'd:']],
  [[`s:${DIGEST}`], {}, []],
  [['s:17'], { keep: ['s:'] }, ['s:']],
])('a logout index is kept with its sessions: %j and %j keep %j', async (keys, chosen, keep) => {
  expect(recommend(await surveyOf(keys), chosen).lists.keep).toEqual(keep)
})

test('sessions are not kept if their logout index does not fit', async () => {
  const others = Array.from({ length: 31 }, (_, at) => `site${at}:${RAILS}`)
  expect((await adviceFor([...others, SAML])).lists.keep).not.toContain('.session.')
})

test('warns of an exception for a logout index', async () => {
  const { warnings } = recommend(await surveyOf([SAML]), { except: ['.saml.'] })
  expect(warnings).toEqual([expect.stringContaining('without their logout index')])
})

test('every copy of sessions includes their logout index', () => {
  const settings = { evict_prefixes: 'all', keep_prefixes: '.session.', volatile_cache: 'on' }
  for (const { includes, hasOthers } of [
    selectPrefixes(['.session.']),
    selectByDefault(new Map(Object.entries(settings))),
    selectSurviving(settingsOf({ evict: ['all'], keep: ['.session.'] })),
  ]) {
    expect([hasOthers, includes(`${INDEX}${HEX}:7`), includes('page:1')]).toEqual([
      true,
      true,
      false,
    ])
  }
})

test("Django's cached sessions are neither kept nor copied with its other sessions", async () => {
  const keys = ['cache', 'cached_db'].map((engine) => `:1:django.contrib.sessions.${engine}${HEX}`)
  const { isCopied, isVolatile } = await adviceFor(keys)
  expect([keys.map(isCopied), isVolatile]).toEqual([[true, false], true])
})
