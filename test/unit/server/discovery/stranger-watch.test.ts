/** What a member does about a listed peer that belongs to another cluster. */
import { expect, test } from 'vitest'
import { StrangerWatch } from '../../../../src/server/discovery/peer-list/stranger-watch.ts'
import { ManualTimers } from '../../../support/io/manual-timers.ts'

const NAMES = ['a', 'b', 'c'].map((host) => ({ host, port: 6001 }))

function watchOf(memberCount: number, hasLeader: boolean, isStrangerLed: boolean) {
  const state = { cluster: 'other', hasLeader: isStrangerLed }
  const timers = new ManualTimers()
  const failures: Error[] = []
  const watch = new StrangerWatch({
    timers,
    peerList: {
      names: NAMES,
      askAll: async () => [{ kind: 'answer', name: NAMES[2], state }],
    } as never,
    cluster: 'own',
    memberCount: () => memberCount,
    hasLeader: () => hasLeader,
    onFailure: (error) => failures.push(error),
  })
  const facts = () => ({
    isReported: watch.conditions.length > 0,
    stops: failures.length > 0,
    checksAgain: timers.waitingCount > 0,
  })
  return { watch, facts }
}

test.each([
  ['a sole member stops beside a stranger with a leader', 1, true, true, true, true],
  ['a sole member only reports a stranger without a leader', 1, true, false, true, false],
  ['a cluster of several members only reports a stranger', 2, true, true, true, false],
  ['a complete cluster without a leader reports a stranger', 3, false, true, true, false],
  ['a complete cluster with a leader asks no peer', 3, true, true, false, false],
])('%s', async (_, memberCount, hasLeader, isStrangerLed, isReported, stops) => {
  const { watch, facts } = watchOf(memberCount, hasLeader, isStrangerLed)
  await watch.check()
  expect(facts()).toEqual({ isReported, stops, checksAgain: !stops })
})

test('an answer that arrives after the stop has no effect', async () => {
  const { watch, facts } = watchOf(1, true, true)
  const checked = watch.check()
  watch.stop()
  await checked
  expect(facts()).toEqual({ isReported: false, stops: false, checksAgain: false })
})
