/**
 * Takes the screenshots of the README and the manual with Chromium, from a real cluster under load.
 *
 *     npm run docs -- page
 */
import { mkdirSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import sharp from 'sharp'
import { ask } from '../src/client/balancer-client.ts'
import { Stage, startBrowser } from '../test/compat/page/stage.ts'
import type { ServerProcess } from '../test/support/cluster.ts'
import { eventually } from '../test/support/eventually.ts'
import { atEnd, endOnSignals } from './ending.ts'
import { say } from './measure.ts'

const FOLDER = 'docs/images'
const KEYS = 200_000
const VALUE = JSON.stringify({ name: 'Ada', plan: 'pro', note: 'x'.repeat(200) })
const WAIT_MS = 120_000

endOnSignals()
const browser = await startBrowser()
const stage = await Stage.start(3, 'noUsers')
const { cluster } = stage
let isOver = false
const end = atEnd(async () => {
  isOver = true
  await Promise.all([cluster.stop(), browser.close()])
})

/** Writes and reads consecutive keys, starting at `first`. */
function use({ cport: port }: ServerProcess, first: number, writes: number, reads: number) {
  const keys = (count: number) => Array.from({ length: count }, (_, at) => `user:${first + at}`)
  const sets = keys(writes).map((key) => `set ${key} 0 0 ${VALUE.length} noreply\r\n${VALUE}\r\n`)
  // The final `get-servers` terminates the reply even if the get fails.
  const requests = `${sets.join('')}get ${keys(reads).join(' ')}\r\nget-servers`
  return ask(cluster.serversIo, { host: '127.0.0.1', port }, requests, 'server', WAIT_MS)
}

async function load(): Promise<void> {
  for (let first = 0; !isOver; first = (first + 20) % KEYS) {
    await Promise.allSettled([
      delay(50),
      ...cluster.servers.slice(0, 3).map((server) => use(server, first, 20, 60)),
    ])
  }
}

/** A page can reach only the servers that the load balancer knew when it served the page. */
async function open(page: Page): Promise<void> {
  const attempt = async () => {
    await page.goto(stage.urlOf(null))
    const addresses = (await page.getAttribute('body', 'data-addresses')) ?? ''
    return addresses.split(' ').length >= stage.running.length
  }
  await eventually('a page that knows all servers', attempt, WAIT_MS)
}

async function take(page: Page, name: string, shows: RegExp): Promise<void> {
  await page.getByText(shows).first().waitFor()
  const path = `${FOLDER}/${name}-light.png`
  const picture = sharp(await page.screenshot()).png({ palette: true, dither: 0, effort: 3 })
  say(`${path}: ${(await picture.toFile(path)).size} bytes`)
}

try {
  mkdirSync(FOLDER, { recursive: true })
  void load()
  const page = await browser.newPage({ viewport: { width: 1280, height: 820 } })
  page.setDefaultTimeout(WAIT_MS)
  await open(page)
  await delay(20_000) // for the chart
  await page.getByLabel('Keys that begin with').fill('user:10')
  await page.getByRole('button', { name: 'Find' }).click()
  await page.getByText(/^\d+ keys/).waitFor()
  await take(page, 'healthy', /^The cluster is healthy/)

  const leader = await cluster.leader()
  await cluster.killServer(leader)
  await take(page, 'failover', /silent 1\d s/)
} catch (error) {
  const [page] = browser.contexts().flatMap((context) => context.pages())
  say(`the page shows:\n${await page?.innerText('body')}`)
  throw error
} finally {
  await end()
}
