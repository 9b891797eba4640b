import { expect, test } from 'vitest'
import { whyNoVote } from '../../../../src/server/members/readiness.ts'

const member = (id: string, host: string, voter: boolean) => {
  return { id, cip: host, cport: 7001, sip: host, sport: 6001, voter }
}
const VOTERS = [member('a', 'pod-0', true), member('b', 'pod-1', true), member('c', 'pod-2', true)]

const whyAt = (id: string, members: typeof VOTERS, ...silent: string[]) =>
  whyNoVote(id, { members }, (each) => silent.includes(each))

test('a voter and a standby count as ready', () => {
  const members = [...VOTERS, member('d', 'pod-3', false)]
  expect(['a', 'd'].map((id) => whyAt(id, members))).toEqual([null, null])
})

test('a server is not ready while its predecessor is a voter, or while its vote is needed', () => {
  const learner = member('d', 'pod-2', false)
  expect(whyAt('d', VOTERS)).toMatch(/not a member/)
  expect(whyAt('d', [...VOTERS, learner])).toMatch(/not replaced the voter c/)
  expect(whyAt('d', [...VOTERS.slice(0, 2), learner])).toMatch(/not a voter/)
})

test('while a voter is silent, only the voters are ready', () => {
  const members = [...VOTERS, member('d', 'another address', false)]
  expect(whyAt('a', members, 'c')).toBeNull()
  expect(whyAt('d', members, 'c')).toMatch(/not replaced the voter c/)
})

test('the founder is not ready while its cluster is forming', () => {
  const config = { members: VOTERS.slice(0, 1), isForming: true } as const
  expect(whyNoVote('a', config, () => false)).toMatch(/forming/)
})
