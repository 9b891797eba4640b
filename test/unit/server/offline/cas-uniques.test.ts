/** CAS uniques after a restore or a recovery exceed all that were issued earlier. */
import { expect, test } from 'vitest'
import type { Io } from '../../../../src/io/io.ts'
import { migrationStateOf } from '../../../../src/protocol/cluster/shard-map.ts'
import type { ShardState } from '../../../../src/protocol/cluster/shard-state.ts'
import { PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { GROUP_COMMANDS_MAX } from '../../../../src/protocol/commands/commands.ts'
import { INDEX_GAP } from '../../../../src/protocol/index-gap.ts'
import { ItemStore } from '../../../../src/server/keystore/item-store.ts'
import { loadIdentity, saveIdentity } from '../../../../src/server/log/identity.ts'
import { beginGroup } from '../../../../src/server/offline/begin-group.ts'
import { recover } from '../../../../src/server/offline/recover.ts'
import { recoverLost } from '../../../../src/server/offline/recover-lost.ts'
import { restoreBackup } from '../../../../src/server/offline/restore-backup.ts'
import type { Config } from '../../../../src/server/raft/types.ts'
import {
  recoveredOwnership,
  withRecoveryLogged,
} from '../../../../src/server/shards/migration/recovery.ts'
import { backupFile } from '../../../support/bin/backup-file.ts'
import { emptyDisk, MemoryDisk } from '../../../support/io/memory-disk.ts'
import { offlineIo } from '../../../support/io/offline-io.ts'
import { DATA, loadData } from '../../../support/server/node-harness.ts'

const START_MS = Date.UTC(2027, 0, 1)
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
/** What a minute uses up at 10,000 log entries a second. */
const MINUTE_UNIQUES = 60 * 10_000 * GROUP_COMMANDS_MAX
const ADDRESS = { cip: 'h', cport: 7001, sip: 'h', sport: 6001 }
const SERVER = { directory: DATA, address: ADDRESS }
const QUIET = { info: () => {}, warn: () => {}, error: () => {} }
const CONFIG: Config = {
  members: [{ ...ADDRESS, id: 'a', voter: true }],
  floor: 2,
  protocol: PROTOCOL,
}

function ioAt(wallMs: number, disk = new MemoryDisk()): Io {
  return {
    ...offlineIo(disk, wallMs),
    random: { float: () => 0, hex: (byteCount) => 'b0'.repeat(byteCount) },
  }
}

/** The CAS unique above which a server continues that starts from this disk. */
async function lastUnique(io: Io): Promise<number> {
  const clusterId = (await loadIdentity(io.disk, DATA, io.random)).clusterId ?? ''
  const { machine, store } = await loadData(io, clusterId)
  await store.close()
  return machine.appliedSequence
}

/** Restores a backup that has issued uniques up to `unique`. */
async function restored(wallMs: number, unique = 1_000): Promise<number> {
  const disk = await emptyDisk('backup')
  const io = ioAt(wallMs, disk)
  const index = Math.floor(unique / GROUP_COMMANDS_MAX)
  disk.put('backup/keystore', backupFile([], { index, term: 2, timeMs: 0, config: CONFIG }))
  await restoreBackup(io, 'backup/keystore', [SERVER])
  return lastUnique(io)
}

/** Recovers a shard with a short log, which took over uniques up to `firstPlace` in a migration. */
async function recovered(wallMs: number, firstPlace = 0): Promise<number> {
  const disk = new MemoryDisk()
  const lastSequence = { index: 1, count: 2 }
  const config = {
    ...CONFIG,
    shard: { ...lastSequence, moves: { ...migrationStateOf(lastSequence), firstPlace } },
  }
  const group = { directory: DATA, clusterId: 'c-1', group: 0, last: { term: 1, index: 0 }, config }
  await beginGroup(ioAt(0, disk), { ...group, timeMs: 0, nowMs: 0, flushAtMs: 0 }, new ItemStore())
  await saveIdentity(disk, DATA, { serverId: 'a', clusterId: 'c-1' })
  const io = ioAt(wallMs, disk)
  await recover(io, QUIET, DATA, true)
  return lastUnique(io)
}

async function recoveredLost(wallMs: number): Promise<number> {
  const io = ioAt(wallMs)
  await recoverLost(io, { group: 'c-1', count: 2, isSingle: false }, SERVER)
  return lastUnique(io)
}

const WAYS = Object.entries({
  restore: restored,
  recover: recovered,
  'recover --lost': recoveredLost,
})

test.each(WAYS.flatMap(([first, a]) => WAYS.map(([second, b]) => ({ first, second, a, b }))))(
  '$second, a busy minute after $first, continues above all uniques',
  async ({ a, b }) => {
    const issued = (await a(START_MS)) + MINUTE_UNIQUES
    expect(await b(START_MS + MINUTE_MS)).toBeGreaterThan(issued)
  },
)

test('a backup of a restored cluster can be restored twice', async () => {
  const backup = await restored(START_MS)
  const issued = (await restored(START_MS + MINUTE_MS, backup)) + MINUTE_UNIQUES
  expect(await restored(START_MS + 2 * MINUTE_MS, backup)).toBeGreaterThan(issued)
})

test('uniques that came with a migration are not added to the clock', async () => {
  const migrated = (await restored(START_MS)) - INDEX_GAP * GROUP_COMMANDS_MAX
  const issued = (await recovered(START_MS + MINUTE_MS, migrated)) + MINUTE_UNIQUES
  expect(await restored(START_MS + 2 * MINUTE_MS)).toBeGreaterThan(issued)
})

function stateOf(index: number, moves: object): ShardState {
  return { index, count: 2, moves: { ...migrationStateOf({ index, count: 2 }), ...moves } }
}

/** Shard 1, which survives while shard 0 is lost and recovered. */
class Survivor {
  state = stateOf(1, {})
  lastSequence = 1_000
  flush = 0
  #epoch = 0

  /** @returns the CAS unique above which shard 0 continues. */
  async recoverOther(wallMs: number, startedMs = wallMs + 1_000): Promise<number> {
    const group = `c.${++this.#epoch}-a`
    const lastSequence = await recoveredLost(wallMs)
    const own = stateOf(0, { isUnsure: true })
    const stateIndex = Math.floor(lastSequence / GROUP_COMMANDS_MAX)
    const heard = withRecoveryLogged({
      own: this.state,
      group: 'c-1',
      lastSequence: this.lastSequence,
      wallMs: START_MS,
      others: [{ group, state: own, stateIndex, flush: 0 }, null],
    })
    this.state = stateOf(1, heard ?? {})
    const others = [null, { group: 'c-1', state: this.state, stateIndex: 1, flush: this.flush }]
    const moves = recoveredOwnership({ own, group, others, lastSequence, wallMs: startedMs })
    return lastSequence + (moves?.firstPlace ?? Number.NaN)
  }
}

test('a recovered shard that adopts the uniques of another one stays behind the clock', async () => {
  const survivor = new Survivor()
  survivor.lastSequence = await recoveredLost(START_MS + MINUTE_MS)
  const unique = await survivor.recoverOther(START_MS, START_MS + MINUTE_MS + 1_000)
  expect(unique).toBeGreaterThanOrEqual(survivor.lastSequence)
  expect(await restored(START_MS + 2 * MINUTE_MS)).toBeGreaterThan(unique + MINUTE_UNIQUES)
})

test('with a slow clock, a lost shard skips the uniques that followed those of another shard', async () => {
  const survivor = new Survivor()
  survivor.lastSequence = await restored(START_MS)
  const unique = await survivor.recoverOther(START_MS - HOUR_MS)
  expect(unique).toBeGreaterThan(survivor.lastSequence + MINUTE_UNIQUES)
})

test('with a slow clock, a shard that is lost again continues above its last recovery', async () => {
  const survivor = new Survivor()
  const issued = (await survivor.recoverOther(START_MS)) + MINUTE_UNIQUES
  expect(await survivor.recoverOther(START_MS - HOUR_MS)).toBeGreaterThan(issued)
})

test('without a clock, a lost shard skips the uniques that it had from another recovered shard', async () => {
  const lastSequence = await recoveredLost(0)
  const stateIndex = Math.floor(lastSequence / GROUP_COMMANDS_MAX)
  let survivor: ShardState = { index: 0, count: 3 }
  const recoverShard = (index: number): number => {
    const group = `c-${index}.1-a`
    const own = { ...stateOf(index, { isUnsure: true }), count: index + 1 }
    const others = [{ group, state: own, stateIndex, flush: 0 }]
    const moves = withRecoveryLogged({
      own: survivor,
      group: 'c',
      lastSequence: 1_000,
      wallMs: 0,
      others,
    })
    survivor = { ...survivor, moves: moves ?? undefined }
    // Shard 1 is paused for shard 2 in the same way, and is lost after shard 2 has been retired.
    const reports = ['c', 'c-1'].map((each) => ({
      group: each,
      state: survivor,
      stateIndex: 1,
      flush: 0,
    }))
    const claimed = recoveredOwnership({ own, group, others: reports, lastSequence, wallMs: 0 })
    return lastSequence + (claimed?.firstPlace ?? Number.NaN)
  }
  const issued = recoverShard(2) + MINUTE_UNIQUES
  expect(recoverShard(1)).toBeGreaterThan(issued)
})

test('with a slow clock, shard 0 does not reuse the number of a flush_all', async () => {
  const survivor = new Survivor()
  survivor.flush = (await survivor.recoverOther(START_MS)) + 10 * MINUTE_UNIQUES
  expect(await survivor.recoverOther(START_MS + MINUTE_MS)).toBeGreaterThan(survivor.flush)
})

test('with a clock that is behind the data, a fixed number of uniques is skipped', async () => {
  const backup = await restored(START_MS)
  for (const wallMs of [0, START_MS - MINUTE_MS]) {
    expect(await restored(wallMs, backup)).toBeGreaterThan(backup + INDEX_GAP * GROUP_COMMANDS_MAX)
  }
})

test.each(WAYS)('%s stays below 2^53, whatever the clock says', async (_, way) => {
  const left = 2 ** 53 - (await way(Date.UTC(9999, 0, 1)))
  expect(left).toBeGreaterThan(2e12 * GROUP_COMMANDS_MAX)
})
