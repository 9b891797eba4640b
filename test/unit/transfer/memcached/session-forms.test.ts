/** What the dry run and the takeover propose for sessions without a prefix. */
import { deflateSync, gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { EvictionRule } from '../../../../src/server/keystore/evictable.ts'
import type { GroupVerdict } from '../../../../src/transfer/memcached/fates.ts'
import { recommend } from '../../../../src/transfer/memcached/recommendation.ts'
import { surveyReport } from '../../../../src/transfer/memcached/survey-report.ts'
import { digestsUnder, PROGRAMS, programOf, sessionsOf } from '../../../support/session-samples.ts'
import { surveyOf } from '../../../support/survey.ts'

const LARAVEL = programOf('laravel_cache:{alnum:40}')

async function adviceFor(
  values: Record<string, string>,
  others: string[] = [],
  verdict?: GroupVerdict,
) {
  const found = await surveyOf([...Object.keys(values), ...others], { values })
  const undecided = found.prefixes.filter(({ mayBeSessions }) => mayBeSessions)
  const verdicts = new Map(verdict ? undecided.map((row) => [row, verdict]) : [])
  const recommendation = recommend(found, {}, { verdicts })
  const printed = [...surveyReport(found, recommendation), ...recommendation.warnings].join('\n')
  return { ...recommendation, forms: recommendation.lists.keepId ?? [], printed }
}

test.each(PROGRAMS)('a session of $software is kept as $form', async (program) => {
  for (const count of [2, 300]) {
    const sessions = sessionsOf(program, count)
    const { forms, isVolatile, printed, warnings } = await adviceFor(sessions, ['page:1'])
    expect([forms.includes(program.form), isVolatile, warnings]).toEqual([true, true, []])
    expect(printed).toContain(`kept    ${program.form}  (sessions of ${program.software})`)
    expect(Object.keys(sessions).filter((key) => printed.includes(key.slice(-20)))).toEqual([])
  }
})

test('a session is recognized although its ID has a comma near the end', async () => {
  const key = 'qycWHcQjr3QirYuvcBPDRf0oc5VizSx,HY9zwKBDPcjwknAw'
  const { forms } = await adviceFor({ [key]: programOf('{php64:48}').value(key) })
  expect(forms).toEqual(['{php64:48}'])
})

test.each<[string, (value: Buffer) => Buffer]>([
  ['zlib', (value) => deflateSync(value)],
  ['zlib at its fastest', (value) => deflateSync(value, { level: 1 })],
  [
    'zlib after a length',
    (value) => Buffer.concat([Buffer.from([120, 1, 0, 0]), deflateSync(value)]),
  ],
  ['gzip', (value) => gzipSync(value)],
])('a session is recognized although it is compressed with %s', async (_, compress) => {
  const roundcube = programOf('{hex:32}')
  for (const rest of ['', digestsUnder('', 16, 2_000).join(), ' '.repeat(20_000_000)]) {
    const value = compress(Buffer.from(roundcube.value('') + rest)).toString('latin1')
    expect((await adviceFor({ [roundcube.key()]: value })).forms).toEqual(['{hex:32}'])
  }
})

test('a value that only begins like a compressed value is no session', async () => {
  const [key = ''] = digestsUnder('', 16, 1)
  expect((await adviceFor({ [key]: '\x78\x9c\xff\xff broken' })).forms).toEqual([])
})

test('the sessions of all programs are kept together', async () => {
  const sessions = Object.assign({}, ...PROGRAMS.map((each) => sessionsOf(each, 50)))
  const { forms, isVolatile } = await adviceFor(sessions)
  expect(forms).toEqual(expect.arrayContaining(PROGRAMS.map(({ form }) => form)))
  expect(isVolatile).toBe(true)
})

test("Tomcat's companion keys are kept, and its locks are not", async () => {
  const sessions = sessionsOf(programOf('{tomcat:32}'), 5)
  const [id] = Object.keys(sessions)
  const companions = ['validity:', 'bak:', 'bak:validity:'].map((prefix) => prefix + id)
  const { lists, isVolatile } = await adviceFor(sessions, [`validity:${id}`, `lock:${id}`])
  const rule = new EvictionRule(lists)
  expect([...companions, `lock:${id}`].filter((key) => !rule.allowsKey(key))).toEqual(companions)
  expect(isVolatile).toBe(true)
})

test("Laravel's digests are cache, however many hide its sessions", async () => {
  const digests = digestsUnder('laravel_cache:', 20, 30_000)
  const found = await surveyOf(digests)
  expect(recommend(found).lists.keepId).toEqual([])
  const sessions = sessionsOf(LARAVEL, 2)
  const hidden = await surveyOf([...digests, ...Object.keys(sessions)], { values: sessions })
  expect(recommend(hidden)).toMatchObject({ lists: { keepId: [LARAVEL.form] }, isVolatile: true })
})

test.each([
  ['a digest', '{hex:32}', '5d1c7a90be34f6028c9e1b7d4a3f6082'],
  ['a readable key', '{base64url:32}', 'most-popular-articles-this-month'],
])('no entry is proposed if %s has the form of the sessions', async (_, form, key) => {
  const advice = await adviceFor(sessionsOf(programOf(form), 100), [key])
  expect(advice).toMatchObject({ forms: [], isVolatile: true })
  expect(advice.printed).toMatch(/and other values[\s\S]*there are sessions.*--possible-sessions/)
})

test('a cached page that has the word of a session is no session', async () => {
  const page = '<form><input name="_token" value="1"> "cookie" changed ip _session_id'
  const keys = [LARAVEL.key(), ...digestsUnder('', 32, 1)]
  const { forms } = await adviceFor(Object.fromEntries(keys.map((key) => [key, page])))
  expect(forms).toEqual([])
})

test.each<[GroupVerdict, object]>([
  ['unsure', { forms: [], persistsSessions: true, isVolatile: false }],
  ['sessions', { forms: [LARAVEL.form], persistsSessions: false, isVolatile: true }],
  ['both', { forms: [], persistsSessions: true, printed: expect.stringContaining('a prefix') }],
  ['cache', { forms: [], persistsSessions: false, isVolatile: true }],
])('encrypted sessions follow the answer %s', async (verdict, expected) => {
  const keys = Object.keys(sessionsOf(LARAVEL, 20))
  expect(await adviceFor({}, keys, verdict)).toMatchObject(expected)
})

test('keys that the fallback persists are not shown as cached, whatever the answer', async () => {
  const found = await surveyOf([...digestsUnder('a:', 16, 3), ...digestsUnder('b:', 16, 3)])
  const verdicts = new Map(found.prefixes.slice(1).map((row) => [row, 'cache' as const]))
  const { rows } = recommend(found, {}, { verdicts, isGuessWanted: true })
  expect(rows.map(({ fate }) => fate)).toEqual(['copy', 'copy'])
})

test('a chosen form adds to the recognized forms, and none declines them', async () => {
  const values = sessionsOf(LARAVEL, 3)
  const found = await surveyOf(Object.keys(values), { values })
  expect(recommend(found, { keepId: ['{hex:8}'] }).lists.keepId).toEqual([LARAVEL.form, '{hex:8}'])
  expect(recommend(found, { keepId: [] }).warnings).toEqual([expect.stringContaining('chosen')])
})

test('a few IDs do not narrow the alphabet', async () => {
  const { forms } = await adviceFor({}, ['Zk3pv9XqA2Mc7Lz8B4nT6r0Wy5uE1aSd'], 'sessions')
  expect(forms).toEqual(['{base64url:32}'])
})

test('sessions without a long ID are kept by their prefix, unless cached keys have it', async () => {
  const sessions = ['sess:17', 'sess:18']
  expect((await adviceFor({}, sessions, 'sessions')).lists.keep).toEqual(['sess:'])
  const shared = await adviceFor({}, ['a:1:sess', 'a:2:sess', 'a:3', 'a:4'], 'sessions')
  expect(shared).toMatchObject({ lists: { keep: [] }, persistsSessions: true })
  expect(shared.printed).toContain('no entry can keep')
})

test('no row shows an ID that begins several keys', async () => {
  const [id] = digestsUnder('', 20, 1)
  const { printed } = await adviceFor({}, [`${id}:a`, `${id}:b`, ...digestsUnder(`${id}:`, 16, 3)])
  expect(printed).not.toContain(id)
})

test("keys that are named as sessions get a warning under Laravel's prefix", async () => {
  const advice = await adviceFor(sessionsOf(LARAVEL, 5), digestsUnder('laravel_cache:sess:', 16, 5))
  expect(advice).toMatchObject({ forms: [LARAVEL.form], isVolatile: true })
  expect(advice.printed).toMatch(/another program's sessions among 5 keys/)
})

test("a cached request with Laravel's token is no session", async () => {
  const inputs = digestsUnder('laravel_cache:', 16, 3).map((key) => [key, LARAVEL.value(key)])
  const { forms } = await adviceFor({ ...sessionsOf(LARAVEL, 5), ...Object.fromEntries(inputs) })
  expect(forms).toEqual([LARAVEL.form])
})

test('the answer "sessions" keeps no cached key', async () => {
  const sessions = sessionsOf(programOf('{base64url:32}'), 50)
  const page = 'most-popular-articles-this-month'
  const encrypted = [...Object.keys(sessions), page].map((key) => `app:${key}`)
  for (const advice of [
    await adviceFor(sessions, [page], 'sessions'),
    await adviceFor({}, encrypted, 'sessions'),
    await adviceFor({}, ['a:1:sess', 'a:2:sess', 'a:3'], 'sessions'),
  ]) {
    expect(advice).toMatchObject({ lists: { keep: [] }, forms: [], persistsSessions: true })
    expect(advice.printed).toContain('no entry can keep')
  }
})

test('no row shows an ID that has hyphens', async () => {
  const id = 'Xq2Mc7Lz8B4n-T6r0Wy5uE1aSd_k9PwZ'
  const keys = [`sess:${id}:a`, `sess:${id}:b`, ...digestsUnder(`user:${id}:`, 16, 1)]
  expect((await adviceFor({}, keys)).printed).not.toContain(id)
})

test('with nothing to keep, the cache is volatile, and the advice names the next step', async () => {
  const { warnings, isVolatile } = await adviceFor({}, digestsUnder('w3tc_1__0_pgcache_', 16, 9))
  expect(isVolatile).toBe(true)
  expect(warnings).toEqual([expect.stringMatching(/lost now and at each restart.*usage --scan/)])
})
