/** `invite`, `serve` and `leave` with `--cluster`, as real processes that require a login. */
import { copyFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { ioForMembers } from '../../src/admin/cluster.ts'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import { ask } from '../../src/client/balancer-client.ts'
import { withLogin } from '../../src/client/login.ts'
import { withRelay } from '../../src/client/relay.ts'
import { eventually } from '../support/eventually.ts'
import { io } from '../support/processes.ts'
import { runCli, tryCli } from '../support/run-cli.ts'
import { TestStandalone } from '../support/standalone.ts'

const local = (port: number) => ({ host: '127.0.0.1', port })

async function prepare() {
  const served = await TestStandalone.prepare()
  onTestFinished(() => served.stop())
  const [token, users] = [join(served.directory, 'token'), join(served.directory, 'users')]
  writeFileSync(users, 'users 2\nanna admin * secret\nshop write * secret\n', { mode: 0o600 })
  const peer = local(served.port + 2)
  const flags = ['--server', served.address, '--auth-file', users]
  return {
    served,
    token,
    users,
    peer,
    start: () => served.start('-Y', users, '--cluster', token, '--sport', `${peer.port}`),
    store: (...args: string[]) => runCli('store', [...args, ...flags]),
    client: (...args: string[]) => runCli('client', [...args, ...flags]),
  }
}

test('a server grows to three machines, which relay commands, and shrinks to another one', async () => {
  const [first, second, third] = [await prepare(), await prepare(), await prepare()]
  await first.served.start('-Y', first.users)
  await first.client('set', 'session', 'kept')
  const address = `127.0.0.1:${first.peer.port}`
  const { stdout: token } = await first.store(
    'invite',
    '--cluster',
    first.token,
    '--address',
    address,
  )
  expect(token).toMatch(/^raftcached1_\S+\n$/)
  await first.served.kill('SIGTERM')
  await first.start()
  for (const other of [second, third]) {
    copyFileSync(first.token, other.token)
    await other.start()
  }

  const via = local(second.served.port)
  const login = { user: 'shop', password: 'secret' }
  const shop = withLogin(io, login)
  const status = () => fetchStatus(shop, [via], 'server')
  await eventually(
    'three voters',
    async () => (await status()).members.filter(({ voter }) => voter).length === 3,
  )

  // The relay needs a login at both members, keeps the role, and leads only to members.
  const access = { asked: [via], whom: 'server', io: shop, servers: shop, login } as const
  const relayed = ioForMembers(access, await status())
  const replyOf = (by: typeof io, request: string, to = first.peer) =>
    ask(by, to, `${request}\r\nget-servers`, 'server', 5_000).then(String, String)
  expect(await replyOf(relayed, 'version')).toContain('VERSION')
  expect(await replyOf(relayed, 'cache-mode on')).toContain('denied')
  expect(await replyOf(withRelay(io, via), 'get session')).toContain('unauthenticated')
  expect(await replyOf(withLogin(withRelay(shop, via), null), 'get session')).toContain('login')
  expect(await replyOf(relayed, 'version', local(first.served.port))).toContain('not a member')
  await second.store('config', 'keep', '--add', 'session')

  await first.store('leave', '--cluster', first.token)
  await eventually('its stop', () => first.served.log.includes('removed from the cluster'))
  expect(first.served.log).not.toContain(token.slice(20, 60))
  await first.served.kill()
  await expect(first.start()).rejects.toThrow('was removed from its cluster')
  const { stdout } = await third.store('leave', '--cluster', third.token)
  expect(stdout).toContain('The cluster has 1 machine')
  await second.client('append', 'session', '!')
  expect((await second.client('get', 'session')).stdout).toContain('kept!')
})

test.each(['invite', 'leave'])('%s refuses a server without --cluster', async (name) => {
  const { served } = await prepare()
  // With no systemctl to find, a command that misses the error cannot touch this machine's service.
  const env = { PATH: served.directory }
  const typed = await tryCli('store', [name, '--server', served.address], { env })
  expect(typed.code).not.toBe(0)
  expect(typed.stderr).toContain('error: --server needs --cluster')
  const set = await tryCli('store', [name], { env: { ...env, RAFTCACHED_SERVER: served.address } })
  expect(set.code).toBe(typed.code)
  expect(set.stderr).toContain('unset RAFTCACHED_SERVER')
})

test('restored data with a leftover token is served by following the error', async () => {
  const { served, token, users, peer, start, store, client } = await prepare()
  await served.start('-Y', users)
  await client('set', 'session', 'kept')
  const backup = join(served.directory, 'backup')
  await store('backup', backup)
  await store('invite', '--cluster', token, '--address', `127.0.0.1:${peer.port}`)
  await served.kill()
  rmSync(served.data, { recursive: true })
  await runCli('store', ['restore', backup, '--data', served.data])
  await expect(start()).rejects.toThrow(
    'after a restore, start without --cluster (RAFTCACHED_CLUSTER)',
  )
  await served.start('-Y', users)
  expect((await client('get', 'session')).stdout).toContain('kept')
})
