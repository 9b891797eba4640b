/** The core's assertions detect corrupt state, and no message that passes validation trips one. */
import { expect, test } from 'vitest'
import { InvariantError } from '../../../../src/protocol/invariant.ts'
import type { LogEntry } from '../../../../src/server/log/record.ts'
import { MessageValidator } from '../../../../src/server/peers/validate.ts'
import type { Message } from '../../../../src/server/raft/messages.ts'
import type { Progress } from '../../../../src/server/raft/progress.ts'
import { Raft } from '../../../../src/server/raft/raft.ts'
import type { Config, EntryId } from '../../../../src/server/raft/types.ts'
import { seededRandom } from '../../../support/random.ts'
import { firstStart } from '../../../support/server/raft/first-start.ts'

const ADDRESS = { voter: true, cip: 'h', cport: 1, sip: 'h', sport: 1 }
const CONFIG = { members: ['a', 'b', 'c'].map((id) => ({ ...ADDRESS, id })), floor: 2 }
const WITH_LEASES: Config = { ...CONFIG, reads: 'lease' }

const entryOf = (id: EntryId) => ({ ...id, timeMs: 0, bytes: 10 }) as LogEntry

function startVoter(config: Config = CONFIG): Raft<LogEntry> {
  const first = { ...entryOf({ term: 1, index: 1 }), config } as unknown as LogEntry
  return new Raft<LogEntry>({ ...firstStart(first, config), createEntry: entryOf })
}

/** Does the driver's work at once. */
function drain(raft: Raft<LogEntry>): void {
  for (let ready = raft.takeReady(); ready; ready = raft.takeReady()) {
    if (ready.hardState) raft.hardStateSaved()
    const last = ready.entries.at(-1)
    if (last) raft.stable(last)
    for (const read of ready.logReads) raft.entriesRead(read, [])
  }
}

function elect(raft: Raft<LogEntry>): void {
  raft.campaign()
  const answer = { from: 'b', to: 'a', term: raft.term + 1, granted: true }
  raft.step({ type: 'preVoteResp', ...answer })
  drain(raft)
  raft.step({ type: 'voteResp', ...answer, wallMs: 0 })
  drain(raft)
}

type Corrupt = (raft: Raft<LogEntry>) => void

test.each<[string, Corrupt, RegExp]>([
  [
    'a commit index beyond the log',
    ({ log }) => Object.assign(log, { commitIndex: 9 }),
    /indexes are out of order .*commitIndex 9, stableIndex 2, lastIndex 3/,
  ],
  [
    'an applied index beyond the commit index',
    ({ log }) => Object.assign(log, { appliedIndex: 3 }),
    /appliedIndex 3, commitIndex 2/,
  ],
  [
    'an entry of a future term',
    ({ log }) => log.append(entryOf({ term: 7, index: 3 })),
    /future term \(term 2, lastTerm 7\)/,
  ],
  [
    "a peer's match index beyond its next index",
    (raft) => Object.assign(raft.progressOf('b') as Progress, { matchIndex: 5 }),
    /to b, matchIndex 5, nextIndex 3/,
  ],
])('a leader with %s hands out no work, and reports the numbers', (what, corrupt, message) => {
  const raft = startVoter()
  elect(raft)
  raft.step({ type: 'appendResp', from: 'b', to: 'a', term: 2, matchIndex: 2 })
  drain(raft)
  corrupt(raft)
  if (!what.includes('future')) raft.propose({ kind: 'time' })
  expect(() => raft.takeReady()).toThrow(message)
})

test('a truncation of committed entries is a violation', () => {
  expect(() => startVoter().log.truncateFrom(1)).toThrow(InvariantError)
})

/** A well-formed message with numbers close to the receiver's own, which no protocol relates. */
function arbitraryMessage(raft: Raft<LogEntry>, below: (bound: number) => number) {
  const near = (number: number) => Math.max(0, number - 3 + below(5))
  const anyIndex = () => (below(4) === 0 ? below(raft.log.lastIndex + 1) : near(raft.log.lastIndex))
  const anyId = (index = anyIndex()) => {
    return { index, term: below(4) === 0 ? near(raft.term) : raft.log.termAt(index) }
  }
  const term = below(5) === 0 ? near(raft.term) : raft.term
  const head = { from: below(5) === 0 ? 'c' : 'b', to: 'a', term }
  const prev = anyId()
  let entryTerm = below(2) === 0 ? prev.term : near(term)
  const entries = Array.from({ length: below(5) }, (_, at) => {
    entryTerm += Number(below(4) === 0)
    return entryOf({ index: prev.index + 1 + at, term: entryTerm })
  })
  const commitIndex = below(2) === 0 ? 0 : anyIndex()
  const holder = below(4)
  const messages: Message<LogEntry>[] = [
    { type: 'append', ...head, prev, entries, commitIndex },
    { type: 'append', ...head, prev, entries, commitIndex },
    { type: 'appendResp', ...head, matchIndex: anyIndex() },
    { type: 'appendResp', ...head, matchIndex: 0, reject: { index: anyIndex(), hint: anyId() } },
    { type: 'heartbeat', ...head, commitIndex, round: below(3) },
    { type: 'heartbeatResp', ...head, round: below(3) },
    { type: 'preVote', ...head, last: anyId() },
    { type: 'vote', ...head, last: anyId(), handover: below(2) === 0 },
    { type: 'voteResp', ...head, granted: below(2) === 0, wallMs: 0 },
    { type: 'timeoutNow', ...head },
    { type: 'readIndex', ...head, id: 1 },
    { type: 'readIndexResp', ...head, id: 1, index: anyIndex() },
  ]
  if (raft.hasFollowerLeases) {
    messages.push(
      { type: 'receipt', ...head, holder, index: anyIndex() },
      { type: 'lease', ...head, holder, index: anyIndex(), id: 1 },
      { type: 'leaseResp', ...head, holder, id: below(4), floorIndex: anyIndex(), ms: below(400) },
      { type: 'leaseRecall', ...head, holder },
      { type: 'leaseReturn', ...head, holder },
    )
  }
  return messages[below(messages.length)] as Message<LogEntry>
}

test.each([
  ['without', CONFIG],
  ['with', WITH_LEASES],
])('%s leases, no sequence of messages that pass validation violates an invariant', (_, config) => {
  const counts = { accepted: 0, dropped: 0, asLeader: 0 }
  for (let seed = 1; seed <= 1_000; seed++) {
    const random = seededRandom(seed)
    const below = (bound: number) => Math.floor(random() * bound)
    const raft = startVoter(config)
    const validator = new MessageValidator()
    for (let nowMs = 0; nowMs < 4_000; nowMs += 20) {
      raft.tick(nowMs, nowMs, nowMs)
      if (below(40) === 0) elect(raft)
      if (below(4) === 0) raft.propose({ kind: 'time' })
      if (below(20) === 0) raft.compact(raft.log.appliedIndex)
      if (raft.hasFollowerLeases) raft.askForLease(nowMs, nowMs)
      const message = arbitraryMessage(raft, below)
      const isDropped = validator.refusalOf(message, raft) !== null
      counts[isDropped ? 'dropped' : 'accepted']++
      if (raft.role === 'leader') counts.asLeader++
      if (!isDropped) raft.step(message)
      if (below(3) > 0) drain(raft)
    }
  }
  expect(Math.min(...Object.values(counts))).toBeGreaterThan(5_000)
})
