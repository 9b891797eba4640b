import { expect, test } from 'vitest'
import type { TargetState } from '../../../../src/server/relay/relay-stream.ts'
import { mayRelayTo, type OwnFacts } from '../../../../src/server/relay/target-rules.ts'

const member = (id: string, voter = true) => ({ id, voter, cip: id, cport: 1, sip: id, sport: 2 })
const OWN: OwnFacts = { id: 'c', origin: 'one', cluster: 'one', term: 5, isAdmitted: false }
const TARGET: TargetState = {
  cluster: 'one',
  term: 5,
  isLeader: false,
  isServing: true,
  isStopping: false,
  needsLogin: false,
  appliedIndex: 9,
  logTimeMs: 1,
  itemSizeMax: 1,
  members: [member('a'), member('b'), member('c')],
}

test.each<[string, boolean, Partial<TargetState>, Partial<OwnFacts>?]>([
  ['a member of the same cluster', true, {}],
  ['a member without a confirmed read', false, { isServing: false }],
  ['a member of another cluster', false, { cluster: 'two' }],
  [
    'a member of another cluster, for a server without data',
    false,
    { cluster: 'two' },
    { cluster: null },
  ],
  ['a member in an earlier term', false, { term: 4 }],
  [
    'a cluster that has evicted this server',
    true,
    { members: ['a', 'b', 'd'].map((id) => member(id)) },
  ],
  ['the sole voter of this learner', true, { members: [member('a'), member('c', false)] }],
  ['a sole voter that does not know this member', false, { members: [member('a')] }],
  ['a sole voter, for a server without data', true, { members: [member('a')] }, { cluster: null }],
  ['a member with users, for a server without users', false, { needsLogin: true }],
  [
    'a member with users, for a server with users',
    true,
    { needsLogin: true },
    { isAdmitted: true },
  ],
])('%s may be the target: %s', (_, expected, target, own) => {
  expect(mayRelayTo({ ...TARGET, ...target }, { ...OWN, ...own })).toBe(expected)
})
