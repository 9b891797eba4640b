/** What the manual of the newest release shows keeps working, and `npm run release` records the next. */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { canRunPages } from '../../support/docs/transcripts.ts'
import { ROOT, readRelease, run } from './files.ts'
import { VERSIONS } from './releases.ts'
import { runScript, SCRIPT_MS } from './run-script.ts'

const PARTS = ['dedicated-cluster', 'shards-with-users', 'single-server', 'token-cluster']

describe.skipIf(!canRunPages())('the newest release', { timeout: 2 * SCRIPT_MS }, () => {
  test.each(PARTS)('the commands and programs of %s print what they printed', async (part) => {
    expect(await runScript('manual/commands.sh', part)).toBe(readRelease(`manual/${part}.txt`))
  })

  test('its options, metrics, statistics and fields still exist', async () => {
    expect(await runScript(`${VERSIONS.at(-1)}/try.sh`)).toMatch(/^5 of 5: .*\n$/)
  })

  test('a new recording works, and reports an interface that has gone', async () => {
    const directory = testDirectory()
    await run(join(ROOT, 'packaging/release/record.sh'), [directory])
    appendFileSync(join(directory, 'interfaces.txt'), 'status 11231 ~gone\n')
    const output = await runScript(join(directory, 'try.sh'))
    expect(output).toMatch(/^missing: status 11231 ~gone\n4 of 5: /)
  })
})

test.each([
  ['latest', 'name the version'],
  ['0.8.0', '0.8.0 is released, so its fixtures must not change'],
  ['99.0.0', 'add a section for 99.0.0'],
])('npm run release refuses the version %s', async (version, advice) => {
  await expect(run(join(ROOT, 'packaging/release/prepare.sh'), [version])).rejects.toThrow(advice)
})
