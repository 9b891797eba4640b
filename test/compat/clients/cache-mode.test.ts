/** Flushes in cache mode, through a proxy. */

import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../src/client/client.ts'
import { TestCluster } from '../../support/cluster.ts'
import { longTest } from '../../support/long.ts'
import { kill } from '../../support/processes.ts'
import { startProxy } from '../../support/proxy.ts'
import { runCli } from '../../support/run-cli.ts'
import { repeat, startSite, Visitors } from '../../support/sites/traffic.ts'
import { TextClient } from '../../support/text-client.ts'

async function start(serverCount: number) {
  const cluster = await TestCluster.start(serverCount, '--memory-limit', '512m')
  onTestFinished(() => cluster.stop())
  const store = (...args: string[]) => runCli('store', [...args, '--lbport', cluster.lbcport])
  await store('config', 'keep', ':1:django.contrib.sessions.cache', '_session_id:')
  await store('config', 'evict', 'all')
  await store('config', 'cache-mode', 'on')
  const proxy = await startProxy(cluster)
  onTestFinished(() => kill(proxy.process))
  const library = await connect(`127.0.0.1:${cluster.lbcport}`)
  onTestFinished(() => library.close())
  return { cluster, store, port: proxy.port, library }
}

async function fill(port: number, prefix: string, count: number): Promise<void> {
  const client = (await TextClient.connect(port)) as TextClient
  for (let first = 0; first < count; first += 2_000) {
    const sets = Array.from(
      { length: 2_000 },
      (_, at) => `set ${prefix}${first + at} 0 0 1\r\nv\r\n`,
    )
    expect(await client.request(sets.join(''))).toBe('STORED')
    for (let at = 1; at < sets.length; at++) await client.line()
  }
  client.close()
}

test('Django and Rails clear their cache during a reshard', {
  timeout: 180_000,
}, async () => {
  const { store, port, library } = await start(4)
  const lock = await library.lock('job')
  await fill(port, '_session_id:idle', 10_000)
  const settings = (guide: string) => guide.replace('socket_timeout: 6', 'socket_timeout: 10')
  const starting = (['Django', 'Rails'] as const).map(async (name) => {
    const site = startSite(name, `127.0.0.1:${port}`, { settings })
    const visitors = new Visitors(site)
    const clear = async () => {
      await visitors.add()
      expect((await site.open('clear')).body, `old pages of ${name}`).toBe('0')
    }
    await clear()
    return { visitors, stop: repeat(site, clear, 0) }
  })
  const sites = await Promise.all(starting)
  await store('shards', '2')
  const reports = await Promise.all(sites.map(({ stop }) => stop()))
  expect(reports.flatMap(({ errors }) => errors)).toEqual([])
  for (const { visitors } of sites) {
    await visitors.visitAll()
    expect(visitors.count).toBeGreaterThan(2)
  }
  expect(await library.get('job')).not.toBeNull()
  expect(lock.signal.aborted).toBe(false)
  await lock.release()
  const { prefixes } = JSON.parse((await store('usage', '--json')).stdout)
  const kept = prefixes.find(({ prefix }: { prefix: string }) => prefix === '_session_id:')
  expect(kept.items).toBeGreaterThan(10_000)
})

longTest(
  'clearing a million items causes no election',
  { timeout: 300_000 },
  async ({ annotate }) => {
    const { cluster, store, port, library } = await start(3)
    const leadership = async () => {
      const { leader, members } = JSON.parse((await store('status', '--json')).stdout)
      const terms = members.map(({ term }: { term: number }) => term)
      expect(Math.min(...terms)).toBeGreaterThan(0)
      return { leader, terms }
    }
    await fill((await cluster.leader()).cport, 'page:', 1_000_000)
    await library.set('_session_id:1', 'v')
    const before = await leadership()
    const client = (await TextClient.connect(port)) as TextClient
    const startMs = performance.now()
    const reply = await client.request('flush_all\r\n')
    const isFlushed = async () => (await library.stats()).get('curr_items') === '1'
    expect(reply).toBe('OK')
    await annotate(`flushed in ${Math.round(performance.now() - startMs)} ms`)
    expect(await isFlushed()).toBe(true)
    expect(await leadership()).toEqual(before)
  },
)
