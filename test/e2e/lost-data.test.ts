// Goal: data directories that were removed, or copied, with real processes: somebody says what to do.
import { cpSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { stopAfterTest } from '../support/fixtures.ts'

test('after all servers lost their data, the load balancer names its data directory, and a cluster then forms', async () => {
  const cluster = stopAfterTest(await TestCluster.start(2))
  const old = (await cluster.status()).cluster
  await Promise.all(cluster.servers.map((server) => cluster.killServer(server)))
  for (const server of cluster.servers) {
    rmSync(server.directory, { recursive: true })
    cluster.startServer(server)
  }
  const directory = join(cluster.directory, 'lb')
  const says = `data directory, ${directory}, and start it again: a new cluster forms`
  await eventually('the load balancer says so', async () => {
    const { whyNoLeader } = await cluster.status()
    return whyNoLeader?.includes(says)
  })
  await cluster.killBalancer()
  rmSync(directory, { recursive: true })
  cluster.startBalancer()
  await cluster.ready()
  expect((await cluster.status()).cluster).not.toBe(old)
}, 60_000)

test('if a data directory and its copy are both started, the later server exits and says why', async () => {
  const cluster = stopAfterTest(await TestCluster.start(2))
  const [first] = cluster.servers
  if (!first) throw new Error('no server')
  const saved = join(cluster.directory, 'saved')
  await cluster.killServer(first)
  cpSync(first.directory, saved, { recursive: true })
  cluster.startServer(first)
  await cluster.ready()
  const copy = await cluster.addServer()
  renameSync(saved, copy.directory)
  cluster.startServer(copy)
  const { process } = copy
  await eventually('the copy ends', () => process?.exitCode !== null)
  expect(process?.exitCode).toBe(1)
  expect(cluster.log).toContain(`what is in ${copy.directory} is a copy of its data`)
  expect(first.process?.exitCode).toBeNull()
}, 60_000)
