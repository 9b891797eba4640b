/**
 * Users of web frameworks stay logged in through maintenance, with the settings of "Connect a
 * memcached client". LONG=1 restarts ten times, grows 64 MB, and prints the longest pauses.
 */

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { fill } from '../../../bench/measure.ts'
import { type ServerProcess, TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { placeOf } from '../../support/other-build.ts'
import { freePorts } from '../../support/ports.ts'
import { runCli } from '../../support/run-cli.ts'
import { ServiceManager } from '../../support/service-manager.ts'
import { repeat, startSite, Visitors } from '../../support/sites/traffic.ts'
import { buildRelease } from '../release/build.ts'

const RESTARTS = process.env.LONG ? 10 : 2
const GROWN_BYTES = process.env.LONG ? 64_000_000 : 2_000_000
/** A process serves younger connections for longer before it stops, which would prolong the pause. */
const PEACE_MS = 2_000
const READY_MS = 60_000
const TIMEOUT_MS = 180_000

/**
 * Ten users of each site visit continuously.
 * @returns a function that checks what the users have noticed since its last call.
 */
async function startVisitors(port: number): Promise<(label: string) => Promise<void>> {
  const starting = (['Django', 'Flask', 'Rails', 'PHP'] as const).map(async (name) => {
    const visitors = new Visitors(startSite(name, `127.0.0.1:${port}`))
    await visitors.add(10)
    const browse = () => repeat(visitors.site, () => visitors.visit(), 20)
    let stop = browse()
    return async (label: string) => {
      const { rounds, errors, slowestMs } = await stop()
      stop = browse()
      if (process.env.LONG)
        console.log(`${label}, ${name}: ${rounds} visits, longest ${slowestMs} ms`)
      expect.soft(errors, `${label}, ${name}`).toEqual([])
      expect(rounds).toBeGreaterThan(0)
    }
  })
  const checks = await Promise.all(starting)
  return async (label) => {
    await delay(500)
    for (const check of checks) await check(label)
  }
}

async function listen(): Promise<{ manager: ServiceManager; port: number }> {
  const port = await freePorts(1)
  const manager = await ServiceManager.listen(port)
  onTestFinished(() => manager.close())
  return { manager, port }
}

async function restart(manager: ServiceManager, args: readonly (string | number)[], count = 1) {
  for (let done = 0; done < count; done++) {
    await delay(PEACE_MS)
    expect(await manager.stop()).toBe(0)
    await manager.start(args)
  }
}

test('through a rolling upgrade, restarts of the proxy and a hung leader', {
  timeout: TIMEOUT_MS,
}, async () => {
  const release = placeOf(await buildRelease('40a1296'))
  const place = { ...release, command: [...release.command] }
  const cluster = await TestCluster.launch({ balancer: place, servers: [place, place, place] })
  onTestFinished(() => cluster.stop())
  await cluster.ready(READY_MS)
  const { manager, port } = await listen()
  const proxy = ['proxy', '--lbport', cluster.lbcport, '--hport', 0]
  await manager.start(proxy)
  const check = await startVisitors(port)

  place.command.length = 0
  await cluster.killBalancer('SIGTERM')
  cluster.startBalancer()
  for (const server of cluster.servers) {
    await cluster.ready(READY_MS)
    await cluster.killServer(server, 'SIGTERM')
    cluster.startServer(server)
  }
  await cluster.ready(READY_MS)
  await restart(manager, proxy)
  await check('rolling upgrade')

  await restart(manager, proxy, RESTARTS)
  await check('restarts of the proxy')

  const leader = await cluster.leader()
  leader.process?.kill('SIGSTOP')
  await eventually('another leader', async () => (await cluster.leader()) !== leader)
  await check('hung leader')
})

test('through restarts of raftcached serve, and its growth into a cluster', {
  timeout: TIMEOUT_MS,
}, async () => {
  const cluster = await TestCluster.prepare(2)
  onTestFinished(() => cluster.stop())
  const { manager, port } = await listen()
  const serve = ['serve', '-m', 128, '--hport', 0, '--data', join(cluster.directory, 'serve')]
  await manager.start(serve)
  const check = await startVisitors(port)

  await restart(manager, serve, RESTARTS)
  await check('restarts of raftcached serve')

  const valueBytes = 1_000
  await fill({ cport: port } as ServerProcess, { keyCount: GROWN_BYTES / valueBytes, valueBytes })
  await check('filling')
  await restart(manager, serve)
  await check('a restart with the data')

  cluster.startBalancer()
  await runCli('store', ['config', 'growth', 'on', '--server', `127.0.0.1:${port}`])
  const member = ['--join', `127.0.0.1:${cluster.lbsport}`, '--sport', await freePorts(1)]
  await restart(manager, [...serve, ...member])
  await eventually('it leads', async () => (await cluster.status()).leader)
  const status = () => runCli('store', ['status', '--lbport', cluster.lbcport])
  expect((await status()).stdout).toContain('not replicated yet')
  for (const server of cluster.servers) cluster.startServer(server)
  const voters = async () => (await cluster.status()).members.filter(({ voter }) => voter)
  await eventually('three voters', async () => (await voters()).length === 3, READY_MS)
  await check('growth')
  expect((await status()).stdout).not.toContain('not replicated yet')
})
