/** What `raftcached restore --live` stores. */
import { expect, test } from 'vitest'
import { StoreError } from '../../../src/client/errors.ts'
import { INSPECT } from '../../../src/client/inspect.ts'
import { PINNED, STALE, WON } from '../../../src/server/keystore/item.ts'
import { type LiveRestore, restoreLive } from '../../../src/transfer/restore-live.ts'
import { backupFile } from '../../support/bin/backup-file.ts'
import { FakeClient } from '../../support/bin/client/fake-client.ts'
import { FakeCluster } from '../../support/client/fake-cluster.ts'
import { emptyDisk } from '../../support/io/memory-disk.ts'

const NOW_MS = new FakeCluster().wallMs
/** Its log time is 1,000, and it was taken a minute ago. */
const FILE = backupFile(
  [
    ['user:1', 'old', 7, 1_000 + 90_000],
    ['user:2', 'old'],
    ['user:3', 'old', 0, 1_000 + 30_000],
    ['caf\xc3\xa9', 'old'],
  ],
  { wallMs: NOW_MS - 60_000 },
)

async function play(file = FILE) {
  const fake = new FakeCluster()
  const disk = await emptyDisk('in')
  disk.put('in/b', file)
  const client = new FakeClient()
  await client.set('user:2', 'new')
  const told: string[] = []
  const restore = async (more: Partial<LiveRestore> = {}) => {
    const restoring = restoreLive({
      io: { ...fake.io, disk },
      client,
      path: 'in/b',
      keys: [],
      prefixes: [],
      overwrites: false,
      isDryRun: false,
      onRead: () => {},
      itemSizeMax: 200_000,
      onKey: (what, key) => told.push(`${what} ${key}`),
      ...more,
    })
    await Promise.allSettled([restoring, fake.advance(1_000)])
    return restoring
  }
  const values = () =>
    Object.fromEntries([...client.items].map(([key, { value }]) => [key, `${value}`]))
  return { client, told, restore, values }
}

test('missing keys get their flags and expiry, and existing keys are left alone', async () => {
  const { client, restore, values } = await play()
  expect(await restore()).toEqual({
    restored: 2,
    existing: 1,
    expired: 1,
    unsupported: 0,
    oversized: 0,
    locked: 0,
    transient: 0,
  })
  expect(values()).toEqual({ 'user:1': 'old', 'user:2': 'new', café: 'old' })
  expect(client.items.get('user:1')).toMatchObject({
    flags: 7,
    expiresAt: new Date(NOW_MS + 30_000),
  })
  expect(client.items.get('café')).toMatchObject({ flags: 0, expiresAt: undefined })
})

test('keys and prefixes select items, which may overwrite', async () => {
  const { restore, values } = await play()
  await restore({ keys: ['café'] })
  expect(values()).toEqual({ 'user:2': 'new', café: 'old' })
  await restore({ prefixes: ['user:2'], overwrites: true })
  expect(values()).toEqual({ 'user:2': 'old', café: 'old' })
})

test('a dry run lists the changes and makes none', async () => {
  const { restore, values, told } = await play()
  const dryRun = { prefixes: ['user:'], isDryRun: true }
  expect(await restore(dryRun)).toMatchObject({ restored: 1, existing: 1 })
  expect(await restore({ ...dryRun, overwrites: true })).toMatchObject({ restored: 2, existing: 0 })
  expect(told).toEqual(['create user:1', 'create user:1', 'overwrite user:2'])
  expect(values()).toEqual({ 'user:2': 'new' })
})

test('nothing is stored from a corrupt file, or if a key is not in it', async () => {
  const long = backupFile(['a', 'b', 'c'].map((key) => [key, 'x'.repeat(100_000)]))
  const corrupt = await play(long.subarray(0, -1))
  await expect(corrupt.restore()).rejects.toThrow('cut short')
  expect(corrupt.values()).toEqual({ 'user:2': 'new' })
  const { restore, values } = await play()
  await expect(restore({ keys: ['user:1', 'user:'], prefixes: ['x'] })).rejects.toThrow(
    'in/b has no key user: and no key with prefix x, so nothing was restored',
  )
  await expect(restore({ keys: ['page:1'] })).rejects.toThrow('taken with --with-cache')
  expect(values()).toEqual({ 'user:2': 'new' })
})

