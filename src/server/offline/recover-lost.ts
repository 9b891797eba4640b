/**
 * Recreates a shard that has lost all its servers (`raftcached recover --lost`) by writing the data
 * of an empty survivor. Normal shard recovery then assigns it the hash ranges that no other shard
 * owns, and any range that was migrating to it.
 */

import type { Io } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { nextEpoch } from '../../protocol/cluster/cluster-id.ts'
import { type LostShard, migrationStateOf, shardOfGroup } from '../../protocol/cluster/shard-map.ts'
import { ItemStore } from '../keystore/item-store.ts'
import { GROUP } from '../log/group-directory.ts'
import { RESTORING, saveIdentity } from '../log/identity.ts'
import { VoteFile } from '../log/vote-file.ts'
import type { Config } from '../raft/types.ts'
import { writeShardFile } from '../shards/topology/shard-file.ts'
import { beginGroup } from './begin-group.ts'
import { assertRestorable, type FirstServer } from './restore-backup.ts'

/** @throws Error if the directory is not empty. */
export async function recoverLost(
  io: Io,
  lost: LostShard,
  { directory, address }: FirstServer,
): Promise<void> {
  const { disk } = io
  await assertRestorable(disk, directory)
  await disk.makeDirectory(directory)
  const lock = await disk.lock(`${directory}/lock`)
  if (!lock) throw new Error(`${directory} is in use by another process`)
  try {
    await assertRestorable(disk, directory) // another process may have finished meanwhile
    const serverId = io.random.hex(4)
    const clusterId = nextEpoch(lost.group, serverId)
    const position = { index: shardOfGroup(lost.group), count: lost.count }
    const { settings = {} } = lost
    const config: Config = {
      ...settings,
      members: [{ ...address, id: serverId, voter: true }],
      floor: lost.isSingle ? 1 : 2,
      shard: { ...position, moves: { ...migrationStateOf(position), ranges: [], isUnsure: true } },
    }
    const nowMs = Math.floor(io.clock.wallMs())
    const empty = { last: { term: 1, index: 0 }, timeMs: nowMs, nowMs, flushAtMs: 0 }
    await replaceFile(disk, directory, RESTORING, [])
    const beginning = { directory, clusterId, group: GROUP, config, ...empty }
    const { term } = await beginGroup(io, beginning, new ItemStore())
    await VoteFile.create(disk, directory, serverId, { term, vote: '' })
    await writeShardFile(io, directory, clusterId, { position, views: [] })
    await saveIdentity(disk, directory, { serverId, clusterId })
    await disk.remove(`${directory}/${RESTORING}`)
    await disk.syncDirectory(directory)
  } finally {
    await lock.release()
  }
}
