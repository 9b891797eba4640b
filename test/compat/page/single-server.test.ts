/** The web page of a `serve` that has no other member. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { runCli } from '../../support/run-cli.ts'
import { TestStandalone } from '../../support/standalone.ts'
import { logIn, startBrowser } from './stage.ts'
import { expectText, openTab } from './tab.ts'

const SLOW = { timeout: 120_000 }

let browser: Browser
beforeAll(async () => {
  browser = await startBrowser()
}, SLOW.timeout)
afterAll(() => browser.close())

async function prepare() {
  const served = await TestStandalone.prepare()
  onTestFinished(() => served.stop())
  const complaints: string[] = []
  const page = await openTab(browser, complaints)
  onTestFinished(async () => {
    await page.close()
    expect(complaints).toEqual([])
  })
  return { served, page, url: `http://127.0.0.1:${served.port + 1}` }
}

const topic = (title: string) => `.topic[data-key="${title}"]`

/** Presses the button of a command. @returns what the clipboard then pastes. */
async function copy(page: Page, within: string): Promise<string> {
  await page.locator(`${within} button`).press('Enter')
  await expectText(page, `${within} button`).toBe('Copied')
  await page.locator('#prefix').clear()
  await page.locator('#prefix').press('ControlOrMeta+V')
  return page.locator('#prefix').inputValue()
}

test('it shows what is kept, and its commands work as copied', SLOW, async () => {
  const { served, page, url } = await prepare()
  const markup = `<b>${'long'.repeat(30)}</b>`
  await served.start('--volatile-cache', '--keep', markup)
  await page.goto(url)
  await expectText(page, '#sentence').toBe('The server is healthy.')
  await expectText(page, `${topic('Kept')} code`).toBe(markup)
  await expectText(page, `${topic('Data')} code`).toBe(served.data)
  expect(await page.locator('body').innerText()).not.toMatch(
    /\b(term|quorum|voter|shard|lead)|(?<!--)cluster(?!\.token)/i,
  )
  await page.setViewportSize({ width: 320, height: 720 })
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(320)
  const invite = `raftcached invite --cluster cluster.token --server ${served.address}`
  expect(await copy(page, topic('Machines'))).toBe(invite)

  // As over plain HTTP from another machine.
  await page.evaluate('delete Navigator.prototype.clipboard')
  const follow = async (within: string) => {
    const command = await copy(page, within)
    expect(command).toContain(`--server ${served.address}`)
    await runCli('store', command.split(' ').slice(1), { cwd: served.directory })
  }
  await follow(topic('Last backup'))
  await expectText(page, topic('Last backup')).toMatch(/ ago$/)

  const client = await served.connect()
  await client.request(`set :1:django.contrib.sessions.cache${'8kq2v0d7'.repeat(4)} 0 0 1\r\nx\r\n`)
  await client.request('get absent\r\n')
  client.close()
  await expectText(page, topic('Hit rate')).toContain('0.0 % of 1 read')
  await expectText(page, topic('Restart')).toContain('with the sessions')
  await follow('#reasons')
  await expectText(page, topic('Kept')).toContain('django')
  await expectText(page, `${topic('Restart')} strong`).toBe('loses the cache (0B)')

  await page.evaluate('void (document.execCommand = () => false)')
  await page.locator(`${topic('Machines')} button`).click()
  await expectText(page, `${topic('Machines')} button`).toBe('Press Ctrl+C')
  expect(await page.evaluate('String(getSelection())')).toBe(invite)
})

test('the view depends on the role and the prefix of the user', SLOW, async () => {
  const { served, page, url } = await prepare()
  const users = join(served.directory, 'users')
  writeFileSync(users, 'users 2\nanna admin * x\nrita read * x\nshop write shop/* x\n', {
    mode: 0o600,
  })
  await served.start('--auth-file', users, '--keep', 'shop/s:', 'blog/s:')
  for (const path of ['/v1/status', '/v1/overview']) {
    const shownTo = async (user: string) => {
      const headers = { authorization: `Basic ${btoa(`${user}:x`)}` }
      const { singleServer } = JSON.parse(await (await fetch(url + path, { headers })).text())
      return [served.data, 'blog/s:', 'shop/s:'].filter((text) =>
        JSON.stringify(singleServer).includes(text),
      )
    }
    // Concurrent requests must not share a reply.
    expect(await Promise.all(['anna', 'rita', 'shop'].map(shownTo))).toEqual([
      [served.data, 'blog/s:', 'shop/s:'],
      ['blog/s:', 'shop/s:'],
      ['shop/s:'],
    ])
  }
  await page.goto(url)
  await logIn(page, 'shop', 'x')
  await expectText(page, topic('Kept')).toContain('within shop/ only: keys that begin with shop/s:')
})
