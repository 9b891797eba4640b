/** Opens the page for a test, and notes all that its code or its content security policy complains of. */
import type { Browser, Page } from 'playwright-core'
import { expect } from 'vitest'

const WAIT_MS = 45_000

export const expectSoon = <T>(get: () => T | Promise<T>) =>
  expect.poll(get, { timeout: WAIT_MS, interval: 100 })

/** The text of all that a selector finds, as it comes to be. */
export function expectText(page: Page, selector: string) {
  return expectSoon(async () => (await page.locator(selector).allTextContents()).join('\n'))
}

export async function openTab(browser: Browser, complaints: string[]): Promise<Page> {
  // Tests make their own certificates.
  const page = await browser.newPage({
    viewport: { width: 1280, height: 720 },
    ignoreHTTPSErrors: true,
  })
  page.setDefaultTimeout(WAIT_MS)
  page.on('pageerror', (error) => complaints.push(String(error)))
  page.on('console', (message) => {
    // A request that fails is logged by the browser, and tests make many fail.
    const isAboutRequest = /^(Failed to load resource|Access to fetch)/.test(message.text())
    if (message.type() === 'error' && !isAboutRequest) complaints.push(message.text())
  })
  return page
}

export function press(page: Page, name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).press('Enter')
}

/** In the dialog about a change: makes it, once the page has said that it does this. */
export async function confirmChange(page: Page, effect: RegExp): Promise<void> {
  await expectText(page, '#effects').toMatch(effect)
  await page.locator('#confirm').press('Enter')
  await expectText(page, '#effects').toMatch(/^Done\./)
  await page.keyboard.press('Escape')
}

export async function openKey(page: Page, prefix: string, key: string): Promise<void> {
  await page.getByLabel('Keys that begin with').fill(prefix)
  await page.keyboard.press('Enter')
  await expectText(page, '#key-note').toMatch(/^\d+ key/)
  await press(page, key)
  await page.locator('#value').waitFor()
}
