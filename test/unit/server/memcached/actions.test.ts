import { expect, test } from 'vitest'
import { actionOf } from '../../../../src/server/memcached/actions.ts'

test('the audit trail names a request for a tunnel by its released command', () => {
  expect(actionOf({ kind: 'tunnel', address: 'other:1' })).toBe('relay')
})
