import { expect, test } from 'vitest'
import type { SentItem } from '../../../../../src/server/peers/peer-messages.ts'
import { LeaderView } from '../../../../../src/server/read/leader-reads.ts'
import { type Reader, readerOf } from '../../../../../src/server/read/reads.ts'
import {
  AnyRead,
  type AnyReadsOptions,
} from '../../../../../src/server/shards/routing/any-reads.ts'
import { PrefetchedView } from '../../../../../src/server/shards/routing/prefetched-view.ts'
import { Routes } from '../../../../../src/server/shards/routing/routes.ts'

const SENT = { value: Buffer.from('x'), leftMs: 50 } as SentItem

/** A finished read that found `remote` and missed `missing`; the local shard owns every other key. */
function finishedRead(isOvertaken = false) {
  const machine = {}
  const replica = {
    machine,
    raft: { logTimeMs: 1_000 },
    isLoadingSnapshot: false,
    hasHash: () => true,
    policy: { isClear: true, itemsFor: () => machine },
  }
  const options = { replica, destinations: { routes: new Routes() }, isStopped: false }
  const typed = options as unknown as AnyReadsOptions
  const read = new AnyRead(
    typed,
    [],
    readerOf(() => {}),
    0,
    () => {},
  )
  read.version = options.destinations.routes.version
  read.found.set('remote', SENT).set('missing', null)
  return { options, read, view: new PrefetchedView(typed, read, isOvertaken) }
}

test('prefetched items are readable until the view is released, and are no misses afterwards', () => {
  const { view } = finishedRead()
  expect(view.itemsFor('remote')?.get('remote')).toEqual({ value: SENT.value, expiresAtMs: 1_050 })
  expect(view.itemsFor('missing')?.find('missing', 0)).toBeNull()
  view.release()
  expect([view.itemsFor('remote'), view.itemsFor('missing')]).toEqual([null, null])
})

test('a prefetched item is not readable once its key has migrated', () => {
  const { options, view } = finishedRead()
  options.destinations.routes.allChanged()
  expect(view.itemsFor('remote')).toBeNull()
})

test('an overtaken read has no prefetched items', () => {
  expect(finishedRead(true).view.itemsFor('remote')).toBeNull()
})

test.each<[string, (finished: ReturnType<typeof finishedRead>) => unknown]>([
  ['the local shard did not confirm', ({ read }) => Object.assign(read, { isOwnRead: false })],
  [
    'a snapshot is loading',
    ({ options }) => Object.assign(options.replica, { isLoadingSnapshot: true }),
  ],
  ['the key has left', ({ options }) => Object.assign(options.replica, { hasHash: () => false })],
  ['its route has changed', ({ options }) => options.destinations.routes.allChanged()],
  ['the server has left the shard', ({ options }) => Object.assign(options, { isStopped: true })],
])('a local key is not readable if %s', (_, change) => {
  const finished = finishedRead()
  finished.read.isOwnRead = true
  expect(finished.view.itemsFor('own')).toBe(finished.options.replica.machine)
  change(finished)
  expect(finished.view.itemsFor('own')).toBeNull()
})

test('a read that began behind a write is served by the leader once its keys are known', () => {
  const waiting: Reader[] = []
  const barrier = (reader: Reader) => waiting.push(reader)
  const replica = { machine: { timeMs: 1_000 }, raft: { logTimeMs: 1_000 }, barrier }
  const options = { replica, destinations: { routes: new Routes() } } as unknown as AnyReadsOptions
  const reader = readerOf(
    () => {},
    undefined,
    () => ['own'],
  )
  const read = new AnyRead(options, [], reader, 0, () => {})
  read.start()
  expect(waiting[0]?.keys?.()).toEqual(['own'])
  const fromLeader = new LeaderView()
  fromLeader.sent.set('own', SENT)
  waiting[0]?.done(null, fromLeader)
  const view = new PrefetchedView(options, read, false)
  expect(view.isFromLeader).toBe(true)
  expect(view.itemsFor('own')?.get('own')).toEqual({ value: SENT.value, expiresAtMs: 1_050 })
})
