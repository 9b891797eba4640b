import { expect, test } from 'vitest'
import { describeAccessDifferences } from '../../../../src/admin/access-differences.ts'
import { parseStatus } from '../../../../src/protocol/cluster/status.ts'

const EMPTY = { cluster: null, leader: null, whyNoLeader: null, membership: null, members: [] }

const parse = (status: object) => parseStatus([JSON.stringify(status)], 'server a:1')

test('a reply of another program is refused', () => {
  expect(() => parse({ ...EMPTY, members: 3 })).toThrow('server a:1 does not speak this protocol')
})

test('fields and modes that a later version adds pass through', () => {
  const later = { ...EMPTY, added: 1, reads: 'bounded', access: { tls: 'strict' } }
  expect(parse(later)).toEqual(later)
})

test('an unknown TLS mode is displayed by its name', () => {
  const { access } = parse({ ...EMPTY, access: { tls: 'strict' } })
  const all = [
    { name: 'a', tls: 'off' as const },
    { name: 'b', tls: 'off' as const, ...access },
  ]
  expect(describeAccessDifferences(all)).toEqual([
    'TLS settings differ: no TLS on a; TLS mode strict on b',
  ])
})
