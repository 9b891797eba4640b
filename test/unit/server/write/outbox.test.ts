import { expect, test } from 'vitest'
import { GAP, NO_SESSION } from '../../../../src/protocol/commands/session-lines.ts'
import type { Forward } from '../../../../src/server/peers/peer-messages.ts'
import type { Outgoing } from '../../../../src/server/requests/writes.ts'
import { Outbox, RUN_COMMANDS_MAX } from '../../../../src/server/write/outbox.ts'

const SESSION = 7
const NON_MEMBER = { isMember: false, appliesSoon: () => false }

const applied = (reply: string, index: number) => ({ kind: 'applied', reply, index }) as const

/** A write that is long enough to be a batch of its own. */
const write = (): Outgoing => ({
  command: Buffer.alloc(20_000),
  epoch: 0,
  isGet: false,
  valueBytes: 0,
  mayBeFill: false,
  waiter: { hasPinnedReads: true },
  answer: null,
  isDone: false,
  openCount: 0,
  whyNotTaken: '',
})

function createOutbox(differs: Partial<ConstructorParameters<typeof Outbox<Outgoing>>[0]> = {}) {
  const sent: Forward[] = []
  const finished: Outgoing[] = []
  const outbox = new Outbox<Outgoing>({
    raft: { id: 'follower', term: 1, leaderId: 'leader' },
    isMember: true,
    appliesSoon: () => true,
    onFilled: () => {},
    nextId: () => 1,
    send: (message) => sent.push(message) > 0,
    finish: (each) => void finished.push(each),
    ...differs,
  })
  return { outbox, sent, finished }
}

test('a write that the leader has applied is not sent again in a new session', () => {
  const { outbox, sent, finished } = createOutbox()
  const writes = [write(), write()]
  for (const each of writes) outbox.add(each)
  outbox.send(0)
  outbox.opened(1, applied('OPEN', SESSION), 0)
  outbox.send(0)
  outbox.answered(SESSION, RUN_COMMANDS_MAX, { kind: 'unknown', why: 'lost' }, 0)
  outbox.answered(SESSION, 2 * RUN_COMMANDS_MAX, applied('STORED', 9), 0)
  outbox.send(100) // resends only the first
  outbox.answered(SESSION, RUN_COMMANDS_MAX, applied(NO_SESSION, 10), 100)
  sent.length = 0
  outbox.send(200)
  expect([sent.length, finished.length]).toEqual([0, 2])
})

test.each([
  ['is final if only one leader has received the write', ['old'], 1],
  ['is not final if a newer leader may have applied the write', ['old', 'new'], 0],
])('a refusal for lack of space %s', (_, leaders, finishedCount) => {
  const raft = { id: 'follower', term: 1, leaderId: 'old' }
  const { outbox, finished } = createOutbox({ raft })
  outbox.add(write())
  outbox.send(0)
  outbox.opened(1, applied('OPEN', SESSION), 0)
  for (const [at, leaderId] of leaders.entries()) {
    Object.assign(raft, { term: at + 1, leaderId })
    outbox.send(100 * at)
  }
  outbox.answered(SESSION, RUN_COMMANDS_MAX, { kind: 'notStored', why: 'out of disk space' }, 200)
  expect(finished).toHaveLength(finishedCount)
})

test.each([
  ['refusal', applied(GAP, 9)],
  ['refusal', { kind: 'refused', why: 'an earlier write was refused' } as const],
  ['outcome', applied('STORED', 9)],
])('a batch whose %s was lost is resent while later batches get %j', (_, outcome) => {
  const { outbox, sent } = createOutbox({
    raft: { id: 'server', term: 1, leaderId: 'leader' },
    ...NON_MEMBER,
  })
  const short = () => ({ ...write(), command: Buffer.alloc(10), waiter: {} })
  outbox.add(short())
  outbox.send(0)
  outbox.opened(1, applied('OPEN', SESSION), 0)
  outbox.send(0)
  const resentAtMs: number[] = []
  for (let nowMs = 100; nowMs <= 3_000; nowMs += 100) {
    sent.length = 0
    outbox.add(short())
    outbox.send(nowMs)
    for (const { id } of sent.flatMap(({ requests }) => requests)) {
      if (id === RUN_COMMANDS_MAX) resentAtMs.push(nowMs)
      else outbox.answered(SESSION, id, outcome, nowMs)
    }
  }
  expect(resentAtMs).toEqual([2_100])
})

