/** The fixtures that `npm run release` records, which are named after their version. */
import { appendFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { canRunPages } from '../../support/docs/transcripts.ts'
import { ROOT, releaseFile, run } from './files.ts'
import { TRY_MS, tryRelease } from './try-script.ts'

const VERSIONS = readdirSync(releaseFile('.')).filter((name) => /^\d+\.\d+\.\d+$/.test(name))

describe.skipIf(!canRunPages())('recorded fixtures', { timeout: 2 * TRY_MS }, () => {
  for (const version of VERSIONS) {
    test(`the data, the backup and the interfaces of ${version} still work`, async () => {
      expect(await tryRelease(version)).toMatch(/^5 of 5: .*\n$/)
    })
  }

  test('a new recording works, and reports an interface that has gone', async () => {
    const directory = testDirectory()
    await run(join(ROOT, 'packaging/release/record.sh'), [directory])
    appendFileSync(join(directory, 'interfaces.txt'), 'status 11231 ~gone\n')
    expect(await tryRelease(directory)).toMatch(/^missing: status 11231 ~gone\n4 of 5: /)
  })
})

test.each([
  ['latest', 'name the version'],
  ['0.8.0', '0.8.0 is released, so its fixtures must not change'],
  ['99.0.0', 'add a section for 99.0.0'],
])('npm run release refuses the version %s', async (version, advice) => {
  await expect(run(join(ROOT, 'packaging/release/prepare.sh'), [version])).rejects.toThrow(advice)
})
