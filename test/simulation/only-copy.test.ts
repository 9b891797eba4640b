/** Damage to the files of a server that has the only copy of the data. */
import { expect, test } from 'vitest'
import { recover } from '../../src/server/offline/recover.ts'
import { adoptSnapshot } from '../../src/server/snapshots/restore.ts'
import { STANDALONE_TIMING } from '../../src/server/standalone.ts'
import { DATA, type ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { within } from './harness/clusters/with-library.ts'
import { set } from './harness/clusters/with-proxy.ts'

const KEYSTORE = `${DATA}/groups/0/keystore`
const DOWN_MS = 1e9
const SILENT = { info() {}, warn() {}, error() {} }

/** A killed server with items in its snapshot, and later writes in several segments. */
async function stopped(seed = 1, isStandalone = true) {
  const prepare = ({ servers }: SmallCluster) => {
    const standalone = { standalone: { evicts: false }, balancers: [], timing: STANDALONE_TIMING }
    for (const server of isStandalone ? servers : []) server.overrides = standalone
  }
  const cluster = new SmallCluster(prepare, { segmentBytes: 1_000 }, seed, 1, 1, { isSingle: true })
  const [server] = cluster.servers as [ServerProcess]
  const { host } = server
  server.onFailure = () => server.startAfter(DOWN_MS)
  const items = new Map<string, string>()
  const store = async (key: string, value: string) => {
    expect(await cluster.ask(set(key, value))).toBe('STORED\r\n')
    items.set(key, value)
  }
  for (let at = 0; at < 50; at++) await store(`k${at}`, `old${at}`.padEnd(200, '.'))
  server.stopCleanly(10)
  await cluster.pass(3_000)
  for (let at = 0; at < 20; at++) await store(`k${at}`, `new${at}`)
  await cluster.ask('delete k20\r\n')
  items.delete('k20')
  await store('last', 'x')
  await cluster.pass(100)
  server.kill(DOWN_MS)

  const contents = () =>
    new Map(host.disk.files().map((path) => [path, host.disk.bytes(path).toString('latin1')]))
  /** @returns the items; null if the start has failed. */
  const start = async () => {
    server.lastFailure = ''
    server.startAfter(0)
    const leads = () => server.replica?.raft.knowsCommitIndex === true
    await cluster.world.runFor(10_000, () => leads() || server.lastFailure !== '')
    const found = leads()
      ? new Map(
          [...(server.replica?.machine.items ?? [])].map(([key, { value }]) => [key, `${value}`]),
        )
      : null
    server.kill(DOWN_MS)
    return found
  }
  const recoverNow = async () => {
    const { losses } = await within(cluster, 10_000, recover(host.boot(), SILENT, DATA, true))
    host.kill()
    return losses
  }
  const damage = (text: string, offset = 0) => {
    const [path = '', bytes = ''] = [...contents()].find(([, each]) => each.includes(text)) ?? []
    host.disk.flipBit(path, bytes.indexOf(text) + offset)
  }
  return { cluster, server, items, contents, start, recoverNow, damage }
}

test.each([1, 2])('no damaged file loses anything once it is put back: seed %d', async (seed) => {
  const { cluster, server, items, contents, start } = await stopped(seed)
  const { host } = server
  const intact = host.disk.image(host.diskOptions)
  let failureCount = 0
  for (const [path, text] of [...contents()].filter(([, text]) => text !== '')) {
    for (let round = 0; round < 12; round++) {
      host.disk = intact.image(host.diskOptions)
      const offset = round === 0 ? 0 : cluster.world.integer(0, text.trimEnd().length - 1)
      host.disk.flipBit(path, offset, cluster.world.integer(0, 7))
      const damaged = contents()
      const found = await start()
      if (found) expect(found, `${path} ${offset}`).toEqual(items)
      else {
        failureCount++
        expect(server.lastFailure).toContain('raftcached recover')
        expect(contents()).toEqual(damaged)
      }
      host.disk.put(path, Buffer.from(text, 'latin1'))
      expect(await start(), `${path} ${offset}`).toEqual(items)
    }
  }
  expect(failureCount).toBeGreaterThan(20)
})

test('the only member of a cluster leaves its damaged files alone too', async () => {
  const { server, contents, start, damage } = await stopped(1, false)
  damage('new5')
  const damaged = contents()
  expect(await start()).toBeNull()
  expect(server.lastFailure).toContain('no other server has this data')
  expect(contents()).toEqual(damaged)
})

test.each([
  ['an item of the snapshot', 'old30', ['k30'], { itemCount: 1, entryCount: 0 }],
  ['the header of the snapshot', 'keystore 3', [], { itemCount: 0, entryCount: 0 }],
  ['an overwrite', 'new5', ['k5'], { entryCount: 1, droppedCount: 1 }],
  ['a delete', 'delete k20', [], { entryCount: 1, droppedCount: 1 }],
])(
  'a recovery from damage to %s saves the rest, and revives nothing',
  async (_, text, lost, losses) => {
    const { items, start, recoverNow, damage } = await stopped()
    damage(text)
    expect(await start()).toBeNull()
    expect(await recoverNow()).toMatchObject(losses)
    for (const key of lost) items.delete(key)
    expect(await start()).toEqual(items)
  },
)

test('a recovery without a readable snapshot saves the log, and says so', async () => {
  const { server, items, start, recoverNow } = await stopped()
  for (const path of [KEYSTORE, `${KEYSTORE}.sums`]) server.host.disk.put(path, Buffer.from('?'))
  expect(await recoverNow()).toMatchObject({ itemCount: null, hasLostSettings: true })
  const found = await start()
  expect(found?.get('k19')).toBe('new19')
  expect([...items]).toEqual(expect.arrayContaining([...(found ?? [])]))
})

test('a damaged entry revives nothing at the end of a segment either', async () => {
  const { contents, start, recoverNow, damage } = await stopped()
  const ends = [...contents().values()].flatMap((text) => /new(\d+)\s*$/.exec(text)?.[1] ?? [])
  expect(ends).not.toEqual([])
  damage(`new${ends[0]}\r`)
  expect(await recoverNow()).toMatchObject({ entryCount: 1, droppedCount: 1 })
  expect((await start())?.has(`k${ends[0]}`)).toBe(false)
})

test('a recovery without the log says that later writes are lost', async () => {
  const { cluster, server, start, recoverNow } = await stopped()
  const { disk } = server.host.boot()
  for (const path of server.host.disk.files().filter((each) => each.endsWith('.log')))
    await within(cluster, 1_000, disk.remove(path))
  server.host.kill()
  expect(await start()).toBeNull()
  expect(await recoverNow()).toMatchObject({ entryCount: null, savedCount: 50 })
})

test('damage to the snapshot that a recovery wrote loses only one block', async () => {
  const { server, items, contents, recoverNow } = await stopped()
  await recoverNow()
  const [path = '', text = ''] =
    [...contents()].find(([each]) => each.endsWith('/keystore') && each !== KEYSTORE) ?? []
  server.host.disk.flipBit(path, text.indexOf('old30'))
  expect(await recoverNow()).toMatchObject({ itemCount: 1, savedCount: items.size - 1 })
})

test("a leader's snapshot does not inherit the checksums of the former only copy", async () => {
  const { cluster, server } = await stopped()
  const { host } = server
  const { disk } = host.boot()
  await within(cluster, 1_000, disk.rename(KEYSTORE, `${DATA}/groups/0/snapshot`))
  await within(cluster, 1_000, adoptSnapshot(disk, `${DATA}/groups/0`))
  expect(host.disk.files()).not.toContain(`${KEYSTORE}.sums`)
})

test.each([
  ['the snapshot', 'old30', 'second'],
  ['an earlier entry', 'earlier', undefined],
  ['a later entry', 'later', 'second'],
])('resent writes revive nothing after damage to %s', async (_, text, reordered) => {
  const { cluster, server, start, recoverNow, damage } = await stopped()
  server.startAfter(0)
  await cluster.pass(3_000)
  const session = /\d+/.exec(await cluster.ask('session\r\n'))?.[0]
  const once = (numbers: string, key: string, value: string) =>
    cluster.ask(`once ${session} ${numbers}\r\n${set(key, value)}`)
  expect(await once('1 0', 'resent', 'first')).toBe('STORED\r\n')
  await once('2 1', 'resent', 'second')
  await cluster.ask(set('large', '.'.repeat(30_000)))
  server.stopCleanly(10)
  await cluster.pass(3_000)
  await cluster.ask(set('other', 'earlier'))
  await once('1 0', 'resent', 'first')
  await once('4 2 after 3', 'reordered', 'second')
  await once('3 2', 'reordered', 'first')
  await once('4 2 after 3', 'reordered', 'second')
  await cluster.ask(set('other', 'later'))
  await cluster.pass(100)
  server.kill(DOWN_MS)
  damage(text)
  expect(await recoverNow()).not.toBeNull()
  const found = await start()
  expect([found?.get('resent'), found?.get('reordered')]).toEqual(['second', reordered])
})
