/** A token cluster whose login is turned off, as docs/guides/secure.md describes it. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { withLogin } from '../../src/client/login.ts'
import type { ServerProcess } from '../support/cluster.ts'
import { testDirectory } from '../support/directories.ts'
import { eventually } from '../support/eventually.ts'
import { stopAfterTest } from '../support/fixtures.ts'
import { io } from '../support/processes.ts'
import { tryCli } from '../support/run-cli.ts'
import { TestTokenCluster } from '../support/token-cluster.ts'

test('the status and the metrics report that logins differ, until the last member has restarted', async () => {
  const users = join(testDirectory(), 'users')
  writeFileSync(users, 'anna:secret\n', { mode: 0o600 })
  const cluster = stopAfterTest(new TestTokenCluster(['--auth-file', users]))
  cluster.commandFlags.push('--auth-file', users)
  cluster.serversIo = withLogin(io, { user: 'anna', password: 'secret' })
  cluster.hasMetrics = true
  const first = await cluster.addServer()
  const others = [await cluster.addServer(), await cluster.addServer()]
  await cluster.form()
  const restart = async (server: ServerProcess, ...flags: string[]) => {
    cluster.sharedFlags.splice(0, Number.POSITIVE_INFINITY, ...flags)
    await cluster.restartServer(server)
    await cluster.ready()
  }
  const untilMetric = (count: number) =>
    eventually(`loginsDiffer is ${count}`, async () =>
      (await cluster.metricsAt(first)).includes(
        `raftcached_problems{code="loginsDiffer",severity="warning"} ${count}`,
      ),
    )

  await restart(first, '--allow-anonymous')
  const words = ['status', '--check', '--server', `127.0.0.1:${first.cport}`]
  const { code, stdout } = await tryCli('store', words)
  expect.soft(stdout).toMatch(/^.*: running, with 1 warning\n/)
  expect.soft(stdout).toContain('not all servers require a login')
  expect(code).toBe(1)
  const atOther = ['status', '--server', `127.0.0.1:${others[0]?.cport}`, '--auth-file', users]
  expect.soft((await tryCli('store', atOther)).stdout).toContain('not all servers require a login')
  await untilMetric(1)

  for (const other of others) await restart(other)
  await untilMetric(0)
  expect(cluster.log).not.toContain('restart it with --auth-file')
}, 90_000)
