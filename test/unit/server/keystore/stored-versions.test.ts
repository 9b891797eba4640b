/** An entry of an old log has the effect that it had. The versions are literal, because they are disk format. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { EMPTY_CONFIG } from '../../../../src/server/raft/config.ts'
import type { Config } from '../../../../src/server/raft/types.ts'
import { appliedEntry } from '../../../support/server/keystore/applied-entry.ts'

const START_MS = 1_700_000_000_000
const EVICTION = { version: 1, evict: ['all'], keep: ['kept'] }

/** The log holds a configuration, the keys `page` and `kept`, and then these commands. */
function replay(protocol: number, settings: Partial<Config>, ...commands: string[]) {
  const machine = new StateMachine()
  const config = { ...EMPTY_CONFIG, protocol, eviction: EVICTION, ...settings }
  machine.apply(appliedEntry(1, START_MS, 'config\r\n', config))
  const replies = ['set page 0 0 1\r\nv', 'set kept 0 0 1\r\nv', ...commands].map((command) => {
    const body = command.replace('UNIQUE', String(machine.get('kept')?.casUnique))
    return machine.apply(appliedEntry(machine.appliedIndex + 1, START_MS, `${body}\r\n`))
  })
  const keys = ['page', 'kept'].filter((key) => machine.get(key))
  return { machine, reply: replies.at(-1), keys }
}

function sweepsSlices(protocol: number): boolean {
  const { machine } = replay(protocol, {}, 'set soon 0 1 1\r\nv')
  const sweep = vi.spyOn(machine.items, 'sweep')
  onTestFinished(() => sweep.mockRestore())
  machine.apply(appliedEntry(machine.appliedIndex + 1, START_MS + 2_000, 'time\r\n'))
  return sweep.mock.calls.length > 0
}

const CACHE_MODE = { cacheMode: 'on' } as const
const SHARD = { shard: { index: 0, count: 1 } }

// biome-ignore format: a table
test.each<[string, number, (protocol: number) => unknown, unknown, unknown]>([
  ['a CAS unique', 5, (at) => replay(at, {}).machine.get('page')?.casUnique, 2, 512],
  ['the number of a flush', 10, (at) => replay(at, SHARD, 'flush_all 0').machine.flushes.done > 0, false, true],
  ['the sweep by slices', 11, sweepsSlices, true, false],
  ['a flush in cache mode', 12, (at) => replay(at, CACHE_MODE, 'flush_all 0').keys, [], ['page', 'kept']],
  ['a refused set', 13, (at) => replay(at, {}, 'delete page compare=0 too_large').keys, ['page', 'kept'], ['kept']],
  ['an append that is too long', 13, (at) => Boolean(replay(at, { itemSizeMax: 1 }, 'append page 0 0 1\r\nv').reply?.item), false, true],
  ['the eviction of a kept item', 14, (at) => replay(at, { whenFull: 'evict' }, 'evict kept UNIQUE 0').keys, ['page', 'kept'], ['page']],
  ['the checksum of the history', 14, (at) => replay(at, {}).machine.history.isEmpty, true, false],
  ['a flush in cache mode', 18, (at) => replay(at, CACHE_MODE, 'flush_all 0').keys, ['page', 'kept'], ['kept']],
])('%s changes with protocol %d', (_, protocol, effectAt, before, since) => {
  expect([effectAt(protocol - 1), effectAt(protocol)]).toEqual([before, since])
})
