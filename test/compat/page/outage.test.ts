/** The web page, opened at the load balancer during an outage. */
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { logIn, Stage, startBrowser } from './stage.ts'
import { expectSoon, expectText, openKey, openTab, press } from './tab.ts'

const SLOW = { timeout: 120_000 }

const complaints: string[] = []
let browser: Browser
let stage: Stage
let page: Page

beforeAll(async () => {
  browser = await startBrowser()
}, SLOW.timeout)
afterAll(() => browser.close())
beforeEach(async () => {
  stage = await Stage.start(3, 'users')
  await eventually('a key', async () => (await stage.ask('/v1/keys/a', { method: 'PUT' })).ok)
  page = await openTab(browser, complaints)
}, SLOW.timeout)
afterEach(async () => {
  await page.close()
  await stage.cluster.stop()
  expect(complaints.splice(0)).toEqual([])
})

/** Kills servers, and opens the page once the load balancer offers none. @returns those servers. */
async function visitWithout(count: number) {
  const killed = stage.running.slice(0, count)
  for (const server of killed) await stage.cluster.killServer(server)
  await expectSoon(async () => {
    const { members, leader } = await stage.cluster.status()
    return [leader, members.filter(({ alive }) => alive).length]
  }).toEqual([null, 3 - count])
  await page.goto(stage.urlOf(null))
  await expectText(page, 'h1').toContain('reads and writes fail')
  return killed
}

test(
  'without a majority, it logs in and lists keys, and saves after the recovery',
  SLOW,
  async () => {
    const killed = await visitWithout(2)
    await logIn(page, 'anna')
    await expectText(page, '#who').toContain('anna')
    await openKey(page, '', 'a')
    await expectText(page, '#outcome').toContain('it may be out of date')
    for (const server of killed) await stage.startServer(server)
    await expectText(page, 'h1').toMatch(/^The cluster is healthy/)
    await press(page, 'Save')
    await expectText(page, '#outcome').toMatch(/^Stored\. It is kept on disk/)
  },
)

test('without any server, it logs in and lists keys after the recovery', SLOW, async () => {
  for (const server of await visitWithout(3)) await stage.startServer(server)
  await expectText(page, 'h1').toMatch(/^All servers answer/)
  await logIn(page, 'anna')
  await expectText(page, '#who').toContain('anna')
  await openKey(page, '', 'a')
})

test('a reverse proxy is suggested only while the cluster serves', SLOW, async () => {
  await page.route('**/v1/overview*', (route) =>
    route.request().url().startsWith(stage.urlOf(null)) ? route.continue() : route.abort(),
  )
  await page.goto(stage.urlOf(null))
  await logIn(page, 'anna')
  await expectText(page, '#login-note').toContain('If you use a reverse proxy')
  for (const server of stage.running.slice(1)) await stage.cluster.killServer(server)
  await expectText(page, '#login-note').toMatch(/The page keeps trying\.$/)
})
