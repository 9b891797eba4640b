import { expect, test } from 'vitest'
import { describeTolerance, recoveryAdvice } from '../../../src/admin/machines.ts'
import { describeStatus } from '../../../src/admin/status-screen.ts'
import { member, status } from '../../support/bin/sightings.ts'

test('the advice for a dead voter names its replacement before its removal', () => {
  const members = [member(0), member(1), member(2, { lastHeardMsAgo: 5_000 })]
  expect(describeTolerance(status({ members }))).toMatch(
    /cannot survive a dead machine.\nNext: start .*raftcached join on .*raftcached remove \w+$/,
  )
})

test('with two machines, join and status name the machine that must not be rebooted', () => {
  const members = [member(1, { sip: '10.0.0.1' }), member(2, { sip: '10.0.0.2', voter: false })]
  const two = status({ members, hasToken: true, isSingle: true })
  expect(describeTolerance(two)).toContain('Do not reboot 10.0.0.1:')
  expect(describeStatus(two).replace(/\s+/g, ' ')).toContain('do not reboot 10.0.0.1,')
})

test("the advice to recover names the package's data directory", () => {
  expect(recoveryAdvice('10.0.0.2')).toContain('DIR is /var/lib/raftcached-serve')
})
