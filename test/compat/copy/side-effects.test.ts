/** A copy harms neither side, and reports the truth about both. */

import { once } from 'node:events'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { io as realIo } from '../../../bin/lib/io.ts'
import { PassingError } from '../../../src/transfer/memcached/link.ts'
import { MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
import { startStandalone } from '../../support/fixtures.ts'
import { runCli } from '../../support/run-cli.ts'
import {
  binaryClient,
  prepare,
  startCopy,
  startInterceptor,
  startRealMemcached,
} from './servers.ts'

const keys = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, at) => `${prefix}${`${at}`.padStart(24, '0')}`)
const fill = (client: ReturnType<typeof binaryClient>, names: string[], bytes = 1) =>
  Promise.all(names.map((key) => client.set(key, 'x'.repeat(bytes), 600)))
const until = (condition: () => Promise<boolean>) =>
  vi.waitUntil(condition, { timeout: 30_000, interval: 20 })

function peerAt(port: number) {
  const peer = new MemcachedPeer(realIo, { host: '127.0.0.1', port })
  onTestFinished(() => peer.close())
  return peer
}

test('a server that has not loaded its settings is asked again', async () => {
  const refuse = (socket: net.Socket) =>
    socket.on('error', () => {}).on('data', () => socket.write('SERVER_ERROR try again\r\n'))
  const server = net.createServer(refuse).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const peer = peerAt((server.address() as net.AddressInfo).port)
  await expect(peer.stats('settings')).rejects.toBeInstanceOf(PassingError)
})

test('a logout and evicted pages after the switch fail no copy', async () => {
  const [memcached, store] = await Promise.all([
    startRealMemcached(),
    startStandalone('-m', '2', '--keep', 's:'),
  ])
  const fresh = binaryClient(store.port)
  await fill(binaryClient(memcached.port), ['s:a', 's:b'])
  const from = ['import', '--from-memcached', memcached.address]
  const following = startCopy(store, ...from, '--follow')
  await following.caughtUp()
  await Promise.all([fresh.delete('s:a'), fill(fresh, keys('page', 200), 20_000)])
  expect((await following.stop()).code).toBe(0)
  expect((await startCopy(store, ...from, '--resume').ended).code).toBe(0)
  expect([await fresh.get('s:a'), await fresh.get('s:b')]).toEqual([null, 'x'])
})

test('a copy stops if the store is emptied, and is not resumed', async () => {
  const { copy, old, store } = await prepare()
  await fill(old, keys('s:', 20))
  const following = copy('--follow')
  await following.caughtUp()
  await runCli('client', ['flush', '--all', '--server', store.address])
  await old.set('s:new', 'x')
  expect((await following.ended).last?.message).toContain('has lost the copied keys')
  const resumed = copy('--follow')
  await resumed.ended
  expect(resumed.lines).toMatchObject([{ error: 'noRoom' }])
})

test('a touched copy survives its eviction from memcached, but not a logout', async () => {
  const { copy, old, fresh } = await prepare(['-m', '2'])
  await fill(old, ['s:active', 's:idle', 's:leaving'], 20_000)
  const following = copy('--follow')
  await following.caughtUp()
  await Promise.all([fresh.touch('s:active', 900), fresh.touch('s:leaving', 900)])
  await old.delete('s:leaving')
  await following.caughtUp()
  await fill(old, keys('page', 500), 20_000)
  expect(await following.stop()).toMatchObject({ code: 0, last: { spared: 1, targetKeys: 1 } })
  expect(await fresh.get('s:active')).not.toBeNull()
})

test('memcached frees its expired items while a copy follows', async () => {
  const { memcached, copy, old } = await prepare(['-o', 'no_lru_maintainer'])
  await old.set('page', 'x', 1)
  await copy('--follow').caughtUp()
  const peer = peerAt(memcached.port)
  await until(async () => (await peer.stats('')).get('crawler_reclaimed') === '1')
  expect((await peer.facts()).itemCount).toBe(0)
})

