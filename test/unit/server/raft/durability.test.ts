/**
 * A server acknowledges only what is on its disk, and keeps what it has acknowledged. Most tests
 * give the core several inputs between two calls of `takeReady`, as a busy driver does.
 */
import { describe, expect, test } from 'vitest'
import { InvariantError } from '../../../../src/protocol/invariant.ts'
import { Raft } from '../../../../src/server/raft/raft.ts'
import {
  createEntry,
  describeEntries,
  parseConfig,
  parseId,
  parseMessage,
} from '../../../support/server/raft/describe.ts'
import { firstStart } from '../../../support/server/raft/first-start.ts'
import { Scenario } from '../../../support/server/raft/scenario.ts'

/** Server 2, which has committed entry 2/2, and has begun to write the entries 2/3 and 2/4. */
function startFollower() {
  const raft = Scenario.withLeader('1 2 3').raft(2)
  const step = (text: string) => raft.step(parseMessage(text, 0))
  step('1->2 append term=2 prev=2/2 commit=2 [2/3 "x", 2/4 "y"]')
  raft.takeReady()
  return {
    raft,
    step,
    stable: (id: string) => raft.stable(parseId(id)),
    snapshot: (id: string) =>
      raft.snapshotReceived({ last: parseId(id), config: raft.config, timeMs: 0 }),
  }
}

describe('writes', () => {
  test('the write of a replaced entry does not acknowledge its replacement', () => {
    const { raft, step, stable } = startFollower()
    step('3->2 append term=3 prev=2/3 commit=2 [3/4 noop]')
    raft.takeReady()
    stable('2/4')
    expect(raft.takeReady()).toBeNull()
    stable('3/4')
    expect(raft.takeReady()?.messages).toMatchObject([{ type: 'appendResp', matchIndex: 4 }])
  })

  test('an entry that was replaced and restored is acknowledged only after its second write', () => {
    const { raft, step, stable } = startFollower()
    step('3->2 append term=3 prev=2/3 commit=2 [3/4 noop]')
    step('1->2 append term=4 prev=2/3 commit=2 [2/4 "y"]')
    stable('2/4')
    expect(raft.takeReady()?.messages).toEqual([])
    stable('2/4')
    expect(raft.takeReady()?.messages).toMatchObject([{ type: 'appendResp', matchIndex: 4 }])
  })

  test('an entry that is replaced before its write begins is not written', () => {
    const { raft, step } = startFollower()
    step('1->2 append term=2 prev=2/4 commit=2 [2/5 "z"]')
    step('3->2 append term=3 prev=2/3 commit=2 [3/4 noop]')
    expect(describeEntries(raft.takeReady()?.entries ?? [])).toBe('3/4 noop')
  })

  test('the stable index does not go back', () => {
    const { raft, stable } = startFollower()
    stable('2/4')
    stable('2/3')
    expect(raft.log.stableIndex).toBe(4)
  })

  test('a vote is not sent before it is saved', () => {
    const { raft, step } = startFollower()
    step('3->2 vote term=3 last=2/4 handover')
    expect(raft.takeWhileSaving().messages).toEqual([])
    expect(raft.takeReady()).toMatchObject({
      hardState: { term: 3, vote: '3' },
      messages: [{ type: 'voteResp', granted: true }],
    })
  })

  test('commands may be applied before they are durable here, but a configuration may not', () => {
    const { raft, step } = startFollower()
    step('1->2 append term=2 prev=2/4 commit=5 [2/5 config(1 2)]')
    expect(describeEntries(raft.log.takeCommitted(Infinity, true))).toBe('2/3 "x", 2/4 "y"')
  })

  test('a compaction of entries that are not applied, or not durable, is a violation', () => {
    const { raft, step, stable } = startFollower()
    stable('2/3')
    expect(() => raft.compact(3)).toThrow(InvariantError)
    step('1->2 heartbeat term=2 commit=4')
    raft.log.takeCommitted(Infinity, true)
    expect(() => raft.compact(4)).toThrow(InvariantError)
  })
})

describe('snapshots', () => {
  test('a snapshot of durable entries does not drop the acknowledged entries after it', () => {
    const { raft, stable, snapshot } = startFollower()
    stable('2/4')
    snapshot('2/3')
    expect(raft.log.lastIndex).toBe(4)
  })

  test('a snapshot from before the start of the log does not drop committed entries', () => {
    const { raft, snapshot } = startFollower()
    raft.compact(2)
    snapshot('1/1')
    expect(raft.log.commitIndex).toBe(2)
  })

  test('a snapshot replaces conflicting entries, instead of committing them', () => {
    const { raft, step, stable, snapshot } = startFollower()
    stable('2/4')
    step('3->2 heartbeat term=3')
    snapshot('3/4')
    expect(raft.takeReady()).toMatchObject({ committed: [], install: { last: parseId('3/4') } })
  })

  test('a snapshot is installed if its last entry is only in memory', () => {
    expect(startFollower().snapshot('2/4')).toBe(true)
  })

  test('entries that a snapshot has dropped are not written after it', () => {
    const { raft, step, snapshot } = startFollower()
    step('1->2 append term=2 prev=2/4 commit=2 [2/5 "z"]')
    snapshot('2/9')
    expect(raft.takeReady()?.entries).toEqual([])
  })

  test('entries after a snapshot are not applied before it is installed', () => {
    const config = parseConfig('a b c')
    const first = createEntry(parseId('1/1'), 0, { kind: 'config', config })
    const raft = new Raft({ ...firstStart(first, config), createEntry, mayApplyAhead: () => true })
    raft.snapshotReceived({ last: parseId('1/9'), config, timeMs: 0 })
    raft.step(parseMessage('b->a append term=1 prev=1/9 commit=10 [1/10 "x"]', 0))
    expect(raft.takeWhileSaving().committed).toEqual([])
    expect(raft.takeReady()).toMatchObject({ install: { config }, committed: [{ index: 10 }] })
  })

  test('a leader installs no snapshot', () => {
    const raft = Scenario.withLeader('1 2 3').raft(1)
    expect(raft.snapshotReceived({ last: parseId('2/9'), config: raft.config, timeMs: 0 })).toBe(
      false,
    )
  })
})
