/**
 * The page in Chromium, at real servers. The tests are one story, in their order: the cluster begins
 * with four servers and ends with none. Everything is done by keyboard.
 */
import type { Browser, Page, Request, Route } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { ask } from '../../../src/client/balancer-client.ts'
import type { ServerProcess } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { runCli } from '../../support/run-cli.ts'
import { logIn, Stage, startBrowser } from './stage.ts'
import { confirmChange, expectSoon, expectText, openKey, openTab, press } from './tab.ts'

const KEY = '<img src=x onerror=alert(1)>/../é'
const PATH = `/v1/keys/${encodeURIComponent(KEY)}`
const VALUE = '{"html":"</textarea><script>alert(2)</script>","id":12345678901234567890}'
const WELL = 'The cluster is healthy; reads and writes continue.'
const CHANGING = ':is([data-change], #save, #delete, #ttl, #new-key):visible'
const START_MS = 120_000

const ttlOf = ({ headers }: Response) =>
  (Date.parse(headers.get('expires') ?? '') - Date.now()) / 1_000

const complaints: string[] = []
let browser: Browser
let page: Page

beforeAll(async () => {
  browser = await startBrowser()
  page = await openTab(browser, complaints)
}, START_MS)
afterAll(() => browser?.close())
afterEach(() => expect(complaints.splice(0)).toEqual([]))

