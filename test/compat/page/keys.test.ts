/** The keys and the usage on the web page of a single server, at a desktop's and a phone's width. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { TestStandalone } from '../../support/standalone.ts'
import { logIn, startBrowser } from './stage.ts'
import { expectText, openKey, openTab, press } from './tab.ts'

const SLOW = { timeout: 120_000 }

const complaints: string[] = []
let browser: Browser
let served: TestStandalone
let page: Page

/** Starts a server with one administrator, and logs in on its page. */
async function visit(...flags: string[]): Promise<void> {
  served = await TestStandalone.prepare()
  setPassword('x')
  await served.start('--auth-file', join(served.directory, 'users'), '--keep', 'kept:', ...flags)
  page = await openTab(browser, complaints)
  await page.goto(`http://127.0.0.1:${served.port + 1}`)
  await logIn(page, 'anna', 'x')
  await expectText(page, '#who').toContain('anna')
}

function setPassword(password: string): void {
  writeFileSync(join(served.directory, 'users'), `anna:${password}\n`, { mode: 0o600 })
}

/** Sends a request past the page. */
async function ask(method: string, path: string, body: string | null = null): Promise<Response> {
  const headers = { authorization: `Basic ${btoa('anna:x')}` }
  const reply = await fetch(`http://127.0.0.1:${served.port + 1}${path}`, { method, headers, body })
  expect(reply.ok).toBe(true)
  return reply
}

async function store(...keys: string[]): Promise<void> {
  for (const key of keys) await ask('PUT', `/v1/keys/${encodeURIComponent(key)}?ttl=200000`, 'v')
}

async function find(prefix: string): Promise<void> {
  await page.fill('#prefix', prefix)
  await page.keyboard.press('Enter')
  await expectText(page, '#key-note').toMatch(/^\d+ key/)
}

async function create(key: string): Promise<void> {
  await press(page, 'New key…')
  await page.getByLabel('Name').fill(key)
  await press(page, 'Create')
}

beforeAll(async () => {
  browser = await startBrowser()
}, SLOW.timeout)
afterAll(() => browser.close())
afterEach(async () => {
  await page.close()
  await served.stop()
  expect(complaints.splice(0)).toEqual([])
})

test.each([
  ['kept:1', ['--volatile-cache'], 'kept', /It is kept on disk/],
  ['page:1', ['--volatile-cache'], 'memory only', /It is not kept: it is in memory only/],
  ['page:1', [], 'cached', /It is not kept, so it may be evicted/],
])('the list and the editor say that %s with %j is %s', SLOW, async (key, flags, kind, note) => {
  await visit(...flags)
  await create(key)
  await expectText(page, '#key-note').toMatch(note)
  await expectText(page, '#key-rows td:last-child').toBe(kind)
  await find('')
  await expectText(page, '#key-rows td:last-child').toBe(kind)
  await press(page, key)
  await expectText(page, '#facts').toContain(`Kind${kind}`)
  await page.fill('#value', 'new')
  await press(page, 'Save')
  await expectText(page, '#outcome').toMatch(note)
})

test('a key that has vanished since the search is shown as gone', SLOW, async () => {
  await visit()
  const kinds = () => expectText(page, '#key-rows td:last-child')
  for (const button of ['Save', 'Set TTL', 'Read again']) {
    await store('a')
    await openKey(page, '', 'a')
    await kinds().toBe('cached')
    await ask('DELETE', '/v1/keys/a')
    await press(page, button)
    await expectText(page, '#outcome').toContain('The key no longer exists: it has expired, or')
    await kinds().toBe('gone')
    await press(page, 'Close')
  }
})

test.each([320, 390, 1000, 1280])(
  'at a width of %i pixels, long keys are legible and their figures stay in view',
  SLOW,
  async (width) => {
    await visit('--volatile-cache')
    await page.setViewportSize({ width, height: 720 })
    await store(`page:${'view.'.repeat(40)}`)
    await find('')
    await press(page, 'Measure')
    await expectText(page, '#usage-tables').toContain('view.view.view')
    const tooWide = `[...document.querySelectorAll('html, .card, .scrolls')]
      .filter((each) => each.scrollWidth > each.clientWidth).map((each) => each.id)`
    expect.soft(await page.evaluate(tooWide)).toEqual([])
    // About 24 characters.
    expect((await page.locator('#key-rows button').boundingBox())?.width).toBeGreaterThan(200)
  },
)

test('a new key may not have a name that the client refuses', SLOW, async () => {
  await visit()
  for (const [name, why] of [
    ['two words', /^Not created\. .* a space/],
    ['bell\x07', /^Not created\. .* a control character/],
    ['é'.repeat(126), /^Not created\. The name has 252 bytes/],
  ] as const) {
    await create(name)
    await expectText(page, '#new-outcome').toMatch(why)
    await press(page, 'Cancel')
  }
  await find('')
  await expectText(page, '#key-note').toMatch(/^0 keys/)
})

