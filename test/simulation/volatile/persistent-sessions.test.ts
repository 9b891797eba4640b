/** A standalone server with `--persist-sessions`. */
import { expect, test } from 'vitest'
import { startOptionsOf } from '../../../src/server/start.ts'
import { configure } from '../harness/clusters/configure.ts'
import { startVolatile } from '../harness/clusters/volatile-server.ts'
import { set } from '../harness/clusters/with-proxy.ts'

const MODE = startOptionsOf({
  persistSessions: true,
  keep: ['session:'],
  except: ['digest:'],
  whenFull: 'evict',
})
const BARE = '6bd8fbaa7564d029159deaf179d70666'
const KEYS = ['session:1', BARE, 'page:1', `digest:${BARE}`]

async function withItems(options = MODE) {
  const run = await startVolatile()
  await run.restart(options)
  await run.ask(...KEYS.map((key) => set(key, 'v')))
  const present = async () => {
    const replies = (await run.ask(...KEYS.map((key) => `mg ${key}\r\n`))).split(' ')
    return KEYS.filter((_, at) => replies[at] === 'HD')
  }
  return { ...run, present }
}

test('sessions and possible sessions survive a power loss, and the cache does not', async () => {
  const { restart, present } = await withItems()
  expect(await present()).toEqual(KEYS)
  await restart(MODE)
  expect(await present()).toEqual(['session:1', BARE])
})

test('the first start removes the cache of cache mode, and spares its possible sessions', async () => {
  const { cluster, restart, present } = await withItems({ ...MODE, isVolatile: false })
  await cluster.pass(1_000)
  await restart(MODE)
  expect(await present()).toEqual(['session:1', BARE])
})

test('a flush removes possible sessions for good', async () => {
  const { ask, restart, present } = await withItems()
  expect(await ask('flush_all\r\n')).toBe('OK')
  expect(await present()).toEqual(['session:1'])
  await restart(MODE)
  expect(await present()).toEqual(['session:1'])
})

test('a possible session on a failed disk never reads as a miss, because it may return', async () => {
  const { server, ask } = await withItems()
  server.host.disk.failsWith = 'EIO'
  expect(await ask(`delete ${BARE}\r\n`)).toMatch(/^SERVER_ERROR/)
  for (const read of [`mg ${BARE} v`, `get ${BARE}`, `gat 60 ${BARE}`, `delete ${BARE}`])
    expect(await ask(`${read}\r\n`), read).toMatch(/^SERVER_ERROR/)
  expect(await ask('mg page:1\r\n', 'mg session:1\r\n', 'mg digest:sess\r\n')).toBe('HD HD EN')
})

test('neither does a cached key that the log has, after a refused write', async () => {
  const { server, ask } = await withItems(
    startOptionsOf({ volatileCache: true, keep: ['session:'] }),
  )
  expect(await ask('ms lock 1 H\r\nx\r\n', set('lock', 'v'))).toBe('HD STORED')
  server.host.disk.failsWith = 'EIO'
  for (const request of ['delete lock', 'mg lock v'])
    expect(await ask(`${request}\r\n`), request).toMatch(/^SERVER_ERROR/)
})

test('a delayed flush outlasts a restart', async () => {
  const { cluster, ask, restart, present } = await withItems()
  expect(await ask('flush_all 10\r\n')).toBe('OK')
  await restart(MODE)
  expect(await present()).toEqual(['session:1', BARE])
  await cluster.pass(12_000)
  expect(await present()).toEqual(['session:1'])
})

test('a possible session in use outlasts a flood of pages, and a page a flood of sessions', async () => {
  const { cluster, ask } = await withItems()
  for (const prefix of ['page:flood', BARE]) {
    for (let round = 0; round < 40; round++) {
      await ask(
        ...Array.from({ length: 50 }, (_, at) => set(`${prefix}${round}x${at}`, 'x'.repeat(1_000))),
      )
      await cluster.pass(2_000)
      expect(await ask(`mg ${BARE} v\r\nmg page:1 v\r\n`)).toBe('VA 1 v VA 1 v')
    }
  }
})

test('the server reports cache mode and no volatile cache, so a released copy sends possible sessions', async () => {
  const { ask } = await withItems()
  const settings = await ask('stats settings\r\n')
  expect(settings).toMatch(/cache_mode on.*persist_sessions on/)
  expect(settings).not.toContain('volatile_cache')
})

test('a delayed flush is not repeated, which would remove the sessions stored after its deadline', async () => {
  const { cluster, server, ask } = await withItems()
  await ask('flush_all 1\r\n')
  await cluster.world.runFor(3_000, () => server.replica?.volatileCache?.machine.flushAtMs === 0)
  expect(server.replica?.volatileCache?.isFlushPending).toBe(false)
  await cluster.pass(3_000)
  expect(await ask(`mg ${BARE}\r\n`)).toBe('EN')
})

test('keys that become possible sessions are moved to the disk', async () => {
  const { cluster, restart, present } = await withItems()
  await configure(cluster, 'eviction except other:')
  await restart(MODE)
  expect(await present()).toEqual(['session:1', BARE, `digest:${BARE}`])
})

test('on a full disk, a logout or a refused write removes no other session', async () => {
  const { cluster, server, ask, present } = await withItems()
  await ask(set('sid:out', 'v'), set('sid:changed', 'v'))
  await cluster.pass(6_000)
  server.host.disk.isTakenByOthers = true
  await cluster.pass(6_000)
  expect(await ask('delete sid:out\r\n')).toBe('DELETED')
  expect(await ask(set('sid:changed', 'w'), 'mg sid:changed\r\n')).toMatch(
    /out of disk space.* EN$/,
  )
  expect(await present()).toEqual(KEYS)
})
