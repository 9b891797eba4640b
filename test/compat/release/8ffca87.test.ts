/** The data, the backup and the interfaces of release 8ffca87 still work. */
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { stopAfterTest } from '../../support/fixtures.ts'
import { freePorts } from '../../support/ports.ts'
import { command, linesOf, readRelease, releaseFile, run, unzipRelease } from './files.ts'
import { hasThreeShards, MIGRATION_MS, roundExpiry } from './resharding.ts'

/** The release's ports, which its directories and its script name. Other ports are used here. */
const FIRST_CLIENT_PORT = 19701
const HTTP_PORT = 20701
const BALANCER = 'lb-19721'
const LOGIN = { authorization: `Basic ${btoa('ops:ops-secret-1')}` }
const TEST_MS = 180_000

const ITEMS = linesOf(unzipRelease('8ffca87/items.jsonl.gz').toString())

let cluster: TestCluster

beforeEach(async () => {
  cluster = stopAfterTest(await TestCluster.prepare(6))
})

test(
  'a cluster that was killed while resharding finishes, keeps its items and answers as before',
  async () => {
    const { directory, servers, lbcport } = cluster
    await run('tar', ['-xzf', releaseFile('8ffca87/data.tar.gz'), '-C', directory])
    renameSync(join(directory, 'data', BALANCER), join(directory, 'lb'))
    const hport = await freePorts(1)
    cluster.startBalancer()
    cluster.sharedFlags.push('--auth-file', join(directory, 'users'))
    for (const [at, server] of servers.entries()) {
      renameSync(join(directory, 'data', `srv-${FIRST_CLIENT_PORT + at}`), server.directory)
      cluster.startServer(server, ...(at === 0 ? ['--hport', `${hport}`] : []))
    }
    await eventually('three shards', () => hasThreeShards(hport, LOGIN), MIGRATION_MS)

    const path = join(directory, 'items.jsonl')
    const login = ['--auth-file', join(directory, 'login')]
    await command('client', 'export', path, '--lbport', `${lbcport}`, ...login)
    expect(linesOf(readFileSync(path, 'utf8')).map(roundExpiry)).toEqual(ITEMS.map(roundExpiry))

    const script = readRelease('8ffca87/interfaces.sh').replace(
      new RegExp(`${HTTP_PORT}|${FIRST_CLIENT_PORT}`, 'g'),
      (port) => `${Number(port) === HTTP_PORT ? hport : servers[0]?.cport}`,
    )
    const PATH = [dirname(process.execPath), process.env.PATH].join(delimiter)
    const { stdout, stderr } = await run(
      'bash',
      ['-c', script, releaseFile('8ffca87/interfaces.sh')],
      { env: { ...process.env, PATH, LC_ALL: 'C' } },
    )
    expect(stderr).toBe('')
    expect(stdout.replaceAll(`:${hport}/`, `:${HTTP_PORT}/`)).toBe(
      readRelease('8ffca87/interfaces.txt'),
    )
  },
  TEST_MS,
)

test('a backup of two shards restores with all of its items', async () => {
  const backup = join(cluster.directory, 'backup.keystore')
  const restored = join(cluster.directory, 'restored')
  writeFileSync(backup, unzipRelease('8ffca87/backup.keystore.gz'))
  await command('store', 'restore', backup, '--data', restored)
  expect(linesOf(await command('store', 'keystore', restored))).toHaveLength(ITEMS.length)
})
