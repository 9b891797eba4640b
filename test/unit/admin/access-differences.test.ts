import { expect, test } from 'vitest'
import { overviewOf } from '../../../src/admin/overview.ts'
import { isAdvisory, PROBLEMS } from '../../../src/admin/problems.ts'
import type { ClientAccess } from '../../../src/protocol/cluster/status.ts'
import { LOGIN, member, observation, reportedBy, status } from '../../support/bin/sightings.ts'

const GUARDED: ClientAccess = { login: true, tls: 'mutual' }

function overview(third: ClientAccess | undefined, balancer: ClientAccess = { tls: 'mutual' }) {
  // The load balancer knows the first two servers; the third answers for itself.
  const members = [member(1, { access: GUARDED }), member(2, { access: GUARDED }), member(3)]
  const heard = status({ members, access: balancer })
  return overviewOf(
    observation({
      status: heard,
      told: reportedBy(3, status(third && { access: third })),
      balancers: [{ host: 'lb', port: 5002, failure: null, status: heard }],
    }),
  )
}

function differences(third: ClientAccess | undefined, balancer?: ClientAccess) {
  const { problems, differences } = overview(third, balancer)
  // Nothing may hold up the rolling restart that ends a difference.
  expect(problems.filter((each) => !isAdvisory(each) || PROBLEMS[each.code].blocksRestart)).toEqual(
    [],
  )
  return differences.map(({ text }) => text)
}

test('nothing is shown if all agree, or if a server has not reported it', () => {
  expect([differences(GUARDED), differences(undefined)]).toEqual([[], []])
})

test('a server without a login is named', () => {
  expect(differences({ ...GUARDED, login: false })).toEqual([
    'not all servers require a login: required on 00000001, 00000002; no --auth-file on 00000003',
  ])
})

test('the status warns of a server without a login, but of no other difference', () => {
  const open = { ...GUARDED, login: false }
  expect(overview(open).problems).toMatchObject([
    { code: 'loginsDiffer', text: differences(open)[0] },
  ])
  for (const third of [GUARDED, undefined, { ...GUARDED, tls: 'off' as const }]) {
    expect(overview(third).problems).toEqual([])
  }
})

test.each([
  ['off', 'no TLS'],
  ['optional', 'TLS is optional'],
  ['required', 'TLS is required'],
] as const)('a server or load balancer whose TLS is %s is named', (tls, text) => {
  expect(differences({ ...GUARDED, tls }).join()).toContain(`; ${text} on 00000003`)
  expect(differences(GUARDED, { tls }).join()).toContain(`; ${text} on lb:5002`)
})

test('a server that refuses a command without a login counts as one that requires a login', () => {
  const told = reportedBy(3, status({ access: { login: false, tls: 'off' } }))
  const silences = new Map(['00000001', '00000002'].map((id) => [id, LOGIN]))
  const { differences } = overviewOf(observation({ told, silences }))
  expect(differences.map(({ text }) => text)).toEqual([
    'not all servers require a login: required on 00000001, 00000002; no --auth-file on 00000003',
  ])
})
