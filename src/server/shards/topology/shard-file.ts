/**
 * Keeps on disk which shard a server belongs to, and where the others are: it has to know the first
 * before it has any entry, and the second when no load balancer runs.
 *
 *     shard <index> <count> <JSON of the other shards> <crc32 seeded with the group's id>\n
 */
import type { Io } from '../../../io/io.ts'
import { replaceFile } from '../../../io/replace-file.ts'
import { checkedLine, readCheckedLine, seedOf } from '../../../protocol/checked-line.ts'
import type { ShardPlace } from '../../../protocol/cluster/shard-map.ts'
import type { ShardView } from '../../peers/peer-messages.ts'

const NAME = 'shard'
const LINE = /^shard (\d+) (\d+) (\[.*\])$/

export interface KnownShards {
  readonly place: ShardPlace
  readonly views: readonly ShardView[]
}

/** @returns null if the server's cluster has one shard, or the file is lost or damaged. */
const NOTHING_SURE = { state: null, stateIndex: 0, flush: 0 }

export async function readShardFile(
  { disk }: Io,
  directory: string,
  group: string,
): Promise<KnownShards | null> {
  const bytes = await disk.readFile(`${directory}/${NAME}`)
  const match = LINE.exec(readCheckedLine(bytes?.toString() ?? '', seedOf(group)) ?? '')
  if (!match) return null
  const [, index, count, views = '[]'] = match
  // What keys they had then is old: others would take it for news.
  const known = (JSON.parse(views) as ShardView[]).map((view) => ({ ...view, ...NOTHING_SURE }))
  return { place: { index: Number(index), count: Number(count) }, views: known }
}

export async function writeShardFile(
  { disk }: Io,
  directory: string,
  group: string,
  { place, views }: KnownShards,
): Promise<void> {
  const text = `${NAME} ${place.index} ${place.count} ${JSON.stringify(views)}`
  await replaceFile(disk, directory, NAME, [Buffer.from(checkedLine(text, seedOf(group)))])
}
