/** A copy adapts to a target that times out on large batches. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { io as realIo } from '../../../bin/lib/io.ts'
import { Copy } from '../../../src/transfer/memcached/copy.ts'
import { PassingError } from '../../../src/transfer/memcached/link.ts'
import { MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
import { selectPrefixes } from '../../../src/transfer/memcached/selection.ts'
import { CopyState } from '../../../src/transfer/memcached/state.ts'
import { binaryClient, startRealMemcached } from './servers.ts'

const KEYS = Array.from({ length: 120 }, (_, at) => `s:${at}`)
/** Longer than the time for which a copy repeats a failed pass. */
const FAILURE_MS = 40_000

/** The target fails each batch of more than `storesMax` items, and the clock then jumps ahead. */
async function copyToSlowTarget(storesMax: number) {
  const failedSizes: number[] = []
  const monotonicMs = () => realIo.clock.monotonicMs() + failedSizes.length * FAILURE_MS
  const io = { ...realIo, clock: { ...realIo.clock, monotonicMs } }
  const [from, to] = await Promise.all([startRealMemcached(), startRealMemcached()])
  const peerAt = (port: number) => new MemcachedPeer(realIo, { host: '127.0.0.1', port })
  const [source, target] = [peerAt(from.port), peerAt(to.port)]
  const ask = target.ask.bind(target)
  target.ask = async (requests) => {
    const size = requests.filter(({ kind }) => kind === 'store').length
    if (size <= storesMax) return ask(requests)
    failedSizes.push(size)
    throw new PassingError('timed out')
  }
  const old = binaryClient(from.port)
  for (const key of KEYS) await old.set(key, key)
  const directory = await mkdtemp(join(tmpdir(), 'slow-target-'))
  const state = await CopyState.open(io.disk, join(directory, 'state'))
  onTestFinished(async () => {
    for (const each of [source, target, state]) await each.close()
    await rm(directory, { recursive: true })
  })
  const copy = new Copy({
    ...{ io, sources: [source], target, state, ifOccupied: 'refuse', follows: false },
    selection: selectPrefixes(['s:']),
    signal: new AbortController().signal,
    onNote: () => {},
    onProgress: () => {},
  })
  return { copy, failedSizes, fresh: binaryClient(to.port) }
}

test('a copy reaches its smallest batch, however long each failure takes', async () => {
  const { copy, failedSizes, fresh } = await copyToSlowTarget(10)
  await copy.run()
  expect(failedSizes).toEqual([120, 100, 20])
  for (const key of KEYS) expect(await fresh.get(key)).toBe(key)
})

test('a copy stops if the smallest batch fails too', async () => {
  const { copy, failedSizes } = await copyToSlowTarget(0)
  await expect(copy.run()).rejects.toThrow('timed out')
  expect(failedSizes).toEqual([120, 100, 20, 10])
})
