/** Which keys a takeover keeps, and what it writes into serve.env. */
import { expect, test } from 'vitest'
import { chooseSettings } from '../../../../../bin/store/takeover/settings.ts'
import { recognizeKey } from '../../../../../src/protocol/known-keys.ts'

const PHP = 'memc.sess.key.'
const known = recognizeKey(`${PHP}${'a1'.repeat(13)}`) ?? expect.unreachable()
const SURVEY = {
  items: 1,
  bytes: 1,
  prefixes: [{ prefix: PHP, items: 1, bytes: 1, known }],
  flags: ['-p', '11211', '--keep', PHP, '--except', `${PHP}lock.`, '--cache-mode'],
}
const EMPTY = { ...SURVEY, prefixes: [], flags: [] }
const MODES = 'RAFTCACHED_CACHE_MODE=1\nRAFTCACHED_VOLATILE_CACHE=1\n'

test('well-known sessions are kept, and their locks are not', () => {
  const { environment, selection } = chooseSettings({}, {}, '# no line ending', SURVEY)
  expect(environment).toBe(
    `# no line ending\nRAFTCACHED_KEEP=${PHP}\nRAFTCACHED_EXCEPT=${PHP}lock.\n${MODES}`,
  )
  expect([`${PHP}1`, `${PHP}lock.1`, 'page'].map(selection.includes)).toEqual([true, false, false])
})

test('without a well-known session, the operator must choose', () => {
  expect(() => chooseSettings({}, {}, '', EMPTY)).toThrow(
    'no key in memcached looks like a session',
  )
  expect(chooseSettings({ keep: ['none'] }, {}, '', EMPTY).selection.includes('a')).toBe(false)
  const { selection } = chooseSettings({ evict: ['page:'] }, {}, '', EMPTY)
  expect(['page:1', 'other'].map(selection.includes)).toEqual([false, true])
})

test('existing settings override the survey, and flags override both', () => {
  const before =
    'RAFTCACHED_KEEP="a: b:"\r\nRAFTCACHED_CACHE_MODE=0\r\nRAFTCACHED_VOLATILE_CACHE=0\r\n'
  expect(chooseSettings({}, {}, before, EMPTY).selection.prefixes).toEqual(['a:', 'b:'])
  const { environment } = chooseSettings({ keep: ['c:'] }, {}, before, EMPTY)
  expect(environment).toBe(before.replace('"a: b:"', 'c:'))
  expect(chooseSettings({}, { keep: ['d:'] }, '', EMPTY).environment).toBe(MODES)
})

test('a prefix with special characters is quoted, and read back', () => {
  const keep = ['a"$&\\#é']
  const { environment, selection } = chooseSettings({ keep }, {}, 'RAFTCACHED_KEEP=old\n', EMPTY)
  expect(environment).toBe(`RAFTCACHED_KEEP="a\\"\\$&\\\\#é"\n${MODES}`)
  expect(chooseSettings({}, {}, environment, EMPTY).selection.prefixes).toEqual(selection.prefixes)
})

test('with -M, every key is kept and no mode is set', () => {
  const { environment, selection } = chooseSettings({}, { disableEvictions: true }, '', EMPTY)
  expect([environment, selection.includes('page')]).toEqual(['', true])
  const again = chooseSettings({}, { disableEvictions: true }, MODES, EMPTY)
  expect(again.environment).toBe(MODES.replaceAll('=1', '='))
})
