/** An embedded server leaves its host process alone. Vitest fails on an uncaught error. */
import timers from 'node:timers'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { serve } from '../../../bin/embedded.ts'
import { io } from '../../../bin/lib/io.ts'
import { violated } from '../../../src/protocol/invariant.ts'
import { ItemStore } from '../../../src/server/keystore/item-store.ts'
import { StateMachine } from '../../../src/server/keystore/state-machine.ts'
import { Raft } from '../../../src/server/raft/raft.ts'
import { RaftLog } from '../../../src/server/raft/raft-log.ts'
import { testDirectory } from '../../support/directories.ts'
import { TextClient } from '../../support/text-client.ts'

let data: string

beforeEach(() => {
  data = testDirectory()
})

afterEach(() => {
  vi.restoreAllMocks()
})

const fail = () => violated('planted', { index: 7 })

test.each([
  ["a connection's callback", () => vi.spyOn(Raft.prototype, 'propose')],
  ["the replica's loop", () => vi.spyOn(RaftLog.prototype, 'assertIndexes')],
  ['the state machine', () => vi.spyOn(StateMachine.prototype, 'apply')],
])('a violation in %s closes the server without a reply, and keeps its data', async (_, spy) => {
  const server = await serve({ data })
  const client = (await TextClient.connect(server.port)) as TextClient
  expect(await client.set('before', 'kept')).toBe('STORED')
  spy().mockImplementation(fail)
  expect(await client.set('after', 'x')).toBe('CLOSED')
  await expect(server.close()).rejects.toThrow('invariant violated: planted (index 7)')
  vi.restoreAllMocks()

  const again = await serve({ data, port: server.port })
  const next = (await TextClient.connect(again.port)) as TextClient
  expect((await next.get(['before'])).get('before')).toBe('kept')
  next.close()
  await again.close()
})

test('a violation during startup rejects `serve`, and releases the directory', async () => {
  vi.spyOn(RaftLog.prototype, 'assertIndexes').mockImplementation(fail)
  await expect(serve({ data })).rejects.toThrow('invariant violated')
  vi.restoreAllMocks()
  await (await serve({ data })).close()
})

test('it serves while a test has replaced the timers and the clock, and afterwards', async () => {
  const server = await serve({ data })
  const client = (await TextClient.connect(server.port)) as TextClient
  vi.useFakeTimers({ now: 0 })
  try {
    expect(await client.request('set during 0 60 1\r\nx\r\n')).toBe('STORED')
  } finally {
    vi.useRealTimers()
  }
  expect(await client.set('after', 'x')).toBe('STORED')
  expect((await client.get(['during', 'after'])).size).toBe(2)
  await server.close()
})

test('timers that were replaced when the package was loaded work once they are restored', async () => {
  const replaced = vi.spyOn(timers, 'setTimeout').mockReturnValue({} as NodeJS.Timeout)
  const url = new URL('../../../src/io/real-time.ts?again', import.meta.url)
  const realTime = await import(url.href).finally(() => replaced.mockRestore())
  await expect(new Promise((resolve) => realTime.setTimeout(resolve, 1))).resolves.toBeUndefined()
})

test('close leaves no timer behind', async () => {
  const timerCount = () =>
    process.getActiveResourcesInfo().filter((each) => each === 'Timeout').length
  const countBefore = timerCount()
  const server = await serve({ data })
  const client = (await TextClient.connect(server.port)) as TextClient
  expect(await client.request('quit\r\n')).toBe('CLOSED')
  await server.close()
  expect(timerCount()).toBeLessThanOrEqual(countBefore)
})

test("it does not collect its host's garbage", async () => {
  const freeMemory = vi.spyOn(io.process, 'freeMemory').mockImplementation(() => {})
  const due = vi.spyOn(ItemStore.prototype, 'garbageCollected')
  const server = await serve({ data })
  const client = (await TextClient.connect(server.port)) as TextClient
  for (let at = 0; at < 100 && due.mock.calls.length === 0; at++) {
    expect(await client.set('k', String(at).padEnd(1_000_000))).toBe('STORED')
  }
  await server.close()
  expect(due).toHaveBeenCalled()
  expect(freeMemory).not.toHaveBeenCalled()
})

test('cache mode persists until it is turned off', async () => {
  const modes: string[] = []
  for (const options of [{ cacheMode: true }, {}, { cacheMode: false }]) {
    const server = await serve({ data, keep: ['k'], ...options })
    const client = (await TextClient.connect(server.port)) as TextClient
    await client.set('k', 'v')
    await client.request('flush_all\r\n')
    modes.push(await client.request('mg k\r\n'))
    await server.close()
  }
  expect(modes).toEqual(['HD', 'HD', 'EN'])
})

test('an empty path for the data is refused', async () => {
  await expect(serve({ data: '' })).rejects.toThrow('data must be the path of a directory')
})
