/** Release fa9f6ed would take a form for a prefix and delete its keys, so it must never meet one. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { LOOPBACK } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { prepareStandalone, startStandalone, stopAfterTest } from '../../support/fixtures.ts'
import { placeOf } from '../../support/other-build.ts'
import { commandPath } from '../../support/processes.ts'
import { runCli } from '../../support/run-cli.ts'
import { TestTokenCluster } from '../../support/token-cluster.ts'
import { buildRelease } from './build.ts'

const KEY = 'ab'.repeat(32)
const VOLATILE = ['--cache-mode', '--volatile-cache']

test('fa9f6ed refuses a directory and a backup with forms, and deletes nothing', async () => {
  const released = join(await buildRelease('fa9f6ed'), 'dist/bin/store.js')
  const server = await startStandalone('--keep-id', '{hex:64}', ...VOLATILE)
  const backup = join(server.directory, 'backup')
  await runCli('client', ['set', KEY, 'alice', '--server', server.address])
  for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
    await server.kill(signal)
    server.program = released
    await expect(server.start(...VOLATILE)).rejects.toThrow(/later version/)
    server.program = commandPath('store')
    await server.start(...VOLATILE)
    const { stdout } = await runCli('client', ['get', KEY, '--server', server.address])
    expect(stdout).toContain('alice')
  }
  await runCli('store', ['backup', backup, '--server', server.address])
  // Its `restore` copies the settings unread, so the refusal comes at the start.
  const restored = await prepareStandalone()
  await promisify(execFile)(process.execPath, [
    released,
    'restore',
    backup,
    '--data',
    restored.data,
  ])
  restored.program = released
  await expect(restored.start(...VOLATILE)).rejects.toThrow(/later version/)
  restored.program = commandPath('store')
  await restored.start(...VOLATILE)
  const { stdout } = await runCli('client', ['get', KEY, '--server', restored.address])
  expect(stdout).toContain('alice')
})

test('a cluster accepts forms only once no member runs fa9f6ed', async () => {
  const released = placeOf(await buildRelease('fa9f6ed'))
  const cluster = stopAfterTest(new TestTokenCluster())
  for (let count = 0; count < 3; count++) await cluster.addServer(released)
  await cluster.startAlone(['--keep', 'session:', '--cache-mode'])
  await cluster.grow()
  for (const server of cluster.servers) {
    const add = () =>
      cluster.runAt({ ...server, place: LOOPBACK }, 'config', 'keep-id', '--add', '{hex:64}')
    // An old leader does not know the setting, whereas a new leader knows of the old members.
    await expect(add()).rejects.toThrow(/too old for keep-id|servers of an older version/)
    server.place = LOOPBACK
    await cluster.restartServer(server)
    await cluster.ready()
    if (server === cluster.servers.at(-1))
      expect(await eventually('the change', () => add().catch(() => null))).toBe(
        'keep-id: {hex:64}\n',
      )
  }
})
