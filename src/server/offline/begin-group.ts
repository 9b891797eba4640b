/**
 * Initializes a group directory from existing items: writes a keystore file, and a log whose first
 * entry is a single-server configuration. Overwrites any earlier attempt. The result takes effect
 * only when the identity file names the cluster.
 */
import type { Disk, Io } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { OLDEST_PEER_PROTOCOL } from '../../protocol/cluster/versions.ts'
import { indexGap } from '../../protocol/index-gap.ts'
import { BLOCK_SUMS, BlockSums } from '../keystore/block-sums.ts'
import type { ItemStore } from '../keystore/item-store.ts'
import { indexOfUniques, type KeystoreHeader, writeKeystore } from '../keystore/keystore-file.ts'
import { saveClock } from '../log/clock-file.ts'
import { groupDirectory } from '../log/group-directory.ts'
import { LogStore } from '../log/log-store.ts'
import { type LogEntry, RecordWriter } from '../log/record.ts'
import { configProtocol } from '../raft/config.ts'
import type { Config, EntryId } from '../raft/types.ts'

export interface GroupBeginning {
  /** The server's data directory. */
  readonly directory: string
  readonly clusterId: string
  readonly group: number
  /** The last entry applied to the items. */
  readonly last: EntryId
  /** Log time at that entry, and now. */
  readonly timeMs: number
  readonly nowMs: number
  /** As in the keystore file's header. */
  readonly flushAtMs: number
  readonly flushes?: KeystoreHeader['flushes']
  readonly cache?: KeystoreHeader['cache']
  readonly config: Config
}

/** @returns the first log entry, which starts a new term. */
export async function beginGroup(
  io: Io,
  { directory, last, nowMs, ...applied }: GroupBeginning,
  items: ItemStore,
): Promise<EntryId> {
  const { disk, timers } = io
  const { clusterId, group } = applied
  const protocol = Math.max(configProtocol(applied.config), OLDEST_PEER_PROTOCOL)
  const config = { ...applied.config, protocol }
  const at = groupDirectory(directory, group, clusterId)
  await disk.makeDirectory(`${at}/log`)
  await clear(disk, `${at}/log`)
  const state = { ...applied, config, ...last }
  const gap = indexGap(indexOfUniques(state), io.clock.wallMs())
  const base: EntryId = { term: last.term, index: last.index + gap }
  const header = { ...state, ...base }
  const view = items.view()
  const sums = new BlockSums()
  await writeKeystore(disk, at, header, view, [], undefined, sums).finally(() => view.close())
  await replaceFile(disk, at, BLOCK_SUMS, [sums.file])
  const logOptions = { disk, timers, directory: `${at}/log`, clusterId, group, covered: base }
  const { log } = await LogStore.open(logOptions)
  const id: EntryId = { index: base.index + 1, term: base.term + 1 }
  log.commitIndex = id.index
  const payload = { kind: 'config', config } as const
  await append(log, new RecordWriter(clusterId).createEntry(id, nowMs, payload))
  await log.close()
  await saveClock(io, directory, nowMs)
  return id
}

async function clear(disk: Disk, directory: string): Promise<void> {
  for (const name of await disk.list(directory)) await disk.remove(`${directory}/${name}`)
}

function append(log: LogStore, entry: LogEntry): Promise<void> {
  return new Promise((resolve, reject) => {
    log.onStable = () => resolve()
    log.onFailure = reject
    log.append([entry])
  })
}
