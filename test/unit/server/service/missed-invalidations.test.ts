import { expect, test } from 'vitest'
import { NO_EVICTION } from '../../../../src/protocol/cluster/eviction-settings.ts'
import type { WriteOutcome } from '../../../../src/server/peers/peer-outcomes.ts'
import type { Waiter } from '../../../../src/server/requests/writes.ts'
import { MissedInvalidations } from '../../../../src/server/service/missed-invalidations.ts'

const FAILED: WriteOutcome = { kind: 'notStored', why: 'no leader is known' }
const DONE: WriteOutcome = { kind: 'applied', reply: 'OK', index: 1 }

function create() {
  const due: (() => void)[] = []
  const sent: { line: string; waiter: Waiter }[] = []
  const soon = (run: () => void): void => void due.push(run)
  const missed = new MissedInvalidations({
    io: {
      clock: { monotonicMs: () => 0, wallMs: () => 0, passedMs: () => 0 },
      timers: { soon, after: (_, run) => ({ cancel: () => {}, timer: soon(run) }) },
    },
    logger: { info: () => {}, warn: () => {}, error: () => {} },
    requestTimeoutMs: 1_000,
    serverId: () => 'a',
    store: {
      cacheScope: { lists: { ...NO_EVICTION, evict: ['page'] }, sparesSessions: false },
      isWritable: true,
      refusesWrites: false,
      isSharded: false,
      isUnavailable: () => false,
      write: (line, waiter) => void sent.push({ line: line.toString().trim(), waiter }),
      cacheFlushes: { scan: () => expect.unreachable() },
    },
    onChange: () => {},
  })
  /** Sends the next removals. @param meanwhile Happens before their outcome. */
  const round = (outcome = DONE, meanwhile = (): void => {}): string[] => {
    while (due.length > 0) due.shift()?.()
    const writes = sent.splice(0)
    meanwhile()
    for (const { waiter } of writes) waiter.done(outcome)
    return writes.map(({ line }) => line)
  }
  return { missed, round }
}

function keysOf(prefix: string): string[] {
  return Array.from({ length: 100_001 }, (_, at) => `${prefix}${at}`)
}

test('too many cached keys lead to a flush, and kept keys do not count', () => {
  const { missed, round } = create()
  missed.ended(keysOf('session'), FAILED)
  expect([round(), missed.isAny]).toEqual([[], false])
  missed.ended(keysOf('page'), FAILED)
  expect([round(), missed.isAny]).toEqual([['empty refused a'], false])
})

test.each([
  [['page'], 'delete page compare=0 missed'],
  ['all', 'empty refused a'],
] as const)('the removal for %j is repeated until it follows the last failure', (keys, line) => {
  const { missed, round } = create()
  missed.ended(keys, FAILED)
  expect(round(FAILED)).toEqual([line])
  expect(round(DONE, () => missed.ended(keys, FAILED))).toEqual([line])
  expect(missed.verdictOnRead(['page'], 0)).toBe('wait')
  expect([round(), missed.verdictOnRead(['page'], 0)]).toEqual([[line], 'start'])
})
