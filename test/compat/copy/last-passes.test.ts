/** The passes before a switch, which must not list a large cache. The target is a memcached too. */

import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { io } from '../../../bin/lib/io.ts'
import type { ProcedureRun } from '../../../src/procedures/run.ts'
import { describeWindow } from '../../../src/procedures/takeover-plan.ts'
import { Transfer } from '../../../src/procedures/transfer.ts'
import { PassingError } from '../../../src/transfer/memcached/link.ts'
import { MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
import { selectPrefixes } from '../../../src/transfer/memcached/selection.ts'
import { binaryClient, startInterceptor, startRealMemcached } from './servers.ts'

const PAGE_COUNT = 25_000

function peerAt(port: number) {
  const peer = new MemcachedPeer(io, { host: '127.0.0.1', port })
  onTestFinished(() => peer.close())
  return peer
}

async function fillCache(port: number): Promise<void> {
  const sets = Array.from({ length: PAGE_COUNT }, (_, at) => `set p:${at} 0 0 0 noreply\r\n\r\n`)
  const socket = net.connect(port, '127.0.0.1')
  socket.write(`${sets.join('')}mn\r\n`)
  await once(socket, 'data')
  socket.destroy()
}

/**
 * `afterListing` runs once, after the last listing that a pass is sure to follow, so only a later pass can copy
 * its writes. With a watch, that is the second listing from now; otherwise, the first.
 */
async function prepare(flags: string[] = []) {
  const [from, to] = await Promise.all([startRealMemcached(flags), startRealMemcached()])
  const [source, target, old] = [peerAt(from.port), peerAt(to.port), binaryClient(from.port)]
  await fillCache(from.port)
  for (const name of ['same', 'changed', 'deleted', 'touched']) await old.set(`s:${name}`, 'a', 600)
  const directory = await mkdtemp(join(tmpdir(), 'last-passes-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  const run = {
    io,
    host: { makeDirectory: async () => {} },
    operator: { say: () => {} },
    assertNotInterrupted: () => {},
    using: (state: { close(): Promise<void> }) => {
      onTestFinished(() => state.close())
      return state
    },
  } as unknown as ProcedureRun
  const selection = selectPrefixes(['s:'])
  const statePath = join(directory, 'state')
  const transfer = await Transfer.start(run, { source, target, selection, statePath })
  const list = source.list.bind(source)
  const listings = vi.spyOn(source, 'list')
  const afterListing = (work: () => Promise<unknown>, isWatched = true) => {
    if (isWatched) listings.mockImplementationOnce(list)
    listings.mockImplementationOnce(async (...args) => {
      await list(...args)
      await work()
    })
  }
  return { source, target, transfer, listings, afterListing, old, fresh: binaryClient(to.port) }
}

test.each([
  { flags: [], isWatched: true },
  { flags: ['-W'], isWatched: false },
])('every kind of write is copied, with the flags $flags', async ({ flags, isWatched }) => {
  const { source, target, transfer, listings, afterListing, old, fresh } = await prepare(flags)
  const keyLists = vi.spyOn(source, 'listKeys')
  const odd = 's:new \xff%41'
  afterListing(async () => {
    for (const key of ['s:new', odd, 's:changed', 'p:new']) await old.set(key, 'b')
    await old.delete('s:deleted')
    await old.touch('s:touched', 6_000)
  }, isWatched)
  await transfer.converge()
  expect(listings.mock.calls.length === 2 && keyLists.mock.calls.length > 0).toBe(isWatched)
  const keys = ['s:same', 's:new', odd, 's:changed', 's:deleted', 'p:new']
  expect(await Promise.all(keys.map(fresh.get))).toEqual(['a', 'b', 'b', 'b', null, null])
  const [touched] = await target.ask([{ kind: 'inspect', key: 's:touched' }])
  expect(touched?.secondsLeft).toBeGreaterThan(5_000)
  expect(transfer.keyCount).toBe(5)
})

test('a key from before the watch is copied although one listing misses that key', async () => {
  const { transfer, listings, old, fresh } = await prepare()
  await old.set('s:missed', 'b')
  listings.mockResolvedValueOnce()
  await transfer.converge()
  expect(await fresh.get('s:missed')).toBe('b')
})

test('a pass that fails does not forget the reported keys', async () => {
  const { source, transfer, afterListing, old, fresh } = await prepare()
  afterListing(() => old.set('s:new', 'b'))
  vi.spyOn(source, 'listKeys').mockRejectedValueOnce(new PassingError('closed'))
  await transfer.converge()
  expect(await fresh.get('s:new')).toBe('b')
})

test.each([
  ['a skipped line', /key=s%3Alost/, (text: string) => text.replace(/.*lost.*/, 'skipped=1')],
  ['a dropped line', /log_worker_dropped/, (text: string) => text.replace(/dropped \d+/, '$&7')],
  ['a closed watch', /key=s%3Alost/, () => null],
])('after %s, the watch claims to know no keys', async (_, pattern, change) => {
  const { port } = await startRealMemcached()
  const old = binaryClient(port)
  const interceptor = await startInterceptor(port, pattern, async (text) => change(text))
  interceptor.isDue = false
  const peer = peerAt(Number(interceptor.address.split(':')[1]))
  const watch = (await peer.watchWrites(() => true)) ?? expect.unreachable()
  onTestFinished(() => watch.close())
  expect(await watch.takeKeys()).toBe(null)
  await old.set('s:seen', 'a')
  expect(await watch.takeKeys()).toEqual(new Set(['s:seen']))
  interceptor.isDue = true
  await old.set('s:lost', 'a')
  expect(await watch.takeKeys()).toBe(null)
})

test('a takeover announces a window that may exceed a second', async () => {
  const [plain, unwatchable] = await Promise.all([startRealMemcached(), startRealMemcached(['-W'])])
  const describe = (port: number, listingMs: number, copiedCount: number) =>
    describeWindow(peerAt(port), { items: 10_000_000, listingMs }, copiedCount)
  expect(await describe(plain.port, 900, 1_000)).toBe(null)
  expect(await describe(plain.port, 7_000, 1_000)).toMatch(/about 1 s, or .* 7 s if memcached is/)
  expect(await describe(plain.port, 7_000, 5_000_000)).toMatch(/of up to about 7 s, which/)
  expect(await describe(unwatchable.port, 7_000, 1_000)).toMatch(/of up to about 7 s, which/)
})
