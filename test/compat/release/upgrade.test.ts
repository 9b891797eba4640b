/**
 * Rolling upgrades from the previous release under load, as docs/guides/maintain.md describes them. It
 * is built from the Git history, unless `RELEASE` names a built checkout or an installed package:
 *
 *     RELEASE=DIR npx vitest run test/compat/release/upgrade -t 'previous release'
 */

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../../src/client/client.ts'
import { PROTOCOL } from '../../../src/protocol/cluster/versions.ts'
import { byKey } from '../../simulation/harness/linearizability/search.ts'
import { Clients, readAll } from '../../stress/torture/clients.ts'
import { addKey } from '../../support/auth/guarded-cluster.ts'
import { LOOPBACK, type ServerProcess, TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { prepareStandalone, startStandalone, stopAfterTest } from '../../support/fixtures.ts'
import { keysOf, missingItems, storeItems } from '../../support/items.ts'
import { placeOf } from '../../support/other-build.ts'
import { commandPath } from '../../support/processes.ts'
import { runCli } from '../../support/run-cli.ts'
import { TextClient } from '../../support/text-client.ts'
import { buildRelease, PREVIOUS_RELEASE } from './build.ts'
import { run } from './files.ts'
import { HistoryWithErrors, markFirstStaleItems } from './history-with-errors.ts'

const READY_MS = 60_000
/** Clients at work, and every process there. */
const PEACE_MS = 1_000
/** By then what is unknown has happened or never will, and what is to expire is gone. */
const SETTLE_MS = 7_000
/** Small ones: the log is cut soon, so that a new server needs a snapshot. */
const SEGMENT_BYTES = 65_536
const UPGRADED = `the cluster uses peer protocol ${PROTOCOL}`
const LARGE_VALUE = 'x'.repeat(1_500_000)

let cluster: TestCluster

/** Of the release; what is started once its `command` is empty is this version. */
async function launchRelease(
  shards: number,
  ...flags: readonly string[]
): Promise<{ command: string[] }> {
  const release = placeOf(await buildRelease(PREVIOUS_RELEASE))
  const place = { ...release, command: [...release.command] }
  const servers = Array.from({ length: 3 * shards }, () => place)
  cluster = stopAfterTest(await TestCluster.launch({ balancer: place, servers, shards }, ...flags))
  await cluster.ready(READY_MS)
  return place
}

/** Load balancer first, then one server after the other, each stopped in order. */
async function replaceAll(): Promise<void> {
  await cluster.killBalancer('SIGTERM')
  cluster.startBalancer()
  await cluster.ready(READY_MS)
  for (const server of cluster.servers) {
    await delay(PEACE_MS)
    await cluster.killServer(server, 'SIGTERM')
    cluster.startServer(server)
    await cluster.ready(READY_MS)
  }
  await delay(PEACE_MS)
}

test.each([
  [1, 'with'],
  [1, 'without'],
  [2, 'without'],
])(
  'the previous release with %i shard(s) upgrades %s a cluster key, under load, and loses nothing',
  async (shards, how) => {
    const { command } = await launchRelease(shards, '--segment-bytes', `${SEGMENT_BYTES}`)
    await markFirstStaleItems((await cluster.leader()).cport)
    const history = new HistoryWithErrors()
    const clients = new Clients([...cluster.servers], history)

    await delay(PEACE_MS)
    command.length = 0 // What is started from now on is this version.
    if (how === 'with') {
      addKey(cluster)
      cluster.sharedFlags.push('--accept-plain')
      await replaceAll()
      cluster.sharedFlags.pop()
    }
    await replaceAll()
    expect((await cluster.status()).gate?.acceptsPlain).toBe(how === 'without')
    await eventually('the new protocol', () => cluster.log.split(UPGRADED).length > shards)
    await clients.stop()
    // A server that is stopped in order ends its connections, and nobody is refused anything.
    console.log('in place of an answer:', history.errors)
    expect(history.refusals).toEqual([])

    await cluster.setReads('lease')
    const args = ['config', 'item-size', '2m', '--lbport', `${cluster.lbcport}`]
    await runCli('store', args)
    const client = await TextClient.connect((await cluster.leader()).cport)
    const isStored = async () => (await client?.set('large', LARGE_VALUE)) === 'STORED'
    await eventually('a large value is stored', isStored)
    client?.close()

    const logged = cluster.log.length
    cluster.startServer(await cluster.addServer())
    await cluster.ready(READY_MS)
    expect(cluster.log.slice(logged)).toContain('installed a snapshot')

    await delay(SETTLE_MS)
    const keys = [...byKey(history.entries).keys()]
    const readFrom = (server: ServerProcess) => readAll(server, keys, history)
    const [first, ...others] = await Promise.all(cluster.servers.map(readFrom))
    for (const other of others) expect(other).toEqual(first)
    const { violations, undecidedKeys, keyCount } = history.check()
    console.log(`${history.entries.length} operations on ${keyCount} keys`)
    expect([violations, undecidedKeys, history.surprises]).toEqual([[], [], []])
  },
  300_000,
)

test('clients of the previous release and of this version share a lock', async () => {
  const library = join(await buildRelease(PREVIOUS_RELEASE), 'dist', 'src', 'client', 'client.js')
  const release: { connect: typeof connect } = await import(library)
  const server = await startStandalone()
  const tokens: bigint[] = []
  // It reads and writes in two steps, so only the lock prevents lost increments.
  const increment = async (client: Client) => {
    const lock = await client.lock('lock')
    tokens.push(lock.token)
    await client.set('count', `${Number(await client.get('count')) + 1}`)
    expect(await lock.release()).toBe(true)
  }
  const clients: Client[] = []
  for (const open of [release.connect, connect, release.connect, connect, connect]) {
    const client = await open({ servers: [server.address] })
    onTestFinished(() => client.close())
    clients.push(client)
  }
  await Promise.all(clients.flatMap((client) => Array.from({ length: 8 }, () => increment(client))))
  expect(Number(await clients[0]?.get('count'))).toBe(8 * clients.length)
  expect(tokens).toEqual(tokens.toSorted((a, b) => Number(a - b)))
})

test('a cluster reshards while its servers run both releases', async () => {
  const { command } = await launchRelease(1)
  cluster.startServer(await cluster.addServer({ ...LOOPBACK, command: [...command] }))
  await cluster.ready(READY_MS)
  for (const server of cluster.servers.slice(0, 2)) {
    await cluster.killServer(server, 'SIGTERM')
    server.place = LOOPBACK
    cluster.startServer(server)
    await cluster.ready(READY_MS)
  }
  const keys = keysOf('key:', 1_000)
  await storeItems((await cluster.leader()).cport, keys)
  for (const count of [2, 1]) {
    await runCli('store', ['shards', `${count}`, '--lbport', `${cluster.lbcport}`])
    const hasAll = async ({ cport }: ServerProcess) =>
      (await missingItems(cport, keys)).length === 0
    for (const server of cluster.servers)
      await eventually('all items', () => hasAll(server), READY_MS)
  }
}, 300_000)

test.each([
  ['extended', ['session:', 'cart:']],
  ['replaced', ['cart:']],
])(
  'if raftcached config of release a38a0b3 has %s the list of --keep, an upgrade keeps the prefixes of both',
  async (_, list) => {
    const served = await prepareStandalone()
    const flags = ['--keep', 'session:', '--volatile-cache']
    served.program = join(await buildRelease('a38a0b3'), 'dist', 'bin', 'store.js')
    await served.start(...flags)
    await run(process.execPath, [
      served.program,
      'config',
      'keep',
      ...list,
      '--server',
      served.address,
    ])
    const kept = list.flatMap((prefix) => keysOf(prefix, 50))
    await storeItems(served.port, kept)

    // The first start finds no record of the options, and the later ones find its record.
    served.program = commandPath('store')
    for (const start of [1, 2, 3]) {
      await served.kill()
      await served.start(...flags)
      expect(await missingItems(served.port, kept)).toEqual([])
      const { keep_prefixes: prefixes } = await served.stats('settings')
      expect(prefixes?.split(',').sort()).toEqual(['cart:', 'session:'])
      const added = ['session:', 'cart:'].flatMap((prefix) => keysOf(prefix, 50, 50 * start))
      await storeItems(served.port, added)
      kept.push(...added)
    }
  },
)
