/** The data, the backup and the interfaces of release 8ffca87 still work. */
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/ports.ts'
import { command, linesOf, readRelease, releaseFile, run } from './files.ts'

/** The release's ports, which its directories and its script name. Other ports are used here. */
const FIRST_CLIENT_PORT = 19701
const HTTP_PORT = 20701
const BALANCER = 'lb-19721'
const LOGIN = `Basic ${btoa('ops:ops-secret-1')}`
const MIGRATION_MS = 90_000
const TEST_MS = 180_000

const ITEMS = linesOf(unzip('items.jsonl.gz').toString())

let cluster: TestCluster

beforeEach(async () => {
  cluster = await TestCluster.prepare(6)
})

afterEach(async (context) => {
  if (context.task.result?.state === 'fail') console.error(cluster.log.slice(-8_000))
  await cluster.stop()
})

function unzip(name: string): Buffer {
  return gunzipSync(readFileSync(releaseFile(`8ffca87/${name}`)))
}

/** A migrated key keeps its remaining lifetime, so its expiry may shift by a moment. */
function roundExpiry(line: string): string {
  return line.replace(/(2099-12-31T23:59:5|2100-01-01T00:00:0)[\d.]*Z/, '2100')
}

async function hasThreeShards(hport: number): Promise<boolean> {
  const headers = { authorization: LOGIN }
  const response = await fetch(`http://127.0.0.1:${hport}/v1/status`, { headers })
  const { moving, shards } = (await response.json()) as {
    moving?: unknown
    shards: { leader: string | null; ranges: unknown[] }[]
  }
  const isServing = shards.every(({ leader, ranges }) => leader && ranges.length > 0)
  return !moving && shards.length === 3 && isServing
}

test(
  'a cluster that was killed while resharding finishes, keeps its items and answers as before',
  async () => {
    const { directory, servers, lbcport } = cluster
    await run('tar', ['-xzf', releaseFile('8ffca87/data.tar.gz'), '-C', directory])
    renameSync(join(directory, 'data', BALANCER), join(directory, 'lb'))
    let hport = await freePorts(1)
    const lastPort = servers.at(-1)?.sport ?? 0
    while (hport >= lbcport && hport <= lastPort) hport = await freePorts(1)
    cluster.startBalancer()
    cluster.sharedFlags.push('--auth-file', join(directory, 'users'))
    for (const [at, server] of servers.entries()) {
      renameSync(join(directory, 'data', `srv-${FIRST_CLIENT_PORT + at}`), server.directory)
      cluster.startServer(server, ...(at === 0 ? ['--hport', `${hport}`] : []))
    }
    await eventually('three shards', () => hasThreeShards(hport), MIGRATION_MS)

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
  writeFileSync(backup, unzip('backup.keystore.gz'))
  await command('store', 'restore', backup, '--data', restored)
  expect(linesOf(await command('store', 'keystore', restored))).toHaveLength(ITEMS.length)
})
