/** What a server does with sessions, secrets and restored items unless it is told otherwise. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { prepareStandalone, startStandalone } from '../support/fixtures.ts'
import { flush, keysOf, missingItems, storeItems, withClient } from '../support/items.ts'
import { runCli, tryCli } from '../support/run-cli.ts'
import type { TestStandalone } from '../support/standalone.ts'

const DJANGO = ':1:django.contrib.sessions.cache'
const SESSIONS = keysOf(DJANGO, 3)

const run = (server: TestStandalone, ...args: string[]) =>
  tryCli('store', [...args, '--server', server.address])

function isOnDisk({ data }: TestStandalone, text: string): boolean {
  return readdirSync(data, { recursive: true, withFileTypes: true }).some(
    (file) => file.isFile() && readFileSync(join(file.parentPath, file.name)).includes(text),
  )
}

test('the first kept prefix turns cache mode on, and a later prefix does not', async () => {
  const server = await startStandalone()
  await storeItems(server.port, ['cart:1', 'page:1'])
  expect((await run(server, 'config', 'keep', '--add', 'cart:')).stderr).toContain('cache mode')
  await flush(server.port)
  expect(await missingItems(server.port, ['cart:1', 'page:1'])).toEqual(['page:1'])
  await run(server, 'config', 'cache-mode', 'off')
  expect((await run(server, 'config', 'keep', '--add', 'b:')).stderr).not.toContain('cache mode')
  expect(await server.stats('settings')).toMatchObject({ cache_mode: 'off' })
})

test('well-known sessions are kept unasked, until the operator removes their prefix', async () => {
  const server = await startStandalone('--volatile-cache')
  const awaitKept = (prefix: string) =>
    eventually(`${prefix} is kept`, () => server.log.includes(`${prefix} are now kept`))
  await storeItems(server.port, [...SESSIONS, 'page:1'])
  await awaitKept(DJANGO)
  await server.kill()
  await server.start('--volatile-cache')
  expect(await missingItems(server.port, [...SESSIONS, 'page:1'])).toEqual(['page:1'])

  await run(server, 'config', 'keep', '--remove', DJANGO)
  await storeItems(server.port, [...keysOf(DJANGO, 3, 3), ...keysOf('_session_id:', 3)])
  await awaitKept('_session_id:')
  expect(await server.stats('settings')).toMatchObject({ keep_prefixes: '_session_id:' })
  expect(server.log).not.toContain(`${DJANGO} are now kept`)
})

test('the first start with a volatile cache keeps the well-known sessions that are on disk', async () => {
  const server = await startStandalone('--persist-sessions')
  await storeItems(server.port, [...SESSIONS, 'sess:1'])
  expect((await run(server, 'config', 'persist-sessions', 'off')).stderr).toContain('restart')
  await server.kill()
  await server.start('--volatile-cache')
  expect(await missingItems(server.port, [...SESSIONS, 'sess:1'])).toEqual(['sess:1'])
  expect(await server.stats('settings')).toMatchObject({ possible_sessions: 'off' })
})

test('the start that adds the first entry keeps the well-known sessions before it empties the cache', async () => {
  const server = await startStandalone()
  await storeItems(server.port, [...SESSIONS, 'page:1'])
  await server.kill('SIGTERM')
  await server.start('--keep', 'cart:')
  expect(await missingItems(server.port, [...SESSIONS, 'page:1'])).toEqual(['page:1'])
})

test.each(['--volatile-cache', '--keep cart:', '--keep cart: --cache-mode --when-full evict'])(
  'the backup of a server with -M loses no key to the starts with %s',
  async (flags) => {
    const server = await startStandalone('-M')
    await storeItems(server.port, ['order:1'])
    const backup = join(server.directory, 'backup')
    await run(server, 'backup', backup)
    const restored = await prepareStandalone()
    await runCli('store', ['restore', backup, '--data', restored.data])
    for (const _ of ['first', 'second']) {
      await restored.start('-m64', ...flags.split(' '))
      expect(await missingItems(restored.port, ['order:1'])).toEqual([])
      expect((await restored.stats('settings')).when_full).toBe('refuse')
      await restored.kill('SIGTERM')
    }
    expect(restored.log).toContain('raftcached config evict all')
  },
)

test('a restore brings back what its file has, and only the second start empties the cache', async () => {
  const server = await startStandalone('--keep', 'cart:')
  const keys = ['cart:1', 'sess:1', 'page:1']
  await storeItems(server.port, keys)
  await run(server, 'config', 'persist-sessions', 'on')
  const backup = join(server.directory, 'backup')
  await run(server, 'backup', backup)
  const restored = await prepareStandalone()
  await runCli('store', ['restore', backup, '--data', restored.data])
  await restored.start('--volatile-cache')
  expect(await missingItems(restored.port, keys)).toEqual(['page:1'])
  await restored.kill('SIGTERM')
  await restored.start('--volatile-cache')
  expect(await missingItems(restored.port, keys)).toEqual(['sess:1', 'page:1'])
})

test('in cache mode, cached secrets reach no disk, unless they are kept', async () => {
  const server = await startStandalone()
  const ask = (request: string) => withClient(server.port, (client) => client.request(request))
  const earlier = keysOf('mod_ssl-sess:', 4)
  await storeItems(server.port, earlier)
  await run(server, 'config', 'keep', '--add', 'authn-socache:')
  const unique = (await ask(`mg ${earlier[3]} c\r\n`)).replace('HD c', '')
  for (const [line, reply] of [
    [`set ${earlier[0]} 0 0 6`, 'STORED'],
    [`append ${earlier[1]} 0 0 6`, 'STORED'],
    [`replace ${earlier[2]} 0 0 6`, 'STORED'],
    [`cas ${earlier[3]} 0 0 6 ${unique}`, 'STORED'],
    ['add h2o:ssl-session-cache:1 0 0 6', 'STORED'],
    ['prepend gnutls_session:1 0 0 6', 'NOT_STORED'],
    ['ms nghttpx:tls-session-cache:1 6 MA N60', 'HD'],
  ])
    expect(await ask(`${line}\r\nSECRET\r\n`), line).toBe(reply)
  const pipelined = keysOf('mod_tls-sess:', 50)
  const stored = ['authn-socache:1', 'nghttpx:tls-ticket-key', 'mod_ssl-stapling:1', 'page:1']
  await storeItems(server.port, ['page:0', ...pipelined, ...stored])
  const dropped = [...earlier, ...pipelined]
  expect(await missingItems(server.port, [...dropped, ...stored])).toEqual(dropped)
  await server.kill()
  const values = ['SECRET', ...pipelined.map((key) => `${key}.`), 'authn-socache:1.']
  expect(values.filter((value) => isOnDisk(server, value))).toEqual(['authn-socache:1.'])
})