test('keys that the library cannot send are reported, and the rest is restored', async () => {
  const { restore, told } = await play(backupFile(['a b', '\xff', 'c'].map((key) => [key, 'v'])))
  expect(await restore()).toMatchObject({ restored: 2, unsupported: 1 })
  expect(told).toEqual(['unsupported a b'])
})

test('locks, invalidated items and placeholders do not become values', async () => {
  const { restore, values } = await play(
    backupFile([
      ['lock', 'holder', 0, 0, PINNED],
      ['stale', 'old', 0, 0, STALE],
      ['stale-won', 'old', 0, 0, STALE | WON],
      ['placeholder', '', 0, 0, WON],
      ['refreshing', 'valid', 0, 0, WON],
      ['empty', ''],
    ]),
  )
  for (const isDryRun of [true, false]) {
    expect(await restore({ isDryRun, overwrites: true })).toMatchObject({
      restored: 2,
      transient: 4,
    })
  }
  expect(values()).toEqual({ 'user:2': 'new', refreshing: 'valid', empty: '' })
})

test('a held lock is not overwritten', async () => {
  const { client, restore, values, told } = await play()
  const holder = 'ab'.repeat(12)
  await client.set('user:1', holder, { expiresInS: 10 })
  await client.set('user:2', holder)
  client.locks = new Set(['user:1'])
  for (const isDryRun of [true, false]) {
    expect(await restore({ isDryRun, overwrites: true })).toMatchObject({ restored: 2, locked: 1 })
  }
  expect(values()).toEqual({ 'user:1': holder, 'user:2': 'old', café: 'old' })
  expect(told.filter((line) => line.endsWith('user:1'))).toEqual(['locked user:1', 'locked user:1'])
})

test.each([
  ['a lock that is acquired after the check survives', true, 'other'],
  ['a value that changes after every check is still overwritten', false, 'old'],
])('%s', async (_, isLock, expected) => {
  const { client, restore, values } = await play()
  const inspect = client[INSPECT].bind(client)
  client[INSPECT] = async (key) => {
    const state = await inspect(key)
    await client.set(key, 'other')
    if (isLock) client.locks.add(key)
    return state
  }
  await restore({ keys: ['user:2'], overwrites: true })
  expect(values()).toEqual({ 'user:2': expected })
})

test('an oversized item is reported, also in a dry run, and the rest is restored', async () => {
  const { client, restore, values, told } = await play(
    backupFile([
      ['large', '12345'],
      ['fits', '1234'],
    ]),
  )
  const counts = { restored: 1, oversized: 1 }
  expect(await restore({ itemSizeMax: 4, isDryRun: true })).toMatchObject(counts)
  client.onWrite = (key) => {
    if (key === 'large') throw new StoreError('tooLarge', 'the limit was lowered')
  }
  expect(await restore()).toMatchObject(counts)
  expect(told).toEqual(['oversized large', 'create fits', 'oversized large'])
  expect(values()).toEqual({ 'user:2': 'new', fits: '1234' })
})

test('a failover is waited out, and a full cluster ends the restore', async () => {
  const { client, restore } = await play(
    backupFile(Array.from({ length: 600 }, (_, at) => [`k${at}`, 'v'])),
  )
  const failures = [new StoreError('notStored', 'no leader'), new StoreError('noRoom', 'full')]
  client.onWrite = () => {
    const failure = failures.pop()
    if (failure) throw failure
  }
  await expect(restore()).rejects.toThrow(/^in\/b: key k0: full; items restored so far: \d+; run/)
  expect(client.items.size).toBeLessThan(600)
  failures.push(new StoreError('notStored', 'no leader'))
  await restore()
  expect(client.items.size).toBe(601)
})
