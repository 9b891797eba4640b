import { expect, test } from 'vitest'
import type { PeerState } from '../../../../src/protocol/cluster/tunnel.ts'
import {
  judgeFormation,
  type PeerReply,
  portHint,
  strangersIn,
} from '../../../../src/server/discovery/peer-list/formation-rules.ts'

const PEERS = ['a:6001', 'b:6001', 'c:6001']
const named = (host: string) => ({ host, port: 6001 })
const self = (host: string): PeerReply => ({ kind: 'self', name: named(host) })
const silent = (host: string): PeerReply => {
  return { kind: 'silent', name: named(host), why: 'does not answer' }
}
function empty(host: string, changes: Partial<PeerState> = {}): PeerReply {
  const state = { life: host, peers: PEERS, isEmpty: true, isCandidate: false, hasLeader: false }
  const unknown = { cluster: null, server: null, formingVoters: null }
  return { kind: 'answer', name: named(host), state: { ...state, ...unknown, ...changes } }
}
const member = (host: string, changes: Partial<PeerState> = {}) =>
  empty(host, { isEmpty: false, cluster: 'x', server: host, ...changes })

const twice = (first: PeerReply[], second = first) =>
  judgeFormation(second, judgeFormation(first, null))

test('the first name founds a cluster once the same processes have been empty twice', () => {
  const round = [self('a'), empty('b'), empty('c')]
  expect(judgeFormation(round, null).kind).toBe('candidate')
  expect(twice(round).kind).toBe('found')
  expect(twice(round, [self('a'), empty('b'), empty('c', { life: 'new' })]).kind).toBe('candidate')
})

test.each([
  ['c:6001 does not answer', [self('a'), empty('b'), silent('c')]],
  ['a:6001 is to found', [empty('a'), self('b'), empty('c')]],
  ['c:6001 leads to the same server as b:6001', [self('a'), empty('b'), empty('c', { life: 'b' })]],
  ['b:6001 leads to the same server as a:6001', [self('a'), self('b'), empty('c')]],
  ['no name in --peers leads to this server', [empty('a'), empty('b'), empty('c')]],
  ['b:6001 also has the first name', [self('a'), empty('b', { isCandidate: true }), empty('c')]],
  ['c:6001 has other --peers', [self('a'), empty('b'), empty('c', { peers: [...PEERS, 'd:1'] })]],
  ['c:6001 has data', [self('a'), empty('b'), empty('c', { isEmpty: false })]],
  ['the cluster of c:6001 has no leader', [self('a'), empty('b'), member('c')]],
])('no cluster is founded if %s', (why, round) => {
  expect(twice(round)).toEqual({ kind: 'wait', why: expect.stringContaining(why) })
})

test('a silent peer is not mistaken for this server', () => {
  expect(twice([silent('a'), self('b'), empty('c')])).toMatchObject({
    why: expect.stringMatching(/because a:6001 does not answer$/),
  })
})

test('an empty server joins the cluster that has a leader, whoever else is silent or outdated', () => {
  const recovered = member('c', { cluster: 'y.1-c', hasLeader: true })
  for (const other of [silent('b'), empty('b'), member('b')]) {
    const verdict = judgeFormation([self('a'), other, recovered], null)
    expect(verdict).toEqual({ kind: 'join', cluster: 'y', members: [named('c')] })
  }
  expect(twice([self('a'), member('b', { hasLeader: true }), recovered]).kind).toBe('wait')
})

test('moving a directory away is advised only if every peer is known to have no write and no quorum', () => {
  const advises = (...others: PeerReply[]) =>
    JSON.stringify(twice([self('a'), ...others])).includes('move away the data directory')
  const orphan = member('b', { formingVoters: ['lost'] })
  expect(advises(orphan, empty('c'))).toBe(true)
  expect(advises(orphan, member('c', { formingVoters: [] }))).toBe(true)
  expect(advises(orphan, silent('c'))).toBe(false)
  expect(advises(orphan, member('c'))).toBe(false)
  expect(advises(member('b', { formingVoters: ['b'] }), empty('c'))).toBe(false)
})

test('only a silent name with another port suggests a wrong port', () => {
  expect(portHint([self('a'), empty('b'), silent('c')], 6002)).toContain('here 6002')
  expect(portHint([self('a'), empty('b'), silent('c')], 6001)).toBe('')
  expect(portHint([self('a'), empty('b'), empty('c')], 6002)).toBe('')
})

test('a peer is a stranger if its cluster has another origin', () => {
  const round = [self('a'), member('b', { cluster: 'x.1-b' }), member('c', { cluster: 'y' })]
  expect(strangersIn(round, 'x')).toEqual([
    { text: expect.stringContaining('c:6001 has the data of cluster y'), hasLeader: false },
  ])
})

test('an empty peer is no stranger', () => {
  expect(strangersIn([self('a'), empty('b'), silent('c')], 'x')).toEqual([])
})
