/** `raftcached client lock` with real commands and a lock that the test controls. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, test, vi } from 'vitest'
import { readProcess } from '../../../bin/client/job/process-table.ts'
import { runLock } from '../../../bin/client/lock.ts'
import type { Client } from '../../../src/client/api.ts'
import { testDirectory } from '../../support/directories.ts'

const hangupListeners = process.listeners('SIGHUP')

afterEach(() => {
  vi.restoreAllMocks()
  for (const listener of process.listeners('SIGHUP')) {
    if (!hangupListeners.includes(listener)) process.off('SIGHUP', listener)
  }
})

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

test('a stop signal that is reported after the exit still ends the leftover processes', async () => {
  const directory = testDirectory()
  const path = join(directory, 'pid')
  process.once('SIGCHLD', () => setImmediate(() => process.emit('SIGINT', 'SIGINT')))
  await run(['sh', '-c', 'sleep 20 & echo $! >"$0"', path])
  expect(readProcess(Number(readFileSync(path, 'utf8')))).toBeNull()
})
