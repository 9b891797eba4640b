/** `raftcached usage --cookie` shows whether a session is kept, and never shows the session's ID. */
import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { startStandalone } from '../support/fixtures.ts'
import { commandPath } from '../support/processes.ts'
import { runCli, tryCli } from '../support/run-cli.ts'
import { digestsUnder } from '../support/session-samples.ts'
import { KEYS, Terminal } from '../support/terminal.ts'

const VOLATILE = ['--cache-mode', '--volatile-cache']

async function startSite() {
  const server = await startStandalone(...VOLATILE)
  const [sessions, pages] = [digestsUnder('', 8, 5), digestsUnder('last_commit:', 32, 5)]
  const client = await server.connect()
  for (const key of [...sessions, ...pages])
    expect(await client.request(`set ${key} 0 0 1\r\nx\r\n`)).toBe('STORED')
  client.close()
  const command = [commandPath('store'), 'usage', '--cookie', '--server', server.address]
  const check = (input: string | Buffer) =>
    spawnSync(process.execPath, command, { input, encoding: 'utf8' })
  return { server, sessions, command, check }
}

test('the proposed entry keeps the sessions through a flush and a crash', async () => {
  const { server, sessions, check } = await startSite()
  const cookie = `Cookie: lang=en-US; i_like=${sessions[0]}\r\n`
  const before = check(cookie)
  expect([before.status, before.stdout]).toEqual([1, expect.stringContaining('is not kept')])
  const [, ...words] = `${/raftcached config .*/.exec(before.stdout)}`
    .replaceAll("'", '')
    .split(' ')
  await runCli('store', words)

  await runCli('client', ['flush', '--server', server.address])
  await server.kill()
  await server.start(...VOLATILE)
  const after = check(Buffer.from(`\ufeff${cookie}`, 'utf16le'))
  expect([after.status, after.stdout]).toEqual([
    0,
    expect.stringContaining('survives a restart and a flush'),
  ])
  expect(check(`${digestsUnder('', 16, 1)}`)).toMatchObject({
    status: 1,
    stdout: expect.stringMatching(/No key of a session has.*A scan of all keys/s),
  })
  expect([before, after].flatMap(({ output }) => output).join()).not.toContain(sessions[0])
})

test('empty or endless input gets an error', async () => {
  const { check } = await startSite()
  expect(check('\n')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('no cookie was given'),
  })
  expect(check('x'.repeat(70_000)).stderr).toContain('too long for a cookie')
})

test('a cookie on the command line is refused, and not repeated', async () => {
  const { code, stderr } = await tryCli('store', ['usage', '--cookie=9f3c07be52d1a817'])
  expect([code, stderr.includes('9f3c'), stderr]).toEqual([
    1,
    false,
    expect.stringContaining('paste'),
  ])
})

test.each([
  ['usage', '--cookie', '9f3c07be52d1a817'],
  ['join', '9f3c07be52d1a817', 'second\nline'],
])('the surplus arguments of %s are not repeated', async (...args) => {
  const { code, stderr } = await tryCli('store', args)
  expect(code).toBe(1)
  expect(stderr).toMatch(/^error: too many arguments [^:]* but got \d\.\nAdd --help/)
})

test('a terminal does not echo the cookie, even on a second line', async () => {
  const { sessions, command } = await startSite()
  const terminal = new Terminal([process.execPath, ...command])
  try {
    await terminal.until('Paste the session cookie')
    terminal.type('Cookie:', KEYS.enter, `${sessions[0]}`, KEYS.enter)
    expect(await terminal.until('{hex:16}')).not.toContain(sessions[0])
    expect(await terminal.ended()).toBe(1)
  } finally {
    await terminal.kill()
  }
})
