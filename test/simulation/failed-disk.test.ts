/** A standalone server whose disk has become read-only. */
import { expect, test, vi } from 'vitest'
import type { StartOptions } from '../../src/protocol/cluster/start-options.ts'
import { DISK_MARK, isMarkedStale } from '../../src/server/log/stale-mark.ts'
import { startVolatile } from './harness/clusters/volatile-server.ts'
import { set } from './harness/clusters/with-proxy.ts'

const SEGMENTS = 'data/groups/0/log'
const BACKUP = /^BACKUP \d+ .*alice/s
const MODES: [string, Partial<StartOptions>][] = [
  ['a volatile cache', { isVolatile: true }],
  ['cache mode', { isVolatile: false, isCacheMode: true }],
  ['a durable cache', { isVolatile: false }],
]

async function started(options: Partial<StartOptions> = {}) {
  const standalone = await startVolatile()
  const { cluster, server, restart, ask } = standalone
  await restart(options)
  await ask(set('page', 'old'), set('session:1', 'alice'))
  await cluster.pass(100)
  const exits: string[] = []
  server.onExit = (_, { message }) => void exits.push(message)
  return { ...standalone, exits, disk: server.host.disk }
}

test.each(MODES)('with %s, it serves from memory, and returns with its disk', async (_, mode) => {
  const { cluster, server, ask, exits, disk } = await started(mode)
  disk.failsWith = 'EROFS'
  const startMs = cluster.world.nowMs
  expect(await ask(set('fill', 'x'), set('session:2', 'bob'))).toMatch(/SERVER_ERROR .*the disk/)
  expect(cluster.world.nowMs - startMs).toBeLessThan(500)
  for (const pauseMs of [0, 10_000]) {
    await cluster.pass(pauseMs)
    expect(await ask('delete session:1\r\n')).toMatch(/^SERVER_ERROR not stored: the disk/)
    expect(await ask('mg session:1 v\r\n')).toBe('VA 5 alice')
    await ask(set('page', 'new'))
    expect(await ask('mg page v\r\n')).toMatch(mode.isVolatile ? /new$/ : /^SERVER_ERROR the disk/)
    expect(await ask('backup\r\n')).toMatch(BACKUP)
  }
  expect(server.server?.reports.status().conditions).toContainEqual({
    code: 'diskFailed',
    text: expect.stringContaining('EROFS'),
  })
  expect(exits).toEqual([])

  disk.failsWith = null
  await cluster.pass(3_000)
  expect(exits).toHaveLength(1)
  expect(await ask('mg page v\r\nmg session:1 v\r\n')).toBe('EN VA 5 alice')
  expect(await ask(set('session:3', 'eve'))).toBe('STORED')
})

test('the log says why a durable cache is emptied after the repair', async () => {
  const { cluster, server, ask, disk } = await started({ isVolatile: false })
  const warnings: string[] = []
  server.onWarning = (_, message) => void warnings.push(message)
  disk.failsWith = 'EROFS'
  await ask('delete page\r\n')
  disk.failsWith = null
  await cluster.pass(3_000)
  expect(warnings.filter((line) => line.startsWith('emptying the cache'))).toHaveLength(1)
})

test('a backup succeeds although it is the first write to fail', async () => {
  const { ask, disk } = await started()
  disk.failsWith = 'EIO'
  expect(await ask('backup\r\n')).toMatch(BACKUP)
})

test('a backup omits the cached values that failed writes have outdated', async () => {
  const { cluster, ask, disk } = await started({ isVolatile: false })
  await ask(set('first', 'outdated'), set('later', 'outdated'), set('other', 'untouched'))
  await cluster.pass(100)
  disk.failsWith = 'EIO'
  expect(await ask('delete first\r\n')).toContain('outcome unknown')
  expect(await ask('delete later\r\n')).toContain('not stored')
  await ask('delete session:1\r\n')
  const backup = await ask('backup\r\n')
  expect(backup).toMatch(BACKUP)
  expect(backup).toContain('untouched')
  expect(backup).not.toContain('outdated')
})

test('the status does not blame refused reads on a lack of space', async () => {
  const { server, ask, disk } = await started({ isVolatile: false })
  disk.failsWith = 'EIO'
  await ask('delete page\r\n')
  await ask('get page\r\n')
  expect(JSON.stringify(server.server?.reports.status())).not.toContain('diskRefusals')
})

test('it does not restart while only synchronous writes fail', async () => {
  const { cluster, ask, exits, disk } = await started()
  disk.failsWith = 'EIO'
  await ask(set('session:2', 'bob'))
  const open = disk.open.bind(disk)
  vi.spyOn(disk, 'open').mockImplementation(async (path, options) => {
    const file = await open(path, options)
    if (options.isDurable) vi.spyOn(file, 'write').mockRejectedValue(new Error('EIO'))
    return file
  })
  disk.failsWith = null
  await cluster.pass(3_000)
  expect(exits).toEqual([])
})

test('it does not restart while the disk lacks an acknowledged write', async () => {
  const { cluster, ask, exits, disk } = await started()
  const path = `${SEGMENTS}/${(await disk.list(SEGMENTS)).at(-1)}`
  const earlier = Buffer.from(disk.bytes(path))
  await ask(set('session:2', 'bob'))
  const complete = Buffer.from(disk.bytes(path))
  disk.failsWith = 'EIO'
  await ask(set('session:3', 'eve'))
  disk.put(path, earlier)
  disk.failsWith = null
  await cluster.pass(5_000)
  expect(exits).toEqual([])
  expect(await ask('mg session:2 v\r\n')).toBe('VA 3 bob')

  disk.put(path, complete)
  await cluster.pass(3_000)
  expect(exits).toHaveLength(1)
  expect(await ask('mg session:2 v\r\n')).toBe('VA 3 bob')
})

test('a stop right after the repair marks the cache as stale', async () => {
  const { cluster, server, ask, disk } = await started({ isVolatile: false })
  disk.failsWith = 'EROFS'
  await ask('delete page\r\n')
  disk.failsWith = null
  void server.server?.stop()
  await cluster.pass(3_000)
  expect(await isMarkedStale(server.host.disk, 'data', DISK_MARK)).toBe(true)
})
