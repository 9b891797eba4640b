/**
 * Loads a group's keystore file and log at startup, and returns the state machine and the initial
 * state of the Raft core.
 *
 * Entries after the keystore file are replayed up to the highest known commit index. A snapshot
 * that was fully received but not yet installed replaces the keystore file.
 *
 * Log corruption is harmless if the keystore file covers all the lost entries. Otherwise they must
 * be replicated from other servers, and the log records the last of them as its repair target.
 */

import type { Disk, Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { MIB } from '../../protocol/bytes.ts'
import { isEvicting } from '../../protocol/cluster/eviction-settings.ts'
import { ItemStore } from '../keystore/item-store.ts'
import {
  type ItemRecord,
  KeystoreCorruptError,
  type KeystoreHeader,
  keyOfRecord,
  readKeystoreHeader,
  scanKeystore,
} from '../keystore/keystore-file.ts'
import { StateMachine } from '../keystore/state-machine.ts'
import { groupDirectory } from '../log/group-directory.ts'
import {
  type LogReserve,
  LogStore,
  type LogStoreOptions,
  type LogSummary,
} from '../log/log-store.ts'
import type { LogEntry } from '../log/record.ts'
import type { LogCorruption } from '../log/scan.ts'
import { LogCorruptError } from '../log/stored-entries.ts'
import type { RaftLogState } from '../raft/raft-log.ts'
import { NO_ENTRY } from '../raft/term-runs.ts'
import type { Config } from '../raft/types.ts'
import { corruptionError, isOnlyCopy, removeBlockSums } from './only-copy.ts'
import { Replay } from './replay.ts'
import { ReplaySteps } from './replay-steps.ts'
import { Shedder, type SheddingRules, Survey } from './shedding.ts'

/** A complete snapshot that has not yet replaced the keystore file. */
export const SNAPSHOT = 'snapshot'
/** A snapshot that is still being received. */
export const SNAPSHOT_PART = 'snapshot.part'
export const KEYSTORE = 'keystore'

const REPLAY_BYTES = 4 * MIB
const GARBAGE_BYTES_MAX = 8 * MIB
const PROGRESS_MS = 1_000

/** A member that changes its identity opens another replica with the same options. */
const taken = new WeakSet<LoadedKeystore>()

export interface RestoreOptions {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
  readonly group: number
  readonly clusterId: string
  readonly segmentBytes?: number
  readonly reserve?: LogReserve
  /** Modifies no file; appending to the log is not allowed. */
  readonly readOnly?: boolean
  readonly isStandalone?: boolean
  /** See client-turns.ts. */
  readonly yieldToClients?: (() => Promise<void>) | undefined
  /** Only for a server that no other server has to agree with. */
  readonly shedding?: SheddingRules | undefined
  /** A snapshot that was loaded before the directory was locked. Its items are used or cleared. */
  readonly preloaded?: LoadedKeystore | undefined
}

export interface Restored {
  readonly machine: StateMachine
  readonly store: LogStore
  readonly summary: LogSummary
  readonly raftLog: RaftLogState<LogEntry>
  /** How much the log has grown since the keystore file was written. */
  readonly grownBytes: number
  readonly keystoreBytes: number
  /** The last entry that the keystore file covers; 0 if there is no file. */
  readonly keystoreIndex: number
  /** Whether evictable items were dropped to stay within the memory limit; see shedding.ts. */
  readonly hasShed?: boolean
}

interface Target {
  readonly items: ItemStore
  /** Given if the items are those of the keystore file already. */
  readonly loaded?: LoadedKeystore | undefined
  /** Is called for each item that is loaded, and after each entry that is applied. */
  readonly onLoaded?: (entry?: LogEntry) => void
}

export async function restore(options: RestoreOptions): Promise<Restored> {
  const { shedding, logger } = options
  const { items, loaded } = await takePreloaded(options)
  if (!shedding) return restoreInto({ items, loaded }, options)
  const survey = new Survey(items, shedding.limitBytes)
  const targetOf = (watcher: Survey | Shedder): Target => {
    const onLoaded = (entry?: LogEntry): void => {
      watcher.onLoaded(entry)
      if (survey.hasOverflowed) returnMemory(items, options.io)
    }
    return { items, onLoaded }
  }
  if (loaded) survey.onLoaded()
  const surveyed = await restoreInto({ ...targetOf(survey), loaded }, options)
  if (!survey.hasOverflowed) return surveyed
  await surveyed.store.close()
  items.clear()
  items.setEviction(undefined)
  const { tail, configs } = surveyed.raftLog
  const lists = shedding.listsAfter(configs.at(-1)?.config)
  if (!isEvicting(lists)) return restoreInto({ items }, options)
  const limit = `${Math.round(shedding.limitBytes / MIB)} MiB`
  logger.info({ isStarting: true }, `starting: dropping cached items beyond the limit of ${limit}`)
  for (const entry of tail) survey.spare(entry) // they are applied after the load
  const shedder = new Shedder(items, shedding.limitBytes, lists, survey)
  const restored = await restoreInto(targetOf(shedder), options)
  shedder.dropRange()
  return { ...restored, hasShed: shedder.hasDropped }
}

/** The previous process may have written or received another snapshot since the preload. */
async function takePreloaded({
  io,
  directory,
  group,
  clusterId,
  preloaded,
}: RestoreOptions): Promise<Target> {
  if (!preloaded || taken.has(preloaded)) return { items: new ItemStore() }
  taken.add(preloaded)
  const { header, machine } = preloaded
  const { items } = machine
  const at = groupDirectory(directory, group, clusterId)
  const isCurrent =
    header?.clusterId === clusterId &&
    header.index === (await indexOf(io.disk, `${at}/${KEYSTORE}`)) &&
    !(await io.disk.list(at)).includes(SNAPSHOT)
  if (isCurrent) return { items, loaded: preloaded }
  // A cleared store keeps its memory, so the load has to use that store.
  items.clear()
  items.setEviction(undefined)
  io.process.freeMemory?.()
  return { items }
}

/** Does for dropped items what `MemoryReturn` does in a running server. */
function returnMemory(items: ItemStore, io: Io): void {
  if (items.garbageBytes > GARBAGE_BYTES_MAX) {
    io.process.freeMemory?.()
    items.garbageCollected()
  }
  if (items.hasNewLarge) while (items.shrink(io.clock.monotonicMs()));
}

async function restoreInto(target: Target, options: RestoreOptions): Promise<Restored> {
  const { io, directory, group, clusterId, segmentBytes, readOnly = false } = options
  const at = groupDirectory(directory, group, clusterId)
  const progress = new Progress(options)
  if (!readOnly) await prepare(io.disk, at)
  const {
    machine,
    header,
    bytes: keystoreBytes,
    isSnapshot,
  } = await load(options, at, target, progress)
  const replay = new Replay(machine, target.onLoaded)
  const steps = new ReplaySteps(replay, io, options.yieldToClients)
  let scannedBytes = 0
  const logOptions: LogStoreOptions = {
    disk: io.disk,
    timers: io.timers,
    clock: io.clock,
    directory: `${at}/log`,
    clusterId,
    group,
    covered: header ? { term: header.term, index: header.index } : NO_ENTRY,
    isCoveredBySnapshot: isSnapshot,
    readOnly,
    reserve: options.reserve,
    beforeWrite: async (loss) => {
      if (
        loss &&
        (options.isStandalone || (await isOnlyCopy(io.disk, options.directory, at, clusterId)))
      ) {
        throw corruptionError(directory, describeLoss(loss, at, header))
      }
      await removeUnfinished(io.disk, at)
    },
    afterScanRead: steps.afterRead,
    afterScanRecord: steps.finish,
    scanBuffer: (length) => replay.nextBuffer(length),
    onScanned: (entry) => {
      replay.add(entry)
      scannedBytes += entry.bytes
      progress.log(() => `loading the recent writes${amountRead(scannedBytes)}`)
    },
    // Apply committed entries during the scan, to avoid reading them twice.
    onCommitted: (index) => steps.applyTo(index),
    ...(segmentBytes ? { segmentBytes } : {}),
  }
  const { log: store, summary } = await LogStore.open(logOptions).catch((error) => {
    throw options.isStandalone && error instanceof LogCorruptError
      ? corruptionError(directory, error.message)
      : error
  })
  replay.releaseBuffers()
  const configs = configsOf(header, summary)
  report(options, summary)
  if (isSnapshot && !readOnly) await adoptSnapshot(io.disk, at)
  if (machine.appliedIndex > summary.lastIndex) {
    throw new LogCorruptError(`${at}: the log does not continue from the keystore file`)
  }
  while (machine.appliedIndex < summary.commitIndex) {
    const first = machine.appliedIndex + 1
    const entries = await store.read(first, summary.commitIndex, REPLAY_BYTES)
    if (entries.length === 0) throw new Error(`entry ${first} is missing from the log`)
    for (const entry of entries) replay.add(entry)
    steps.applyTo(summary.commitIndex)
    await steps.finish()
    progress.log(
      () => `loading the recent writes, ${summary.commitIndex - machine.appliedIndex} to go`,
    )
  }
  const commitIndex = machine.appliedIndex
  store.commitIndex = commitIndex
  const { base, repairTarget, termRuns, lastIndex } = summary
  const tail = commitIndex < lastIndex ? await store.read(commitIndex + 1, lastIndex, Infinity) : []
  const inForce = configs.findLast(({ index }) => index <= commitIndex)
  const raftLog: RaftLogState<LogEntry> = {
    base,
    repairTarget,
    termRuns,
    tail,
    lastIndex,
    commitIndex,
    lastTimeMs: Math.max(summary.lastTimeMs, header?.timeMs ?? 0),
    configs: configs.filter((config) => config === inForce || config.index > commitIndex),
  }
  const { grownBytes } = replay
  const keystoreIndex = header?.index ?? 0
  return { machine, store, summary, raftLog, grownBytes, keystoreBytes, keystoreIndex }
}

/** Replaces the keystore file with the received snapshot. */
export async function adoptSnapshot(disk: Disk, at: string): Promise<void> {
  await removeBlockSums(disk, at)
  await disk.rename(`${at}/${SNAPSHOT}`, `${at}/${KEYSTORE}`)
  await disk.syncDirectory(at)
}

/** Syncs the keystore file's name, on which compaction relies. */
async function prepare(disk: Disk, at: string): Promise<void> {
  await disk.makeDirectory(at)
  await disk.syncDirectory(at)
}

function describeLoss(
  { path, offset, index }: LogCorruption,
  at: string,
  header: KeystoreHeader | null,
): string {
  if (offset > 0) return `${path} is damaged at byte ${offset}, entry ${index}`
  const keystore = `${at}/${KEYSTORE} is ${header ? 'outdated' : 'damaged or missing'}`
  return `entry ${index} is lost: ${keystore}, or the log is damaged where ${path} begins`
}

async function removeUnfinished(disk: Disk, at: string): Promise<void> {
  for (const name of await disk.list(at)) {
    if (name === SNAPSHOT_PART || name.endsWith('.tmp')) await disk.remove(`${at}/${name}`)
  }
}

/**
 * Loads the newer of the keystore file and the snapshot. The older file is read only if the newer
 * one is corrupt, so that the items are in memory only once.
 */
async function load(options: RestoreOptions, at: string, target: Target, progress: Progress) {
  if (target.loaded) return { ...target.loaded, isSnapshot: false }
  const { disk } = options.io
  const [keystore, snapshot] = [`${at}/${KEYSTORE}`, `${at}/${SNAPSHOT}`]
  const loadFrom = async (path: string) => {
    const loaded = await loadFile(options, path, target, progress)
    return { ...loaded, isSnapshot: path === snapshot && loaded.header !== null }
  }
  if (!(await disk.list(at)).includes(SNAPSHOT)) return loadFrom(keystore)
  const isNewer = (await indexOf(disk, snapshot)) > (await indexOf(disk, keystore))
  let loaded = await loadFrom(isNewer ? snapshot : keystore)
  if (!loaded.header) loaded = await loadFrom(isNewer ? keystore : snapshot)
  if (!loaded.isSnapshot && !options.readOnly) await disk.remove(snapshot)
  return loaded
}

/** The last index that a keystore file covers; 0 if it is missing or its header is corrupt. */
async function indexOf(disk: Disk, path: string): Promise<number> {
  try {
    return (await readKeystoreHeader(disk, path))?.index ?? 0
  } catch (error) {
    if (error instanceof KeystoreCorruptError) return 0
    throw error
  }
}

export interface LoadedKeystore {
  readonly machine: StateMachine
  readonly header: KeystoreHeader | null
  /** The file's size. */
  readonly bytes: number
}

async function loadFile(
  { io, logger, clusterId, shedding, isStandalone, readOnly, yieldToClients }: RestoreOptions,
  path: string,
  { items, onLoaded }: Target,
  progress: Progress,
): Promise<LoadedKeystore> {
  let readBytes = 0
  const disk = readOnlyDisk(io.disk, (bytes) => {
    readBytes += bytes
    progress.log(() => `loading the stored items${amountRead(readBytes)}`)
    return yieldToClients?.()
  })
  try {
    const limitBytes = shedding?.limitBytes
    return await loadKeystore(disk, path, clusterId, items, { onLoaded, limitBytes })
  } catch (error) {
    if (!(error instanceof KeystoreCorruptError)) throw error
    logger.warn(
      {},
      isStandalone || readOnly
        ? error.message
        : `${error.message}; its items will be recovered from the log or from another server`,
    )
    items.clear()
    items.setEviction(undefined)
    return { machine: new StateMachine(items), header: null, bytes: 0 }
  }
}

export interface LoadOptions {
  readonly isWanted?: ((key: string) => boolean) | undefined
  /** Called for each item. */
  readonly onLoaded?: (() => void) | undefined
  /** Items may be dropped to stay within this size. */
  readonly limitBytes?: number | undefined
}

/**
 * Loads a keystore file into a new state machine, which is empty if the file does not exist.
 * @param clusterId The expected cluster; null accepts any.
 * @param items An empty store to load into.
 * @throws KeystoreCorruptError
 */
export async function loadKeystore(
  disk: Pick<Disk, 'list' | 'open'>,
  path: string,
  clusterId: string | null,
  items: ItemStore,
  { isWanted, onLoaded, limitBytes = Number.POSITIVE_INFINITY }: LoadOptions = {},
): Promise<LoadedKeystore> {
  const machine = new StateMachine(items)
  const sessions: [id: string, text: string][] = []
  let bytes = 0
  const onHeader = ({ config }: KeystoreHeader, count: number, fileBytes: number): void => {
    bytes = fileBytes
    items.expectEviction(config.eviction)
    if (!config.shard && !isWanted && fileBytes <= limitBytes) items.expect(count)
  }
  const onRecord = (record: ItemRecord): void => {
    onLoaded?.()
    if (isWanted && !isWanted(keyOfRecord(record))) return
    if (record.decodedKey === null) return items.setAt(record, record)
    const value = record.bytes.subarray(record.valueStart, record.valueEnd)
    items.set(record.decodedKey, { ...record, value })
  }
  const onSession = (id: string, text: string): void => void sessions.push([id, text])
  const onBatch = (records: readonly ItemRecord[], count: number): void =>
    items.prefetch(records, count)
  const header = await scanKeystore(disk, path, onHeader, { onBatch, onRecord, onSession })
  if (!header) return { machine, header, bytes: 0 }
  if (clusterId !== null && header.clusterId !== clusterId) {
    throw new Error(`${path} belongs to cluster ${header.clusterId}`)
  }
  machine.restore(header)
  items.countEvictable() // a small store needs only this step
  // Sessions are parsed only after the checksum has been verified.
  for (const [id, text] of sessions) machine.sessions.restore(id, text)
  return { machine, header, bytes }
}

type Configs = readonly { readonly index: number; readonly config: Config }[]

function configsOf(header: KeystoreHeader | null, { configs, base }: LogSummary): Configs {
  if (!header) return configs
  const { index, config } = header
  // If the log still holds the file's configuration, prefer that entry: it has the true index.
  const known = configs.filter((each) => each.index > base.index)
  const before = known.findLast((each) => each.index <= index)
  return before ? known : [{ index, config }, ...known]
}

function report(
  { logger, readOnly }: RestoreOptions,
  { corruption, repairTarget, lastIndex }: LogSummary,
): void {
  const needsRepair = repairTarget.index > 0
  if (!corruption && !needsRepair) return
  const where = corruption
    ? `${corruption.path}: damaged at byte ${corruption.offset}, entry ${corruption.index}`
    : `the log was damaged before and ends at entry ${lastIndex}`
  const what = needsRepair
    ? `entries up to ${repairTarget.index} (term ${repairTarget.term}) must be replicated from another server`
    : 'no required entries are missing'
  logger.warn({}, readOnly ? where : `${where}; ${what}`)
}

/** Logs the progress of a slow start once per second. */
class Progress {
  readonly #options: RestoreOptions
  #loggedMs: number

  constructor(options: RestoreOptions) {
    this.#options = options
    this.#loggedMs = options.io.clock.monotonicMs()
  }

  log(what: () => string): void {
    const nowMs = this.#options.io.clock.monotonicMs()
    if (nowMs - this.#loggedMs < PROGRESS_MS) return
    this.#loggedMs = nowMs
    this.#options.logger.info({ isStarting: true }, `starting: ${what()}`)
  }
}

function amountRead(bytes: number): string {
  return bytes < MIB ? '' : `, ${Math.round(bytes / MIB)} MiB so far`
}