describe('with users', () => {
  let stage: Stage
  const value = () => page.locator('#value')
  const onNextPut = (handle: (route: Route) => Promise<void>) => {
    let puts = 0
    return page.route('**/v1/keys/*', (route) =>
      route.request().method() === 'PUT' && puts++ === 0 ? handle(route) : route.continue(),
    )
  }
  const visit = async (server: ServerProcess | null, user: string) => {
    // Not by the address that servers know each other by.
    await page.goto(stage.urlOf(server).replace('127.0.0.1', 'localhost'))
    await logIn(page, user)
    await expectText(page, '#who').toContain(`${user}:`)
  }

  beforeAll(async () => {
    stage = await Stage.start(4, 'users')
    const put = { method: 'PUT', body: VALUE, headers: { 'Raftcached-Flags': '7' } }
    await eventually('a key', async () => (await stage.ask(`${PATH}?ttl=3600`, put)).ok)
  }, START_MS)
  afterEach(() => page.unrouteAll())
  afterAll(() => stage?.cluster.stop())

  test('the load balancer shows the cluster status before any login, in under 60 KB', async ({
    annotate,
  }) => {
    const requests = new Map<string, Request>()
    const note = (request: Request) => requests.set(request.url(), request)
    page.on('requestfinished', note)
    await page.goto(stage.urlOf(null))
    await expectText(page, 'h1').toMatch(/^All servers answer; log in/)
    page.off('requestfinished', note)
    const sizes = await Promise.all([...requests.values()].map((request) => request.sizes()))
    const bytes = sizes.reduce(
      (sum, size) => sum + size.responseBodySize + size.responseHeadersSize,
      0,
    )
    await annotate(`${bytes} bytes in ${sizes.length} replies`)
    expect(bytes).toBeGreaterThan(10_000)
    expect(bytes).toBeLessThan(60_000)
  })

  test('a wrong password is reported, and a read-only user is offered no changes', async () => {
    await logIn(page, 'rita', 'wrong')
    await expectText(page, '#login-note').toBe('Wrong user or password.')
    await logIn(page, 'rita')
    await openKey(page, KEY, KEY)
    expect(await value().isEditable()).toBe(false)
    expect(await page.locator(CHANGING).count()).toBe(0)
    expect(
      (await stage.ask('/v1/changes/reshard?count=2', { method: 'POST' }, 'rita')).status,
    ).toBe(403)
  })

  test('a reachable server that cannot report the cluster status says why', async () => {
    const json = { error: 'notRead', message: 'it has too many connections' }
    await page.route('**/v1/overview*', (route) => route.fulfill({ status: 503, json }))
    await page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
    await expectText(page, 'h1').toMatch(/^No server can report/)
    await expectText(page, '#reasons').toMatch(/:\d+ says: it has too many connections/)
  })

  test('the keys of one login are not shown to the next', async () => {
    await page.route('**/v1/overview*', (route) => route.fulfill({ status: 401 }))
    await page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
    await expectText(page, 'h1').toMatch(/^Log in/)
    expect(await page.locator('#key-rows tr, #value:visible').count()).toBe(0)
    expect(await page.evaluate('document.activeElement.id')).toBe('password')
  })

  test('a healthy cluster fits on the first screen', async () => {
    await visit(stage.running[3] ?? null, 'anna')
    await expectText(page, 'h1').toBe(WELL)
    await expectText(page, '#reasons').toMatch(
      /^The cluster can lose one server and stay available.$/,
    )
    await expectText(page, '#items').toMatch(/1 item.*Kept.*all keys/)
    expect(await page.innerText('#servers')).not.toMatch(/voter|shard/i)
    await expectText(page, '[data-title="Disk write"]').toMatch(/^([\d.,]+ ms\n?){4}$/)
    await expectText(page, '[data-title=Memory]').toMatch(/^([1-9]\d+B of \S+\n?){4}$/)
    await expectText(page, '[data-title=Disk]').toMatch(/^(.* free\n?){4}$/)
    expect(await page.isVisible('#shard-card')).toBe(false)
    await expectSoon(() => page.locator('.chart svg').getAttribute('aria-label')).toMatch(
      /^Up to [1-9]/,
    )
    const { y = 720, height = 0 } = (await page.locator('#requests').boundingBox()) ?? {}
    expect(y + height).toBeLessThan(720)
  })

  test('events of all servers can be searched', async () => {
    await page.getByLabel('Search events').fill('CLUSTER as server')
    const ids = await Promise.all(stage.running.map((server) => stage.idOf(server)))
    await expectSoon(async () =>
      (await page.locator('#events code').allTextContents()).sort(),
    ).toEqual(ids.sort())
  })

  test('markup in a key and its value stays text', async () => {
    await openKey(page, '<img ', KEY)
    await expectText(page, '#item-title').toBe(KEY)
    await expectText(page, '#facts').toMatch(
      /^Size73 bytesExpires.*, in \d+ minVersion\d+Flags7Kindkept$/,
    )
    expect(await value().inputValue()).toBe(VALUE)
    await page.getByRole('radio', { name: 'Text' }).press('ArrowRight')
    expect(await value().inputValue()).toContain('\n  "id": 12345678901234567890\n')
    await page.keyboard.press('ArrowRight')
    expect(await value().inputValue()).toMatch(/^7b 22 68 74 /)
    await page.keyboard.press('ArrowRight')
    expect(await page.locator('body img, body script').count()).toBe(0)
  })

  test('a save that conflicts with another change is never stored, and both values are shown', async () => {
    await value().fill('mine')
    await stage.ask(`${PATH}?ttl=600`, {
      method: 'PUT',
      body: 'theirs',
      headers: { 'Raftcached-Flags': '9' },
    })
    await press(page, 'Save')
    await expectText(page, '#outcome').toMatch(/^Never stored\. Another client/)
    expect([await value().inputValue(), await page.locator('#theirs').inputValue()]).toEqual([
      'mine',
      'theirs',
    ])
    expect(await (await stage.ask(PATH)).text()).toBe('theirs')

    await press(page, 'Save over theirs')
    await expectText(page, '#outcome').toMatch(/^Stored\./)
    const reply = await stage.ask(PATH)
    expect([await reply.text(), reply.headers.get('raftcached-flags')]).toEqual(['mine', '9'])
    expect((Date.parse(reply.headers.get('expires') ?? '') - Date.now()) / 1_000).toBeCloseTo(
      600,
      -2,
    )
  })

  test('a save keeps an expiry set since the read, and reports text typed meanwhile', async () => {
    const touch = `mg ${Buffer.from(KEY).toString('base64')} b T7200 q\r\nget none`
    await ask(
      stage.cluster.serversIo,
      { host: '127.0.0.1', port: stage.running[0]?.cport ?? 0 },
      touch,
      'server',
      10_000,
    )
    await onNextPut(async (route) => {
      await value().fill('later')
      await route.continue()
    })
    await value().fill('sent')
    await press(page, 'Save')
    await expectText(page, '#outcome').toMatch(/^Stored\./)
    expect.soft(await page.textContent('#outcome')).toContain('typed since is not saved')
    const { headers } = await stage.ask(PATH)
    expect(Date.parse(headers.get('expires') ?? '') - Date.now()).toBeGreaterThan(7_000_000)
  })

  test('a save whose reply is lost has an unknown outcome, which a second save resolves', async () => {
    await onNextPut(async (route) => {
      await stage.ask(PATH, { method: 'PUT', body: route.request().postData() })
      await route.abort()
    })
    await value().fill('lost')
    await press(page, 'Save')
    await expectText(page, '#outcome').toMatch(/^Outcome unknown\./)
    await press(page, 'Save')
    await expectText(page, '#outcome').toBe('Stored. The key has this value already.')
    await page.keyboard.press('Escape')
    await expectText(page, ':focus').toBe(KEY)
  })

  test('a key is created, but an existing one is not replaced', async () => {
    await stage.ask('/v1/keys/taken', { method: 'PUT', body: 'theirs' })
    await press(page, 'New key…')
    await page.getByLabel('Name').fill('taken')
    await page.getByLabel('Initial value').fill('frais é')
    await page.getByLabel('Expires after').fill('900')
    await press(page, 'Create')
    await expectText(page, '#new-outcome').toBe('Not created. The key exists.')
    await page.getByLabel('Name').fill('new/1')
    await page.keyboard.press('Enter')
    await expectText(page, '#key-rows th').toBe('new/1')
    const reply = await stage.ask('/v1/keys/new/1')
    expect([await reply.text(), ttlOf(reply)]).toEqual(['frais é', expect.closeTo(900, -2)])
  })

  test('the hit rate, evictions and latencies are shown', async () => {
    await expectSoon(async () => {
      await stage.ask('/v1/keys/new/2', { method: 'DELETE' })
      await Promise.all(['1', '2'].map((name) => stage.ask(`/v1/keys/new/${name}`)))
      return page.textContent('#cache')
    }).toMatch(/^Hit rate\d\d\.\d %Evictions0\/sRead latency[\d.,]+ msWrite latency[\d.,]+ ms$/)
  })

  test('the usage is measured by prefix, and keys stay text', async () => {
    await press(page, 'Measure')
    await expectText(page, '#usage-note').toMatch(/^\d+ items in [\d,]+ bytes\.$/)
    await expectText(page, '#usage-tables').toContain(KEY)
  })

  test('the TTL field shows the expiry, and Save applies a typed TTL, also on a phone', async () => {
    await page.setViewportSize({ width: 360, height: 480 })
    await openKey(page, 'new/', 'new/1')
    const box = await page.locator('#save').boundingBox()
    await page.setViewportSize({ width: 1280, height: 720 })
    expect(box && box.y + box.height).toBeLessThan(480)
    expect(Number(await page.getByLabel('TTL in seconds').inputValue())).toBeCloseTo(900, -2)
    await page.getByLabel('TTL in seconds').fill('3000')
    await press(page, 'Save')
    await expectText(page, '#outcome').toMatch(/^Stored\./)
    expect(ttlOf(await stage.ask('/v1/keys/new/1'))).toBeCloseTo(3_000, -2)
    await page.keyboard.press('Escape')
  })

  test('a TTL is changed and removed, which keeps the version', async () => {
    const etag = (await stage.ask('/v1/keys/new/1')).headers.get('etag')
    await openKey(page, 'new/', 'new/1')
    await page.getByLabel('TTL in seconds').fill('5000')
    await page.keyboard.press('Enter')
    await expectText(page, '#facts').toMatch(/, in 8\d min/)
    expect(ttlOf(await stage.ask('/v1/keys/new/1'))).toBeCloseTo(5_000, -2)
    await page.getByLabel('TTL in seconds').fill('')
    await press(page, 'Set TTL')
    await expectText(page, '#facts').toContain('Expiresnever')
    const { headers } = await stage.ask('/v1/keys/new/1')
    expect([headers.get('etag'), headers.get('expires')]).toEqual([etag, null])
  })

  test('a key is deleted after confirmation, unless it has changed', async () => {
    await stage.ask('/v1/keys/new/1', { method: 'PUT', body: 'theirs' })
    page.once('dialog', (dialog) => dialog.accept())
    await press(page, 'Delete…')
    await expectText(page, '#outcome').toMatch(/^Not deleted\. Another client/)
    await press(page, 'Read again')
    await expectSoon(() => value().inputValue()).toBe('theirs')
    page.once('dialog', (dialog) => dialog.dismiss())
    await press(page, 'Delete…')
    expect((await stage.ask('/v1/keys/new/1')).status).toBe(200)
    page.once('dialog', (dialog) => dialog.accept())
    await press(page, 'Delete…')
    await expectText(page, '#key-note').toBe('Deleted new/1.')
    expect(await page.locator('#key-rows tr').count()).toBe(0)
    expect((await stage.ask('/v1/keys/new/1')).status).toBe(404)
  })

  test('an exact match is not listed again on a later page', async () => {
    const listed = (key: string) => ({
      key,
      path: `/v1/keys/${key}`,
      size: 0,
      etag: '',
      expiresAtMs: null,
    })
    const pages = [
      { keys: Array.from({ length: 49 }, (_, at) => listed(`${at}`)), next: 'x' },
      { keys: [listed(KEY), listed('last')], next: null },
    ]
    await page.route(/keys\?/, (route) => route.fulfill({ json: pages.shift() }))
    await page.fill('#prefix', KEY)
    await page.keyboard.press('Enter')
    await expectText(page, '#key-note').toMatch(/^50 keys/)
    await page.press('#more', 'Enter')
    await expectText(page, '#key-rows th').toBe('last')
  })

  test('only an administrator sees the audit trail among the events', async () => {
    await page.getByLabel('Search events').fill('audit rita')
    await expectText(page, '#events').toMatch(
      /user rita at \S+: POST \/v1\/changes\/reshard\?count=2: denied/,
    )
    const overviewFor = async (user: string) =>
      (await stage.ask('/v1/overview?history', {}, user)).text()
    expect(await overviewFor('anna')).toContain('audit: ')
    expect(await overviewFor('rita')).not.toContain('audit: ')
  })

  test('similar-looking keys are distinguished, and the focus stays nearby after the last one', async () => {
    const listed = (key: string | null, name: string) => ({
      key,
      path: `/v1/keys/${name}`,
      size: 0,
      etag: '',
      expiresAtMs: null,
    })
    const pages = [
      { keys: Array.from({ length: 50 }, (_, at) => listed(`${at}`, `${at}`)), next: 'x' },
      { keys: [listed(null, '%FF'), listed('%FF', '%25FF'), listed('a\n', 'a%0A')], next: null },
    ]
    await page.route(/keys\?/, (route) => route.fulfill({ json: pages.shift() }))
    await page.fill('#prefix', '')
    await page.keyboard.press('Enter')
    await expectText(page, '#key-note').toMatch(/^50 keys/)
    await page.press('#more', 'Enter')
    await expectText(page, '#key-note').toMatch(/^3 more/)
    expect
      .soft(await page.locator('#key-rows th').allTextContents())
      .toEqual(['%FF', '%FF (encoded)', 'a%0A (encoded)'])
    expect(await page.evaluate('document.activeElement.id')).toBe('keys-title')
  })

  test('a narrow window scrolls only down; colours follow the system; nothing moves', async () => {
    await page.setViewportSize({ width: 320, height: 640 })
    const tooWide = `[...document.querySelectorAll('html, .card, .scrolls')].filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.id || e.className)`
    expect(await page.evaluate(tooWide)).toEqual([])
    expect(await page.locator('[data-title]:visible').count()).toBe(4 * 6)
    // A screen reader names a cell by the header at its place.
    expect(await page.locator('#servers').getByRole('columnheader').count()).toBe(10)
    await page.setViewportSize({ width: 1280, height: 720 })
    await page.emulateMedia({ colorScheme: 'dark' })
    expect(await page.evaluate('getComputedStyle(document.body).backgroundColor')).toBe(
      'rgb(14, 17, 22)',
    )
    expect(await page.evaluate('document.getAnimations().length')).toBe(0)
  })

  test('the content security policy is in force', async () => {
    await expect(page.evaluate("document.body.innerHTML = '<b>'")).rejects.toThrow(/TrustedHTML/)
    await page.evaluate(`fetch('${stage.urlOf(null)}/livez').catch(() => {})`)
    await expectSoon(() => complaints.join()).toContain('connect-src')
    await page.evaluate('0') // its messages have all come
    complaints.length = 0
  })

  test('the server that served the page can be removed, but no further server', async () => {
    await press(page, 'Reshard…')
    await expectText(page, '#effects').toMatch(
      /^1 to 2 shards on 4 servers.*raftcached shards 2Copy$/,
    )
    await page.getByLabel('Number of shards').fill('3')
    await expectText(page, '#effects').toContain('3 shards need 6 servers')
    await page.keyboard.press('Escape')

    const [first, , , own] = await Promise.all(stage.running.map((server) => stage.idOf(server)))
    await press(page, `Remove: server ${own}`)
    await confirmChange(page, /and stops.*Afterwards: 3 voters, 1 may fail/)
    await expectSoon(() => stage.running.length).toBe(3)
    await expectText(page, '#servers .role').toMatch(
      /^(no member\n?)?((leader|follower)\n?(no member\n?)?){3}$/,
    )
    await press(page, `Remove: server ${first}`)
    await expectText(page, '#effects').toMatch(
      /^Not possible now. Removing it would leave 2 voters/,
    )
    expect(await page.locator('#confirm').isDisabled()).toBe(true)
    await page.keyboard.press('Escape')
    const post = async (change: string) =>
      (await stage.ask(`/v1/changes/${change}`, { method: 'POST' })).status
    expect([
      await post(`remove?server=${first}`),
      await post('remove?server=a%0D%0Ab'),
      await post('reshard'),
    ]).toEqual([412, 400, 400])
  })

  test('leadership is transferred from the page and from the command line', async () => {
    await page.getByRole('button', { name: /^Transfer leadership: / }).press('Enter')
    await confirmChange(page, /transfers leadership to it/)
    await expectText(page, '.about li').toMatch(/took over, after [\d,]+ ms without a leader/)
    // The button has gone to the row of the new leader.
    await expectText(page, ':focus').toBe('Servers')
    // It scrolls when it gets longer, and not every browser lets a keyboard do so unasked.
    expect(await page.getAttribute('.about ul', 'tabindex')).toBe('0')
    const flags = ['--lbport', `${stage.cluster.lbcport}`, '--auth-file', stage.authFile]
    const { stdout } = await runCli('store', ['hand-over', ...flags])
    expect(stdout).toMatch(/^server (\w+) has handed over to server (?!\1)\w+\n$/)
    await page.getByLabel('Search events').fill('audit anna')
    await expectText(page, '#events').toMatch(/POST \/v1\/changes\/hand-over\S+: done: /)
    await expectText(page, '#events').toMatch(/: hand-over \w+: /)
  })

  test('a change that the browser resends gets the same reply', async () => {
    const id = await eventually('a leader that may hand over', async () => {
      const id = await stage.idOf(await stage.cluster.leader())
      const reply = await stage.ask(`/v1/changes/hand-over?server=${id}`)
      return JSON.parse(await reply.text()).obstacle === null && id
    })
    const post = async () => {
      const reply = await stage.ask(`/v1/changes/hand-over?server=${id}&id=1`, { method: 'POST' })
      return reply.text()
    }
    const answers = [...(await Promise.all([post(), post()])), await post()]
    expect([...new Set(answers)]).toEqual([expect.stringContaining('has handed over')])
  })

  test('the page keeps working and shows the failover when the leader that served it is killed', async () => {
    const leader = await stage.cluster.leader()
    const id = await stage.idOf(leader)
    const row = `tr[data-key="${id}"]`
    await visit(leader, 'anna')
    await expectText(page, `${row} [data-title=Memory]`).toContain(' of ')
    await page.getByRole('button', { name: `Remove: server ${id}` }).focus()
    await stage.cluster.killServer(leader)

    await expectText(page, 'h1').toBe(`Server ${id} does not answer; reads and writes continue.`)
    await expectText(page, '#reasons').toContain(
      `Start ${id} at 127.0.0.1:${leader.cport} again; if it is running, check the log and the network.No other server may fail now.`,
    )
    await expectText(page, `${row} .lane`).toMatch(/led from [^,]* to [^,]*, does not answer/)
    await expectText(page, `${row} [data-title=Memory]`).toBe('–')
    await expectText(page, '#reasons').toContain('dead after')
    expect(await page.textContent(`${row} .role`)).toBe('unresponsive')
    await expectText(page, `#servers tr:not(${row}) .lane`).toContain('leader since')
    await expectText(page, '#source').not.toContain(id)
    await expectText(page, `${row} :focus`).toBe('Remove…')
  })

  test('a page that is opened afterwards shows the same gap', async () => {
    const gap = (await page.locator('.about li').first().innerText()).slice('00:00:00'.length)
    expect(gap).toMatch(/ after [1-9][\d,]* ms /)
    await visit(null, 'anna')
    await expectText(page, '.about li').toContain(gap)
  })

  test('without a quorum the page names the servers to start, shows keys, and counts errors', async () => {
    await openKey(page, '<', KEY)
    await stage.cluster.killServer(await stage.cluster.leader())
    await stage.cluster.killBalancer()
    await expectText(page, 'h1').toBe('Only 1 of 3 servers answers: reads and writes fail.')
    await expectText(page, '#reasons').toMatch(/Start at least 1 of \w+ at .* and \w+ at /)
    await expectText(page, '.about li').toContain('no leader since then')
    await press(page, 'Read again')
    await expectText(page, '#outcome').toContain('it may be out of date')
    await value().fill('too late')
    await press(page, 'Save')
    await expectText(page, '#outcome').toMatch(/^Never stored\./)
    await expectText(page, '#requests .sum').toMatch(/^[1-9]\d* error/)
  })

  test('without any server the page reports that the status is unknown', async () => {
    await stage.cluster.killAll()
    await expectText(page, 'h1').toMatch(/^No server answers this page/)
    expect(await page.locator('.stale #servers').count()).toBe(1)
  })
})

