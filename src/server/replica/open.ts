/** A replica's options, and the recovery or creation of its files before it starts. */
import type { Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { BootstrapParams } from '../../protocol/cluster/balancer.ts'
import { epochOf } from '../../protocol/cluster/cluster-id.ts'
import { protocolForLists } from '../../protocol/cluster/eviction-settings.ts'
import { settingsOf } from '../../protocol/cluster/settings.ts'
import { bootstrapState } from '../../protocol/cluster/shard-map.ts'
import { bootstrapSettings, type StartOptions } from '../../protocol/cluster/start-options.ts'
import type { ServerAddress } from '../../protocol/cluster/status.ts'
import { PROTOCOL, SINCE } from '../../protocol/cluster/versions.ts'
import { DEFAULT_LIMITS, type Limits, type SlownessRules } from '../limits/capacity-rules.ts'
import { DiskWatch } from '../limits/disk-watch.ts'
import { type ClockReading, readClock } from '../log/clock-file.ts'
import { GROUP, groupDirectory } from '../log/group-directory.ts'
import { type Identity, saveIdentity } from '../log/identity.ts'
import { LogStore } from '../log/log-store.ts'
import { type LogEntry, RecordWriter } from '../log/record.ts'
import { DISK_MARK, isMarkedStale } from '../log/stale-mark.ts'
import { adviceOnStartingOver } from '../log/start-over.ts'
import { VoteFile } from '../log/vote-file.ts'
import type { CatchUpRules } from '../members/catching-up.ts'
import type { MembershipRules } from '../members/membership.ts'
import type { PeerMessage, Release } from '../peers/peer-messages.ts'
import { configProtocol } from '../raft/config.ts'
import type { RaftTiming } from '../raft/raft.ts'
import type { RaftLogState } from '../raft/raft-log.ts'
import type { Config, HardState, ServerId } from '../raft/types.ts'
import type { RequestMetrics } from '../requests/metrics.ts'
import { corruptionError } from '../snapshots/only-copy.ts'
import { type LoadedKeystore, type Restored, restore } from '../snapshots/restore.ts'
import type { SheddingRules } from '../snapshots/shedding.ts'

export interface ReplicaOptions {
  readonly io: Io
  readonly logger: Logger
  /** The server's data directory; the group's files are in `groups/<group>`. */
  readonly directory: string
  /** The files outside the replica that a restart needs. */
  readonly otherFiles?: readonly string[]
  readonly group: number
  readonly clusterId: string
  readonly self: ServerAddress
  readonly requestTimeoutMs: number
  readonly metrics?: RequestMetrics
  readonly timing?: RaftTiming
  readonly membership?: MembershipRules
  /** Maximum size of a log segment, and the minimum log growth between snapshots. */
  readonly segmentBytes?: number
  readonly snapshotChunkBytes?: number
  readonly scrubIntervalMs?: number
  readonly limits?: Limits
  readonly slowness?: SlownessRules
  readonly returning?: CatchUpRules
  /** The peer protocol version; tests set an older one. */
  readonly protocol?: number
  /** Whether writes are accepted with this server as the only voter. */
  readonly isStandalone?: boolean
  /** Whether all evictable items will be in a volatile cache. */
  readonly isVolatile?: boolean
  /** The settings of a cluster that this server bootstraps. */
  readonly startOptions?: StartOptions | undefined
  readonly shedding?: SheddingRules | undefined
  /** See `RestoreOptions`. */
  readonly preloaded?: LoadedKeystore | undefined
  /** When an earlier process last served, by the monotonic clock; absent if none has. */
  readonly servedMs?: number | undefined
  /** See `Arrival`. */
  readonly isUnconfirmed?: boolean
  /** Returns a peer's protocol version; null if unknown. */
  readonly protocolOf?: (id: ServerId) => number | null
  /** This process's incarnation ID. */
  readonly life?: string
  /** Returns a peer's latest incarnation ID; null if unknown. */
  readonly lifeOf?: (id: ServerId) => string | null
  /** Returns the number of members of other shards. */
  readonly elsewhereCount?: () => number
  /**
   * Called after recovery, before the group starts. It may wait until other servers have confirmed
   * that the data directory is not a copy, and returns the state to start with.
   */
  readonly onRecovered?: (
    found: InitialState,
    machine: Restored['machine'],
  ) => Promise<InitialState>
  /** Returns false if the message certainly was not sent. */
  readonly send: (message: PeerMessage) => boolean
  /** Called when an operator has removed this server from the cluster. */
  readonly onLeave: () => void
  /** Called when a server is being reassigned to another shard. */
  readonly onRelease: (message: Release) => void
  /** Called when the role, the leader or the members have changed. */
  readonly onChange: () => void
  /** See client-turns.ts. */
  readonly yieldToClients?: (() => Promise<void>) | undefined
  /** Writes all buffered messages to the network. */
  readonly flush?: () => void
  /** Returns whether all messages have been written, so that their buffers can be reused. */
  readonly isDrained?: () => boolean
  /** Called after each request that is answered; more may follow in this turn. */
  readonly onAnswered?: () => void
  /** Called at the end of a turn, when nothing more can be answered for now. */
  readonly onSettled?: () => void
  /** Called when the disk has failed: nothing may be acknowledged after that. */
  readonly onFailure: (error: Error) => void
}

/** The vote and the log that a group starts with. */
export interface InitialState {
  readonly hardState: HardState
  readonly raftLog: RaftLogState<LogEntry>
}

export interface Recovered extends Restored {
  readonly voteFile: VoteFile
  readonly hardState: HardState
  readonly clock: ClockReading | null
  readonly disk: DiskWatch
  /** See stale-mark.ts. */
  readonly isMarkedStale: boolean
  /** Whether this is the first start after `raftcached restore`. */
  readonly isRestored: boolean
}

/** Durably creates an empty log, deleting files left by an interrupted join or a former shard. */
export async function createLog(
  io: Io,
  directory: string,
  group: number,
  clusterId: string,
): Promise<void> {
  const groupAt = groupDirectory(directory, group, clusterId)
  const at = `${groupAt}/log`
  const { disk, timers } = io
  for (const name of await disk.list(at)) await disk.remove(`${at}/${name}`)
  const others = (await disk.list(groupAt)).filter((name) => name !== 'log')
  for (const name of others) await disk.remove(`${groupAt}/${name}`)
  if (others.length > 0) await disk.syncDirectory(groupAt)
  const { log } = await LogStore.open({ disk, timers, directory: at, clusterId, group })
  await log.close()
}

type Founder = Pick<ReplicaOptions, 'self' | 'io' | 'clusterId' | 'startOptions'> & {
  /** See `Config.isForming`. */
  readonly isForming?: true
}

/** Creates a cluster of one member. The identity is saved last, so that the next start repeats an interrupted attempt. */
export async function createCluster(
  founder: Founder & Pick<ReplicaOptions, 'directory'>,
): Promise<Identity> {
  const { io, directory, self, clusterId } = founder
  const { disk, timers } = io
  await VoteFile.create(disk, directory, self.id)
  await createLog(io, directory, GROUP, clusterId)
  const at = `${groupDirectory(directory, GROUP, clusterId)}/log`
  const { log } = await LogStore.open({ disk, timers, directory: at, clusterId, group: GROUP })
  await writeFirstEntry(founder, {}, log)
  await log.close()
  const identity = { serverId: self.id, clusterId }
  await saveIdentity(disk, directory, identity)
  return identity
}

/**
 * Reads the group's files and applies the entries that are known to be committed.
 * @param bootstrap How to bootstrap a new group if the log is empty; null to leave it empty.
 * @param dataBytes Returns the current size of the data; null until the replica exists.
 */
export async function recoverReplica(
  options: ReplicaOptions,
  bootstrap: BootstrapParams | null,
  dataBytes: () => number | null,
): Promise<Recovered> {
  const { io, logger, directory, self } = options
  if (!(await LogStore.exists(io.disk, `${directoryOf(options)}/log`))) {
    if (options.isStandalone)
      throw corruptionError(directory, `${directoryOf(options)}/log is missing`)
    throw new Error(
      `${directoryOf(options)}/log is missing, although ${directory} belongs to a cluster member: restore it, or ${adviceOnStartingOver(directory)}`,
    )
  }
  const { file: voteFile, hardState } = await VoteFile.open(io.disk, directory, self.id)
  let loadedBytes = 0
  const disk = await DiskWatch.open({
    io,
    logger,
    directory,
    reserveBytes: (options.limits ?? DEFAULT_LIMITS).diskReserveBytes,
    dataBytes: () => dataBytes() ?? loadedBytes,
  })
  const open = () => restore({ ...options, reserve: disk })
  let restored = await open()
  if (bootstrap && restored.summary.lastIndex === 0 && !restored.summary.corruption) {
    await writeFirstEntry(options, bootstrap, restored.store)
    await restored.store.close()
    restored = await open()
  }
  const spoken = restored.raftLog.configs.map(({ config }) => configProtocol(config))
  if (Math.max(...spoken, 0) > PROTOCOL) {
    await restored.store.close()
    throw new Error(
      `${directory} was written by a later version, after all members were upgraded: start that version again`,
    )
  }
  const found = { hardState, raftLog: restored.raftLog }
  const begun = (await options.onRecovered?.(found, restored.machine)) ?? found
  if (begun.hardState !== hardState) await voteFile.write(begun.hardState)
  loadedBytes = restored.machine.items.bytes
  disk.log = restored.store
  await disk.poll()
  const clock = await readClock(io.disk, directory)
  const isStale = (await isMarkedStale(io.disk, directory, DISK_MARK)) === true
  const files = { voteFile, clock, disk, isMarkedStale: isStale }
  // A restore leaves a snapshot, one entry and no vote. So does a recovery, but that begins an epoch.
  const { base, lastIndex } = restored.raftLog
  const isUnused =
    Boolean(base?.index) && lastIndex === (base?.index ?? 0) + 1 && hardState.vote === ''
  const isRestored = isUnused && epochOf(options.clusterId) === 0
  return { ...restored, raftLog: begun.raftLog, hardState: begun.hardState, ...files, isRestored }
}

export function directoryOf({ directory, group, clusterId }: ReplicaOptions): string {
  return groupDirectory(directory, group, clusterId)
}

/** Writes the first entry of a new group: a configuration with this server alone. */
export async function writeFirstEntry(
  { self, io, clusterId, startOptions, isForming }: Founder,
  { shard, isSingle }: BootstrapParams,
  store: LogStore,
): Promise<void> {
  const members = [{ ...self, voter: true }]
  const wallMs = Math.floor(io.clock.wallMs())
  const state = shard && bootstrapState(clusterId, shard)
  // A shard that is added later inherits its settings, and only shard 0 chooses the lists.
  const given = startOptions && !state?.moves ? bootstrapSettings(startOptions, wallMs) : {}
  const config: Config = {
    members,
    floor: isSingle ? 1 : 2,
    ...(isForming && { isForming }),
    ...(state && { shard: state }),
    protocol: Math.max(
      protocolForLists(given.eviction ?? {}),
      given.persistSessions ? SINCE.persistSessions : 0,
    ),
    ...(state?.index ? settingsOf(given) : given),
  }
  const id = { term: 1, index: 1 }
  const payload = { kind: 'config', config } as const
  const entry = new RecordWriter(clusterId).createEntry(id, wallMs, payload)
  await new Promise<void>((resolve, reject) => {
    store.onStable = () => resolve()
    store.onFailure = reject
    store.append([entry])
  })
}
