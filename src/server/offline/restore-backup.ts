/**
 * Creates a new cluster's first servers, one per shard, from a backup (`raftcached restore`).
 *
 * Items keep their expiry times and CAS uniques. The cluster and server IDs are new, and each
 * server is the only member of its shard. As in any new cluster, a shard accepts writes once a
 * second server has joined it.
 *
 * The identity files are written last. Until then a `restoring` marker in each directory tells a
 * second attempt that it may overwrite the contents.
 */
import type { Disk, FileLock, Io } from '../../io/io.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { HASHES, widthOf } from '../../protocol/cluster/hash-ranges.ts'
import { withPortableReads } from '../../protocol/cluster/settings.ts'
import { groupIdOf, rangesOf, shardOfKey } from '../../protocol/cluster/shard-map.ts'
import type { ShardPosition } from '../../protocol/cluster/shard-state.ts'
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import { ItemStore } from '../keystore/item-store.ts'
import { indexOfUniques, type KeystoreHeader, wallTimeOf } from '../keystore/keystore-file.ts'
import { GROUP } from '../log/group-directory.ts'
import { RESTORING, saveIdentity } from '../log/identity.ts'
import { VoteFile } from '../log/vote-file.ts'
import type { Config, ConfigMember } from '../raft/types.ts'
import { writeShardFile } from '../shards/topology/shard-file.ts'
import { loadKeystore } from '../snapshots/restore.ts'
import { beginGroup } from './begin-group.ts'

/** A server that receives the items of one shard, or all items in an unsharded cluster. */
export interface FirstServer {
  readonly directory: string
  /** The server's expected address. */
  readonly address: Omit<ServerAddress, 'id'>
}

export interface RestoredServer {
  readonly serverId: string
  readonly itemCount: number
}

export interface RestoredBackup {
  readonly clusterId: string
  readonly servers: readonly RestoredServer[]
  /** ID of the cluster from which the backup was taken. */
  readonly from: string
  /** Set if the file covers only one shard, as a server's keystore file does; otherwise null. */
  readonly part: ShardPosition | null
  readonly index: number
  /** Wall-clock time of the backup. */
  readonly timeMs: number
}

/**
 * @param servers One per shard of the new cluster.
 * @throws Error if a directory is not empty or the backup is corrupt.
 */
export async function restoreBackup(
  io: Io,
  path: string,
  servers: readonly FirstServer[],
): Promise<RestoredBackup> {
  const { disk, random } = io
  for (const { directory } of servers) await assertRestorable(disk, directory)
  const locks: FileLock[] = []
  const clusterId = random.hex(8)
  const restored: PreparedServer[] = []
  try {
    for (const [index, server] of servers.entries()) {
      const position = servers.length === 1 ? null : { index, count: servers.length }
      restored.push(await prepareServer(io, path, server, clusterId, position, locks))
    }
    // Only small files remain to be written.
    for (const { serverId, group, directory } of restored) {
      await saveIdentity(disk, directory, { serverId, clusterId: group })
      await disk.remove(`${directory}/${RESTORING}`)
      await disk.syncDirectory(directory)
    }
    const { header } = restored[0] as PreparedServer
    const { clusterId: from, index, config } = header
    const timeMs = wallTimeOf(header, header.timeMs)
    const { shard } = config
    const part = shard && widthOf(rangesOf(shard)) < HASHES ? shard : null
    return { clusterId, servers: restored, from, part, index, timeMs }
  } finally {
    for (const lock of locks) await lock.release()
  }
}

interface PreparedServer extends RestoredServer {
  readonly group: string
  readonly directory: string
  readonly header: KeystoreHeader
}

/**
 * Writes everything except the identity file.
 * @param position The server's shard; null in an unsharded cluster.
 * @param locks The directory's lock is appended to this list.
 */
async function prepareServer(
  io: Io,
  path: string,
  { directory, address }: FirstServer,
  clusterId: string,
  position: ShardPosition | null,
  locks: FileLock[],
): Promise<PreparedServer> {
  const { disk } = io
  const isOwn = (key: string) => !position || shardOfKey(key, position.count) === position.index
  const { machine, header } = await loadKeystore(readOnlyDisk(disk), path, null, new ItemStore(), {
    isWanted: isOwn,
  })
  if (!header) throw new Error(`${path}: there is no such file`)
  await disk.makeDirectory(directory)
  const lock = await disk.lock(`${directory}/lock`)
  if (!lock) throw new Error(`${directory} is in use by another process`)
  locks.push(lock)
  // Another process may have finished a restore while the backup was being read.
  await assertRestorable(disk, directory)
  const serverId = io.random.hex(4)
  const group = groupIdOf(clusterId, position?.index ?? 0)
  const { term, timeMs } = header
  // The time since the backup counts toward the items' expiry.
  const takenAtMs = wallTimeOf(header, timeMs)
  const passedMs = Math.max(0, io.clock.wallMs() - takenAtMs)
  const times = { timeMs, nowMs: Math.floor(timeMs + passedMs) }
  const flushAtMs = 0 // drop any delayed flush, which would delete the restored items
  const members = [{ ...address, id: serverId, voter: true }]
  const config = withLastBackup(
    configFor(header.config, members, position),
    Math.min(takenAtMs, io.clock.wallMs()),
  )
  await replaceFile(disk, directory, RESTORING, [])
  const last = { term, index: indexOfUniques(header) }
  const beginning = { directory, clusterId: group, group: GROUP, last, ...times, flushAtMs, config }
  const first = await beginGroup(io, beginning, machine.items)
  await VoteFile.create(disk, directory, serverId, { term: first.term, vote: '' })
  if (position) await writeShardFile(io, directory, group, { position, views: [] })
  return { serverId, group, directory, header, itemCount: machine.items.count }
}

/** Carries the settings of the backed-up cluster over to the new one. */
function configFor(
  {
    shard: _shard,
    backup: _backup,
    lost: _lost,
    growth: _growth,
    isForming: _isForming,
    ...settings
  }: Config,
  members: readonly ConfigMember[],
  position: ShardPosition | null,
): Config {
  const config = { ...settings, members, floor: 2 }
  if (!position) return config
  return { ...withPortableReads(config), shard: position }
}

/** The restored backup is the new cluster's last good backup. Its schedule is not carried over. */
function withLastBackup(config: Config, atMs: number): Config {
  if (config.shard?.index) return config
  return { ...config, backup: { good: { atMs: Math.floor(atMs), everyMs: 0 } } }
}

/** Names that a freshly mounted volume may contain: fsck, quota, snapshot and hidden files. */
const VOLUME_FILES =
  /^(lost\+found|a?quota\.(user|group)|#snapshot|@eaDir|System Volume Information|\..*)$/

/** Throws unless the directory is empty or holds only an unfinished restore. */
export async function assertRestorable(disk: Disk, directory: string): Promise<void> {
  const all = await disk.list(directory)
  const names = all.filter((name) => name !== 'lock' && !VOLUME_FILES.test(name))
  const isUnfinished = names.includes(RESTORING) && !names.includes('identity')
  if (isUnfinished || names.every((name) => name === `${RESTORING}.tmp`)) return
  throw new Error(`${directory} is not empty: specify an empty or new directory`)
}