test('Ctrl-Z ends a listing, which is repeated afterwards', async () => {
  const { memcached, copy, old } = await prepare(['-o', 'lru_crawler_sleep=100000'])
  await fill(old, keys('page', 10_000))
  const peer = peerAt(memcached.port)
  const { pid, ended } = copy('--dry-run')
  await until(async () => [...(await peer.stats('conns')).values()].includes('conn_watch'))
  process.kill(pid, 'SIGTSTP')
  await sleep(2_000)
  const isRepeated = until(async () =>
    [...(await peer.stats('conns')).values()].includes('conn_watch'),
  )
  process.kill(pid, 'SIGCONT')
  await isRepeated
  expect((await ended).last).toMatchObject({
    items: 10_000,
    command: expect.stringMatching(`--data .*serve-${memcached.port}`),
  })
})

test('an export shortens an expiry after 2038, and needs no conditional delete in memcached 1.6.12', async () => {
  const { memcached, store, old, fresh } = await prepare()
  const interceptor = await startInterceptor(memcached.port, /STAT version/, async (text) =>
    text.replace(/STAT version \S+/, 'STAT version 1.6.12'),
  )
  await Promise.all([fresh.set('s:late', 'x', 2_400_000_000), fresh.set('s:a', 'x')])
  const following = startCopy(store, 'export', '--to-memcached', interceptor.address, '--follow')
  await following.caughtUp()
  await fresh.delete('s:a')
  expect((await following.stop()).code).toBe(0)
  expect([await old.get('s:late'), await old.get('s:a')]).toEqual(['x', null])
  expect((await peerAt(memcached.port).stats('')).get('cas_hits')).toBe('1')
})

test('an export names the -m that suffices, and lets no possible session evict a kept key', async () => {
  const store = await startStandalone('--keep', 's:', '--cache-mode')
  await fill(binaryClient(store.port), [...keys('s:', 600), ...keys('p:', 600)], 10_000)
  const exportTo = async (limit: string) => {
    const { address } = await startRealMemcached(['-m', limit])
    return startCopy(store, 'export', '--to-memcached', address, '--state', limit).ended
  }
  const [, needed = ''] = /need -m (\d+)/.exec(`${(await exportTo('3')).last?.message}`) ?? []
  expect(needed).toBe('8')
  expect((await exportTo(needed)).code).toBe(0)
})

test('an export that lacks room fails again when it is repeated', async () => {
  const { memcached, store, fresh } = await prepare(['-m', '2'])
  await fill(fresh, keys('s:', 300), 10_000)
  for (let attempt = 0; attempt < 2; attempt++) {
    const { ended, lines } = startCopy(
      store,
      'export',
      '--to-memcached',
      memcached.address,
      '--follow',
    )
    await ended
    expect(lines).toMatchObject([{ error: 'noRoom' }])
  }
})

test('an export passes on the logout of a touched copy, although the store evicts pages', async () => {
  const [memcached, store] = await Promise.all([
    startRealMemcached(),
    startStandalone('-m', '2', '--keep', 's:'),
  ])
  const [old, fresh] = [binaryClient(memcached.port), binaryClient(store.port)]
  await fill(fresh, ['s:a'])
  const following = startCopy(store, 'export', '--to-memcached', memcached.address, '--follow')
  await following.caughtUp()
  await old.touch('s:a', 900)
  await Promise.all([fill(fresh, keys('page', 200), 20_000), fresh.delete('s:a')])
  expect((await following.stop()).last).toMatchObject({ spared: 0, targetKeys: 0 })
})

test('stats cachedump lists every key', async () => {
  const store = await startStandalone()
  await fill(binaryClient(store.port), keys('page', 12_000))
  const socket = net.connect(store.port, '127.0.0.1')
  socket.write('stats cachedump 1 0\r\nquit\r\n')
  expect((await socket.toArray()).join('').match(/^ITEM /gm)).toHaveLength(12_000)
})
