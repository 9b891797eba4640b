/** A copy of more keys than its heap can hold is refused before it changes the target. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { io as realIo } from '../../../bin/lib/io.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import { Copy } from '../../../src/transfer/memcached/copy.ts'
import { assertKeysFit } from '../../../src/transfer/memcached/key-limit.ts'
import { MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
import { selectPrefixes } from '../../../src/transfer/memcached/selection.ts'
import { CopyState } from '../../../src/transfer/memcached/state.ts'
import { binaryClient, startRealMemcached } from './servers.ts'

test.each(['add', 'replace'] as const)('a copy that would %s keys', async (ifOccupied) => {
  const io = { ...realIo, process: { ...realIo.process, heapLimitBytes: 64 * MIB + 1_400 } }
  const [from, to] = await Promise.all([startRealMemcached(), startRealMemcached()])
  const peerAt = (port: number) => new MemcachedPeer(io, { host: '127.0.0.1', port })
  const [source, target] = [peerAt(from.port), peerAt(to.port)]
  const [old, fresh] = [binaryClient(from.port), binaryClient(to.port)]
  for (const key of ['s:1', 's:2', 's:3']) await old.set(key, 'a')
  await fresh.set('s:own', 'b')
  const directory = await mkdtemp(join(tmpdir(), 'key-limit-'))
  const state = await CopyState.open(io.disk, join(directory, 'state'))
  onTestFinished(async () => {
    for (const each of [source, target, state]) await each.close()
    await rm(directory, { recursive: true })
  })
  const copy = new Copy({
    ...{ io, sources: [source], target, state, ifOccupied, follows: false },
    selection: selectPrefixes(['s:']),
    signal: new AbortController().signal,
    onNote: () => {},
    onProgress: () => {},
  })
  await expect(copy.run()).rejects.toThrow(/more than 2 keys .* NODE_OPTIONS=/)
  expect([await fresh.get('s:1'), await fresh.get('s:own')]).toEqual([null, 'b'])
})

test('no heap lifts the limit of a Map', () => {
  const process = { ...realIo.process, heapLimitBytes: 2 ** 40 }
  assertKeysFit(process, 16_000_000)
  expect(() => assertKeysFit(process, 2 ** 24)).toThrow(/fewer prefixes$/)
})