test('only the invisible characters of a Persian key are encoded', SLOW, async () => {
  await visit()
  const withJoiner = 'کتاب\u200cها'
  await store(withJoiner, 'سلام\u200f', 'a\u200cb%')
  await ask('PUT', `/v1/keys/${encodeURIComponent('خانه')}%D8`, 'cut short')
  const names = [
    withJoiner,
    'سلام%E2%80%8F (encoded)',
    'a%E2%80%8Cb%25 (encoded)',
    'خانه%D8 (encoded)',
  ]
  await find('')
  expect((await page.locator('#key-rows th').allTextContents()).sort()).toEqual(names.toSorted())
  await press(page, 'Measure')
  for (const name of names) await expectText(page, '#usage-tables').toContain(name)
})

test.each([390, 1280])(
  'at a width of %i pixels, each page of keys begins at its top, and there is a way back',
  SLOW,
  async (width) => {
    await visit()
    await page.setViewportSize({ width, height: 600 })
    await store('k', ...Array.from({ length: 139 }, (_, at) => `k${at}`))
    const turn = async (button: string, note: RegExp) => {
      await page.locator('#key-rows tr').last().scrollIntoViewIfNeeded()
      await page.getByRole('button', { name: button }).click()
      await expectText(page, '#key-note').toMatch(note)
      expect(await page.evaluate("document.getElementById('key-table').scrollTop")).toBe(0)
      expect((await page.locator('#key-rows tr').first().boundingBox())?.y).toBeGreaterThan(0)
      return page.locator('#key-rows th').allTextContents()
    }
    await find('k')
    const first = await page.locator('#key-rows th').allTextContents()
    const second = await turn('Next keys', /^50 more/)
    const third = await turn('Next keys', /^40 more/)
    expect(new Set([...first, ...second, ...third]).size).toBe(140)
    expect(await turn('Previous keys', /^50 more/)).toEqual(second)
    expect(await turn('Previous keys', /^50 keys/)).toEqual(first)
    expect(await page.isVisible('#back')).toBe(false)
    await page.fill('#prefix', 'k10')
    await turn('Find', /^11 keys/)
  },
)

test('searching and opening keys count neither as misses nor as hits', SLOW, async () => {
  await visit()
  await store('page:1')
  await openKey(page, 'page', 'page:1')
  await ask('GET', '/v1/keys/page:1')
  const metrics = await (await ask('GET', '/metrics')).text()
  expect(metrics.match(/(?<=commands_total{command="get",status=)"(hit|miss)"} \d+/g)).toEqual([
    '"hit"} 1',
    '"miss"} 0',
  ])
})

test('the usage shows its age, and is greyed out when it is old', SLOW, async () => {
  await visit()
  await store('page:1')
  await press(page, 'Measure')
  await expectText(page, '#usage-age').toMatch(/^measured \d+ s ago$/)
  await page.evaluate('{ const { now } = Date; Date.now = () => now() + 600_000 }')
  await expectText(page, '#usage-age').toBe('measured 10 min ago')
  expect(await page.isVisible('#usage-tables.stale')).toBe(true)
  await press(page, 'Measure')
  await expectText(page, '#usage-age').toMatch(/^measured \d+ s ago$/)
  expect(await page.isVisible('#usage-tables.stale')).toBe(false)
})

test('an ended login is reported as such, and unsaved text stays', SLOW, async () => {
  await visit()
  await store('a')
  await openKey(page, '', 'a')
  await page.fill('#value', 'unsaved')
  setPassword('changed')
  await page.locator('#login').waitFor()
  await press(page, 'Save')
  await expectText(page, '#outcome').toMatch(/^Never stored\. Your login has ended/)
  expect(await page.inputValue('#value')).toBe('unsaved')
  page.once('dialog', (dialog) => dialog.accept())
  await press(page, 'Close')
  await expectText(page, '#login-note').toMatch(/^Your login has ended/)
  await logIn(page, 'anna', 'x')
  await expectText(page, '#login-note').toBe('Wrong user or password.')
  await logIn(page, 'anna', 'changed')
  await openKey(page, '', 'a')
})

test('under npm start, the page says how to allow editing', SLOW, async () => {
  served = await TestStandalone.prepare()
  served.env = { npm_package_name: 'raftcached', npm_lifecycle_event: 'start' }
  await served.start()
  page = await openTab(browser, complaints)
  await page.goto(`http://127.0.0.1:${served.port + 1}`)
  await expectText(page, '#edit-note:visible').toContain('into a private file named data/users')
  await expectText(page, '#edit-note code').toBe('npm start -- --auth-file data/users')
})
