/** Builds the parts that do periodic work, which no request waits for. */
import { EmptyingWatch } from '../../cache/emptying-watch.ts'
import { AccessHints } from '../../cache/eviction/access-hints.ts'
import { EvictionUpkeep } from '../../cache/eviction/upkeep.ts'
import { UseExchange } from '../../cache/eviction/use-exchange.ts'
import { type TailUses, UseFile } from '../../cache/eviction/use-file.ts'
import { Maintenance } from '../../maintenance/maintenance.ts'
import { MemoryReturn } from '../../maintenance/memory-return.ts'
import { Timekeeper } from '../../maintenance/timekeeper.ts'
import { directoryOf, type ReplicaOptions } from '../open.ts'
import type { Callbacks, CoreParts } from './core.ts'
import type { GroupParts } from './group.ts'
import type { StorageParts } from './storage.ts'
import type { WriteParts } from './writes.ts'

export interface UpkeepParts {
  readonly timekeeper: Timekeeper
  readonly maintenance: Maintenance
  readonly accessHints: AccessHints
  readonly useFile: UseFile
  readonly useExchange: UseExchange
  readonly evictionUpkeep: EvictionUpkeep
  readonly emptyingWatch: EmptyingWatch
}

export function wireUpkeep(
  options: ReplicaOptions,
  callbacks: Callbacks,
  tailUses: TailUses,
  core: CoreParts,
  group: GroupParts,
  storage: StorageParts,
  writes: WriteParts,
): UpkeepParts {
  const { io, logger, send } = options
  const { wake } = callbacks
  const { raft, state, disk, clocks } = core
  const { conditions } = group
  const { snapshots, files } = storage
  const { proposer } = writes
  const timekeeper = new Timekeeper({
    raft,
    state,
    conditions,
    files,
    snapshots,
    tick: core.tick,
    emptyCache: proposer.emptyCache,
  })
  const memoryReturn = new MemoryReturn({ io, state, wake })
  const maintenance = new Maintenance({
    io,
    logger,
    directory: options.directory,
    raft,
    state,
    clocks,
    members: group.members,
    conditions,
    catchingUp: group.catchingUp,
    logDistance: group.logDistance,
    disk,
    files,
    detached: storage.detached,
    keystore: storage.keystore,
    snapshots,
    timekeeper,
    send,
    wake,
    memoryReturn,
  })
  disk.onChange = () => maintenance.diskSpaceChanged()
  const accessHints = new AccessHints({ raft, state, clocks, send })
  const useFile = new UseFile(
    { io, logger, raft, state, disk, files, snapshots, directory: directoryOf(options) },
    tailUses,
  )
  const useExchange = new UseExchange({
    raft,
    state,
    snapshots,
    send,
    onCaughtUp: () => useFile.requestSave(),
  })
  const evictionUpkeep = new EvictionUpkeep({
    raft,
    state,
    accessHints,
    useFile,
    useExchange,
    wake,
    limits: proposer,
    trim: () => proposer.trim(),
  })
  const emptyingWatch = new EmptyingWatch({
    logger,
    raft,
    state,
    clocks,
    propose: (lines, count) => proposer.proposeInternal(lines, count),
  })
  return {
    timekeeper,
    maintenance,
    accessHints,
    useFile,
    useExchange,
    evictionUpkeep,
    emptyingWatch,
  }
}
