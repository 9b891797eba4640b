/** Late messages and leadership transfers neither create a second leader nor break a promise. */
import { expect, test } from 'vitest'
import { Scenario } from '../../../support/server/raft/scenario.ts'

test('pre-votes that arrive after the campaign has ended do not elect a second leader', () => {
  const cluster = Scenario.withLeader('1 2 3 4 5')
  cluster.run('closed 3 1', 'closed 4 1', 'closed 5 1', 'campaign 2', 'deliver 2->*')
  cluster.run('delay *->2 preVoteResp', 'tick 1 50', 'deliver', 'release')
  expect([1, 2].map((id) => cluster.raft(id).role)).toEqual(['leader', 'follower'])
})

test('a server that grants a vote ends its own pre-vote', () => {
  const cluster = new Scenario('1 2 3')
  cluster.run('preload 2 2', 'campaign 2')
  expect(cluster.run('inject 1->2 vote term=2 last=1/1')).toContain('granted')
  expect(cluster.raft(2).role).toBe('follower')
})

test("a voter still withholds its vote after another follower's connection closes", () => {
  const cluster = Scenario.withLeader('1 2 3')
  cluster.run('closed 2 3', 'elect 3')
  expect(cluster.raft(1).role).toBe('leader')
})

test('an outdated clock reading does not shorten a promise', () => {
  const cluster = Scenario.withLeader('1 2 3 reads=lease')
  cluster.run('tick 2 -600', 'tick 1 50', 'deliver', 'cut 1', 'tick 2 600', 'tick 3 600', 'elect 3')
  expect(cluster.write(3)).toBe(false)
})

test('a deposed leader does not send the entries that it was reading from its disk', () => {
  const cluster = Scenario.withLeader('1 2 3')
  cluster.run('cut 3', 'propose 1 x', 'deliver', 'restart 1 3', 'closed 2 1', 'elect 1', 'heal')
  cluster.run('tick 1 50', 'deliver 1->3', 'deliver 3->1', 'deliver 1->3')
  expect(cluster.run('deliver 3->1')).toContain('1 reads its log')
  // The append would carry the term of the new leader.
  cluster.run('inject 2->1 heartbeat term=4')
  expect(cluster.run('logread 1')).not.toContain('append')
})

test('the election after a failed transfer does not override promises', () => {
  const cluster = Scenario.withLeader('1 2 3 reads=lease')
  expect(cluster.run('handover 1 2', 'deliver 1->2')).toContain('handover')
  cluster.run('cut 2', 'tick 2 600')
  const requests = cluster.run('inject 3->2 preVoteResp term=4 granted')
  expect(requests).toContain('vote term=4')
  expect(requests).not.toContain('handover')
})

test('a leader ignores timeoutNow', () => {
  const cluster = Scenario.withLeader('1 2 3')
  cluster.run('inject 2->1 timeoutNow term=2')
  expect(cluster.raft(1).role).toBe('leader')
})

test('a transfer keeps its first target', () => {
  const cluster = Scenario.withLeader('1 2 3')
  expect(cluster.run('handover 1 2')).toContain('timeoutNow')
  expect(cluster.run('handover 1 3')).not.toContain('timeoutNow')
})

test('leadership is not transferred to a learner', () => {
  const leader = Scenario.withLeader('1 2 3 | 4').raft(1)
  expect(leader.transferLeadership((id) => id === '4')).toBe(false)
})

test('the configuration does not change during a transfer', () => {
  const cluster = Scenario.withLeader('1 2 3')
  cluster.run('handover 1 2')
  expect(cluster.run('config 1 1 3')).toBe('refused: handingOver')
})

test("a candidate's uncommitted entries may be replaced by the winner of its term", () => {
  const cluster = Scenario.withLeader('1 2 3')
  cluster.run('propose 1 x', 'deliver 1->2')
  expect(cluster.raft(2).settledIndex).toBe(3)
  cluster.run('inject 1->2 timeoutNow term=2')
  expect(cluster.raft(2).settledIndex).toBe(2)
})
