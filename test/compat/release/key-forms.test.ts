/** Release 40a1296 would ignore a form that it does not know, and delete its keys, so it must never meet one. */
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

const KEY = '6f1c2a90-ab31-41ee-8c99-0242ac120002'
const VOLATILE = ['--cache-mode', '--volatile-cache']

test('40a1296 refuses a directory and a backup with new forms, and deletes nothing', async () => {
  const released = join(await buildRelease('40a1296'), 'dist/bin/store.js')
  const server = await startStandalone('--keep-id', '{uuid}', ...VOLATILE)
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

test('a cluster accepts new forms only once no member runs 40a1296', async () => {
  const released = placeOf(await buildRelease('40a1296'))
  const cluster = stopAfterTest(new TestTokenCluster())
  for (let count = 0; count < 3; count++) await cluster.addServer(released)
  await cluster.startAlone(['--keep', 'session:', '--cache-mode'])
  await cluster.grow()
  for (const server of cluster.servers) {
    const add = () =>
      cluster.runAt({ ...server, place: LOOPBACK }, 'config', 'keep-id', '--add', '{uuid}')
    // An old leader does not know the form, whereas a new leader knows of the old members.
    await expect(add()).rejects.toThrow(/too old for this form|servers of an older version/)
    server.place = LOOPBACK
    await cluster.restartServer(server)
    await cluster.ready()
    if (server === cluster.servers.at(-1))
      expect(await eventually('the change', () => add().catch(() => null))).toBe(
        'keep-id: {uuid}\n',
      )
  }
})
