/** `client lock` with real commands and a lock that the test controls. */
import { afterEach, expect, test, vi } from 'vitest'
import { runLock } from '../../../bin/client/lock.ts'
import type { Client } from '../../../src/client/api.ts'

afterEach(() => void vi.restoreAllMocks())

function run(command: string[], wasHeld = true) {
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  const lock = { token: 1n, signal: new AbortController().signal, release: async () => wasHeld }
  const client = { lock: async () => lock } as unknown as Client
  return runLock(client, 'l', command, { expires: 10 }).then((status) => {
    return [status, stderr.mock.calls.join('')]
  })
}

test('a path that leads through a file cannot be run', async () => {
  expect(await run([`${process.execPath}/x`])).toEqual([126, expect.stringContaining('ENOTDIR')])
})

test('a loss that only the release reveals is reported', async () => {
  expect(await run(['true'], false)).toEqual([4, expect.stringContaining('lock l was lost')])
})

test('SIGUSR2 goes to the command', async () => {
  const running = run(['sleep', '5'])
  await new Promise(setImmediate)
  process.emit('SIGUSR2', 'SIGUSR2')
  expect((await running)[0]).toBeGreaterThan(128)
})
