/** A real server that is started without --auth-file in a cluster with users. */

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { withLogin } from '../../src/client/login.ts'
import { MISSING_LOGIN } from '../../src/protocol/cluster/status.ts'
import { writeSecret } from '../support/auth/guarded-cluster.ts'
import { TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/ports.ts'
import { io } from '../support/processes.ts'
import { tryCli } from '../support/run-cli.ts'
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

test('a single server warns of a forgotten --auth-file, until --allow-anonymous accepts that', async () => {
  const server = await TestStandalone.prepare()
  onTestFinished(() => server.stop())
  const users = join(server.directory, 'users')
  writeFileSync(users, 'anna:secret\n', { mode: 0o600 })
  const restart = async (...flags: string[]) => {
    await server.kill('SIGTERM')
    await server.start(...flags)
    return tryCli('store', ['status', '--check', '--server', server.address])
  }
  await server.start('--auth-file', users)
  // As on a disk without inodes, the marker of the warning cannot be created as a new file.
  mkdirSync(join(server.data, 'login-dropped.tmp'))

  for (const _ of ['first', 'second']) {
    const { stdout, code } = await restart()
    for (const text of [stdout.replace(/\s+/g, ' '), server.log])
      expect(text).toContain(MISSING_LOGIN)
    expect(code).toBe(1)
    // With this marker, the server would refuse clients once it has grown into a cluster.
    expect(readdirSync(server.data)).not.toContain('login-required')
  }
  expect(await restart('--allow-anonymous')).toMatchObject({ code: 0 })
  expect(await restart()).toMatchObject({ code: 0 })
  expect(server.log).not.toContain(MISSING_LOGIN)
}, 60_000)
