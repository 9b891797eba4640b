import { randomBytes, randomUUID } from 'node:crypto'
import { expect, test } from 'vitest'
import { withoutIds } from '../../../../src/protocol/programs/hidden-ids.ts'

test.each([
  ['memc.sess.key.short', 'memc.sess.key....'],
  [
    ':1:django.contrib.sessions.cache8kq2v0d7m1c5r9t3b6n4h0j2abcdefgh',
    ':1:django.contrib.sessions.cache...',
  ],
  ['laravel_cache_Zq8kq2v0d7m1c5r9t3b6n4h0j2abcdefghABCDEF', 'laravel_cache_...'],
  ['dancer_712345612345612345612345612345612345', 'dancer_...'],
  ['abcd1234-1234-4123-a123-abcdef123456', '...'],
  ['sess:a1b2c3', 'sess:...'],
  ['8kq2v0d7m1c5r9t3b6n4h0j2:cart', '...:cart'],
  ['get /v1/keys/0123456789abcdef', 'get ...'],
  ['auth_token:86i9LGgBgWtGgl', 'auth_token:...'],
  ['t:yK7G9Cv7AmCr.MzLh3eIv5uLQ', 't:.......'],
  ['session:k3j2h4g5:data', 'session:...:...'],
  ['UserProfile2024', 'UserProfile2024'],
  ['page:1842', 'page:1842'],
  ['views/products/recommendations-100', 'views/products/recommendations-100'],
  ['stats:sessions', 'stats:sessions'],
])('%s is shown as %s', (key, shown) => {
  expect(withoutIds(key)).toBe(shown)
})

test('no random ID is shown', () => {
  const ids = Array.from({ length: 2_000 }, () => [
    randomUUID(),
    randomBytes(8).toString('hex'),
    randomBytes(18).toString('base64'),
    randomBytes(24).toString('base64url'),
  ]).flat()
  expect(ids.filter((id) => withoutIds(`app:${id}:data`).includes(id))).toEqual([])
})
