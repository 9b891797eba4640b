/** What a service manager or a container engine sees when a command starts, or fails to. */
import { spawn, spawnSync } from 'node:child_process'
import {
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:net'
import { delimiter, join } from 'node:path'
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { environmentWithout } from '../../bin/lib/environment.ts'
import { eventually } from '../support/eventually.ts'
import { commandPath, kill } from '../support/processes.ts'
import { ROOT } from '../support/root.ts'
import { tryCli } from '../support/run-cli.ts'
import { TestStandalone } from '../support/standalone.ts'

const IMAGE = join(ROOT, 'examples', 'deploy', 'image')

let served: TestStandalone
const at = (name: string) => join(served.directory, name)

beforeEach(async () => {
  served = await TestStandalone.prepare()
})
afterEach(() => served.stop())

test('--check validates beside a running server, and creates nothing', async () => {
  const check = (...flags: string[]) => tryCli('store', served.args('--check', ...flags))
  expect(await check()).toMatchObject({ code: 0, stdout: 'the options are valid\n' })
  expect(existsSync(served.data)).toBe(false)
  await served.start()
  expect((await check()).code).toBe(0)
  writeFileSync(at('conf'), '-I 32m\n')
  const bad = [
    ['--config', at('conf')],
    ['-Y', at('none')],
    ['-M', '--cache-mode'],
    ['--data', at('conf')],
    ['-s', at('conf')],
    ['-l', '192.0.2.1'],
  ]
  for (const flags of bad) expect((await check(...flags)).code, `${flags}`).toBe(1)
})

test("--check refuses an address for metrics or HTTP that is one of the server's own", async () => {
  const env = { ...process.env, RAFTCACHED_HPORT: undefined }
  const check = (flags: string) =>
    tryCli('store', ['serve', '--check', ...flags.split(' ')], { env })
  const member = '--join 127.0.0.1:5001 --sport 6001'
  for (const [flags, taken] of [
    ['--metrics-address :11211', 'clients'],
    ['--metrics-address localhost:11211', 'clients'],
    ['-l 0.0.0.0 --metrics-address 127.0.0.1:11211', 'clients'],
    ['--metrics-address 0.0.0.0:12211', 'HTTP'],
    ['--hport 9150 --metrics-address :9150', 'HTTP'],
    [`${member} --metrics-address :6001`, 'peers'],
    ['--hip 0.0.0.0 --hport 11211', 'clients'],
    [`${member} --hport 6001`, 'peers'],
  ] as const) {
    const stderr = expect.stringContaining(`is the port for ${taken}: choose another`)
    expect(await check(flags), flags).toMatchObject({ code: 1, stderr })
  }
  for (const flags of [
    '--metrics-address 127.0.0.2:11211',
    '--hport 0 --metrics-address :12211',
    '--sport 6001 --metrics-address :6001',
  ])
    expect(await check(flags), flags).toMatchObject({ code: 0 })
})

test('with --sysexits a bad setting exits with 78, and a port that is in use with 1', async () => {
  const bad = [
    served.args('-I', '32m'),
    served.args('-Y', at('none')),
    ['addsrv', '--cip', '0.0.0.0', '--data', at('server')],
    ['addlb', '--cluster-key', at('none'), '--data', at('lb')],
    ['proxy', '--cport', 'x'],
    ['proxy', '--cport', served.port, '--upstream-tls-ca', at('none')],
    served.args('-s', at('none/socket')),
    served.args('--data', commandPath('store')),
    [
      'backup',
      '--every',
      '1h',
      '--to',
      at('backups'),
      '--lbport',
      served.port,
      '--auth-file',
      at('none'),
    ],
  ]
  for (const args of bad) {
    const ends = await Promise.all(
      [args, [...args, '--sysexits']].map((each) => tryCli('store', each)),
    )
    expect(
      ends.map(({ code }) => code),
      `${args}`,
    ).toEqual([1, 78])
  }
  await served.start()
  expect((await tryCli('store', served.args('--sysexits', '--data', at('other')))).code).toBe(1)
})

test('the port for metrics opens once it is free, and leads to no item', async () => {
  const port = served.port + 2
  const blocker = createServer().listen(port, '127.0.0.1')
  await served.start('--metrics-address', `127.0.0.1:${port}`)
  await eventually('the warning', () => served.log.includes('cannot be opened yet'))
  blocker.close()
  const fetchAt = (port: number, path: string, init?: RequestInit) =>
    fetch(`http://127.0.0.1:${port}${path}`, init)
  expect((await fetchAt(served.port + 1, '/v1/keys/secret', { method: 'PUT', body: 'a' })).ok).toBe(
    true,
  )
  await eventually('the port', () => served.log.includes('metrics at'))
  const metrics = await (await fetchAt(port, '/metrics')).text()
  expect(metrics).toContain('memcached_current_items 1')
  expect(metrics).not.toContain('secret')
  for (const path of ['/', '/v1/keys/secret', '/v1/keys', '/v1/status', '/v1/overview']) {
    expect(
      [(await fetchAt(served.port + 1, path)).status, (await fetchAt(port, path)).status],
      path,
    ).toEqual([200, 404])
  }
})

test('lines for the journal are plain text with a priority, unless the stream is redirected', () => {
  const outputOf = (isJournal: boolean, plainLog = '1') => {
    const fd = openSync(at('journal'), 'w')
    const { dev, ino } = fstatSync(fd)
    const env = {
      ...environmentWithout(process.env),
      RAFTCACHED_PLAIN_LOG: plainLog,
      JOURNAL_STREAM: `${dev}:${isJournal ? ino : 1}`,
    }
    const args = [commandPath('store'), ...served.args('-t', '4', '-Y', at('none'))]
    spawnSync(process.execPath, args, { env, stdio: ['ignore', 'ignore', fd] })
    closeSync(fd)
    return readFileSync(at('journal'), 'utf8')
  }
  expect(outputOf(true)).toMatch(/^<6>these options have no effect.*\n<3>raftcached serve: .*\n$/)
  expect(outputOf(true, '')).toMatch(/^<6>\{.*no effect.*\}\n<3>raftcached serve: .*\n$/)
  expect(outputOf(false)).toMatch(/^\{.*\}\nraftcached serve: .*\n$/)
})

test.each(['24.11.0', '26.3.0'])('Node.js %s is too old, and gets one sentence', (version) => {
  writeFileSync(
    at('old.cjs'),
    `Object.defineProperty(process.versions, 'node', { value: '${version}' })`,
  )
  for (const name of ['store', 'client', 'raftcached'] as const) {
    const { status, stderr } = spawnSync(process.execPath, ['-r', at('old.cjs'), commandPath(name)])
    expect([status, `${stderr}`]).toEqual([
      1,
      expect.stringMatching(`^raftcached needs Node.js 26.4 .*${version}.*\n$`),
    ])
  }
})

test('the messages of raftcached name raftcached, and leave file names and values alone', async () => {
  writeFileSync(at('conf'), '--unknown\n')
  const { stderr } = await tryCli('raftcached', served.args('--config', at('conf')))
  expect(stderr).toMatch(/^raftcached serve: .*see raftcached serve --help\n$/)
  expect((await tryCli('raftcached', ['verify', at('my store backup')])).stderr).toContain(
    'my store backup',
  )
  await served.start()
  const client = (...args: string[]) =>
    tryCli('raftcached', ['client', ...args, '--server', served.address])
  await client('set', 'note', 'run store status')
  expect((await client('read', 'note')).stdout).toContain('run store status')
})

function runImage(variables: Record<string, string>, ...args: string[]) {
  mkdirSync(at('bin'), { recursive: true })
  if (!existsSync(at('bin/raftcached')))
    symlinkSync(commandPath('raftcached'), at('bin/raftcached'))
  const env = {
    ...process.env,
    PATH: [IMAGE, at('bin'), process.env.PATH].join(delimiter),
    RAFTCACHED_DATA: served.data,
    RAFTCACHED_HEALTH_FILE: at('health'),
    MEMCACHED_LISTEN_ADDRESS: '127.0.0.1',
    MEMCACHED_PORT_NUMBER: `${served.port}`,
    ...variables,
  }
  const child = spawn('entrypoint', args, { env })
  onTestFinished(() => kill(child))
  const run = { child, log: '', isHealthy: () => spawnSync('healthcheck', { env }).status === 0 }
  child.stderr.on('data', (chunk) => (run.log += chunk))
  return run
}

test("the image applies Bitnami's variables, and is healthy once it serves", async () => {
  writeFileSync(at('password'), 's3cret: $x\n')
  const variables = {
    MEMCACHED_USERNAME: 'app',
    MEMCACHED_PASSWORD_FILE: at('password'),
    MEMCACHED_CACHE_SIZE: '512',
  }
  const { isHealthy } = runImage({ ...variables, MEMCACHED_EXTRA_FLAGS: '--keep s:' }, '/run.sh')
  await eventually('the health check passes', isHealthy)
  const stranger = await served.connect()
  expect(await stranger.request('get a\r\n')).toMatch(/unauthenticated/)
  stranger.close()
  writeFileSync(at('login'), 'app:s3cret: $x\n', { mode: 0o600 })
  const { stdout } = await tryCli('client', [
    'stats',
    '--server',
    served.address,
    '--auth-file',
    at('login'),
  ])
  expect(stdout).toContain(`limit_maxbytes ${512 * 2 ** 20}`)
})

test.each([
  [{ MEMCACHED_PASSWORD: 'a' }, ['addsrv']],
  [{ MEMCACHED_PASSWORD: 'a' }, ['store', 'serve']],
  [{ MEMCACHED_PASSWORD: 'a' }, ['-Y', 'users']],
  [{ MEMCACHED_PASSWORD: 'a\nb:c' }, []],
  [{ MEMCACHED_PASSWORD_FILE: '/dev/null' }, []],
  [{ MEMCACHED_USERNAME: 'app' }, []],
  [{ MEMCACHED_CACHE_SIZE: '512' }, ['serve']],
])('the image refuses %j with the arguments %j', async (variables, args) => {
  const run = runImage(variables, ...args)
  await eventually('it exits', () => run.child.exitCode !== null && run.log !== '')
  expect([run.child.exitCode, run.log, run.isHealthy()]).toEqual([
    1,
    expect.stringContaining('MEMCACHED_'),
    false,
  ])
})
