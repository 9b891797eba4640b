import { expect, test } from 'vitest'
import type { WatchedItem } from '../../../src/client/api.ts'
import type { Link, Receiver } from '../../../src/client/watch/link.ts'
import { View } from '../../../src/client/watch/view.ts'
import { Watch } from '../../../src/client/watch/watch.ts'
import { WatchMemory } from '../../../src/client/watch/watcher.ts'
import type { Io } from '../../../src/io/io.ts'
import { FOLLOW_WINDOW_BYTES } from '../../../src/protocol/memcached/follow.ts'
import { ManualTimers } from '../../support/io/manual-timers.ts'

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

test("a paused shard resumes when a delete cancels another shard's backlog", async () => {
  const io = { clock: { monotonicMs: () => 0 }, timers: new ManualTimers() } as unknown as Io
  const ignore = () => true
  const watch = new Watch(io, { key: '', isPrefix: true }, 5_000, {
    onUnassigned: ignore,
    onUseless: ignore,
    onProgress: ignore,
    onResized: ignore,
    onEnded: ignore,
  })
  const receivers: Receiver[] = []
  const sent: string[] = []
  for (const hash of [0, 1]) {
    const link = {
      add: (each: Receiver) => receivers.push(each),
      send: (line: string) => sent.push(line),
    }
    watch.assign(link as unknown as Link, [[hash, hash]])
  }
  const large = { ...ITEM, value: Buffer.alloc(FOLLOW_WINDOW_BYTES) }
  receivers[0]?.onState('a', large)
  receivers[1]?.onState('b', large)
  await watch.next()
  receivers[1]?.onState('b', null)
  void watch.next()
  expect(sent).toContainEqual(expect.stringMatching(/^follow-ack 1 /))
})

test('a server that rejects some ranges is avoided, although it keeps others', () => {
  const io = { clock: { monotonicMs: () => 0 }, timers: new ManualTimers() } as unknown as Io
  const ignore = () => true
  const avoided: string[] = []
  const watch = new Watch(io, { key: '', isPrefix: true }, 5_000, {
    onUnassigned: ignore,
    onProgress: ignore,
    onResized: ignore,
    onEnded: ignore,
    onUseless: (server) => avoided.push(server),
  })
  const receivers: Receiver[] = []
  const link = { server: 'a:1', add: (each: Receiver) => receivers.push(each), send: ignore }
  watch.assign(link as unknown as Link, [[0, 9]])
  receivers[0]?.onMoved([[5, 9]])
  expect(avoided).toEqual(['a:1'])
})
