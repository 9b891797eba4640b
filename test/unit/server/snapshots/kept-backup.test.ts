/** A backup of a store in cache mode has the kept items, as of one moment. */
import { expect, test, vi } from 'vitest'
import { MIB } from '../../../../src/protocol/bytes.ts'
import { PINNED } from '../../../../src/server/keystore/item.ts'
import { readKeystore } from '../../../../src/server/keystore/keystore-file.ts'
import { DEFAULT_LIMITS } from '../../../../src/server/limits/capacity-rules.ts'
import type { Config, Payload } from '../../../../src/server/raft/types.ts'
import type { Backup } from '../../../../src/server/snapshots/memory-backup.ts'
import { DATA, Machine, Member } from '../../../support/server/node-harness.ts'

const GROUP = `${DATA}/groups/0`
const LISTS = { version: 1, evict: ['all'], keep: ['cart:'], except: ['cart:page:'] }
const CACHE_MODE = { cacheMode: 'on', eviction: LISTS } as const
const LONG = 'v'.repeat(MIB / 2)
/** Too much for a backup without a temporary file. */
const LONG_CARTS = Object.fromEntries([1, 2, 3, 4, 5].map((at) => [`cart:${at}`, LONG]))

async function append(member: Member, payload: Payload): Promise<void> {
  const { last } = member.replica.raft.log
  const entry = member.entry(1, last.index + 1, payload)
  await member.hearAppend('b', 1, last, [entry], entry.index)
}

async function store(member: Member, items: Record<string, string>): Promise<void> {
  for (const [key, value] of Object.entries(items)) {
    const command = Buffer.from(`set ${key} 0 0 ${value.length}\r\n${value}\r\n`)
    await append(member, { kind: 'command', command })
  }
}

/** Stores an item without the log. */
function plant({ replica }: Member, key: string, marks = 0): void {
  const fields = { flags: 7, expiresAtMs: 0, casUnique: 9, isFetched: false, accessedS: 0 }
  replica.machine.items.set(key, { ...fields, marks, value: Buffer.from('x') })
}

/** A follower without a snapshot. */
async function memberWith(
  items: Record<string, string>,
  settings: Partial<Config> = CACHE_MODE,
): Promise<Member> {
  const member = await Member.start(new Machine(), { ...DEFAULT_LIMITS, diskReserveBytes: 8 * MIB })
  await member.joinVoters('b', 1)
  await append(member, { kind: 'config', config: { ...member.replica.raft.config, ...settings } })
  await store(member, items)
  return member
}

async function read({ machine }: Member, opening: Promise<Backup>) {
  await machine.advance(10)
  const backup = await opening
  const chunks: Buffer[] = []
  for (let offset = 0; offset < backup.bytes; offset += chunks.at(-1)?.length ?? 0)
    chunks.push(await backup.file.read(offset, MIB))
  await backup.close()
  expect(Buffer.concat(chunks).length).toBe(backup.bytes)
  machine.disk.put(`${DATA}/received`, Buffer.concat(chunks))
  const items: Record<string, string> = {}
  const header = await readKeystore(machine.disk, `${DATA}/received`, (key, { value }) => {
    items[key] = value.toString()
  })
  expect(machine.failures).toEqual([])
  return { header, items }
}

const backUp = (member: Member) => read(member, member.replica.keystore.openKeptBackup())
const filesOf = async ({ machine }: Member) =>
  (await machine.disk.list(GROUP)).filter((name) => /^(keystore|backup)/.test(name))

test('it has kept items and locks, and leaves no file', async () => {
  const wanted = { ...LONG_CARTS, 'cart:6': 'teapot' }
  const member = await memberWith({
    ...wanted,
    'page:1': 'a',
    'page:2': LONG,
    'mysession:1': 'alice',
  })
  plant(member, 'job', PINNED)
  plant(member, 'cart: with spaces')
  const { header, items } = await backUp(member)
  expect(items).toEqual({ ...wanted, job: 'x', 'cart: with spaces': 'x' })
  expect(await filesOf(member)).toEqual([])
  // The CAS uniques of a restored store follow from the header, not from the items.
  const whole = await read(member, member.replica.keystore.openBackup())
  expect(whole.items).toHaveProperty(['page:1'])
  expect(header).toEqual({ ...whole.header, history: undefined })
})

const RECORD = { startOptions: { evicts: true, persistsSessions: true } }

