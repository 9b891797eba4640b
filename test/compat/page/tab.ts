/** Opens the page for a test, and records script errors and content security policy violations. */
import type { Browser, Page } from 'playwright-core'
import { expect } from 'vitest'

const WAIT_MS = 45_000

export const expectSoon = <T>(get: () => T | Promise<T>) =>
  expect.poll(get, { timeout: WAIT_MS, interval: 100 })

/** Polls the text of all elements that match the selector. */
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
    // The browser logs failed requests, and tests cause many.
    const isAboutRequest = /^(Failed to load resource|Access to fetch)/.test(message.text())
    if (message.type() === 'error' && !isAboutRequest) complaints.push(message.text())
  })
  return page
}

export function press(page: Page, name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).press('Enter')
}

/** Confirms the change dialog once it announces `effect`. */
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
