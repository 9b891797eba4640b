/** Builds the parts that write, transfer and check the files, and that handle a failing disk. */
import { SCRUB_INTERVAL_MS, SEGMENT_BYTES } from '../../../options/defaults.ts'
import { DetachedItems } from '../../cache/detached-items.ts'
import { StaleCache } from '../../cache/stale-cache.ts'
import { FileWatch } from '../../log/file-watch.ts'
import { DiskFailures } from '../../maintenance/disk-failures.ts'
import { KeystoreFiles } from '../../snapshots/keystore-files.ts'
import { Scrubber } from '../../snapshots/scrub.ts'
import { SNAPSHOT_CHUNK_BYTES } from '../../snapshots/snapshot-chunks.ts'
import { SnapshotExchange } from '../../snapshots/snapshot-exchange.ts'
import { directoryOf, type Recovered, type ReplicaOptions } from '../open.ts'
import type { Callbacks, CoreParts } from './core.ts'
import type { GroupParts } from './group.ts'

export interface StorageParts {
  readonly keystore: KeystoreFiles
  readonly snapshots: SnapshotExchange
  readonly scrubber: Scrubber
  readonly files: FileWatch
  readonly detached: DetachedItems
  readonly staleCache: StaleCache
  readonly diskFailures: DiskFailures
}

export function wireStorage(
  options: ReplicaOptions,
  callbacks: Callbacks,
  recovered: Recovered,
  core: CoreParts,
  group: GroupParts,
): StorageParts {
  const { io, logger, directory, clusterId, send, segmentBytes = SEGMENT_BYTES } = options
  const { wake, isStopped, fail, propose, abandonEntries } = callbacks
  const { raft, state, store, voteFile, disk, clocks } = core
  const { catchingUp, conditions } = group
  const groupAt = directoryOf(options)
  const onFailure = (error: unknown): void => diskFailures.failed(error)
  const keystore: KeystoreFiles = new KeystoreFiles(
    {
      io,
      logger,
      raft,
      store,
      disk,
      clusterId,
      group: options.group,
      segmentBytes,
      directory: groupAt,
      machine: () => state.machine,
      aheadMs: () => clocks.aheadMs,
      keptFromIndex: () => catchingUp.keptFromIndex,
      whyNot: () => {
        if (isStopped()) return 'this server is stopping'
        if (files.loss !== null) return files.whyRefused
        return snapshots.received && 'a snapshot is being installed here: ask again'
      },
      isStopped,
      onFailure,
    },
    recovered,
  )
  store.onFailure = onFailure
  store.withRoom = (write) => disk.withRoom(write, false)
  store.mayPreallocate = () => disk.room === 'enough'
  voteFile.withRoom = (write) => disk.withRoom(write)
  const snapshots = new SnapshotExchange({
    io,
    logger,
    raft,
    disk,
    clusterId,
    keystore,
    items: () => state.machine.items,
    yieldToClients: options.yieldToClients,
    directory: groupAt,
    chunkBytes: options.snapshotChunkBytes ?? SNAPSHOT_CHUNK_BYTES,
    send: (message) => void send(message),
    isUrgent: () => catchingUp.isUrgent,
    isStopped,
    onCorrupt: () => void diskFailures.repair('the keystore file being sent to a peer is corrupt'),
    onFailure,
    wake,
  })
  const scrubber = new Scrubber({
    timers: io.timers,
    disk: io.disk,
    store,
    path: keystore.path,
    intervalMs: options.scrubIntervalMs ?? SCRUB_INTERVAL_MS,
    onCorruption: (what) => void diskFailures.repair(what),
    onFailure,
  })
  const files: FileWatch = new FileWatch({
    io,
    files: () => diskFailures.neededFiles,
    onBack: () => diskFailures.maybeResume(),
    onLost: (what) => diskFailures.lost(what),
  })
  const detached = new DetachedItems(state)
  const staleCache = new StaleCache(
    { io, logger, directory, raft, state, disk, files },
    recovered.isMarkedStale,
  )
  const diskFailures: DiskFailures = new DiskFailures({
    io,
    logger,
    directory,
    isStandalone: options.isStandalone ?? false,
    raft,
    store,
    voteFile,
    disk,
    files,
    keystore,
    scrubber,
    conditions,
    detached,
    isStopped,
    groupAt,
    otherFiles: options.otherFiles ?? [],
    fail,
    propose,
    abandonEntries,
  })
  return { keystore, snapshots, scrubber, files, detached, staleCache, diskFailures }
}
