/** Who may name a read index; see docs/internals/design/reads.md#asking-a-majority. */
import { expect, test } from 'vitest'
import { Scenario } from '../../../support/server/raft/scenario.ts'

test('only a leader that has committed an entry of its own term knows the commit index', () => {
  const cluster = Scenario.withLeader('1 2 3')
  expect(cluster.raft(2).knowsCommitIndex).toBe(false)
  cluster.run('handover 1 2', 'deliver 1->2', 'deliver 2->3', 'deliver 3->2')
  expect(cluster.raft(2).role).toBe('leader')
  expect(cluster.raft(2).knowsCommitIndex).toBe(false)
  cluster.run('deliver')
  expect(cluster.raft(2).knowsCommitIndex).toBe(true)
})

test('a leader that has restarted confirms no read with its outdated commit index', () => {
  const cluster = Scenario.withLeader('1 2 3')
  expect(cluster.write(1)).toBe(true)
  cluster.run('restart 1 2')
  cluster.raft(1).readIndex(7, '2')
  expect(cluster.run('read 2 8', 'deliver')).not.toContain('may serve')
})

test('a read index does not commit the unmatched entries of an earlier leader', () => {
  const cluster = new Scenario('1 2 3')
  cluster.run('preload 2 2 2/2 "replaced"', 'inject 1->2 heartbeat term=3', 'read 2 7')
  expect(cluster.run('inject 1->2 readIndexResp term=3 id=7 index=2')).not.toContain('applies')
})
