/**
 * Turns a backup into the data of a new cluster's first servers (`store restore`): of one, or of one for
 * each shard.
 *
 * The items are there as of the backup's last entry, with their expiry times and CAS uniques. The
 * cluster id and the server ids are new, and each log begins after the items, with that server as the
 * only member. The cluster is like one that was just formed: a shard takes writes once a second server
 * has joined it.
 *
 * The identity files are written last. Until then a directory is no server's, and has a mark that
 * says so. By that mark a second attempt knows what it may overwrite.
 */
import type { Disk, Io, Lock } from '../../io/io.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { HASHES, widthOf } from '../../protocol/cluster/hash-ranges.ts'
import {
  groupIdOf,
  rangesOf,
  type ShardPlace,
  shardOfKey,
} from '../../protocol/cluster/shard-map.ts'
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'
import { ItemStore } from '../keystore/item-store.ts'
import { indexOfUniques, type KeystoreHeader, wallTimeOf } from '../keystore/keystore-file.ts'
import { RESTORING, saveIdentity } from '../log/identity.ts'
import { VoteFile } from '../log/vote-file.ts'
import { configProtocol } from '../raft/config.ts'
import type { Config, Member } from '../raft/types.ts'
import { writeShardFile } from '../shards/topology/shard-file.ts'
import { loadKeystore } from '../snapshots/restore.ts'
import { beginGroup } from './begin-group.ts'

const GROUP = 0

/** A server that gets the items of a shard, or all of them. */
export interface FirstServer {
  readonly directory: string
  /** Where it will be reached, as far as is known. */
  readonly address: Omit<ServerAddress, 'id'>
}

export interface RestoredServer {
  readonly serverId: string
  readonly itemCount: number
}

export interface RestoredBackup {
  readonly clusterId: string
  readonly servers: readonly RestoredServer[]
  /** The id of the cluster that the backup was taken from. */
  readonly from: string
  /** The shard that the file has alone, as one of a server's own files; null if it has all keys. */
  readonly part: ShardPlace | null
  readonly index: number
  /** When the backup was taken, in the time that people see. */
  readonly timeMs: number
}

/**
 * @param servers One for each shard that the new cluster gets.
 * @throws Error if a directory is not empty, or if the backup is damaged; it names the file and
 * the byte.
 */
export async function restoreBackup(
  io: Io,
  path: string,
  servers: readonly FirstServer[],
): Promise<RestoredBackup> {
  const { disk, random } = io
  for (const { directory } of servers) await assertFree(disk, directory)
  const locks: Lock[] = []
  const clusterId = random.hex(8)
  const restored: Begun[] = []
  try {
    for (const [index, server] of servers.entries()) {
      const place = servers.length === 1 ? null : { index, count: servers.length }
      restored.push(await beginServer(io, path, server, clusterId, place, locks))
    }
    // From here on there are only small files to write.
    for (const { serverId, group, directory } of restored) {
      await saveIdentity(disk, directory, { serverId, clusterId: group })
      await disk.remove(`${directory}/${RESTORING}`)
      await disk.syncDirectory(directory)
    }
    const { header } = restored[0] as Begun
    const { clusterId: from, index, config } = header
    const timeMs = wallTimeOf(header, header.timeMs)
    const { shard } = config
    const part = shard && widthOf(rangesOf(shard)) < HASHES ? shard : null
    return { clusterId, servers: restored, from, part, index, timeMs }
  } finally {
    for (const lock of locks) await lock.release()
  }
}

interface Begun extends RestoredServer {
  readonly group: string
  readonly directory: string
  readonly header: KeystoreHeader
}

/**
 * Writes everything but the identity file.
 * @param place Which shard the server gets; null if there is one.
 * @param locks Gets the directory's.
 */
async function beginServer(
  io: Io,
  path: string,
  { directory, address }: FirstServer,
  clusterId: string,
  place: ShardPlace | null,
  locks: Lock[],
): Promise<Begun> {
  const { disk } = io
  const isOwn = (key: string) => !place || shardOfKey(key, place.count) === place.index
  const { machine, header } = await loadKeystore(
    readOnlyDisk(disk),
    path,
    null,
    new ItemStore(),
    isOwn,
  )
  if (!header) throw new Error(`${path}: there is no such file`)
  await disk.makeDirectory(directory)
  const lock = await disk.lock(`${directory}/lock`)
  if (!lock) throw new Error(`${directory} is in use by another process`)
  locks.push(lock)
  // Another process may have finished meanwhile, as reading a backup takes some time.
  await assertFree(disk, directory)
  const serverId = io.random.hex(4)
  const group = groupIdOf(clusterId, place?.index ?? 0)
  const { term, timeMs } = header
  // The time that has passed since the backup was taken has passed for its items, too.
  const passedMs = Math.max(0, io.clock.wallMs() - wallTimeOf(header, timeMs))
  const times = { timeMs, nowMs: Math.floor(timeMs + passedMs) }
  const flushAtMs = 0 // no delayed flush: whoever restores wants the items
  const members = [{ ...address, id: serverId, voter: true }]
  const config = configFor(header.config, members, place)
  await replaceFile(disk, directory, RESTORING, [])
  const last = { term, index: indexOfUniques(header) }
  const beginning = { directory, clusterId: group, group: GROUP, last, ...times, flushAtMs, config }
  const first = await beginGroup(io, beginning, machine.items)
  await VoteFile.create(disk, directory, serverId, { term: first.term, vote: '' })
  if (place) await writeShardFile(io, directory, group, { place, views: [] })
  return { serverId, group, directory, header, itemCount: machine.items.count }
}

/** The settings of the cluster that was backed up, for a new one. */
function configFor(
  { shard: _, ...settings }: Config,
  members: readonly Member[],
  place: ShardPlace | null,
): Config {
  const config = { ...settings, members, floor: 2 }
  if (!place) return config
  return { ...config, protocol: Math.max(configProtocol(config), SINCE.shards), shard: place }
}

/**
 * Names that a new volume may already have when it is mounted as the directory: what a file system
 * check finds, quotas, snapshots of the volume, and hidden names (.snapshot, .Trash-1000,
 * .DS_Store).
 */
const OF_VOLUMES =
  /^(lost\+found|a?quota\.(user|group)|#snapshot|@eaDir|System Volume Information|\..*)$/

/** Makes sure that nothing is overwritten, except what an earlier attempt has left. */
export async function assertFree(disk: Disk, directory: string): Promise<void> {
  const all = await disk.list(directory)
  const names = all.filter((name) => name !== 'lock' && !OF_VOLUMES.test(name))
  const isUnfinished = names.includes(RESTORING) && !names.includes('identity')
  if (isUnfinished || names.every((name) => name === `${RESTORING}.tmp`)) return
  throw new Error(`${directory} is not empty: specify an empty or new directory`)
}
