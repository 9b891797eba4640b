/** Clusters that form from a list of peers: fixed seeds. */
import { expect, test } from 'vitest'
import type { Action } from '../harness/plans/plan.ts'
import { nthSeed, simulate } from '../harness/plans/presets.ts'

test.each<Action>(['renumbering', 'lost disk', 'lost majority', 'moved disks'])(
  'a list of peers forms one cluster, which survives: %s',
  async (action) => {
    const seed = nthSeed(
      ({ preset, actions }) => preset === 'formation' && actions.includes(action),
    )
    expect((await simulate(seed)).violation).toBeNull()
  },
)

test('the advice after a disk is lost during the formation leads to a cluster', async () => {
  const { violation, limits } = await simulate(4184)
  expect([violation, [...limits]]).toEqual([null, ['disk lost during a formation']])
})
