/** Corrupts or misuses the parts of a replica. For the Raft core, see raft/invariants.test.ts. */
import { expect, test } from 'vitest'
import { LogDistance } from '../../../src/server/members/log-distance.ts'
import { Members } from '../../../src/server/members/members.ts'
import { ClientReads } from '../../../src/server/read/client-reads.ts'
import { Reads } from '../../../src/server/read/reads.ts'
import { ClientState, waiterOf } from '../../../src/server/requests/writes.ts'
import { Forwarder } from '../../../src/server/write/forwarder.ts'
import { Proposals } from '../../../src/server/write/proposals.ts'

const newWaiter = () => waiterOf(new ClientState(), () => {})

test('proposals assert their terms, their count and a single outcome', () => {
  const proposals = new Proposals({ settleOrphan: () => true } as never)
  const [id, waiter] = [{ index: 5, term: 2 }, newWaiter()]
  const outcome = { kind: 'applied', reply: 'STORED', index: 5 } as const
  proposals.track(id, waiter)
  proposals.answerEarly(id, waiter, outcome)
  expect(() => proposals.answerEarly(id, waiter, outcome)).toThrow('does not wait (index 5)')
  expect(() => proposals.answerEarly(id, { from: 'b' } as never, outcome)).toThrow('second outcome')
  expect(() => proposals.track({ ...id, term: 1 }, waiter)).toThrow('term 1, laterTerm 2')
  proposals.count = -1
  expect(() => proposals.track({ ...id, term: 3 }, waiter)).toThrow('negative (index 5, count -1)')
})

test('the forwarder asserts the positions and counts of its writes', () => {
  const options = { leadership: { leaderId: null }, metrics: { at: () => 0 } }
  const forwarder = new Forwarder({ ...options, epoch: () => 0, groupProtocol: () => 15 } as never)
  const [command, waiter] = [Buffer.from('delete k\r\n'), newWaiter()]
  forwarder.write(command, waiter, 0)
  for (const at of [0, 1]) expect(() => forwarder.resubmit(command, waiter, at)).toThrow('not free')
  waiter.client.waitingCount = 0
  expect(() => forwarder.finishAll('stopping')).toThrow('negative (waitingCount -1')
})

test('no read is served from an older or an uncommitted state', () => {
  const reads = new Reads({ firstId: 1 } as never)
  reads.serve(7)
  expect(() => reads.serve(6)).toThrow('appliedIndex 6, servedIndex 7')
  const facts = { raft: { log: { commitIndex: 6 } }, state: { machine: { appliedIndex: 7 } } }
  const direct = new ClientReads({ ...facts, policy: { confirmerNow: () => 'server' } } as never)
  expect(() => direct.canReadNow('keys')).toThrow('appliedIndex 7, commitIndex 6')
})

test("a member's distance from the leader is never negative", () => {
  const raft = { log: { lastIndex: 6 }, progressOf: () => ({ matchIndex: 7 }) }
  expect(() => new Members({ raft } as never).isLive('b')).toThrow('id b, lag -1')
  const distance = new LogDistance()
  distance.add(-1)
  expect(() => distance.mark(1)).toThrow('bytes -1, markedBytes 0')
})
