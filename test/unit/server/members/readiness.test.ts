import { expect, test } from 'vitest'
import { whyNoVote } from '../../../../src/server/members/readiness.ts'

const member = (id: string, host: string, voter: boolean) => {
  return { id, cip: host, cport: 7001, sip: host, sport: 6001, voter }
}
const VOTERS = [member('a', 'pod-0', true), member('b', 'pod-1', true), member('c', 'pod-2', true)]

test('a voter and a standby count as ready', () => {
  const members = [...VOTERS, member('d', 'pod-3', false)]
  expect(['a', 'd'].map((id) => whyNoVote(id, members))).toEqual([null, null])
})

test('a server is not ready while its predecessor is a voter, or while its vote is needed', () => {
  const learner = member('d', 'pod-2', false)
  expect(whyNoVote('d', VOTERS)).toMatch(/not a member/)
  expect(whyNoVote('d', [...VOTERS, learner])).toMatch(/not replaced the voter c/)
  expect(whyNoVote('d', [...VOTERS.slice(0, 2), learner])).toMatch(/not a voter/)
})
