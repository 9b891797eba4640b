/** Keeping by the form of an ID, through the commands of a real server. */
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { prepareStandalone, startStandalone } from '../support/fixtures.ts'
import { runCli, tryCli } from '../support/run-cli.ts'
import { digestsUnder, programOf, sessionsOf } from '../support/session-samples.ts'
import type { TestStandalone } from '../support/standalone.ts'

const LARAVEL = programOf('laravel_cache:{alnum:40}')
const VOLATILE = ['--cache-mode', '--volatile-cache']

const run = (server: TestStandalone, ...args: string[]) =>
  tryCli('store', [...args, '--server', server.address])

async function store(server: TestStandalone, items: Record<string, string>): Promise<void> {
  const client = await server.connect()
  for (const [key, value] of Object.entries(items))
    expect(await client.request(`set ${key} 0 0 ${value.length}\r\n${value}\r\n`)).toBe('STORED')
  client.close()
}

async function present(server: TestStandalone, keys: readonly string[]): Promise<string[]> {
  const client = await server.connect()
  const found = []
  for (const key of keys) if ((await client.request(`mg ${key}\r\n`)) === 'HD') found.push(key)
  client.close()
  return found
}

/** Runs the commands that an output recommends. */
async function follow(server: TestStandalone, output: string): Promise<void> {
  const commands = output.match(/raftcached config .*/g) ?? []
  expect(commands, output).not.toEqual([])
  for (const command of commands) {
    const words = command.replaceAll("'", '').split(' ').slice(1)
    expect(await run(server, ...words)).toMatchObject({ code: 0 })
  }
}

const pagesOf = (keys: string[]) => Object.fromEntries(keys.map((key) => [key, 'page']))

test('the screens show one list, and a backup restores it', async () => {
  const server = await startStandalone('--keep', 'cart:', '--keep-id', LARAVEL.form, ...VOLATILE)
  const sessions = sessionsOf(LARAVEL, 3)
  await store(server, { ...sessions, ...pagesOf(digestsUnder('laravel_cache:', 20, 2)) })
  const list = `cart: ${LARAVEL.form}`
  expect((await run(server, 'config')).stdout).toContain(`keep: ${list}\n`)
  expect((await run(server, 'status')).stdout).toContain(`"cart:" "${LARAVEL.form}"`)
  const { stdout: usage } = await run(server, 'usage')
  expect(usage).toMatch(/ 3 +\S+ +kept +laravel_cache:\{alnum:40\}\n/)
  expect(usage).toMatch(/ 2 +\S+ +cached +laravel_cache:\n/)

  const backup = join(server.directory, 'backup')
  expect(await run(server, 'backup', backup)).toMatchObject({ code: 0 })
  const restored = await prepareStandalone()
  await runCli('store', ['restore', backup, '--data', restored.data])
  await restored.start(...VOLATILE)
  expect(await present(restored, Object.keys(sessions))).toHaveLength(3)
  expect((await run(restored, 'config', 'keep')).stdout).toBe(`keep: ${list}\n`)
})

test('a malformed or misplaced form changes no form', async () => {
  const server = await startStandalone('--keep-id', '{hex:64}', ...VOLATILE)
  for (const [args, message] of [
    [['keep-id', '--add', '{hex}'], 'is not the form of a key'],
    [['keep-id', '{hex:32}', 'all'], 'is not the form of a key'],
    [['keep', '--remove', '{hex:64}'], 'raftcached config keep-id --remove'],
  ] as const) {
    const stderr = expect.stringContaining(message)
    expect(await run(server, 'config', ...args)).toMatchObject({ code: 1, stderr })
  }
  const client = await server.connect()
  expect(await client.request('eviction keep-id {hex\r\n')).toContain('is not the form of a key')
  client.close()
  expect((await run(server, 'config', 'keep', '--add', '{hex:8}')).stderr).toContain('literally')
  await server.kill()
  await expect(server.start('--keep-id', '{hex:0}')).rejects.toThrow('is not the form of a key')
  await server.start(...VOLATILE)
  expect((await run(server, 'config', 'keep-id')).stdout).toBe('keep-id: {hex:64}\n')
  const { stderr } = await run(server, 'config', 'keep-id', 'none')
  expect(stderr).toContain("keep-id --add '{hex:64}'")
})

test('a server with possible sessions switches over by the advice of usage', async () => {
  const server = await startStandalone('--persist-sessions')
  const sessions = {
    ...sessionsOf(LARAVEL, 20),
    ...pagesOf([...digestsUnder('other:', 16, 3), 'sess:1', 'sess:2']),
  }
  const pages = digestsUnder('laravel_cache:', 20, 5)
  await store(server, { ...sessions, ...pagesOf(pages) })
  const { stdout } = await run(server, 'usage')
  expect(stdout).toMatch(/ 3 +\S+ +cached +other:\{hex:32\} +\(may be sessions\)/)
  expect(stdout).not.toContain('--volatile-cache')
  await follow(server, stdout)
  expect((await run(server, 'usage')).stdout).toMatch(/found no session.*\n.*--volatile-cache/)
  await server.kill()
  await server.start(...VOLATILE)
  expect(await present(server, [...Object.keys(sessions), ...pages])).toEqual(Object.keys(sessions))
})

