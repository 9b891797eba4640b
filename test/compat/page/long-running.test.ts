/** The web page stays open without leaking memory, and shows a resharding. */
import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { Browser, Page, Request } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { ask } from '../../../src/client/balancer-client.ts'
import { longDescribe } from '../../support/long.ts'
import { logIn, Stage, startBrowser } from './stage.ts'
import { confirmChange, expectText, openTab, press } from './tab.ts'

const MIB = 2 ** 20
/** As many as in an hour. */
const LOOKS = 3_600

longDescribe('a page that stays open', { timeout: 900_000 }, () => {
  const complaints: string[] = []
  let browser: Browser
  let page: Page
  let stage: Stage

  beforeAll(async () => {
    browser = await startBrowser()
    stage = await Stage.start(4, 'users')
    page = await openTab(browser, complaints)
    await page.goto(stage.urlOf(stage.running[0] ?? null))
    await logIn(page, 'anna')
    await page.getByRole('heading', { name: /^The cluster is healthy/ }).waitFor()
  }, 120_000)
  afterAll(() => Promise.all([browser?.close(), stage?.cluster.stop()]))
  afterEach(() => expect(complaints).toEqual([]))

  test('makes one small request a second', async ({ annotate }) => {
    const requests: Request[] = []
    const note = (request: Request) => requests.push(request)
    page.on('requestfinished', note)
    await delay(30_000)
    page.off('requestfinished', note)
    const sizes = await Promise.all(requests.map((request) => request.sizes()))
    const bytes = Math.max(...sizes.map((size) => size.responseBodySize + size.responseHeadersSize))
    await annotate(`${requests.length} requests in 30 s, replies of up to ${bytes} bytes`)
    expect(requests.length).toBeGreaterThan(5)
    expect(requests.length).toBeLessThanOrEqual(31)
    expect(bytes).toBeLessThan(3_000)
  })

  test('does not leak memory in the browser or the server', async ({ annotate }) => {
    const session = await page.context().newCDPSession(page)
    const measure = async () => {
      for (let left = LOOKS; left > 0; left--) {
        // A tab that comes to the front looks at once.
        await Promise.all([
          page.waitForEvent('requestfinished'),
          session.send('Runtime.evaluate', {
            expression: "document.dispatchEvent(new Event('visibilitychange'))",
          }),
        ])
      }
      await session.send('HeapProfiler.collectGarbage')
      const { usedSize: heap } = await session.send('Runtime.getHeapUsage')
      const { nodes, jsEventListeners: listeners } = await session.send('Memory.getDOMCounters')
      const status = readFileSync(`/proc/${stage.running[0]?.process?.pid}/status`, 'utf8')
      return { heap, nodes, listeners, server: 1024 * Number(/VmRSS:\s*(\d+)/.exec(status)?.[1]) }
    }
    const [before, after] = [await measure(), await measure()]
    await annotate(JSON.stringify({ before, after }))
    expect(after.heap - before.heap).toBeLessThan(MIB / 4)
    expect(after.nodes - before.nodes).toBeLessThan(200)
    expect(after.listeners).toBe(before.listeners)
    expect(after.server - before.server).toBeLessThan(16 * MIB)
  })

  test('reshards, stops the migration, resumes it, and outlives the shard that served it', async () => {
    const { cluster } = stage
    const address = { host: '127.0.0.1', port: (await cluster.leader()).cport }
    for (let part = 0; part < 50; part++) {
      const sets = Array.from(
        { length: 4_000 },
        (_, at) => `set ${part}:${at} 0 0 1 noreply\r\nx\r\n`,
      )
      await ask(cluster.serversIo, address, `${sets.join('')}get 0:0`, 'server', 60_000)
    }
    await press(page, 'Reshard…')
    await confirmChange(page, /1 to 2 shards on 4 servers: about [\d,]{6,7} keys move/)
    await expectText(page, '#shards').toMatch(/% of all keys.*Hashes .* from shard 0 to shard 1/)
    await press(page, 'Stop migration…')
    // Stopping would remove a new shard that has no keys yet.
    await expectText(page, '#shards').toMatch(/Shard 1: (?!0\.0 )/)
    await confirmChange(page, /then the migration stops/)
    await expectText(page, '#shards').toContain('Migration stopped')
    await press(page, 'Reshard…')
    await confirmChange(page, /2 to 2 shards/)
    await expectText(page, '#shards').toMatch(
      /Shard 0: 50.0 %.*Shard 1: 50.0 %.*No migration is in progress/,
    )

    const { members } = await cluster.status()
    const groupOf = (cport?: number) =>
      members.find((one) => one.cport === cport && one.alive)?.cluster
    const own = stage.running.filter(
      ({ cport }) => groupOf(cport) === groupOf(stage.running[0]?.cport),
    )
    for (const server of own) await cluster.killServer(server)
    await expectText(page, 'h1').toMatch(
      /^None of 2 servers of shard \d answers: reads and writes of its keys fail/,
    )
    await Promise.all(Array.from({ length: 20 }, (_, at) => stage.ask(`/v1/keys/0:${at}`)))
    await expectText(page, '#requests .sum').toMatch(/^[1-9]\d* error/)
  })
})
