/** The passes before a switch, and what a failed takeover says about memcached. The target is a memcached too. */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { io } from '../../../bin/lib/io.ts'
import { withFateOfMemcached } from '../../../src/procedures/memcached.ts'
import type { ProcedureRun } from '../../../src/procedures/run.ts'
import { Transfer } from '../../../src/procedures/transfer.ts'
import { MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
import { selectPrefixes } from '../../../src/transfer/memcached/selection.ts'
import { binaryClient, startRealMemcached } from './servers.ts'

/** Only the binary protocol carries this key. */
const LONG_KEY = 's: '.padEnd(200, 'x')

function peerAt(port: number) {
  const peer = new MemcachedPeer(io, { host: '127.0.0.1', port })
  onTestFinished(() => peer.close())
  return peer
}

/** @param flags Of the target. */
async function prepare(flags: string[] = []) {
  const [from, to] = await Promise.all([startRealMemcached(), startRealMemcached(flags)])
  const [source, target, old] = [peerAt(from.port), peerAt(to.port), binaryClient(from.port)]
  await target.check()
  for (const key of ['s:same', 's:changed', 's:deleted', 's:touched', LONG_KEY])
    await old.set(key, 'a', 600)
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
  const selection = { ...selectPrefixes(['s:']), isOptional: () => true }
  const statePath = join(directory, 'state')
  const transfer = await Transfer.start(run, { source, target, selection, statePath })
  return { from, source, target, transfer, old, fresh: binaryClient(to.port) }
}

test.each(['all', 'known'] as const)('a pass over %s keys copies their changes', async (scope) => {
  const { source, target, transfer, old, fresh } = await prepare()
  const listings = vi.spyOn(source, 'list')
  for (const key of ['s:new', 's:changed', LONG_KEY]) await old.set(key, 'b', 600)
  await old.delete('s:deleted')
  await old.touch('s:touched', 6_000)
  await transfer.pass(scope)
  expect(listings).toHaveBeenCalledTimes(scope === 'all' ? 1 : 0)
  const values = await Promise.all(
    ['s:same', 's:changed', LONG_KEY, 's:deleted', 's:new'].map(fresh.get),
  )
  expect(values).toEqual(['a', 'b', 'b', null, scope === 'all' ? 'b' : null])
  const [touched] = await target.ask([{ kind: 'inspect', key: 's:touched' }])
  expect(touched?.secondsLeft).toBeGreaterThan(5_000)
})

test('a pass opens no connection besides those that a hold spares', async () => {
  const { from, source, transfer, old } = await prepare()
  expect(new Set((await source.openLinks()).map(({ port }) => port)).size).toBe(3)
  await old.set(LONG_KEY, 'b')
  const connect = vi.spyOn(io.network, 'connect')
  onTestFinished(() => connect.mockRestore())
  await transfer.pass('all')
  expect(connect.mock.calls.filter(([{ port }]) => port === from.port)).toEqual([])
})

test('a connection that memcached has closed does not count as one of the copy', async () => {
  const { port, stop } = await startRealMemcached()
  const peer = peerAt(port)
  await peer.openLinks()
  expect(peer.linkCount).toBe(3)
  await stop()
  await expect.poll(() => peer.linkCount, { timeout: 10_000 }).toBe(0)
})

test('a value that the target cannot store removes the copy of the earlier value', async () => {
  const { transfer, old, fresh } = await prepare(['-I', '512k', '-o', 'slab_chunk_max=256'])
  await old.set('s:changed', 'b'.repeat(600_000))
  await transfer.pass('all')
  expect(await fresh.get('s:changed')).toBe(null)
})

test('a failure calls memcached unchanged only if it has the same items', async () => {
  const { from, source, old } = await prepare()
  const run = { examined: { peer: source, identity: (await source.facts()).identity } }
  const explain = () => withFateOfMemcached(run as unknown as ProcedureRun, 'failed')
  expect(await explain()).toBe('failed; memcached is unchanged')
  await old.flush()
  expect(await explain()).toContain('was restarted or flushed')
  await from.stop()
  expect(await explain()).toContain('does not answer')
})
