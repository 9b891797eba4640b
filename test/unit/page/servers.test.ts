/** The changes that the table of servers offers. */
import { expect, test } from 'vitest'
import { snapshotOf } from '../../../src/http/dashboard/snapshot.ts'
import { periodOf } from '../../../src/page/history.ts'
import { serversTable } from '../../../src/page/servers.ts'
import { member, observation, status } from '../../support/bin/sightings.ts'

test.each([
  ['no other member', [], false],
  ['only a learner', [member(2, { voter: false })], false],
  ['only a dead learner', [member(2, { voter: false, alive: false })], false],
  ['another voter', [member(2)], true],
])('a leadership transfer requires another voter: %s', (_, others, isOffered) => {
  const observed = observation({ status: status({ members: [member(1), ...others] }) })
  const snapshot = {
    ...snapshotOf({ atMs: 0, observation: observed, records: [], ownEvents: [] }),
    from: null,
    addresses: [],
    access: { right: 'admin', prefix: '' } as const,
  }
  const table = JSON.stringify(serversTable(snapshot, periodOf(snapshot)))
  expect(table.includes('Transfer leadership')).toBe(isOffered)
})
