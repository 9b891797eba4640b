import { expect, test } from 'vitest'
import { describeTolerance } from '../../../src/admin/machines.ts'
import { member, status } from '../../support/bin/sightings.ts'

test('the advice for a dead voter names its replacement before its removal', () => {
  const members = [member(0), member(1), member(2, { lastHeardMsAgo: 5_000 })]
  expect(describeTolerance(status({ members }))).toMatch(
    /no machine may fail now.\nNext: start .*raftcached join TOKEN.*raftcached remove \w+$/,
  )
})
