/** Merging the keystore files of several shards: expiry times, sequence numbers and sessions. */
import { expect, test } from 'vitest'
import { migrationStateOf } from '../../../../src/protocol/cluster/shard-map.ts'
import { type KeystoreItem, STALE } from '../../../../src/server/keystore/item-store.ts'
import { joinKeystores, type KeystorePart } from '../../../../src/server/keystore/join-keystores.ts'
import {
  type KeystoreHeader,
  readKeystore,
  wallTimeOf,
  writeKeystore,
} from '../../../../src/server/keystore/keystore-file.ts'
import type { Config } from '../../../../src/server/raft/types.ts'
import { MemoryDisk } from '../../../support/io/memory-disk.ts'
import { foundItems, item, type KeyedItem } from '../../../support/server/keystore/found-items.ts'

const NOW_MS = 1_800_000_000_000
const HOUR_MS = 3_600_000
const MIB = 1024 * 1024

function headerOf(index: number, differs: Partial<KeystoreHeader> = {}): KeystoreHeader {
  const member = { cip: 'h', cport: 7001 + index, sip: 'h', sport: 6001 + index, voter: true }
  const shard = { index, count: 2 }
  const config: Config = { members: [{ id: `s${index}`, ...member }], floor: 3, protocol: 9, shard }
  return {
    format: 3,
    clusterId: index === 0 ? 'c1' : `c1-${index}`,
    group: 0,
    index: 10,
    term: 1,
    timeMs: NOW_MS,
    flushAtMs: 0,
    config,
    ...differs,
  }
}

interface Shard {
  readonly items: readonly KeyedItem[]
  readonly header?: Partial<KeystoreHeader>
}

async function join(...shards: readonly Shard[]) {
  const disk = new MemoryDisk()
  const parts: KeystorePart[] = []
  for (const [index, { items, header: differs }] of shards.entries()) {
    await disk.makeDirectory(`shard${index}`)
    const header = headerOf(index, differs)
    await writeKeystore(disk, `shard${index}`, header, foundItems(items), [['7', '{"run":1}']])
    parts.push({ path: `shard${index}/keystore`, header, itemCount: items.length })
  }
  await disk.makeDirectory('backups')
  const bytes = await joinKeystores(
    disk,
    parts.map((part) => ({ ...part, isOwn: () => true })),
    'backups/all',
  )
  expect(disk.bytes('backups/all').length).toBe(bytes)
  for (const { path } of parts) expect(await disk.readFile(path)).toBeNull()
  const found = new Map<string, KeystoreItem>()
  const sessions: string[] = []
  const header = await readKeystore(
    disk,
    'backups/all',
    (key, { value, ...rest }) => found.set(key, { ...rest, value: Buffer.from(value) }),
    (id) => sessions.push(id),
  )
  if (!header) throw new Error('no file')
  return { header, found, sessions }
}

test('the merged file has all items, the highest index, and no shard or session state', async () => {
  const first: KeyedItem[] = [
    ['a', item('1', { flags: 7, casUnique: 2n ** 60n, marks: STALE })],
    ['a key with\nall', item('2')],
  ]
  // More than is read at a time.
  const large = item('x'.repeat(200_000), { casUnique: 9 })
  const second: KeyedItem[] = [['large', large], ...many(5_000), ['last', item('')]]
  const { header, found, sessions } = await join(
    { items: first, header: { index: 10, term: 4 } },
    { items: second, header: { index: 900, term: 2 } },
  )
  expect([...found]).toEqual([...first, ...second])
  expect(sessions).toEqual([])
  const { members, shard, ...settings } = header.config
  expect(header).toMatchObject({ clusterId: 'c1', group: 0, index: 900, term: 4, flushAtMs: 0 })
  expect([shard, settings]).toEqual([undefined, { floor: 3, protocol: 9 }])
  expect(members.map(({ id }) => id)).toEqual(['s0', 's1'])
})

function many(count: number): KeyedItem[] {
  return Array.from({ length: count }, (_, at) => [`key${at}`, item(`value ${at}`)])
}

test('each item keeps its wall-clock expiry, whatever the log time of its shard', async () => {
  const late = { timeMs: NOW_MS + 5 * HOUR_MS, wallMs: NOW_MS }
  const { header, found } = await join(
    { items: [['a', item('1', { expiresAtMs: NOW_MS + HOUR_MS })]] },
    { items: [['b', item('1', { expiresAtMs: late.timeMs + HOUR_MS })]], header: late },
  )
  const expiries = [...found.values()].map(({ expiresAtMs }) => wallTimeOf(header, expiresAtMs))
  expect(expiries).toEqual([NOW_MS + HOUR_MS, NOW_MS + HOUR_MS])
})

test('a flush stays pending only if it is pending in all shards', async () => {
  const flushAtMs = NOW_MS + 500
  const items: KeyedItem[] = [
    ['a', item('1')],
    ['b', item('1', { expiresAtMs: NOW_MS + 100 })],
    ['c', item('1', { expiresAtMs: NOW_MS + 900 })],
  ]
  const pending = { items, header: { flushAtMs } }
  const inAll = await join(pending, { items: [], header: { flushAtMs: flushAtMs + 1 } })
  expect(inAll.header.flushAtMs).toBe(flushAtMs + 1)
  expect(inAll.found.get('a')?.expiresAtMs).toBe(0)
  const inOne = await join(pending, { items: [['new', item('1')]] })
  expect(inOne.header.flushAtMs).toBe(0)
  const expiries = [...inOne.found.values()].map(({ expiresAtMs }) => expiresAtMs)
  expect(expiries).toEqual([flushAtMs, NOW_MS + 100, flushAtMs, 0])
})

test('settings that only some shards have applied', async () => {
  const { config } = headerOf(0)
  const { header } = await join(
    { items: [], header: { config: { ...config, itemSizeMax: 4 * MIB, reads: 'lease' } } },
    { items: [] },
  )
  expect(header.config).toMatchObject({ itemSizeMax: 4 * MIB })
  expect(header.config.reads).toBeUndefined()
})

test('the merged index exceeds the CAS uniques that a shard continued from another shard', async () => {
  const place = { index: 1, count: 2 }
  const shard = { ...place, moves: { ...migrationStateOf(place), firstPlace: 256e10 } }
  const { header } = await join(
    { items: [] },
    { items: [], header: { config: { ...headerOf(1).config, shard } } },
  )
  expect(header.index).toBe(1e10 + 10)
})
