/** The advice of a server whose store evicts nothing. */
import { expect, test } from 'vitest'
import type { ResolvedFlags } from '../../../../../bin/store/serve/flags.ts'
import { evictionWarnings } from '../../../../../bin/store/serve/warnings.ts'

test.each([
  [{}, true],
  [{ whenFull: 'evict' }, false],
  [{ cacheMode: true }, false],
  [{ volatileCache: true }, false],
])('with %j, the advice protects the sessions first, and -M is offered: %s', (flags, offersM) => {
  const [warning = ''] = evictionWarnings(flags as ResolvedFlags, {})
  expect(warning).toMatch(/keep --add PREFIX, and then run raftcached config evict all$/)
  expect(warning.includes('add -M')).toBe(offersM)
})
