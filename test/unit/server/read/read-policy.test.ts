/** The tables of the read policy. Each row names the facts that differ from an idle leader's. */
import { expect, test } from 'vitest'
import { AppliedState } from '../../../../src/server/keystore/applied-state.ts'
import type { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import {
  type ConfirmedBy,
  ReadPolicy,
  WHY_EXPIRED,
  WHY_STALE,
  WHY_STALLED,
} from '../../../../src/server/read/read-policy.ts'
import type { Items } from '../../../../src/server/read/read-view.ts'
import { ClientPace } from '../../../../src/server/requests/batch-delay.ts'

const APPLIED = 10
const FILL = 12
const WAIT = { afterIndex: APPLIED + 1 }
/** The obstacles concern the key `page`, and never the key `session`. */
const IDLE = {
  isLeader: true,
  commitIndex: APPLIED,
  knowsCommitIndex: true,
  isOnlyLeader: false,
  isDelegated: false,
  hasFill: false,
  hasTooManyFills: false,
  mayBeResent: false,
  isVolatile: false,
  isInTransit: false,
  isFlushPending: false,
  isSuspected: false,
  /** The page expires 1 ms after the applied time. */
  lagMs: 0,
  isTimeStopped: false,
  holdsLease: false,
  keepsUp: true,
  hasAppliedTerm: true,
  /** Of the log's last entry, which is not applied. */
  lastTimeMs: 0,
  changedKey: '',
  flushAtMs: 0,
  isCacheMode: false,
}
type Row = Partial<typeof IDLE>

function policyOf(row: Row) {
  const facts = { ...IDLE, ...row }
  const isPage = (key: string) => key === 'page'
  const itemsNamed = (name: string) =>
    ({
      name,
      find: (key: string) => (isPage(key) ? { expiresAtMs: 1 } : undefined),
    }) as unknown as Items
  const isDue = (timeMs: number) => timeMs >= 1
  const isFlushDue = (timeMs: number) => facts.flushAtMs !== 0 && facts.flushAtMs <= timeMs
  const machine = {
    ...itemsNamed('applied'),
    appliedIndex: APPLIED,
    timeMs: 0,
    isFlushDue,
    isFlushDueFor: (_: string, timeMs: number) => isFlushDue(timeMs),
    cache: {},
    awaitsEmptying: () => false,
    isCacheMode: facts.isCacheMode,
    items: { isEvictableKey: (key: string) => key !== 'session' },
    mayBeDue: isDue,
    isAnyDue: isDue,
  }
  const lastIndex = facts.hasFill ? FILL : 0
  const keys = { last: { term: 1, index: FILL }, hashes: [1] }
  const policy = new ReadPolicy({
    raft: {
      role: facts.isLeader ? 'leader' : 'follower',
      knowsCommitIndex: facts.knowsCommitIndex,
      logTimeMs: facts.lagMs,
      log: { commitIndex: facts.commitIndex, lastIndex: FILL, lastTimeMs: facts.lastTimeMs },
    },
    fills: {
      lastIndex,
      isLeading: facts.isLeader,
      keys: facts.hasFill && !facts.hasTooManyFills ? keys : null,
      indexOf: (key) => (isPage(key) ? lastIndex : 0),
      mayBeResent: () => facts.mayBeResent,
      itemsFor: () => itemsNamed('log'),
    },
    state: new AppliedState(machine as unknown as StateMachine),
    volatileItemsFor: (key) => (facts.isVolatile && isPage(key) ? itemsNamed('volatile') : null),
    itemsInTransit: () => (facts.isInTransit ? itemsNamed('transit') : null),
    isCacheFlushPending: () => facts.isFlushPending,
    isOnlyLeader: () => facts.isOnlyLeader,
    isDelegatedTo: () => facts.isDelegated,
    stranded: { mayHide: false, hides: () => false },
    keepsUp: () => facts.keepsUp,
    holdsLeaderLease: () => facts.holdsLease,
    holdsFollowerLease: () => facts.holdsLease,
    unapplied: {
      hasAppliedTerm: facts.hasAppliedTerm,
      mayChange: (key) => key === facts.changedKey,
    },
    isTimeStopped: () => facts.isTimeStopped,
    isCacheSuspected: () => facts.isSuspected,
    hasDiskFailed: () => false,
  })
  const sourceOf = (key: string, isLocal = false) =>
    (policy.itemsFor(key, isLocal) as { name?: string } | null)?.name ?? null
  return { policy, machine, sourceOf }
}

test.each<[Row, ConfirmedBy]>([
  [{}, null],
  [{ isOnlyLeader: true }, 'server'],
  [{ isDelegated: true }, 'client'],
  [{ isDelegated: true, isOnlyLeader: true }, 'client'],
  [{ isDelegated: true, isOnlyLeader: true, knowsCommitIndex: false }, null],
  [{ isOnlyLeader: true, commitIndex: APPLIED + 1 }, null],
])('with %j, a read is confirmed at once by %s', (row, confirmer) => {
  expect(policyOf(row).policy.confirmerNow(new ClientPace())).toBe(confirmer)
})

test.each<[Row, string]>([
  [{}, 'session page absent'],
  [{ holdsLease: false }, ''],
  [{ keepsUp: false }, ''],
  [{ hasAppliedTerm: false }, ''],
  [{ changedKey: 'page' }, 'session absent'],
  [{ lastTimeMs: 1 }, 'session absent'],
  [{ lastTimeMs: 1, flushAtMs: 1 }, ''],
  [{ lagMs: 2_001 }, 'session absent'],
  [{ isCacheMode: true }, 'session page'],
])("with %j, a follower's lease answers the keys '%s'", (row, leased) => {
  const { policy } = policyOf({ isLeader: false, holdsLease: true, ...row })
  const keys = ['session', 'page', 'absent']
  expect(keys.filter((key) => policy.isLeased([key])).join(' ')).toBe(leased)
  expect(policy.isLeased(keys)).toBe(leased === keys.join(' '))
})

test.each<[Row, string | null, string | null]>([
  [{}, 'applied', 'applied'],
  [{ hasFill: true }, 'log', 'log'],
  [{ hasFill: true, lagMs: 1 }, null, 'log'],
  [{ hasFill: true, mayBeResent: true }, null, null],
  [{ hasFill: true, isLeader: false }, null, 'applied'],
  [{ lagMs: 2_000 }, 'applied', 'applied'],
  [{ lagMs: 2_001 }, null, 'applied'],
  [{ lagMs: 2_001, isTimeStopped: true }, null, 'applied'],
  [{ isFlushPending: true }, null, 'applied'],
  [{ isSuspected: true }, null, null],
  [{ isInTransit: true }, 'transit', 'transit'],
  [{ isVolatile: true, isSuspected: true, lagMs: 2_001 }, 'volatile', 'volatile'],
])('with %j, a confirmed read uses %s, and a local read %s', (row, confirmed, local) => {
  const { policy, sourceOf } = policyOf(row)
  expect([sourceOf('page'), sourceOf('page', true)]).toEqual([confirmed, local])
  expect(sourceOf('session')).toBe('applied')
  const refusal = row.isSuspected ? WHY_STALE : row.isTimeStopped && WHY_EXPIRED
  const otherwise = refusal ? { refusal } : WAIT
  expect(policy.forKey('page')).toEqual(confirmed ? 'now' : otherwise)
  expect(policy.forKeys(['session', 'page'])).toEqual(confirmed || refusal ? 'now' : WAIT)
})

test.each<[Row, string]>([
  [{}, 'is given'],
  [{ hasFill: true }, 'names the fills'],
  [{ hasFill: true, hasTooManyFills: true }, 'waits'],
  [{ hasFill: true, hasTooManyFills: true, commitIndex: FILL }, 'is given'],
  [{ lagMs: 2_001 }, 'is given'],
])("with %j, a follower's read index %s", (row, expected) => {
  const { policy } = policyOf(row)
  const unnamed = policy.admitsFollower(policy.horizon) ? 'is given' : 'waits'
  expect(policy.pendingKeys ? 'names the fills' : unnamed).toBe(expected)
})

test.each<Row>([{ hasFill: true }, { lagMs: 2_001 }])(
  'a listing waits for %j, unless it began earlier',
  (row) => {
    const { policy } = policyOf(row)
    expect(policy.forShard(policy.horizon)).toEqual(WAIT)
    expect(policy.forShard({ fillIndex: 0, timeMs: 0 })).toBe('now')
  },
)

test('after a stall, reads that would wait are refused until an entry is applied', () => {
  const { policy, machine } = policyOf({ lagMs: 2_001 })
  policy.noteStall()
  expect([policy.refusalOf('page'), policy.refusalOf('session')]).toEqual([WHY_STALLED, null])
  machine.appliedIndex++
  expect(policy.refusalOf('page')).toBeNull()
})
