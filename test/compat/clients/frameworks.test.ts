/**
 * Web frameworks against `raftcached serve`, with the settings and prefixes of "Connect a memcached client".
 *
 * The programs in frameworks/ cache pages and create sessions. Any error ends them, except at the
 * crash:
 *
 *     program: overflowed            it has written more than the memory limit, and continues
 *     program: disconnected          it has noticed the crash
 *     test:    restarted             it writes as much again, and reads all its sessions
 *     program: 61 sessions, 0 lost
 */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { longTest } from '../../support/long.ts'
import { TestStandalone } from '../../support/standalone.ts'
import { blocksOf, readPage } from '../examples/pages.ts'
import { PYTHON } from './libraries.ts'
import { Program } from './program.ts'

const GUIDE = 'docs/guides/connect-a-client.md'
const run = promisify(execFile)

let served: TestStandalone
beforeEach(async () => {
  served = await TestStandalone.prepare()
})
afterEach(() => served.stop())

function settingsOf(language: string, at = 0): string {
  return blocksOf(language, GUIDE)[at]?.replaceAll('127.0.0.1:11211', served.address) ?? ''
}

function prefixOf(framework: string): string {
  const [software, store = ''] = framework.split(' with ')
  const row = readPage('docs/reference/key-patterns.md')
    .split('\n')
    .find((line) => line.startsWith(`| ${software} | sessions |`) && line.includes(store))
  const [, prefix, example = ''] = /`…?(\S+)` \| `(\S+)`/.exec(row ?? '') ?? []
  if (prefix === undefined) return 'missing from the manual'
  // The example has the framework's default namespace.
  return example.slice(0, example.indexOf(prefix) + prefix.length)
}

/** The counters cover the current process. */
async function expectOnlyEvictions(): Promise<void> {
  const stats = await served.stats()
  expect(Number(stats.bytes_read)).toBeGreaterThan(2 * Number(stats.limit_maxbytes))
  expect(Number(stats.bytes)).toBeLessThanOrEqual(Number(stats.limit_maxbytes))
  expect((await served.stats('items'))['items:1:outofmemory']).toBe('0')
}

test('Django and ActiveSupport overflow it through kill -9, and lose no session', async () => {
  const flags = ['-m', '4', '--keep', prefixOf('Django'), prefixOf('Rails with `:cache_store`')]
  await served.start(...flags)
  const start = (interpreter: string, name: string, settings: string) => {
    const path = join(import.meta.dirname, 'frameworks', name)
    const program = new Program('env', [`SETTINGS=${settings}`, interpreter, path])
    onTestFinished(() => program.stop())
    return program
  }
  const programs = [
    start(PYTHON, 'overflow.py', settingsOf('python')),
    start('ruby', 'overflow.rb', settingsOf('ruby').split('\n')[0] ?? ''),
  ]
  const hear = (line: RegExp) => Promise.all(programs.map((program) => program.hear(line)))

  await hear(/^overflowed$/m)
  await expectOnlyEvictions()
  await served.kill()
  await hear(/^disconnected$/m)
  await served.start(...flags)
  for (const program of programs) program.say('restarted')

  for (const line of await hear(/^\d+ sessions, \d+ lost$/m)) {
    expect(line).toMatch(/, 0 lost$/)
    expect(Number.parseInt(line, 10)).toBeGreaterThanOrEqual(60)
  }
  await expectOnlyEvictions()
})

const rails = (settings: string) => `
require "logger"; require "active_support/all"; require "action_dispatch"; require "dalli"
config = ActiveSupport::OrderedOptions.new
def config.session_store(name, **options) = self.session = [name, options]
${settings}
name, options = config.session
options[:cache] = ActiveSupport::Cache.lookup_store(*config.cache_store) if name == :cache_store
site = ->(env) { env["rack.session"]["user"] = 1; [200, {}, []] }
ActionDispatch::Session.const_get(name.to_s.camelize).new(site, options).call(Rack::MockRequest.env_for("/"))`

/** For some of the key patterns, a command that creates one session. */
const SESSIONS: Readonly<Record<string, () => [string, ...string[]]>> = {
  'Rails with `:cache_store`': () => ['ruby', '-e', rails(settingsOf('ruby'))],
  'Rails with `:mem_cache_store`': () => [
    'ruby',
    '-e',
    rails(`config.session_store :mem_cache_store, memcache_server: "${served.address}"`),
  ],
  'Flask-Session': () => [
    PYTHON,
    '-c',
    `import flask
app = flask.Flask("site")
${settingsOf('python', 1)}
@app.route("/")
def visit():
    flask.session["visits"] = flask.session.get("visits", 0) + 1
    return str(flask.session["visits"])
visitor = app.test_client()
assert [visitor.get("/").text, visitor.get("/").text] == ["1", "2"]
assert cache.set("page", "text") and cache.get("page") == "text" and cache.delete("page")`,
  ],
  PHP: () => [
    'php',
    ...settingsOf('ini')
      .trim()
      .split('\n')
      .map((line) => `-d${line.replace(' = ', '=')}`),
    '-r',
    'session_start(); $_SESSION["user"] = 1; session_write_close();',
  ],
}

longTest.each(Object.entries(SESSIONS))(
  '%s has the prefix in the manual',
  async (name, command) => {
    await served.start()
    const [program, ...args] = command()
    await run(program, args)
    const client = await served.connect()
    expect(await client.request('stats cachedump 1 0\r\n')).toContain(`ITEM ${prefixOf(name)}`)
    expect(await client.line()).toBe('END')
  },
)
