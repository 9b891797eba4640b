import { expect, test } from 'vitest'
import { overviewOf } from '../../../src/admin/overview.ts'
import type { ClientAccess } from '../../../src/protocol/cluster/status.ts'
import { member, observation, reportedBy, status } from '../../support/bin/sightings.ts'

const GUARDED: ClientAccess = { login: true, tls: 'mutual' }

function differences(third: ClientAccess | undefined, balancer: ClientAccess = { tls: 'mutual' }) {
  // The load balancer knows the first two servers; the third answers for itself.
  const members = [member(1, { access: GUARDED }), member(2, { access: GUARDED }), member(3)]
  const heard = status({ members, access: balancer })
  const overview = overviewOf(
    observation({
      status: heard,
      told: reportedBy(3, status(third && { access: third })),
      balancers: [{ host: 'lb', port: 5002, failure: null, status: heard }],
    }),
  )
  expect(overview.problems).toEqual([]) // a problem would hold up the rolling restart that ends this
  return overview.differences.map(({ text }) => text)
}

test('nothing is shown if all agree, or if a server is too old to report it', () => {
  expect([differences(GUARDED), differences(undefined)]).toEqual([[], []])
})

test('a server without a login is named', () => {
  expect(differences({ ...GUARDED, login: false })).toEqual([
    'not all servers require a login: required on 00000001, 00000002; no --auth-file on 00000003',
  ])
})

test.each([
  ['off', 'no TLS'],
  ['optional', 'TLS is optional'],
  ['required', 'TLS is required'],
] as const)('a server or load balancer whose TLS is %s is named', (tls, text) => {
  expect(differences({ ...GUARDED, tls }).join()).toContain(`; ${text} on 00000003`)
  expect(differences(GUARDED, { tls }).join()).toContain(`; ${text} on lb:5002`)
})