test('the status of a volatile server names sessions that arrive later', async () => {
  const server = await startStandalone('--keep', 'cart:', ...VOLATILE)
  const page = 'p'.repeat(200)
  const pages = digestsUnder('laravel_cache:', 20, 100).map((key) => [key, page])
  const sessions = sessionsOf(LARAVEL, 1)
  await store(server, { ...Object.fromEntries(pages), ...sessions })
  const { stdout } = await run(server, 'status')
  expect(stdout).toContain('Laravel sessions')
  await follow(server, stdout)
  expect((await run(server, 'status')).stdout).not.toContain('Laravel sessions')
  await server.kill()
  await server.start(...VOLATILE)
  expect(await present(server, Object.keys(sessions))).toHaveLength(1)
})

test('a scan names the kept forms that match other values, and no other form', async () => {
  const forms = ['{base64url:32}', '{base64url:40}', '{hex:16}', LARAVEL.form]
  const server = await startStandalone('--keep-id', ...forms, ...VOLATILE)
  const scan = async () =>
    (await run(server, 'usage', '--scan')).stdout.split('are not sessions')[1]
  await store(server, {
    ...sessionsOf(programOf('{base64url:32}'), 20),
    ...sessionsOf(LARAVEL, 20),
    ...pagesOf([
      ...digestsUnder('', 8, 20),
      ...digestsUnder('', 16, 20).map((id) => `${id}_session`),
    ]),
  })
  expect(await scan()).toBeUndefined()
  await store(
    server,
    pagesOf(['product_recommendations_id_10000', 'most-popular-articles-of-this-month-1000']),
  )
  expect((await scan())?.match(/\{.*\}/g)?.sort()).toEqual(forms.slice(0, 2))
  expect(await scan()).toContain('such as product_recommendations_id_10000')
  await run(server, 'config', 'except', '--add', 'product_', 'most-')
  expect(await scan()).toBeUndefined()
})

test('a scan that has found no sessions promises nothing', async () => {
  const server = await startStandalone('--persist-sessions')
  await store(server, pagesOf(digestsUnder('', 8, 5)))
  const { stdout } = await run(server, 'usage', '--scan')
  expect(stdout).toContain('nothing shows that your sessions are kept')
  expect(stdout).not.toContain('--volatile-cache')
})

test('an entry with a wildcard gets a warning', async () => {
  const form = '*:sess:{hex:32}'
  const server = await startStandalone('--keep-id', form, ...VOLATILE)
  expect((await run(server, 'status')).stdout).toMatch(/no\s+wildcards/)
  for (const args of [
    ['keep-id', '--add', `a${form}`],
    ['keep', '--add', '*:sess:'],
  ])
    expect((await run(server, 'config', ...args)).stderr).toContain('no wildcards')
  expect((await run(server, 'config', 'keep-id', '--remove', form)).stderr).not.toContain(
    'wildcards',
  )
})

test('the status names kept locks, and its commands free them', async () => {
  const prefixes = ['ci_session:', 'app:framework/schedule-', 'memc.sess.key.']
  const server = await startStandalone('--keep', ...prefixes, ...VOLATILE)
  const sessions = ['ci_session:1', 'memc.sess.key.1']
  const keys = [
    ...sessions,
    'ci_session:1:lock',
    'app:framework/schedule-1',
    'memc.sess.key.lock.1',
  ]
  await store(server, pagesOf(keys))
  await follow(server, (await run(server, 'status')).stdout)
  expect((await run(server, 'status')).stdout).not.toContain('locks are kept')
  await server.kill()
  await server.start('--keep', ...prefixes, ...VOLATILE)
  expect(await present(server, keys)).toEqual(sessions)
})

test('a large value evicts pages before possible sessions, while kept keys crowd the memory', async () => {
  const flags = ['-m', '8', '--keep', 'session:', '--when-full', 'evict', '--persist-sessions']
  const server = await startStandalone(...flags)
  const client = await server.connect()
  const fill = (keys: string[], bytes: number) => {
    const sets = keys.map((key) => `set ${key} 0 0 ${bytes} noreply\r\n${'x'.repeat(bytes)}\r\n`)
    return client.request(`${sets.join('')}mn\r\n`)
  }
  const numbered = (prefix: string, length: number) =>
    Array.from({ length }, (_, at) => prefix + at)
  const users = digestsUnder('', 16, 200)
  await fill(numbered('session:', 2_400), 4_000)
  await fill(numbered('page:', 800), 4_000)
  await fill(users, 1_000)
  expect(await present(server, users)).toHaveLength(200)
  await fill(digestsUnder('report:', 16, 1), 500_000)
  client.close()
  expect(await present(server, users)).toHaveLength(200)
})
