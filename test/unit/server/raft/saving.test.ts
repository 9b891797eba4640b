/** One very slow vote write must not keep a server from campaigning for long afterwards. */
import { expect, test } from 'vitest'
import { Raft } from '../../../../src/server/raft/raft.ts'
import type { Entry } from '../../../../src/server/raft/types.ts'
import { firstStart } from '../../../support/server/raft/first-start.ts'

const HOUR_MS = 3_600_000

function startVoter(): Raft<Entry> {
  const member = { voter: true, cip: 'h', cport: 1, sip: 'h', sport: 1 }
  const config = { members: ['a', 'b', 'c'].map((id) => ({ ...member, id })), floor: 2 }
  const first: Entry = { term: 1, index: 1, timeMs: 0, bytes: 10, config }
  return new Raft<Entry>({
    ...firstStart(first, config),
    createEntry: (id, timeMs) => ({ ...id, timeMs, bytes: 10 }),
  })
}

function tick(raft: Raft<Entry>, nowMs: number): void {
  raft.tick(nowMs, nowMs, nowMs)
}

test.each([
  [
    'its own vote',
    (raft: Raft<Entry>) => {
      raft.campaign()
      raft.step({ type: 'preVoteResp', from: 'b', to: 'a', term: 2, granted: true })
      expect(raft.role).toBe('candidate')
    },
  ],
  [
    'a vote for another',
    (raft: Raft<Entry>) => {
      const last = { term: 1, index: 1 }
      raft.step({ type: 'vote', from: 'b', to: 'a', term: 2, last, handover: false })
    },
  ],
])(
  'a server that waited an hour for disk space with %s campaigns again within half a minute',
  (_, vote) => {
    const raft = startVoter()
    vote(raft)
    expect(raft.takeReady()?.hardState?.term).toBe(2)
    tick(raft, HOUR_MS)
    raft.hardStateSaved()
    raft.takeReady()
    tick(raft, HOUR_MS + 30_000)
    expect(raft.role).toBe('preCandidate')
  },
)
