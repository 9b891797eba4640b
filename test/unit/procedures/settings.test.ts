/** Which keys a takeover keeps, and what it writes into serve.env. */
import { expect, test } from 'vitest'
import { parseUnitState } from '../../../src/io/unit-state.ts'
import { parseEnvironmentFile, withVariables } from '../../../src/options/environment-file.ts'
import {
  changedVariables,
  chosenLists,
  describeModes,
  resolveOptions,
  settingsFor,
} from '../../../src/procedures/settings.ts'
import { expandCommand } from '../../../src/procedures/units.ts'
import { recommend } from '../../../src/transfer/memcached/recommendation.ts'
import { surveyOf } from '../../support/survey.ts'

const PHP = 'memc.sess.key.'
const ID = 'a1'.repeat(13)
const MODES = 'RAFTCACHED_CACHE_MODE=1\nRAFTCACHED_VOLATILE_CACHE=1\nRAFTCACHED_WHEN_FULL=evict\n'

async function environmentFor(keys: string[], before = '', typed = {}, config = {}) {
  const sources = sourcesOf(before, config)
  const recommendation = recommend(
    await surveyOf(keys),
    chosenLists(typed, resolveOptions(sources)),
    { isGuessWanted: resolveOptions(sources).persistSessions === true },
  )
  return withVariables(
    before,
    252,
    changedVariables(sources.variables, settingsFor(sources, recommendation)),
  )
}

function sourcesOf(environment: string, config = {}, args: string[] = []) {
  return { config, variables: parseEnvironmentFile(environment, 252), args }
}

const optionsWith = (environment: string, config = {}) =>
  resolveOptions(sourcesOf(environment, config))

test.each(['1', 'true', '"Yes"', 'ON '])(
  'RAFTCACHED_VOLATILE_CACHE=%s is described as a volatile cache',
  (word) => {
    const options = optionsWith(`RAFTCACHED_CACHE_MODE=1\nRAFTCACHED_VOLATILE_CACHE=${word}\n`)
    expect(describeModes(options)).toEqual([expect.stringContaining('only kept keys survive')])
  },
)

test('the modes of memcached.conf are described too', () => {
  expect(
    describeModes(optionsWith('RAFTCACHED_CACHE_MODE=1', { volatileCache: true })).join(),
  ).toContain('only kept keys survive')
})

test('the variable of -M counts like the flag', async () => {
  const before = 'RAFTCACHED_DISABLE_EVICTIONS=yes\n'
  expect(await environmentFor([PHP + ID], before)).toBe(before)
})

test("the unit's own variables and command line are read as systemd prints them", () => {
  const variables = parseUnitState(
    'Environment="RAFTCACHED_KEEP=a: \\"b=" "MORE=-c 7" SIZE=9',
  ).environment
  const args = expandCommand(
    parseUnitState(
      `ExecStart={ path=raftcached ; argv[]=raftcached serve --sysexits $MORE -m \${SIZE} ; pid=0 }`,
    ).command,
    variables,
  )
  expect(resolveOptions({ config: {}, variables, args })).toMatchObject({
    keep: ['a:', '"b='],
    maxConnections: 7,
    memoryLimit: 9 * 2 ** 20,
  })
})

test('well-known sessions are kept, and their locks are not', async () => {
  expect(await environmentFor([PHP + ID], '# no line ending')).toBe(
    `# no line ending\nRAFTCACHED_KEEP=${PHP}\nRAFTCACHED_EXCEPT=${PHP}lock.\n${MODES}`,
  )
})

test.each([
  { keys: [ID], before: '', survivors: 'only kept keys' },
  { keys: [PHP + ID, ID], before: MODES, survivors: 'only kept keys' },
  { keys: [PHP + ID, `sess_${ID}`], before: MODES, survivors: 'only kept keys' },
  {
    keys: [PHP + ID],
    before: 'RAFTCACHED_PERSIST_SESSIONS=1',
    survivors: 'keys that look like sessions',
  },
  { keys: [PHP + ID], before: 'RAFTCACHED_PERSIST_SESSIONS=0', survivors: 'only kept keys' },
  { keys: [ID], before: 'RAFTCACHED_VOLATILE_CACHE=0', survivors: 'all keys' },
  { keys: ['page:1'], before: '', survivors: 'only kept keys' },
])('with $keys and $before, $survivors survive a restart', async ({ keys, before, survivors }) => {
  const after = await environmentFor(keys, before)
  expect(describeModes(optionsWith(after))[0]).toContain(`${survivors} survive a restart`)
  expect(await environmentFor(keys, after)).toBe(after)
})

test('possible sessions that the operator has rejected are volatile, also after an earlier takeover', async () => {
  const recommendation = recommend(await surveyOf([ID]))
  expect(recommendation.rows).toMatchObject([{ fate: 'cache' }])
  expect(recommendation.warnings).toEqual([expect.stringContaining('may be lost')])
  expect(settingsFor(sourcesOf('RAFTCACHED_PERSIST_SESSIONS=1'), recommendation)).toMatchObject({
    volatileCache: '1',
    persistSessions: '',
  })
})

test('a wanted guess replaces the volatile cache of an earlier takeover', async () => {
  const recommendation = recommend(await surveyOf([ID]), {}, { isGuessWanted: true })
  const sources = sourcesOf(`${MODES}RAFTCACHED_PERSIST_SESSIONS=0`)
  expect(settingsFor(sources, recommendation)).toMatchObject({
    volatileCache: '',
    persistSessions: '1',
  })
})

test('existing settings override the survey, and flags override both', async () => {
  const before =
    'RAFTCACHED_KEEP="a: b:"\r\nRAFTCACHED_CACHE_MODE=0\r\nRAFTCACHED_VOLATILE_CACHE=0\r\nRAFTCACHED_WHEN_FULL=refuse\r\n'
  expect(chosenLists({}, optionsWith(before, { keep: ['d:'] })).keep).toEqual(['a:', 'b:'])
  expect(chosenLists({}, optionsWith('', { keep: ['d:'] })).keep).toEqual(['d:'])
  expect(await environmentFor([], before, { keep: ['c:'] })).toBe(before.replace('"a: b:"', 'c:'))
})

test('a prefix with special characters is quoted, and read back', async () => {
  const keep = ['a"$&\\#é']
  const environment = await environmentFor([], 'RAFTCACHED_KEEP=old\n', { keep })
  expect(environment).toBe(`RAFTCACHED_KEEP="a\\"\\$&\\\\#é"\n${MODES}`)
  expect(chosenLists({}, optionsWith(environment))).toEqual(chosenLists({ keep }, {}))
})

test('a list in quotation marks is not written again', async () => {
  const before = `RAFTCACHED_KEEP='"a: b:"'\n`
  expect(await environmentFor([], before)).toBe(before + MODES)
})

test('with -M, no mode is set', async () => {
  const config = { disableEvictions: true }
  expect(await environmentFor([PHP + ID], '', {}, config)).toBe('')
  expect(await environmentFor([], MODES, {}, config)).toBe(MODES.replace(/=.*/g, '='))
})
