/** A flush in cache mode that is one entry of the log. */
import { beforeEach, expect, test, vi } from 'vitest'
import { PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import {
  CACHE_IS_FLUSHED,
  flushedLine,
  withoutAll,
} from '../../../../src/protocol/commands/flush-lines.ts'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { EMPTY_CONFIG } from '../../../../src/server/raft/config.ts'
import type { Replica } from '../../../../src/server/replica/replica.ts'
import { ClientState, waiterOf } from '../../../../src/server/requests/writes.ts'
import { CacheFlushes } from '../../../../src/server/service/cache-flushes.ts'
import { appliedEntry } from '../../../support/server/keystore/applied-entry.ts'

const START_MS = 1_700_000_000_000
const ITEM = { flags: 0, casUnique: 1, marks: 0, value: Buffer.from('v') }

let machine: StateMachine

beforeEach(() => {
  machine = new StateMachine()
  const eviction = { version: 1, evict: ['all'], keep: ['kept'] }
  machine.configure({ ...EMPTY_CONFIG, protocol: PROTOCOL, cacheMode: 'on', eviction }, 0)
  apply('set page 0 0 1\r\nv\r\n')
  apply('set kept 0 0 1\r\nv\r\n')
})

function apply(body: string | Buffer, afterMs = 0): string {
  return machine.apply(appliedEntry(machine.appliedIndex + 1, START_MS + afterMs, body)).line
}

test('its reply differs from that of a flush of all items, which other shards would repeat', () => {
  expect(apply('flush_all 0\r\n')).toBe(CACHE_IS_FLUSHED)
  expect([...machine.items].map(([key]) => key)).toEqual(['kept'])
})

test('since protocol 19, a delayed flush precedes the first entry at its time', () => {
  apply('flush_all 1\r\n')
  const dueKeys = (afterMs: number) =>
    ['page', 'kept'].filter((key) => machine.isFlushDueFor(key, START_MS + afterMs))
  expect([dueKeys(999), dueKeys(1_000)]).toEqual([[], ['page']])
  apply('set new 0 0 1\r\nv\r\n', 1_000)
  apply(flushedLine(START_MS + 1_000), 2_000)
  expect(Array.from(machine.items, ([key]) => key).sort()).toEqual(['kept', 'new'])
})

test('in protocol 18, a delayed flush needs an entry of its own', () => {
  machine.configure({ ...machine.config, protocol: 18 }, machine.appliedIndex)
  apply('flush_all 1\r\n')
  apply('time\r\n', 2_000)
  expect(machine.look('page')).toBeDefined()
  apply(flushedLine(START_MS + 1_000), 2_000)
  expect(machine.look('page')).toBeUndefined()
  apply('set page 0 0 1\r\nv\r\n', 2_000)
  apply(flushedLine(START_MS + 1_000), 2_000)
  expect(machine.look('page')).toBeDefined()
})

test('the periodic sweeps pause after a large flush, and then resume', () => {
  for (let at = 0; at < 10_000; at++)
    machine.restoreItem(`page${at}`, { ...ITEM, expiresAtMs: START_MS + 1 })
  apply('flush_all 0\r\n')
  const sweep = vi.spyOn(machine.items, 'sweepBuckets')
  apply('time\r\n', 30)
  expect(sweep).not.toHaveBeenCalled()
  apply('time\r\n', 50)
  expect(sweep).toHaveBeenCalled()
})

/** @returns the lines that the server logs, and its reply. */
function complete(command: string, hasShards: boolean): { lines: string[]; reply: string } {
  const result = { lines: [] as string[], reply: '' }
  const flushes = new CacheFlushes({
    io: { clock: { monotonicMs: () => 0 }, timers: {} } as never,
    requestTimeoutMs: 1_000,
    replica: () => ({ raft: { config: EMPTY_CONFIG }, machine: new StateMachine() }) as Replica,
    hasShards: () => hasShards,
    // A retry gets the first attempt's reply, and a joining server of 0.9.0 logs that without `all`.
    write: (line, waiter) => {
      if (result.lines.push(`${line}`) === 1)
        waiter.done({ kind: 'applied', reply: apply(withoutAll(line)), index: 1 })
    },
  })
  const waiter = waiterOf(new ClientState(), (outcome) => {
    result.reply = outcome.kind === 'applied' ? outcome.reply : outcome.why
  })
  flushes.flush(Buffer.from(command), waiter)
  return result
}

test('a server does not claim to have flushed the kept items if the log has spared them', () => {
  expect(complete('flush_all 0\r\n', false).reply).toBe('OK')
  expect(complete('flush_all 0 all\r\n', false).reply).toContain('has not flushed the kept items')
})

test('a server that knows of other shards flushes those in steps', () => {
  const { lines, reply } = complete('flush_all 0\r\n', true)
  expect([lines.at(-1), reply]).toEqual([expect.stringMatching(/^flush_range /), ''])
})
