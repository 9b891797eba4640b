/** The data, the token, the backup and the interfaces of release fa9f6ed still work. */
import { expect, test } from 'vitest'
import { canRunPages } from '../../support/docs/transcripts.ts'
import { TRY_MS, tryRelease } from './try-script.ts'

test.skipIf(!canRunPages())(
  'a token cluster and a single server that were killed keep their items, answer as before, and restore a backup',
  async () => expect(await tryRelease('fa9f6ed')).toMatch(/^4 of 4: .*\n$/),
  TRY_MS,
)
