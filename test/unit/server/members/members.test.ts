import { expect, test, vi } from 'vitest'
import { DEFAULT_RULES } from '../../../../src/options/defaults.ts'
import { PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { Members, type MembersOptions } from '../../../../src/server/members/members.ts'
import type { MembershipDecision } from '../../../../src/server/members/membership.ts'
import { member } from '../../../support/bin/sightings.ts'

test('a change whose first proposal was refused is logged once it is proposed', () => {
  const config = { members: [member(1), member(2, { voter: false })], floor: 2, protocol: PROTOCOL }
  const proposeConfig = vi
    .fn()
    .mockReturnValueOnce({ refused: 'configPending' })
    .mockReturnValue({ term: 1, index: 2 })
  const info = vi.fn()
  const members = new Members({
    raft: { id: '00000001', term: 1, config, proposeConfig, progressOf: () => undefined },
    clock: { monotonicMs: () => 0, wallMs: () => 0 },
    logger: { info },
    rules: DEFAULT_RULES,
    protocol: config.protocol,
    losses: { amend: (decision: MembershipDecision) => decision },
  } as unknown as MembersOptions)
  members.change()
  expect(info).not.toHaveBeenCalled()
  members.change()
  members.change()
  expect(info.mock.calls).toEqual([
    [{ term: 1 }, 'membership: server 00000002 now counts toward the majority: has caught up'],
  ])
})

test('a new leader does not release three stopping voters of five that have not answered yet', () => {
  const config = { members: [1, 2, 3, 4, 5].map((id) => member(id)), floor: 3, protocol: PROTOCOL }
  const isStopping = (id: string) => Number(id) >= 3
  const unanswered = { state: 'probe', matchIndex: 0, contactMs: 0, isLive: () => false }
  const amend = (decision: MembershipDecision) => decision
  const members = new Members({
    raft: {
      id: '00000001',
      config,
      log: { lastIndex: 5, commitIndex: 4 },
      progressOf: (id: string) => (isStopping(id) ? unanswered : undefined),
    },
    clock: { monotonicMs: () => 10 },
    rules: { ...DEFAULT_RULES, hasToken: true },
    electionTimeoutMs: 600,
    protocol: config.protocol,
    protocolOf: () => config.protocol,
    bytesBehind: () => 0,
    losses: { amend },
    stopped: { amend, has: isStopping },
  } as unknown as MembersOptions)
  expect(members.transferVotes()).toBe(false)
})
