import { expect, test } from 'vitest'
import { shared, sharedPerPrefix } from '../../../src/http/shared.ts'

function counted() {
  const made: {
    before: number | null
    resolve: (n: number) => void
    reject: (e: Error) => void
  }[] = []
  const time = { nowMs: 0 }
  const clock = { monotonicMs: () => time.nowMs, passedMs: () => 0, wallMs: () => 0 }
  const make = (before: number | null) =>
    new Promise<number>((resolve, reject) => void made.push({ before, resolve, reject }))
  return { ask: shared({ clock, forMs: 500, rememberedMs: 15_000, make }), made, time }
}

test('callers during a computation, or soon after it, share its result', async () => {
  const { ask, made, time } = counted()
  const all = [ask(), ask()]
  time.nowMs = 2_000 // it takes long
  all.push(ask())
  expect(made).toHaveLength(1)
  made[0]?.resolve(1)
  expect(await Promise.all([...all, ask()])).toEqual([1, 1, 1, 1])
  time.nowMs = 2_499
  expect(await ask()).toBe(1)
  time.nowMs = 2_500
  const later = [ask(), ask()]
  expect(made).toHaveLength(2)
  expect(made[1]?.before).toBe(1)
  made[1]?.resolve(2)
  expect(await Promise.all(later)).toEqual([2, 2])
  time.nowMs = 20_000
  void ask()
  expect(made[2]?.before).toBeNull()
})

test('a failure reaches all callers, and is not cached', async () => {
  const { ask, made } = counted()
  const all = Promise.allSettled([ask(), ask()])
  made[0]?.reject(new Error('nobody answers'))
  expect((await all).map(({ status }) => status)).toEqual(['rejected', 'rejected'])
  const next = ask()
  made[1]?.resolve(1)
  expect(await next).toBe(1)
})

test('users with different key prefixes do not share a result', async () => {
  const clock = { monotonicMs: () => 0, passedMs: () => 0, wallMs: () => 0 }
  let count = 0
  const ask = sharedPerPrefix({ clock, forMs: 500, rememberedMs: 0, make: async () => ++count })
  const users = [null, { prefix: 'shop:' }, { prefix: '' }, { prefix: 'shop:' }]
  expect(await Promise.all(users.map((user) => ask({ user })))).toEqual([1, 2, 1, 2])
})
