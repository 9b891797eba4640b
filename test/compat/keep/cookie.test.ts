/**
 * `raftcached usage --cookie` finds the sessions of real programs, and its commands keep them.
 * Only Roundcube may be recognized: the other programs stand for those that we have never seen.
 */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { describe, expect, test } from 'vitest'
import { startStandalone } from '../../support/fixtures.ts'
import { flush } from '../../support/items.ts'
import { commandPath } from '../../support/processes.ts'
import { runCli } from '../../support/run-cli.ts'
import type { TestStandalone } from '../../support/standalone.ts'
import { startRealMemcached } from '../copy/servers.ts'
import { GITEA, startGitea } from './gitea.ts'
import { startHorde, startScript } from './libraries.ts'
import { DRIVERS, startRoundcube } from './roundcube.ts'
import { argumentsOf } from './servers.ts'
import { Browser, type WebSite } from './web-site.ts'

const FLAGS = ['--cache-mode', '--volatile-cache', '--when-full', 'evict']
const SLOW = { timeout: 300_000 }
const PACKAGES = [
  'libplack-middleware-session-perl',
  'php-horde-cache',
  'php-horde-sessionhandler',
  'python3-beaker',
  'python3-cherrypy3',
  'roundcube-core',
]
/** The shortest ID of these programs. */
const ID_LENGTH_MIN = 16

interface Program {
  readonly name: string
  readonly start: (port: number) => Promise<WebSite>
  readonly cookie: string
  /** Every other key is cache. */
  readonly sessionKey: RegExp
}

const ROUNDCUBES: readonly Program[] = DRIVERS.map((driver) => ({
  name: `Roundcube with the driver ${driver}`,
  start: (port) => startRoundcube(driver, port),
  cookie: 'roundcube_sessid',
  sessionKey: /^[0-9a-v]{26}$/,
}))

const UNKNOWN: readonly Program[] = [
  { name: 'Gitea', start: startGitea, cookie: 'i_like_gitea', sessionKey: /^[0-9a-f]{16}$/ },
  {
    // The cookie is a signature and the ID, with nothing between them.
    name: 'Beaker',
    start: (port) => startScript('beaker-site.py', port),
    cookie: 'beaker.session.id',
    sessionKey: /^[0-9a-f]{32}_session$/,
  },
  {
    // The cache has the same prefix.
    name: 'Horde',
    start: (port) => startHorde('memcached', port),
    cookie: 'Horde',
    sessionKey: /^hordehht_[0-9a-v]{26}$/,
  },
  {
    name: 'CherryPy',
    start: (port) => startScript('cherrypy-site.py', port),
    cookie: 'session_id',
    sessionKey: /^[0-9a-f]{40}$/,
  },
  {
    name: 'Plack',
    start: (port) => startScript('plack.pl', port),
    cookie: 'plack_session',
    sessionKey: /^[0-9a-f]{40}$/,
  },
]

async function logIn(site: WebSite, user: string): Promise<Browser> {
  const browser = new Browser(site.server)
  await site.logIn(browser, user)
  expect(await site.userOf(browser)).toBe(user)
  return browser
}

async function listKeys(port: number): Promise<string[]> {
  const socket = connect(port, '127.0.0.1')
  socket.write('lru_crawler metadump all\r\nquit\r\n')
  const dump = await text(socket)
  expect(dump).toMatch(/^END\r\n/m)
  return (dump.match(/(?<=^key=)\S+/gm) ?? []).map(decodeURIComponent)
}

/** Runs `usage --cookie`, which must print no part of the value that is as long as an ID. */
function check(store: TestStandalone, value: string, input = value) {
  const argv = [commandPath('raftcached'), 'usage', '--cookie', '--server', store.address]
  const { status, stdout, stderr } = spawnSync(process.execPath, argv, {
    input: `${input}\n`,
    encoding: 'utf8',
  })
  const output = stdout + stderr
  for (let at = 0; at + ID_LENGTH_MIN <= value.length; at++)
    expect(output).not.toContain(value.slice(at, at + ID_LENGTH_MIN))
  const commands: string[] = stdout.match(/(?<=^ {2})raftcached config .*/gm) ?? []
  return { isKept: status === 0, commands, output }
}

