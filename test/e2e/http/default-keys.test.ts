/** Unasked, `raftcached serve` offers no keys over HTTP. */
import { writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { startBrowser } from '../../compat/page/stage.ts'
import { prepareStandalone } from '../../support/fixtures.ts'
import { runCli } from '../../support/run-cli.ts'

const ID = '8kq2v0d7m1c5r9t3b6n4h0j2la'
const KEY_PATHS = ['/v1/keys', `/v1/keys/memc.sess.key.${ID}`, '/v1/watch?prefix=']
const OTHER_PATHS = [
  '/',
  '/metrics',
  '/readyz',
  '/v1/status',
  '/v1/events',
  '/v1/overview',
  '/v1/usage',
]

/** The default HTTP port is the free one. No other test listens at the address for clients. */
async function start(...flags: string[]) {
  const server = await prepareStandalone()
  const address = `127.0.0.169:${server.port - 1_000}`
  writeFileSync(`${server.directory}/users`, 'ops:secret\n', { mode: 0o600 })
  const own = flags.map((flag) => flag.replace('DIRECTORY', server.directory))
  server.args = () => ['serve', '-l', address, '--data', server.data, ...own]
  server.env = { RAFTCACHED_HPORT: '' }
  await server.start()
  return { address, url: `http://127.0.0.1:${server.port}` }
}

test('no route shows a session, and the refusal names the setting', async () => {
  const { address, url } = await start()
  await runCli('client', ['set', `memc.sess.key.${ID}`, 'alice', '--server', address])
  for (const path of [...KEY_PATHS, ...OTHER_PATHS]) {
    const response = await fetch(url + path)
    const body = await response.text()
    expect([path, response.status]).toEqual([path, KEY_PATHS.includes(path) ? 403 : 200])
    expect(body).not.toMatch(new RegExp(`${ID}|alice`))
    if (!response.ok) expect(body).toContain(`RAFTCACHED_HPORT=${new URL(url).port}`)
  }
  expect((await fetch(`${url}/v1/keys/a`, { method: 'PUT', body: 'b' })).status).toBe(403)

  const browser = await startBrowser()
  onTestFinished(() => browser.close())
  const page = await browser.newPage()
  await page.goto(url)
  await page.locator('#key-note', { hasText: 'offers no keys' }).waitFor()
  expect(await page.locator('#prefix').isVisible()).toBe(false)
})

test.each([
  ['--hip', '127.0.0.1'],
  ['--auth-file', 'DIRECTORY/users'],
])('%s turns the keys on', async (...flags) => {
  const { url } = await start(...flags)
  const headers = { authorization: `Basic ${btoa('ops:secret')}` }
  expect((await fetch(`${url}/v1/keys`, { headers })).status).toBe(200)
})
