/** A real server that is started without --auth-file although its data requires a login. */

import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { isOnlyStandalone } from '../../bin/lib/standalone.ts'
import { withLogin } from '../../src/client/login.ts'
import { writeSecret } from '../support/auth/guarded-cluster.ts'
import { TestCluster } from '../support/cluster.ts'
import { testDirectory } from '../support/directories.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { io } from '../support/processes.ts'
import { runCli, tryCli } from '../support/run-cli.ts'
import { TestStandalone } from '../support/standalone.ts'

test('a server without users rejects clients, shows in the status, and serves with --allow-anonymous', async () => {
  const cluster = await TestCluster.prepare(2)
  onTestFinished(() => cluster.stop())
  const users = ['--auth-file', writeSecret(cluster, 'users', 'anna:secret')]
  cluster.serversIo = withLogin(io, { user: 'anna', password: 'secret' })
  cluster.startBalancer()
  for (const server of cluster.servers) cluster.startServer(server, ...users)
  await cluster.ready()
  const [third, hport] = [await cluster.addServer(), String(await freePorts(1))]
  const untilReply = (status: number, text: string) =>
    eventually(`a reply ${status}`, async () => {
      const reply = await fetch(`http://127.0.0.1:${hport}/v1/keys/card?read=local`).catch(
        () => null,
      )
      return reply?.status === status && (await reply.text()).includes(text)
    })

  cluster.startServer(third, '--hport', hport)
  await untilReply(503, 'started without --auth-file')
  const words = ['status', '--json', '--lbport', String(cluster.lbcport)]
  const { stdout } = await tryCli('store', words)
  expect(stdout).toContain('not all servers require a login')

  await cluster.killServer(third)
  cluster.startServer(third, '--hport', hport, '--allow-anonymous')
  await untilReply(404, 'notFound')
}, 60_000)

test('a single server without its --auth-file refuses clients, until --allow-anonymous accepts that', async () => {
  const server = await TestStandalone.prepare()
  onTestFinished(() => server.stop())
  const users = join(server.directory, 'users')
  writeFileSync(users, 'anna:secret\n', { mode: 0o600 })
  const at = ['--server', server.address]
  const readAfterRestart = async (...flags: string[]) => {
    await server.kill('SIGTERM')
    await server.start('-M', ...flags)
    return tryCli('client', ['read', 'card', ...at])
  }
  const refused = { stdout: '', stderr: expect.stringContaining('--allow-anonymous') }
  await server.start('-M', '--auth-file', users)
  await runCli('client', ['set', 'card', '1234', '--auth-file', users, ...at])

  expect(await readAfterRestart()).toMatchObject(refused)
  expect(await tryCli('store', ['status', ...at])).toMatchObject(refused)
  const local = (port: number) => ({ host: '127.0.0.1', port })
  expect(await isOnlyStandalone(io, local(await freePorts(1)), local(server.port))).toBe(true)
  // As version 0.9.0 has left a directory that it served without its users.
  renameSync(join(server.data, 'login-required'), join(server.data, 'login-dropped'))
  expect(await readAfterRestart()).toMatchObject(refused)
  for (const flags of [['--allow-anonymous'], []])
    expect((await readAfterRestart(...flags)).stdout).toContain('1234')
}, 60_000)

test('raftcached up refuses to start without the users that its data requires', async () => {
  const [data, cport] = [testDirectory(), await freePorts(3)]
  mkdirSync(join(data, `srv-${cport + 1}`))
  writeFileSync(join(data, `srv-${cport + 1}`, 'login-required'), '')
  const { code, stderr } = await tryCli('store', ['up', '--data', data, '--cport', `${cport}`])
  expect(stderr).toContain('requires a login: add --auth-file')
  expect(code).toBe(1)
})
