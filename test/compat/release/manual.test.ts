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

/** The output for which the changelog has a step, as it was and as it is. */
const CHANGES: readonly (readonly [string, string])[] = [
  [
    'the leader answers alone for as long as nobody else can be elected',
    'each machine answers by itself for as long as no other leader can be elected',
  ],
  // The first kept entry turns cache mode on.
  ['"except":[]},"durable"', '"except":[]},"cacheMode"'],
  ['the kept keys too:\nOK\n', 'the kept keys too:\nOK\nVALUE session:back 0 3\nbob\n'],
]

function expectedOf(part: string): string {
  const released = readRelease(`manual/${part}.txt`)
  return CHANGES.reduce((text, [before, after]) => text.replaceAll(before, after), released)
}

describe.skipIf(!canRunPages())('the newest release', { timeout: 2 * SCRIPT_MS }, () => {
  test.each(PARTS)('the commands and programs of %s print what they printed', async (part) => {
    expect(await runScript('manual/commands.sh', part)).toBe(expectedOf(part))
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