test.each<[string, Partial<Config>, string[]]>([
  ['the setting', { persistSessions: 'on' }, ['mysession:1']],
  ['the record of an earlier release', RECORD, ['mysession:1']],
  ['that record, once the setting is off', { ...RECORD, persistSessions: 'off' }, []],
])('under %s, it has possible sessions or not', async (_, settings, keys) => {
  const stored = { 'mysession:1': 'alice', 'cart:page:sess': 'b', 'page:1': 'a' }
  const member = await memberWith(stored, { ...CACHE_MODE, ...settings })
  expect(Object.keys((await backUp(member)).items)).toEqual(keys)
})

test.each<[string, Partial<Config>, string[]]>([
  ['is not in cache mode', { eviction: LISTS }, ['other', 'page:1']],
  ['keeps nothing', { ...CACHE_MODE, eviction: { ...LISTS, keep: [] } }, ['other', 'page:1']],
  [
    'names only its cache',
    { ...CACHE_MODE, eviction: { version: 1, evict: ['page:'], keep: [] } },
    ['other'],
  ],
  [
    'keeps only a form',
    { ...CACHE_MODE, eviction: { ...LISTS, keep: [], keepId: ['{hex:64}'] } },
    [],
  ],
])('a store that %s', async (_, settings, keys) => {
  const { items } = await backUp(await memberWith({ other: 'a', 'page:1': 'b' }, settings))
  expect(Object.keys(items).sort()).toEqual(keys)
})

test('the scan pauses, although it chooses no item', async () => {
  const member = await memberWith({})
  for (let at = 0; at < 50_000; at++) plant(member, `page:${at}`)
  const soon = vi.spyOn(member.machine.io.timers, 'soon')
  expect((await backUp(member)).items).toEqual({})
  expect(soon.mock.calls.length).toBeGreaterThan(20)
})

test('writes and new lists during the scan do not change it', async () => {
  const member = await memberWith(LONG_CARTS)
  const release = member.machine.hold('write', `${GROUP}/backup`)
  const opening = member.replica.keystore.openKeptBackup()
  await member.machine.advance()
  expect(member.replica.keystore.isViewOpen).toBe(true)
  await store(member, { 'cart:5': 'new', 'cart:6': 'new' })
  const eviction = { ...LISTS, version: 2, keep: ['other:'] }
  await append(member, { kind: 'config', config: { ...member.replica.raft.config, eviction } })
  release()
  expect((await read(member, opening)).items).toEqual(LONG_CARTS)
})

test('backups, snapshots and a repair take turns, and an unread backup delays none', async () => {
  const member = await memberWith({ ...LONG_CARTS, page: 'a' })
  const { keystore } = member.replica
  const release = member.machine.hold('write', `${GROUP}/keystore`)
  keystore.begin()
  await store(member, { 'cart:6': 'new' })
  const kept = [keystore.openKeptBackup(), keystore.openKeptBackup()]
  const whole = keystore.openBackup()
  const repaired = keystore.repair('the log is damaged')
  await member.machine.advance()
  release()
  expect(Object.keys((await read(member, whole)).items)).toHaveLength(7)
  expect(await repaired).toBe(true)
  for (const each of kept) expect(Object.keys((await read(member, each)).items)).toHaveLength(6)
})

test('a stop ends the scan', async () => {
  const member = await memberWith(LONG_CARTS)
  const release = member.machine.hold('write', `${GROUP}/backup`)
  const outcome = member.replica.keystore.openKeptBackup().catch((error) => error.message)
  await member.machine.advance()
  const stopped = member.replica.stop()
  release()
  await member.machine.advance(10)
  await stopped
  expect(await outcome).toBe('this server is stopping')
  expect(member.machine.failures).toEqual([])
})

test('the temporary file leaves the reserved space, and a small backup needs none', async () => {
  const member = await memberWith({ 'cart:0': 'teapot' })
  const { machine, replica } = member
  const fillDisk = async () => {
    const free = vi.spyOn(machine.disk, 'freeBytes').mockResolvedValue(11 * MIB)
    await machine.advance(2_000)
    return free
  }
  const free = await fillDisk()
  expect((await backUp(member)).items).toEqual({ 'cart:0': 'teapot' })
  free.mockRestore()
  await machine.advance(2_000)
  await store(member, LONG_CARTS)
  await fillDisk()
  const outcome = replica.keystore.openKeptBackup().catch((error) => error.message)
  await machine.advance(10)
  expect(await outcome).toMatch(/no disk space for a temporary copy/)
  expect(replica.keystore.isViewOpen).toBe(false)
})

test('a server without a disk sends all items from memory', async () => {
  const member = await memberWith({ ...LONG_CARTS, page: 'a' })
  member.replica.keystore.abandon()
  expect((await backUp(member)).items).toEqual({ ...LONG_CARTS, page: 'a' })
})
