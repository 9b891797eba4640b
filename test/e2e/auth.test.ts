/** Servers that want a login, memcached clients that have one, and our own commands. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { EXIT } from '../../bin/client/outcome.ts'
import { connect } from '../../src/client/client.ts'
import { withLogin } from '../../src/client/login.ts'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { io } from '../support/processes.ts'
import { runCli } from '../support/run-cli.ts'
import { TextClient } from '../support/text-client.ts'

const LOGIN = { user: 'anna', password: 'käse: 2 kg' }

let cluster: TestCluster
let authFile: string
let wrongFile: string

beforeAll(async () => {
  cluster = await TestCluster.prepare(3)
  authFile = join(cluster.directory, 'users')
  wrongFile = join(cluster.directory, 'wrong')
  writeFileSync(authFile, `${LOGIN.user}:${LOGIN.password}\nbob:builder\n`, { mode: 0o600 })
  writeFileSync(wrongFile, 'anna:wrong\n', { mode: 0o600 })
  cluster.serversIo = withLogin(io, LOGIN)
  cluster.startBalancer()
  for (const server of cluster.servers) cluster.startServer(server, '--auth-file', authFile)
  await cluster.ready()
}, 60_000)

afterAll(() => cluster?.stop())

function logIn(client: TextClient, user: string, password: string): Promise<string> {
  const token = `${user} ${password}`
  return client.request(`set auth 0 0 ${Buffer.byteLength(token)}\r\n${token}\r\n`)
}

describe('a memcached client', () => {
  test('is refused before it has logged in, whatever the command', async () => {
    for (const server of await cluster.leaderAndFollowers()) {
      const client = await TextClient.open(server.cport)
      const requests = ['get k', 'mg k v', 'delete k', 'flush_all', 'stats', 'version', 'shutdown']
      const own = ['status', 'backup', 'item-size-max 2048', 'read-mode lease']
      for (const request of [...requests, ...own]) {
        expect(await client.request(`${request}\r\n`)).toBe('CLIENT_ERROR unauthenticated')
      }
      client.close()
    }
  })

  test('is rejected with a wrong password and accepted with the right one', async () => {
    for (const server of await cluster.leaderAndFollowers()) {
      const client = await TextClient.open(server.cport)
      const failure = 'CLIENT_ERROR authentication failure'
      expect(await logIn(client, 'anna', 'wrong')).toBe(failure)
      expect(await logIn(client, 'anna', 'builder')).toBe(failure)
      expect(await logIn(client, 'nobody', 'builder')).toBe(failure)
      expect(await client.request('get k\r\n')).toBe('CLIENT_ERROR unauthenticated')
      expect(await logIn(client, 'bob', 'builder')).toBe('STORED')
      expect(await client.set('k', `at ${server.cport}`)).toBe('STORED')
      expect((await client.get(['k', 'auth'])).get('k')).toBe(`at ${server.cport}`)
      // What named the user was no key.
      expect((await client.get(['auth'])).size).toBe(0)
      const second = await TextClient.open(server.cport)
      expect(await second.request('get k\r\n')).toBe('CLIENT_ERROR unauthenticated')
      second.close()
      client.close()
    }
  })
})

describe('the library', () => {
  const balancer = () => ({ host: '127.0.0.1', port: cluster.lbcport })

  test('logs in', async () => {
    const client = await connect(balancer(), { login: LOGIN })
    await client.set('library', 'value')
    expect(String(await client.get('library'))).toBe('value')
    await client.close()
  })

  test('stores nothing without a login, even if a value looks like a login', async () => {
    const client = await connect(balancer())
    const token = `${LOGIN.user} ${LOGIN.password}`
    await expect(client.set('k', token)).rejects.toMatchObject({ code: 'login', definite: true })
    await expect(client.get('k')).rejects.toThrow('wants a login')
    await client.close()
  })
})

/** What each command of this project says, as it is given a file or not. */
describe('the command-line tools', () => {
  const store = (...args: string[]) => runCli('store', args)
  const client = (...args: string[]) =>
    runCli('client', [...args, '--lbport', `${cluster.lbcport}`])
  const atServer = ({ cport }: ServerProcess) => ['--server', `127.0.0.1:${cport}`]

  /** @param code The exit status. */
  async function expectRefusals(command: (...flags: string[]) => Promise<unknown>, code = 1) {
    await expect(command()).rejects.toMatchObject({
      code,
      stderr: expect.stringMatching(
        /^[^\n]*server 127\.0\.0\.1:\d+:? wants a login: add --auth-file/,
      ),
    })
    await expect(command('--auth-file', wrongFile)).rejects.toMatchObject({
      code,
      stderr: expect.stringMatching(
        /^[^\n]*server 127\.0\.0\.1:\d+:? refused user anna: check --auth-file/,
      ),
    })
  }

  test('raftcached client set and get log in', async () => {
    await expectRefusals((...flags) => client('set', 'mine', 'value', ...flags), EXIT.unreachable)
    await expectRefusals((...flags) => client('get', 'mine', ...flags), EXIT.unreachable)
    const login = ['--auth-file', authFile]
    await expect(client('get', 'mine', ...login)).rejects.toMatchObject({
      stderr: 'raftcached client: no such key: mine\n',
    })
    expect((await client('set', 'mine', 'value', ...login)).stdout).toBe('STORED\n')
    expect((await client('get', 'mine', ...login)).stdout).toBe('mine value\n')
  }, 30_000)

  test('a missing credentials file is reported', async () => {
    await expect(client('get', 'mine', '--auth-file', `${authFile}.none`)).rejects.toMatchObject({
      code: EXIT.file,
      stderr: `raftcached client: ${authFile}.none is not there: check --auth-file\n`,
    })
  })

  test('raftcached status needs a login at a server, but not at a load balancer', async () => {
    const [leader, follower] = await cluster.leaderAndFollowers()
    await expectRefusals((...flags) => store('status', ...atServer(follower), ...flags))
    const told = await store('status', ...atServer(follower), '--auth-file', authFile)
    expect(told.stdout).toMatch(new RegExp(`127.0.0.1:${leader.cport} .*, leader`))
    const { stdout } = await store('status', '--lbport', `${cluster.lbcport}`)
    expect(stdout).toMatch(new RegExp(`127.0.0.1:${leader.cport} .*, leader`))
  }, 30_000)

  test('raftcached config logs in', async () => {
    const config = (...args: string[]) => store('config', ...args, '--lbport', `${cluster.lbcport}`)
    await expectRefusals((...flags) => config('item-size', '2m', ...flags))
    const { stdout } = await config('item-size', '--auth-file', authFile)
    expect(stdout).toBe('item-size: values may have up to 1048576 bytes\n')
  }, 30_000)

  test('raftcached backup logs in', async () => {
    const file = join(cluster.directory, 'backup')
    const balancer = ['--lbport', `${cluster.lbcport}`]
    await expectRefusals((...flags) => store('backup', file, ...balancer, ...flags))
    await store('backup', file, ...balancer, '--auth-file', authFile)
    await store('verify', file)
    const [, follower] = await cluster.leaderAndFollowers()
    await store('backup', file, '--force', ...atServer(follower), '--auth-file', authFile)
    await store('verify', file)
  }, 30_000)

  test('raftcached remove logs in', async () => {
    const [, follower] = await cluster.leaderAndFollowers()
    const { members } = await cluster.status()
    const id = members.find(({ cport }) => cport === follower.cport)?.id ?? ''
    const remove = (...flags: string[]) =>
      store('remove', id, '--lbport', `${cluster.lbcport}`, '--timeout', '500', ...flags)
    await expectRefusals(remove)
    // It gets through, and hears that three voters are the floor.
    await expect(remove('--auth-file', authFile)).rejects.toMatchObject({
      stderr: expect.stringMatching(
        /cannot be removed yet: removing it would leave 2 voters.*may still take effect/,
      ),
    })
  }, 30_000)
})

test('--auth-file works with servers that require no login, and sends them no password', async () => {
  const open = await TestCluster.start(2)
  try {
    const client = await connect({ host: '127.0.0.1', port: open.lbcport }, { login: LOGIN })
    await client.set('k', 'value')
    expect(String(await client.get('k'))).toBe('value')
    expect(await client.get('auth')).toBeNull()
    await client.close()
  } finally {
    await open.stop()
  }
}, 60_000)
