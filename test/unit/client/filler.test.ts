/** The bound on the computation of `getOrSet`. */
import { expect, test, vi } from 'vitest'
import type { Lock } from '../../../src/client/api.ts'
import { type FillCalls, Filler } from '../../../src/client/filler.ts'
import { createNodeIo } from '../../../src/io/node-js.ts'

test('a computation that hangs gives up its lock, and the next caller computes', async () => {
  const limitsMs: number[] = []
  const { timers } = createNodeIo()
  const after: typeof timers.after = (ms, task) => {
    limitsMs.push(ms)
    return timers.after(10, task)
  }
  const filler = new Filler({ ...timers, after })
  const release = vi.fn(async () => true)
  const callsOf = (compute: FillCalls['compute']): FillCalls => ({
    getFirst: async () => null,
    get: async () => null,
    lock: async () => ({ release }) as unknown as Lock,
    compute,
    prepareAdd: () => async () => true,
    track: (fill) => fill,
  })
  const hung = filler.getOrSet(
    'k',
    {},
    callsOf(() => new Promise(() => {})),
  )
  await expect(hung).rejects.toMatchObject({ code: 'timeout' })
  expect([limitsMs, release.mock.calls.length]).toEqual([[60_000], 1])
  expect(
    String(
      await filler.getOrSet(
        'k',
        {},
        callsOf(() => 'new'),
      ),
    ),
  ).toBe('new')
})