test('no batch is resent while the oldest batches keep completing', () => {
  const { outbox, sent } = createOutbox()
  for (let count = 0; count < 10; count++) outbox.add(write())
  outbox.send(0)
  outbox.opened(1, applied('OPEN', SESSION), 0)
  outbox.send(0)
  sent.length = 0
  for (let run = 1; run < 10; run++) {
    outbox.applied(run, 0, applied('STORED', run))
    outbox.send(run * 1_500)
  }
  expect(sent).toEqual([])
})

/** An outbox with a session. `resend` returns the numbers of the batches that it sends again. */
function openOutbox() {
  const raft = { id: 'server', term: 1, leaderId: 'leader' }
  const { outbox, sent } = createOutbox({ raft, ...NON_MEMBER })
  const add = (count: number, bytes: number, nowMs: number) => {
    for (let at = 0; at < count; at++) {
      outbox.add({ ...write(), command: Buffer.alloc(bytes), waiter: {} })
    }
    outbox.send(nowMs)
  }
  const resend = (nowMs: number) => {
    sent.length = 0
    outbox.send(nowMs)
    return sent.flatMap(({ requests }) => requests.map(({ id }) => id / RUN_COMMANDS_MAX))
  }
  add(1, 10, 0)
  outbox.opened(1, applied('OPEN', SESSION), 0)
  outbox.send(0)
  return { raft, outbox, add, resend }
}

test('a backlog of refused batches does not extend the resend timeout', () => {
  const { outbox, add, resend } = openOutbox()
  add(200, 100_000, 0)
  for (let run = 1; run <= 201; run++) {
    outbox.answered(SESSION, run * RUN_COMMANDS_MAX, { kind: 'refused', why: 'busy' }, 0)
  }
  expect(resend(20)).toContain(1) // its refusal is lost
  expect(resend(4_000)).toContain(1)
})

test('a timeout resends no more than the send window at once', () => {
  const { add, resend } = openOutbox()
  add(200, 100_000, 1_000)
  expect(resend(2_100)).toEqual([1, 2, 3])
})

test('the timeout of a batch counts from the completion of its predecessor', () => {
  const { outbox, add, resend } = openOutbox()
  add(1, 10, 1)
  outbox.answered(SESSION, RUN_COMMANDS_MAX, applied('STORED', 9), 5)
  outbox.noteProgress(5)
  expect([resend(2_001), resend(2_010)]).toEqual([[], [2]])
})

test('the backoff ends with a new leader', () => {
  const { raft, resend } = openOutbox()
  for (const nowMs of [20_000, 40_000, 60_000]) expect(resend(nowMs)).toEqual([1])
  Object.assign(raft, { term: 2, leaderId: 'new' })
  expect([resend(61_000), resend(63_100)]).toEqual([[1], [1]])
})

test.each([
  ['a touch', { omitsValue: true }, 10, false, false],
  ['a small gat', {}, 10, true, true],
  ['a large gat', {}, 100_000, true, false],
  ['a large gat at a follower that is behind', {}, 100_000, false, true],
])('values are requested sparingly: %s', (_, waiter, valueBytes, appliesSoon, isRequested) => {
  const { outbox, sent } = createOutbox({ appliesSoon: () => appliesSoon })
  outbox.add({ ...write(), isGet: true, valueBytes, waiter })
  outbox.send(0)
  outbox.opened(1, applied('OPEN', SESSION), 0)
  outbox.send(0)
  expect(sent.at(-1)?.session?.needsValues).toBe(isRequested)
})
