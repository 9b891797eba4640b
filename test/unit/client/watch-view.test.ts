import { expect, test } from 'vitest'
import type { WatchedItem } from '../../../src/client/api.ts'
import { View } from '../../../src/client/watch/view.ts'
import { WatchMemory } from '../../../src/client/watch/watcher.ts'

const ITEM: WatchedItem = {
  value: Buffer.from('a'),
  flags: 0,
  casUnique: 5n,
  expiresAtMs: 10_000,
}

test.each([
  ['nothing', {}, false],
  ['a few milliseconds of expiry', { expiresAtMs: 10_040 }, false],
  ['the expiry', { expiresAtMs: 20_000 }, true],
  ['the value alone', { value: Buffer.from('b') }, true],
  ['the flags', { flags: 1 }, true],
  ['a lower CAS unique', { casUnique: 4n }, true],
])('a state that differs in %s', (_, difference, isChange) => {
  const view = new View()
  view.report('k', ITEM)
  view.take()
  view.report('k', { ...ITEM, ...difference })
  expect(view.take()?.type).toBe(isChange ? 'put' : undefined)
})

test('a key that comes and goes unread leaves nothing behind', () => {
  const view = new View()
  view.report('k', ITEM)
  view.report('k', { ...ITEM, flags: 1 })
  view.report('k', null)
  expect([view.take(), view.bytes]).toEqual([null, 0])
})

test('beyond the memory limit, only watches above their share have to end', () => {
  const memory = Object.assign(new WatchMemory(1_000), { watchCount: 10, bytes: 1_000 })
  expect(memory.allows(900)).toBe(true)
  memory.bytes++
  expect([memory.allows(900), memory.allows(100)]).toEqual([false, true])
})
