/**
 * Recovers a cluster that has permanently lost a majority of its disks (`raftcached recover`). One
 * survivor continues alone under a new epoch of the cluster ID, and its whole log is treated as
 * committed. Members of the old epoch are rejected and can rejoin only as new servers.
 *
 * The survivor's state is written to a new group directory, as a keystore file and a log. Replacing
 * the identity file then switches to it atomically. The old data is left untouched.
 */

import type { Address, Disk, Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { ServerKind } from '../../options/advice.ts'
import { MIB } from '../../protocol/bytes.ts'
import { epochOf, isSuccessor, nextEpoch } from '../../protocol/cluster/cluster-id.ts'
import { migrationStateOf } from '../../protocol/cluster/shard-map.ts'
import type { ShardPosition } from '../../protocol/cluster/shard-state.ts'
import { peerAddressOf } from '../../protocol/cluster/token.ts'
import { PROTOCOL } from '../../protocol/cluster/versions.ts'
import { shellWord } from '../../protocol/words.ts'
import { carryUses } from '../cache/eviction/use-file.ts'
import { emptiesCache } from '../keystore/emptying.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import { logTimeAt, readClock, readingOf } from '../log/clock-file.ts'
import { clearMarks, marksIn, whyOutdated } from '../log/directory-marks.ts'
import { GROUP, groupDirectory } from '../log/group-directory.ts'
import { loadIdentity, saveIdentity } from '../log/identity.ts'
import { LogStore } from '../log/log-store.ts'
import { FORMER_MAX, splitFilesIn } from '../log/split-files.ts'
import { LogCorruptError } from '../log/stored-entries.ts'
import { VoteCorruptError, VoteFile } from '../log/vote-file.ts'
import { serverKindIn } from '../members/server-kind.ts'
import { memberOf } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'
import { readShardFile, writeShardFile } from '../shards/topology/shard-file.ts'
import { type Restored, type RestoreOptions, restore } from '../snapshots/restore.ts'
import { beginGroup } from './begin-group.ts'
import { type Losses, salvage } from './salvage.ts'

const REPLAY_BYTES = 4 * MIB
/** Placeholders, replaced by the addresses with which the server is started. */
export const FIRST_ADDRESS = { cip: '127.0.0.1', cport: 7001, sip: '127.0.0.1', sport: 6001 }

export interface Recovery {
  readonly serverId: string
  readonly clusterId: string
  readonly newClusterId: string
  /** The server's shard; null in an unsharded cluster. */
  readonly shard: ShardPosition | null
  /** The last entry known to be committed. */
  readonly commitIndex: number
  /** Used to choose between survivors: prefer the higher term, then the higher index. */
  readonly lastTerm: number
  readonly lastIndex: number
  readonly lastTimeMs: number
  readonly kind: ServerKind
  /** Whether the cache is removed, because the lost entries may have invalidated it. */
  readonly emptiesCache: boolean
  /** What damage has cost such a server; null if there is none. */
  readonly losses: Losses | null
  /** For any other server: how many entries after `lastIndex` are lost to damage. */
  readonly cutCount: number
}

interface Survivor
  extends Pick<
    Recovery,
    'commitIndex' | 'lastTerm' | 'lastIndex' | 'lastTimeMs' | 'losses' | 'cutCount'
  > {
  /** It has applied the whole log. */
  readonly machine: StateMachine
  readonly configs: readonly Config[]
}

/**
 * @param isForced If false, this is a dry run.
 * @param acceptsOutdated Whether to recover data without which the cluster has gone on. The new
 *   epoch can make that data prevail over the cluster's.
 * @throws Error if the directory is in use, belongs to no cluster, is outdated, or is corrupt.
 */
export async function recover(
  io: Io,
  logger: Logger,
  directory: string,
  isForced: boolean,
  acceptsOutdated = false,
): Promise<Recovery> {
  const { disk } = io
  if ((await disk.readFile(`${directory}/identity`)) === null) {
    throw new Error(`${directory} is no server's data: name the directory of a survivor`)
  }
  const lock = await disk.lock(`${directory}/lock`)
  if (!lock) throw new Error(`${directory} is in use: stop the server first`)
  try {
    const { serverId, clusterId } = await loadIdentity(disk, directory, io.random)
    if (clusterId === null) throw new Error(`${directory}: the server has joined no cluster yet`)
    const marks = await marksIn(disk, directory)
    const why = whyOutdated(marks)
    if (why !== null && !acceptsOutdated) {
      throw new Error(
        `nothing was changed, because another machine probably has newer data than ${directory} (${why}): recover that machine instead; if none has the data any more, run raftcached recover --data ${shellWord(directory)} --accept-outdated --force`,
      )
    }
    const options = { io, logger, directory, group: GROUP, clusterId }
    const { machine, configs, ...survivor } = await readSurvivor(options, serverId)
    const { lastTerm, lastIndex, lastTimeMs } = survivor
    const own = configs.findLast((each) => memberOf(each, serverId))
    // A snapshot from after a removal has replaced every configuration that included the server.
    const member = own
      ? memberOf(own, serverId)
      : marks.isRemoved && { ...FIRST_ADDRESS, id: serverId }
    // Settings come from the newest configuration, which may not include this server.
    const config = configs.at(-1)
    if (!member || !config)
      throw new Error(`${directory}: no configuration in its log includes this server`)
    const files = splitFilesIn(disk, directory, clusterId)
    // The new epoch must also exceed that of a recovery which has superseded this server.
    const superseded = await files.superseded.read()
    const replaced = superseded && isSuccessor(superseded.by, clusterId) ? superseded.by : clusterId
    const newClusterId = nextEpoch(replaced, serverId)
    const isEmptied = emptiesCache(machine.config)
    if (isForced) {
      if (isEmptied) machine.beginEmptying()
      while (machine.cache.emptiesFrom !== undefined) machine.continueEmptying()
      const members = [{ ...member, voter: true }]
      const { shard } = config
      const isSharded = shard !== undefined && shard.count > 1
      const unsure = isSharded
        ? { shard: { ...shard, moves: { ...migrationStateOf(shard), isUnsure: true } } }
        : {}
      const { lost: _lost, growth: _growth, isForming: _isForming, ...settings } = config
      const alone: Config = { ...settings, ...unsure, members, floor: 2 }
      const { cache } = machine
      const beginning = {
        directory,
        clusterId: newClusterId,
        group: GROUP,
        config: alone,
        last: { term: lastTerm, index: lastIndex + cache.skippedIndexes },
        timeMs: lastTimeMs,
        nowMs: Math.max(lastTimeMs, logTimeAt(await readClock(disk, directory), readingOf(io))),
        flushAtMs: machine.flushAtMs,
        flushes: machine.flushes,
        cache: config.cacheMode || cache.flushAtMs ? { ...cache, skippedIndexes: 0 } : undefined,
      }
      const { term } = await beginGroup(io, beginning, machine.items)
      const { former = [], lone } = (await files.recovery.read()) ?? {}
      const replacedEpoch = lone && !superseded ? lone.replacedEpoch : epochOf(replaced)
      await splitFilesIn(disk, directory, newClusterId).recovery.write({
        former: [...peersOf(config, serverId), ...former].slice(0, FORMER_MAX),
        lone: { timeMs: beginning.nowMs, replacedEpoch, hasServed: false, dismissed: [] },
      })
      if (machine.evictsKept) await carryUses(options, newClusterId, machine.items)
      const shards = await readShardFile(io, directory, clusterId)
      await saveIdentity(disk, directory, { serverId, clusterId: newClusterId })
      // Rewrite the shard file, because its checksum includes the group ID.
      if (shards) await writeShardFile(io, directory, newClusterId, shards)
      await raiseVote(disk, directory, serverId, term)
      await clearMarks(disk, directory)
    }
    return {
      serverId,
      clusterId,
      newClusterId,
      shard: config.shard ?? null,
      kind: serverKindIn(config),
      emptiesCache: isEmptied,
      ...survivor,
    }
  } finally {
    await lock.release()
  }
}

function peersOf({ members, lost = [] }: Config, self: string): Address[] {
  return [...members, ...lost].filter(({ id }) => id !== self).map(peerAddressOf)
}

async function readSurvivor(options: RestoreOptions, serverId: string): Promise<Survivor> {
  const { io, directory, clusterId } = options
  const restored = await restore({ ...options, readOnly: true }).catch((error) => {
    if (error instanceof LogCorruptError) return error
    throw error
  })
  const at = groupDirectory(directory, GROUP, clusterId)
  if (
    restored instanceof Error ||
    restored.summary.repairTarget.index > 0 ||
    (restored.keystoreIndex > 0 && !(await LogStore.exists(io.disk, `${at}/log`)))
  ) {
    const members = [{ ...FIRST_ADDRESS, id: serverId, voter: true }]
    const isSharded = (await readShardFile(io, directory, clusterId)) !== null
    const fallback = isSharded ? null : { members, floor: 2, protocol: PROTOCOL }
    const saved = await salvage(io.disk, at, clusterId, serverId, fallback)
    if (saved) {
      const {
        machine,
        losses,
        last: { term: lastTerm, index: lastIndex },
      } = saved
      const end = { commitIndex: lastIndex, lastTerm, lastIndex, lastTimeMs: machine.timeMs }
      return { machine, configs: [machine.config], losses, cutCount: 0, ...end }
    }
  }
  if (restored instanceof Error) throw restored
  await applyAll(restored)
  await restored.store.close()
  const { commitIndex, lastIndex, lastTimeMs, configs, termRuns, base } = restored.raftLog
  const end = {
    commitIndex,
    lastTerm: termRuns.at(-1)?.term ?? base?.term ?? 0,
    lastIndex,
    lastTimeMs,
  }
  const cutCount = Math.max(0, restored.summary.repairTarget.index - lastIndex)
  return {
    machine: restored.machine,
    configs: configs.map(({ config }) => config),
    losses: null,
    cutCount,
    ...end,
  }
}

/** Applies every log entry, whether committed or not. */
async function applyAll({ machine, store, raftLog }: Restored): Promise<void> {
  const { lastIndex } = raftLog
  while (machine.appliedIndex < lastIndex) {
    const entries = await store.read(machine.appliedIndex + 1, lastIndex, REPLAY_BYTES)
    if (entries.length === 0) throw new Error(`entry ${machine.appliedIndex + 1} is missing`)
    for (const entry of entries) machine.apply(entry)
  }
}

/** Raises the vote file's term to the log's, which must not exceed it. The old vote is void. */
async function raiseVote(
  disk: Disk,
  directory: string,
  serverId: string,
  term: number,
): Promise<void> {
  const raised = { term, vote: '' }
  const isThere = (await disk.list(directory)).includes('vote')
  if (!isThere) return VoteFile.create(disk, directory, serverId, raised)
  try {
    const { file, hardState } = await VoteFile.open(disk, directory, serverId)
    if (hardState.term < term) await file.write(raised)
    await file.close()
  } catch (error) {
    if (!(error instanceof VoteCorruptError)) throw error
    await VoteFile.create(disk, directory, serverId, raised)
  }
}
