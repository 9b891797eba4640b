/** Data of the release, whose servers were all killed, and a backup of it: they open, and hold the same items. */
import { readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { stopAfterTest } from '../../support/fixtures.ts'
import { command, linesOf, readRelease, releaseFile, run } from './files.ts'

const ITEMS = linesOf(readRelease('items.jsonl'))
const CLUSTER_ID = '50bdc65a44beebaf'
/** As they were named by their ports, which are others here. */
const SERVERS = ['srv-19701', 'srv-19702', 'srv-19703']
const BALANCER = 'lb-19721'

/** For a busy machine: each test starts a dozen processes and more. */
const TEST_MS = 180_000

async function exported({ directory, lbcport }: TestCluster): Promise<string[]> {
  const path = join(directory, 'items.jsonl')
  await command('client', 'export', path, '--force', '--lbport', String(lbcport))
  const laterFields = /,"keyBase64":"[^"]*"|,"transient":true/g
  return linesOf(readFileSync(path, 'utf8').replace(laterFields, ''))
}

test(
  'servers and load balancer open their old data, also after another kill',
  async () => {
    const cluster = stopAfterTest(await TestCluster.prepare(SERVERS.length))
    const { directory, servers } = cluster
    await run('tar', ['-xzf', releaseFile('data.tar.gz'), '-C', directory])
    renameSync(join(directory, 'data', BALANCER), join(directory, 'lb'))
    for (const [at, server] of servers.entries()) {
      renameSync(join(directory, 'data', SERVERS[at] ?? ''), server.directory)
    }
    cluster.startBalancer()
    // No server has told it which cluster this is.
    const status = await eventually('the load balancer', () => cluster.status())
    expect(status).toMatchObject({ cluster: CLUSTER_ID, members: [] })
    for (const server of servers) cluster.startServer(server)
    await cluster.ready()
    expect(await exported(cluster)).toEqual(ITEMS)

    await cluster.killAll()
    cluster.startBalancer()
    for (const server of servers) cluster.startServer(server)
    await cluster.ready()
    expect(await exported(cluster)).toEqual(ITEMS)
    expect((await cluster.status()).cluster).toBe(CLUSTER_ID)
  },
  TEST_MS,
)

test(
  'the backup is complete, readable, and restores to a new cluster',
  async () => {
    const backup = releaseFile('backup.keystore')
    expect(await command('store', 'verify', backup)).toMatch(/: 309 items, .*\nall is well\n$/)

    const dump = linesOf(await command('store', 'keystore', backup))
    expect(dump).toHaveLength(ITEMS.length)
    const texts = ITEMS.map((line) => JSON.parse(line)).filter(({ value }) => value !== undefined)
    expect(dump).toEqual(expect.arrayContaining(texts.map(({ key, value }) => `${key} ${value}`)))

    const cluster = stopAfterTest(await TestCluster.prepare(2))
    const [first] = cluster.servers
    if (!first) throw new Error('no server')
    await command('store', 'restore', backup, '--data', first.directory)
    cluster.startBalancer()
    for (const server of cluster.servers) cluster.startServer(server)
    await cluster.ready()
    expect(await exported(cluster)).toEqual(ITEMS)
  },
  TEST_MS,
)
