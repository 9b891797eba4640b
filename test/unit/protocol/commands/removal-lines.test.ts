/** The victims of an `evict` are read as they were written. */
import { expect, test } from 'vitest'
import { evictLine, victimsIn } from '../../../../src/protocol/commands/removal-lines.ts'

test('escaped keys and CAS uniques around 2^53 survive', () => {
  const victims = [
    { key: 'a b%\r\n\xff', casUnique: 2n ** 64n - 1n, expiresAtMs: 0 },
    { key: 'page:1', casUnique: Number.MAX_SAFE_INTEGER, expiresAtMs: 1_800_000_000_000 },
    { key: '%41', casUnique: 2n ** 53n + 1n, expiresAtMs: 1 },
    { key: 'k', casUnique: 0, expiresAtMs: 0 },
  ]
  expect(victimsIn(evictLine(victims))).toEqual(victims)
})
