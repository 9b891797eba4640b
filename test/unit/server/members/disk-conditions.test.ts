/** When a leader transfers leadership because of its disk. */
import { expect, test } from 'vitest'
import { DEFAULT_SLOWNESS } from '../../../../src/server/limits/capacity-rules.ts'
import {
  DiskConditions,
  type DiskConditionsOptions,
} from '../../../../src/server/members/disk-conditions.ts'
import { HEALTHY_DISK } from '../../../support/server/facts.ts'

const STEP_MS = 100
const FULL = { room: 'low', freeBytes: 1e6, keptBytes: 1e9 }

/** A leader with a full disk, which leads again right after it has handed over. */
function handOversIn(ms: number): number[] {
  let nowMs = 1_000
  const handedOverMs: number[] = []
  const members = ['a', 'b', 'c'].map((id) => ({ id, voter: true }))
  const raft = {
    id: 'a',
    role: 'leader',
    leaderId: 'a',
    term: 1,
    isTransferringLeadership: false,
    config: { members },
    log: { stableIndex: 9, lastIndex: 9, owedIndex: 0 },
    progressOf: (id: string) => (id === 'a' ? null : { matchIndex: 9, contactMs: nowMs }),
    transferLeadership: (isFit: (id: string) => boolean) => isFit('b'),
    deferCampaigns: () => {},
  }
  const options = {
    raft,
    disk: FULL,
    itemLimitBytes: () => Number.POSITIVE_INFINITY,
    slowness: DEFAULT_SLOWNESS,
    isStopping: () => false,
    send: () => {},
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    logger: { warn: () => {} },
    onLeadershipTransfer: () => handedOverMs.push(nowMs),
  }
  const conditions = new DiskConditions(options as unknown as DiskConditionsOptions)
  for (const endMs = nowMs + ms; nowMs < endMs; nowMs += STEP_MS) {
    for (const id of ['b', 'c']) conditions.receive(id, HEALTHY_DISK)
    conditions.watch(nowMs, 9)
  }
  return handedOverMs
}

test('a full disk transfers leadership at once, with backoff if leadership returns', () => {
  const times = handOversIn(600_000)
  expect(times[0]).toBeLessThan(1_500)
  expect(times.length).toBeGreaterThan(5)
  // Every five seconds the others would never be brought up to date.
  expect(times.length).toBeLessThan(20)
})
