import { expect, test } from 'vitest'
import { warningAboutPrefixes } from '../../../../bin/lib/prefix-warning.ts'

test('a comma-separated list and a wildcard get a warning', () => {
  expect(warningAboutPrefixes(['session:', 'user:'])).toBeNull()
  expect(warningAboutPrefixes(['session:,user:'])).toContain('"session:,user:" is one prefix')
  expect(warningAboutPrefixes(['user:', 'session:*'])).toContain('"session:*" matches only')
})