test(
  'without users the page is read-only, and outlives its load balancer',
  async ({ onTestFinished }) => {
    // As `raftcached up --cip 0.0.0.0` has it. No browser reaches that address.
    const stage = await Stage.start(2, 'noUsers', '--advertise-cip', '0.0.0.0')
    onTestFinished(() => stage.cluster.stop())
    const put = { method: 'PUT', body: Buffer.from([0, 255, 13]) }
    await expectSoon(async () => (await stage.ask('/v1/keys/blob', put)).status).toBe(204)
    await page.goto(stage.urlOf(null))
    await expectText(page, '#who').toMatch(/^View only/)
    await expectText(page, '#edit-note').toMatch(/restart the servers with --auth-file FILE\.$/)
    await openKey(page, '', 'blob')
    expect(await page.locator('#value').inputValue()).toBe('00 ff 0d')
    for (const server of stage.running) {
      const metrics = await (await fetch(`${stage.urlOf(server)}/metrics`)).text()
      expect(metrics).toMatch(/^memcached_commands_total{command="get",status="hit"} 0$/m)
    }
    expect(await page.locator(CHANGING).count()).toBe(0)
    expect((await stage.ask('/v1/changes/stop-move', { method: 'POST' })).status).toBe(403)
    const { headers } = await fetch(`${stage.urlOf(null)}/v1/keys/blob`, { redirect: 'manual' })
    expect(headers.get('location')).toMatch(/^http:\/\/127\.0\.0\.1:/)
    await stage.cluster.killBalancer()
    await expectText(page, '#source').toContain('from server')
  },
  START_MS,
)
