/** Release 9317801 (0.8.0) does not know `reads cache-lease`, which a new cluster may choose by itself. */
import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, test } from 'vitest'
import type { Overview } from '../../../src/admin/overview.ts'
import { PROTOCOL } from '../../../src/protocol/cluster/versions.ts'
import { LOOPBACK } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { prepareStandalone, stopAfterTest } from '../../support/fixtures.ts'
import { placeOf, programOf } from '../../support/other-build.ts'
import { commandPath } from '../../support/processes.ts'
import { runCli } from '../../support/run-cli.ts'
import type { TestStandalone } from '../../support/standalone.ts'
import { TestTokenCluster, tokenOf } from '../../support/token-cluster.ts'
import { buildRelease } from './build.ts'

const SUITABLE = ['--cache-mode', '--keep', 'session:']
const UPGRADE = 'the cluster runs a later version: upgrade raftcached on this machine'
const UPGRADED = `every server speaks protocol ${PROTOCOL}`

let release: string
beforeAll(async () => {
  release = await buildRelease('9317801')
})

/** @returns three servers of this version that have not started, and their flags for `--peers`. */
async function preparePeers() {
  const servers = [
    await prepareStandalone(),
    await prepareStandalone(),
    await prepareStandalone(),
  ] as const
  const key = join(servers[0].directory, 'key')
  writeFileSync(key, '0123456789abcdef'.repeat(4), { mode: 0o600 })
  const peers = servers.map(({ port }) => `127.0.0.1:${port + 2}`).join()
  const start = (server: TestStandalone) =>
    server.start(
      '--peers',
      peers,
      '--sport',
      `${server.port + 2}`,
      '--cluster-key',
      key,
      ...SUITABLE,
    )
  return { servers, start }
}

test('its server is told to upgrade when it has the token of a new cluster', async () => {
  const cluster = stopAfterTest(new TestTokenCluster())
  const first = await cluster.addServer()
  await cluster.startAlone(SUITABLE)
  await cluster.grow()
  expect((await cluster.statusAt(first)).reads).toBe('cache-lease')
  const old = await cluster.addServer(placeOf(release))
  copyFileSync(tokenOf(first), tokenOf(old))
  cluster.startServer(old)
  await eventually('its failure', () => old.process?.exitCode && cluster.log.includes(UPGRADE))
  expect((await cluster.statusAt(first)).members).toHaveLength(1)
})

test('its server is told to upgrade when its peers have founded a new cluster', async () => {
  const { servers, start } = await preparePeers()
  // The lowest address founds the cluster.
  const [founder, second, old] = servers.toSorted((a, b) =>
    `${a.port + 2}` < `${b.port + 2}` ? -1 : 1,
  ) as [TestStandalone, TestStandalone, TestStandalone]
  old.program = programOf(release)
  await Promise.all([start(founder), start(second), expect(start(old)).rejects.toThrow(UPGRADE)])
  old.program = commandPath('store')
  await start(old)
  await eventually(
    'the mode',
    async () => (await old.stats('settings')).read_mode === 'cache-lease',
  )
})

test('its server is told to upgrade when its peer is a former single server', async () => {
  const { servers, start } = await preparePeers()
  const [single, old] = servers
  await single.start(...SUITABLE)
  await single.kill('SIGTERM')
  await start(single)
  old.program = programOf(release)
  await expect(start(old)).rejects.toThrow(UPGRADE)
})

test('its token cluster keeps quorum after an upgrade and another invite', async () => {
  const cluster = stopAfterTest(new TestTokenCluster())
  const first = await cluster.addServer(placeOf(release))
  await cluster.addServer(placeOf(release))
  await cluster.startAlone(SUITABLE)
  await cluster.grow()
  for (const server of cluster.servers) {
    server.place = LOOPBACK
    await cluster.restartServer(server)
  }
  await eventually('the new protocol', () => cluster.log.includes(UPGRADED))
  await cluster.invite(first)
  expect((await cluster.statusAt(first)).reads).toBe('quorum')
})

test('its cluster of peers keeps quorum after an upgrade and another start', async () => {
  const { servers, start } = await preparePeers()
  const [first] = servers
  for (const server of servers) server.program = programOf(release)
  await first.start(...SUITABLE)
  const restartAll = async () => {
    await Promise.all(servers.map((server) => server.kill()))
    await Promise.all(servers.map(start))
  }
  await restartAll()
  await eventually('three voters', async () => {
    const { stdout } = await runCli('store', ['status', '--json', '--server', first.address])
    const { members }: Overview = JSON.parse(stdout)
    return members.filter(({ voter }) => voter).length === 3
  })
  for (const server of servers) server.program = commandPath('store')
  await restartAll()
  await eventually('the new protocol', () => servers.some(({ log }) => log.includes(UPGRADED)))
  await restartAll()
  for (const server of servers) expect((await server.stats('settings')).read_mode).toBe('quorum')
})