/** What the dry run makes of a real memcached with two users of the program. */
async function dryRun({ start }: Program): Promise<{ software: string[]; command: string }> {
  const memcached = await startRealMemcached()
  const site = await start(memcached.port)
  for (const user of ['alice', 'bob']) await logIn(site, user)
  const args = ['import', '--from-memcached', memcached.address, '--dry-run', '--json']
  const { prefixes, command } = JSON.parse((await runCli('client', args)).stdout)
  const software = prefixes.flatMap((group: { software: string | null }) => group.software ?? [])
  return { software: [...new Set<string>(software)], command }
}

const isInstalled = existsSync(GITEA) && spawnSync('dpkg', ['-s', ...PACKAGES]).status === 0

describe.skipIf(!isInstalled)('the dry run', () => {
  test.for(ROUNDCUBES)('recognizes $name, and saves none of its cache', SLOW, async (program) => {
    const { software, command } = await dryRun(program)
    expect(software).toEqual(['Roundcube'])
    expect(command).toContain(`--keep-id '{base32:26}' ${FLAGS.join(' ')}`)
  })

  test.for(UNKNOWN)('does not recognize $name', SLOW, async (program) => {
    expect((await dryRun(program)).software).toEqual([])
  })
})

describe.skipIf(!isInstalled)('the cookie', () => {
  test.for([...ROUNDCUBES, ...UNKNOWN])('keeps the sessions of $name', SLOW, async (program) => {
    const store = await startStandalone(...FLAGS)
    const site = await program.start(store.port)
    const valueIn = (browser: Browser) => browser.cookies.get(program.cookie) ?? ''
    const listCache = async () =>
      (await listKeys(store.port)).filter((key) => !program.sessionKey.test(key))
    const restart = async (signal: NodeJS.Signals) => {
      await store.kill(signal)
      await store.start(...FLAGS)
      // The program then has neither a broken connection nor a copy of a session.
      await site.server.restart()
    }

    const unkept = await logIn(site, 'nobody')
    await flush(store.port)
    expect(await site.userOf(unkept)).toBe('')

    const alice = await logIn(site, 'alice')
    const value = valueIn(alice)
    const { isKept, commands, output } = check(store, value)
    expect(isKept, output).toBe(false)
    expect(commands, output).not.toEqual([])
    for (const input of [`${program.cookie}=${value}`, `Cookie: ${alice.cookieHeader}`])
      expect(check(store, value, input).commands).toEqual(commands)
    for (const command of commands) {
      expect(command).toContain(`--server ${store.address}`)
      await runCli('raftcached', argumentsOf(command))
    }

    const browsers = new Map([['alice', alice]])
    for (const [user, event] of [
      ['bob', () => restart('SIGKILL')],
      ['carol', () => flush(store.port)],
      ['dave', () => restart('SIGTERM')],
    ] as const) {
      browsers.set(user, await logIn(site, user))
      expect(await listCache()).not.toEqual([])
      await event()
      expect(await listCache()).toEqual([])
      for (const [name, browser] of browsers) expect(await site.userOf(browser)).toBe(name)
    }
    for (const browser of browsers.values())
      expect(check(store, valueIn(browser))).toMatchObject({ isKept: true, commands: [] })
  })

  // The key is the MD5 digest of `hordehht_` and the ID, and each key of the cache is such a digest, too.
  test('recognizes nothing of Horde with the extension memcache', SLOW, async () => {
    const store = await startStandalone(...FLAGS)
    const alice = await logIn(await startHorde('memcache', store.port), 'alice')
    const value = alice.cookies.get('Horde') ?? ''
    const { isKept, output } = check(store, value)
    expect(isKept).toBe(false)
    // The scan follows, whose proposal depends on what the operator knows.
    expect(output).toContain('only if you know that all of them are sessions')
    expect(output).not.toContain('To keep the recognized keys')
  })
})
