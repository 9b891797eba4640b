/** The data, the token, the backup and the interfaces of release ceb7893 still work. */
import { expect, test } from 'vitest'
import { canRunPages } from '../../support/docs/transcripts.ts'
import { TRY_MS, tryRelease } from './try-script.ts'

test.skipIf(!canRunPages())(
  'a token cluster with leases that was killed keeps its items, answers as before, and restores a backup',
  async () => expect(await tryRelease('ceb7893')).toMatch(/^3 of 3: .*\n$/),
  TRY_MS,
)
