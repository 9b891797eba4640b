/**
 * Web frameworks against `raftcached serve`, with the settings and prefixes of "Connect a client".
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { longTest } from '../../support/long.ts'
import { startSite, Visitors } from '../../support/sites/traffic.ts'
import { TestStandalone } from '../../support/standalone.ts'

/** Together, the two sites cache more than twice the memory limit. */
const PAGE_COUNT = 120
/** Django raises the error, and Rails logs it. */
const DISCONNECTED = /Connection\w+Error|BrokenPipeError|MemcacheUnexpectedCloseError|Dalli/

let served: TestStandalone
beforeEach(async () => {
  served = await TestStandalone.prepare()
})
afterEach(() => served.stop())

const PREFIXES = {
  Django: ':1:django.contrib.sessions.cache',
  'Rails with `:cache_store`': '_session_id:',
  'Rails with `:mem_cache_store`': 'rack:session:',
  'Flask-Session': 'session:',
  PHP: 'memc.sess.key.',
}

/** The counters cover the current process. */
async function expectOnlyEvictions(): Promise<void> {
  const stats = await served.stats()
  expect(Number(stats.bytes_read)).toBeGreaterThan(2 * Number(stats.limit_maxbytes))
  expect(Number(stats.bytes)).toBeLessThanOrEqual(Number(stats.limit_maxbytes))
  expect((await served.stats('items'))['items:1:outofmemory']).toBe('0')
}

let lastPage = 0

/** Caches new pages, and creates a session after every fourth. */
async function browse(visitors: Visitors, pageCount: number, pauseMs = 0): Promise<void> {
  for (let count = 1; count <= pageCount; count++) {
    await visitors.site.open(`large/${++lastPage}`)
    if (count % 4 === 0) await visitors.add()
    await sleep(pauseMs)
  }
}

test('Django and Rails overflow it through kill -9, and lose no session', async () => {
  const flags = ['-m', '4', '--keep', PREFIXES.Django, PREFIXES['Rails with `:cache_store`']]
  await served.start(...flags)
  const sites = [startSite('Django', served.address), startSite('Rails', served.address)]
  const groups = sites.map((site) => new Visitors(site))
  const overflow = () => Promise.all(groups.map((visitors) => browse(visitors, PAGE_COUNT)))

  await overflow()
  const failing = groups.map((visitors) => browse(visitors, Infinity, 10).catch(String))
  await expectOnlyEvictions()
  await served.kill()
  for (const error of await Promise.all(failing)) expect(error).toMatch(DISCONNECTED)
  await served.start(...flags)
  for (const site of sites) await eventually('it reconnects', () => site.open('large/probe'))
  await overflow()

  for (const visitors of groups) {
    const { body } = await visitors.site.open('large/0')
    expect((await visitors.site.open('large/0')).body, 'a cached page').toBe(body)
    await visitors.visitAll()
    expect(visitors.count).toBeGreaterThanOrEqual(60)
  }
  await expectOnlyEvictions()
})

const memCacheStore = () =>
  `config.session_store :mem_cache_store, memcache_server: "${served.address}"`

longTest.each([
  ['Rails with `:cache_store`', 'Rails', {}],
  ['Rails with `:mem_cache_store`', 'Rails', { settings: memCacheStore }],
  ['Flask-Session', 'Flask', {}],
  ['PHP', 'PHP', {}],
] as const)('%s stores its sessions under the known prefix', async (name, framework, options) => {
  await served.start()
  const site = startSite(framework, served.address, options)
  const { cookie } = await site.open('visits')
  expect((await site.open('visits', cookie)).body).toBe('2')
  if (framework === 'Flask') await site.open('echo/text', cookie)
  const client = await served.connect()
  expect(await client.request('stats cachedump 1 0\r\n')).toContain(`ITEM ${PREFIXES[name]}`)
  expect(await client.line()).toBe('END')
})
