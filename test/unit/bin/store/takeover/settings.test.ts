/** Which keys a takeover keeps, and what it writes into serve.env. */
import { expect, test } from 'vitest'
import { chosenLists, withSettings } from '../../../../../bin/store/takeover/settings.ts'
import { recommend } from '../../../../../src/transfer/memcached/recommendation.ts'
import { surveyOf } from '../../../../support/survey.ts'

const PHP = 'memc.sess.key.'
const ID = 'a1'.repeat(13)
const MODES = 'RAFTCACHED_CACHE_MODE=1\nRAFTCACHED_VOLATILE_CACHE=1\nRAFTCACHED_WHEN_FULL=evict\n'

async function environmentFor(keys: string[], before = '', typed = {}, config = {}) {
  const recommendation = recommend(await surveyOf(keys), chosenLists(typed, config, before))
  return withSettings(before, config, recommendation)
}

test('well-known sessions are kept, and their locks are not', async () => {
  expect(await environmentFor([PHP + ID], '# no line ending')).toBe(
    `# no line ending\nRAFTCACHED_KEEP=${PHP}\nRAFTCACHED_EXCEPT=${PHP}lock.\n${MODES}`,
  )
})

test('without a well-known session, the cache is not volatile', async () => {
  expect(await environmentFor([ID])).toBe('RAFTCACHED_CACHE_MODE=1\nRAFTCACHED_WHEN_FULL=evict\n')
})

test('the volatile cache of an earlier takeover ends if other keys may be sessions', async () => {
  expect(await environmentFor([PHP + ID, ID], MODES)).toContain('RAFTCACHED_VOLATILE_CACHE=\n')
})

test('existing settings override the survey, and flags override both', async () => {
  const before =
    'RAFTCACHED_KEEP="a: b:"\r\nRAFTCACHED_CACHE_MODE=0\r\nRAFTCACHED_VOLATILE_CACHE=0\r\nRAFTCACHED_WHEN_FULL=refuse\r\n'
  expect(chosenLists({}, { keep: ['d:'] }, before).keep).toEqual(['a:', 'b:'])
  expect(chosenLists({}, { keep: ['d:'] }, '').keep).toEqual(['d:'])
  expect(await environmentFor([], before, { keep: ['c:'] })).toBe(before.replace('"a: b:"', 'c:'))
})

test('a prefix with special characters is quoted, and read back', async () => {
  const keep = ['a"$&\\#é']
  const environment = await environmentFor([], 'RAFTCACHED_KEEP=old\n', { keep })
  expect(environment).toBe(`RAFTCACHED_KEEP="a\\"\\$&\\\\#é"\n${MODES}`)
  expect(chosenLists({}, {}, environment)).toEqual(chosenLists({ keep }, {}, ''))
})

test('with -M, no mode is set', async () => {
  const config = { disableEvictions: true }
  expect(await environmentFor([PHP + ID], '', {}, config)).toBe('')
  expect(await environmentFor([], MODES, {}, config)).toBe(MODES.replace(/=.*/g, '='))
})
