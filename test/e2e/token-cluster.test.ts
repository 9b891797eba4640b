/** `invite`, `serve` and `leave` with `--cluster`, as real processes that require a login. */

import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { ioForMembers } from '../../src/admin/cluster.ts'
import { ask } from '../../src/client/balancer-client.ts'
import { withLogin } from '../../src/client/login.ts'
import { withTunnels } from '../../src/client/tunnels.ts'
import type { ServerProcess } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { io } from '../support/processes.ts'
import { runCli, tryCli } from '../support/run-cli.ts'
import { TestTokenCluster } from '../support/token-cluster.ts'

const local = (port: number) => ({ host: '127.0.0.1', port })
const login = { user: 'shop', password: 'secret' }
const shop = withLogin(io, login)

let cluster: TestTokenCluster
let first: ServerProcess
beforeEach(async () => {
  cluster = new TestTokenCluster()
  const users = join(cluster.directory, 'users')
  writeFileSync(users, 'users 2\nanna admin * secret\nshop write * secret\n', { mode: 0o600 })
  cluster.sharedFlags.push('-Y', users)
  cluster.commandFlags.push('--auth-file', users)
  cluster.serversIo = shop
  first = await cluster.addServer()
})
afterEach(() => cluster.stop())

function clientAt({ cport }: ServerProcess, ...args: string[]) {
  return runCli('client', [...args, '--server', `127.0.0.1:${cport}`, ...cluster.commandFlags])
}

async function expectFailedStart(server: ServerProcess, error: string): Promise<void> {
  cluster.log = ''
  cluster.startServer(server)
  await once(server.process as ChildProcess, 'close')
  expect(cluster.log).toContain(error)
  expect(cluster.log).not.toContain('listening on')
}

test('a server grows to three machines, which tunnel commands, and shrinks to another one', async () => {
  const [second, third] = [await cluster.addServer(), await cluster.addServer()]
  await cluster.startAlone()
  await clientAt(first, 'set', 'session', 'kept')
  const token = await cluster.grow()
  expect(token).toMatch(/^raftcached1_\S+\n$/)

  // A tunnel needs a login at both members, keeps the role, and leads only to members.
  const via = local(second.cport)
  const access = { asked: [via], whom: 'server', io: shop, servers: shop, login } as const
  const tunneled = ioForMembers(access, await cluster.statusAt(second))
  const replyOf = (by: typeof io, request: string, to = local(first.sport)) =>
    ask(by, to, `${request}\r\nget-servers`, 'server', 5_000).then(String, String)
  expect(await replyOf(tunneled, 'version')).toContain('VERSION')
  expect(await replyOf(tunneled, 'cache-mode on')).toContain('denied')
  expect(await replyOf(withTunnels(io, via), 'get session')).toContain('unauthenticated')
  expect(await replyOf(withLogin(withTunnels(shop, via), null), 'get session')).toContain('login')
  expect(await replyOf(tunneled, 'version', local(first.cport))).toContain('not a member')
  await cluster.runAt(second, 'config', 'keep', '--add', 'session')

  let ownLog = ''
  first.process?.stderr?.on('data', (chunk) => {
    ownLog += chunk
  })
  await cluster.leave(first)
  await eventually('its stop', () => ownLog.includes('removed from the cluster'))
  expect(cluster.log).not.toContain(token.slice(20, 60))
  await cluster.killServer(first)
  await expectFailedStart(first, 'was removed from its cluster')
  expect(await cluster.leave(third)).toContain('The cluster has 1 machine')
  await clientAt(second, 'append', 'session', '!')
  expect((await clientAt(second, 'get', 'session')).stdout).toContain('kept!')
})

test.each(['invite', 'leave'])('%s refuses a server without --cluster', async (name) => {
  const address = `127.0.0.1:${first.cport}`
  // With no systemctl to find, a command that misses the error cannot touch this machine's service.
  const env = { PATH: cluster.directory }
  const typed = await tryCli('store', [name, '--server', address], { env })
  expect(typed.code).not.toBe(0)
  expect(typed.stderr).toContain('error: --server needs --cluster')
  const set = await tryCli('store', [name], { env: { ...env, RAFTCACHED_SERVER: address } })
  expect(set.code).toBe(typed.code)
  expect(set.stderr).toContain('unset RAFTCACHED_SERVER')
})

test('restored data with a leftover token is served by following the error', async () => {
  await cluster.startAlone()
  await clientAt(first, 'set', 'session', 'kept')
  const backup = join(cluster.directory, 'backup')
  await cluster.runAt(first, 'backup', backup)
  await cluster.invite(first)
  await cluster.killServer(first)
  rmSync(first.directory, { recursive: true })
  await runCli('store', ['restore', backup, '--data', first.directory])
  await expectFailedStart(first, 'after a restore, start without --cluster (RAFTCACHED_CLUSTER)')
  await cluster.startAlone()
  expect((await clientAt(first, 'get', 'session')).stdout).toContain('kept')
})
