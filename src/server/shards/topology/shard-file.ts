/**
 * Persists the server's shard index, which it needs before it has any log entry, and the addresses
 * of the other shards, which it needs when no load balancer is running.
 *
 *     shard <index> <count> <JSON of the other shards> <crc32 seeded with the group's id>\n
 */
import type { Io } from '../../../io/io.ts'
import { replaceFile } from '../../../io/replace-file.ts'
import { checkedLine, readCheckedLine, seedOf } from '../../../protocol/checked-line.ts'
import type { ShardPosition } from '../../../protocol/cluster/shard-state.ts'
import type { ShardView } from '../../peers/peer-messages.ts'

const NAME = 'shard'
const LINE = /^shard (\d+) (\d+) (\[.*\])$/

export interface KnownShards {
  readonly position: ShardPosition
  readonly views: readonly ShardView[]
}

const UNKNOWN_STATE = { state: null, stateIndex: 0, flush: 0 }

/** Returns null if the cluster is unsharded, or the file is missing or corrupt. */
export async function readShardFile(
  { disk }: Io,
  directory: string,
  group: string,
): Promise<KnownShards | null> {
  const bytes = await disk.readFile(`${directory}/${NAME}`)
  const match = LINE.exec(readCheckedLine(bytes?.toString() ?? '', seedOf(group)) ?? '')
  if (!match) return null
  const [, index, count, views = '[]'] = match
  // The saved hash ranges are stale, and gossip would spread them as current.
  const known = (JSON.parse(views) as ShardView[]).map((view) => ({ ...view, ...UNKNOWN_STATE }))
  return { position: { index: Number(index), count: Number(count) }, views: known }
}

export async function writeShardFile(
  { disk }: Io,
  directory: string,
  group: string,
  { position, views }: KnownShards,
): Promise<void> {
  const text = `${NAME} ${position.index} ${position.count} ${JSON.stringify(views)}`
  await replaceFile(disk, directory, NAME, [Buffer.from(checkedLine(text, seedOf(group)))])
}
