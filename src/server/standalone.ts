/**
 * A standalone server (`raftcached serve`): the only member of its cluster, with no peer port and
 * no load balancer. It acknowledges writes that are durable on its own disk.
 *
 * Being standalone is a mode of the process, and is not recorded. The directory is that of a new or
 * restored cluster with one member, so an ordinary server can start from it and accept more
 * members. Once the log names another member, the directory cannot be served standalone.
 */

import { type Io, sleep } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import { type Advice, advise, renderAdvice, subcommand } from '../options/advice.ts'
import {
  areSameLists,
  hasDeclaredCache,
  isEvicting,
  NO_EVICTION,
  protocolForLists,
  STILL_EVICTS,
  withLists,
} from '../protocol/cluster/eviction-settings.ts'
import type { Changed } from '../protocol/cluster/settings.ts'
import { areSameSettings, persistsSessions } from '../protocol/cluster/settings.ts'
import {
  describeChanged,
  describeOverridden,
  KEEP_SESSIONS_FIRST,
  listsWith,
  optionNeedingEviction,
  type StartOptions,
  type StoredItems,
  volatileFlagOf,
  withStartOptions,
} from '../protocol/cluster/start-options.ts'
import type { ServerAddress } from '../protocol/cluster/status.ts'
import { PROTOCOL } from '../protocol/cluster/versions.ts'
import type { ServerCause } from '../protocol/commands/empty-lines.ts'
import { counted } from '../protocol/words.ts'
import { listsForSessions } from './cache/session-keeper.ts'
import { type LoggedCache, removalsOfCache } from './cache/volatile/logged-cache.ts'
import { describeEmptying, hasDisposableCache } from './keystore/emptying.ts'
import { type Arrival, checkLocation } from './log/fingerprint.ts'
import { type Identity, loadIdentity } from './log/identity.ts'
import { VoteCorruptError, VoteFile, VoteMissingError } from './log/vote-file.ts'
import { isSameAddress } from './members/membership.ts'
import { serverKindIn } from './members/server-kind.ts'
import { configProtocol } from './raft/config.ts'
import { DEFAULT_TIMING, type RaftTiming } from './raft/raft.ts'
import type { Config, ServerId } from './raft/types.ts'
import { createCluster } from './replica/open.ts'
import type { Replica } from './replica/replica.ts'
import { SettingError } from './setting-error.ts'
import { corruptionError } from './snapshots/only-copy.ts'
import type { SheddingRules } from './snapshots/shedding.ts'

const NOTHING_KEPT =
  'no key is kept, so every restart empties the store: name the prefixes of your sessions in --keep'
const NOTHING_VOLATILE = `has no effect, because eviction is off: ${KEEP_SESSIONS_FIRST} raftcached config evict all, and restart`
const START_AS_MEMBER: Advice = {
  token: 'add --cluster FILE with the token of that cluster',
  dedicated: advise`add --join, start it with ${subcommand('addsrv')}`,
  otherwise: 'start it with its previous command and options',
}
const POLL_MS = 1
/** The limit for the election, and for each configuration change at startup. */
const STEP_MS = 30_000

/** Heartbeats reach no other server. They only pace the maintenance of an idle one. */
export const STANDALONE_TIMING: RaftTiming = { ...DEFAULT_TIMING, heartbeatMs: 500 }

/**
 * Loads the directory's identity, and creates a cluster in it if it has none.
 *
 * A copied directory is served, because no other member could be confused by it. Its fingerprint is
 * not renewed, so it still needs confirmation before it starts as a member of a replicated cluster.
 */
export async function identifyStandalone(
  io: Io,
  directory: string,
  address: Omit<ServerAddress, 'id'>,
): Promise<{ readonly identity: Identity; readonly arrival: Arrival }> {
  const otherwise = `move ${directory} away and run raftcached restore FILE --data ${directory} with a backup; no other server has this data`
  const found = await loadIdentity(io.disk, directory, io.random, otherwise)
  const { why, settlement } = await checkLocation(io, directory)
  const arrival = { why: null, settlement, isUnconfirmed: why !== null }
  if (found.clusterId === null) {
    const self = { id: found.serverId, ...address }
    const identity = await createCluster({ io, directory, self, clusterId: io.random.hex(8) })
    return { identity, arrival }
  }
  try {
    const { file } = await VoteFile.open(io.disk, directory, found.serverId)
    await file.close()
    return { identity: found, arrival }
  } catch (error) {
    // A replicated server would start over without its data, but this one has the only copy.
    if (error instanceof VoteMissingError) {
      throw corruptionError(directory, `${directory}/vote is missing`)
    }
    throw error instanceof VoteCorruptError ? corruptionError(directory, error.message) : error
  }
}

/**
 * @param config The newest configuration in the log, whether committed or not.
 * @throws Error unless this server is the only member, and has all of its log.
 */
export function assertStandalone(
  directory: string,
  id: ServerId,
  config: Config | undefined,
  needsRepair: boolean,
): void {
  const isAlone = config?.members.length === 1 && config.members[0]?.id === id && !config.shard
  if (needsRepair && (isAlone || !config)) {
    throw corruptionError(directory, `${directory} has lost log entries to corruption`)
  }
  if (isAlone) return
  const remedy = renderAdvice(START_AS_MEMBER, config ? serverKindIn(config) : 'standalone')
  throw new SettingError(
    `${directory} belongs to a replicated or sharded cluster, so it cannot be served alone: ${remedy}, or choose another --data`,
  )
}

/** A start drops only items that are evictable once these settings are in force. */
export function sheddingOf(options: StartOptions, limitBytes: number): SheddingRules {
  const tooMany = { count: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY }
  return { limitBytes, listsAfter: (logged = {}) => listsWith(logged, options, tooMany) }
}

/** What is known from before a start. */
interface Earlier {
  readonly loggedCache?: LoggedCache | undefined
  readonly portWatch?: { readonly cause: ServerCause | null }
}

/** Elects this server, and commits its current address, protocol version and settings. */
export async function lead(
  io: Io,
  replica: Replica,
  self: ServerAddress,
  options: StartOptions,
  logger: Logger,
  protocol: number = PROTOCOL,
  { loggedCache, portWatch }: Earlier = {},
): Promise<void> {
  const { raft, admin, proposer } = replica
  const complete = (step: () => Changed): Promise<void> => repeatUntilDone(io, step)
  // Under the previous settings, a lower limit would evict items that the new ones protect.
  proposer.isTrimmingPaused = true
  admin.campaign()
  await complete(() => ({ isDone: raft.role === 'leader', why: 'the election has not ended' }))
  await complete(() => {
    const { isForming, ...config } = raft.config
    const isDone =
      !isForming &&
      config.members.every((member) => isSameAddress(member, self)) &&
      configProtocol(config) === protocol &&
      config.membersVersion !== undefined
    const members = [{ ...self, voter: true }]
    if (!isDone) admin.changeConfig({ ...config, members, protocol })
    return { isDone, why: 'the configuration is not current' }
  })
  const applied = (): Promise<void> =>
    complete(() => {
      const isDone = replica.machine.appliedIndex >= raft.log.lastIndex
      return { isDone, why: 'the log is not applied yet' }
    })
  await applied()
  loggedCache?.close()
  const { items } = replica.machine
  const flag = optionNeedingEviction(raft.config, options, storedItemsOf(replica))
  if (flag !== null) {
    throw new SettingError(
      `${flag === '--cache-mode' ? 'cache mode' : 'a volatile cache'} needs eviction, but the stored items were not evictable: give -m, large enough for all items, to make them evictable, or omit ${flag}`,
    )
  }
  const asked = withStartOptions(
    raft.config,
    options,
    storedItemsOf(replica),
    replica.clocks.unixMs,
  )
  const isVolatile = options.isVolatile === true && isEvicting(asked.eviction)
  const sparesPossible = isVolatile ? options.persistsSessions === true : persistsSessions(asked)
  const cause = !isVolatile && hasDisposableCache(asked) && portWatch?.cause
  const removesSessions = (isVolatile || cause) && !sparesPossible
  const next = removesSessions ? withSessionsOnDisk(replica, asked) : asked
  const lists = next.eviction ?? NO_EVICTION
  const removeCache = async (): Promise<number> => {
    if (replica.isRestored) return 0 // a restore brings back exactly what its file has
    const countBefore = items.count
    for (const line of removalsOfCache(replica.machine, lists, sparesPossible, loggedCache)) {
      await complete(() => ({ isDone: replica.proposeInternal(line, 1), why: 'the log is busy' }))
    }
    await applied()
    return countBefore - items.count
  }
  if (cause && (await removeCache()) > 0)
    logger.warn({ cause }, `emptied the cache, ${describeEmptying(cause, 'this server')}`)
  if (isVolatile) {
    const count = await removeCache()
    const removed = `the volatile cache has removed ${counted(count, 'evictable item')} from the disk`
    if (count > 0) logger.warn({}, removed)
    if (!hasDeclaredCache(lists) && !sparesPossible) logger.warn({}, NOTHING_KEPT)
  } else if (options.isVolatile) logger.warn({}, `${volatileFlagOf(options)} ${NOTHING_VOLATILE}`)
  if (!areSameAtStart(next, raft.config)) {
    const isNew = items.count === 0 && raft.config.eviction === undefined
    for (const text of isNew ? [] : describeChanged(raft.config, asked)) logger.warn({}, text)
    await complete(() => ({ isDone: admin.changeConfig(next), why: 'the settings are not logged' }))
    await applied()
  }
  for (const text of describeOverridden(next, options)) logger.warn({}, text)
  if (next.whenFull && lists.evict.length === 0) logger.warn({}, STILL_EVICTS)
  if (replica.hasShed) {
    await replica.keystore.writeNow().catch((error: Error) => {
      throw new Error(
        `the items that fit the lower memory limit can't be saved (${error.message}): free some disk space, or start with the previous -m`,
      )
    })
  }
  proposer.isTrimmingPaused = false
  if (isVolatile) replica.startVolatileCache(sparesPossible)
  replica.outliveDisk()
}

function storedItemsOf({ machine: { items }, isRestored }: Replica): StoredItems {
  return { count: items.count, bytes: items.bytes, areRestored: isRestored }
}

/** Keeps the well-known sessions that this start would remove from the disk. */
function withSessionsOnDisk({ state, proposer, clocks }: Replica, config: Config): Config {
  const { items } = state.machine
  while (items.evictable?.isCounting) items.countEvictable()
  const lists = listsForSessions(state, config, true, proposer.memoryLimitBytes)
  if (!lists) return config
  return { ...config, eviction: withLists(config.eviction ?? NO_EVICTION, lists, clocks.unixMs) }
}

/**
 * Applies the options of a former single server that now has `--peers`, as `invite` would prepare it.
 * Once other servers have joined, only `raftcached config` changes the settings.
 */
export async function adoptOptions(io: Io, replica: Replica, given: StartOptions): Promise<void> {
  const { raft, admin, machine, clocks } = replica
  const { members, startOptions: record } = raft.config
  if (!record || members.length > 1) return
  // A volatile cache has spared the kept keys in a flush, which now takes cache mode.
  const isCacheMode = given.isCacheMode ?? (record.isVolatile || undefined)
  const options = { ...given, isCacheMode, isVolatile: undefined, persistsSessions: undefined }
  await repeatUntilDone(io, () => {
    const next = withStartOptions(raft.config, options, storedItemsOf(replica), clocks.unixMs)
    const protocol = Math.max(configProtocol(next), protocolForLists(next.eviction ?? {}))
    if (!areSameAtStart(next, raft.config)) admin.changeConfig({ ...next, protocol })
    return { isDone: areSameAtStart(next, machine.config), why: 'the settings are not logged' }
  })
}

async function repeatUntilDone({ clock, timers }: Io, step: () => Changed): Promise<void> {
  const endMs = clock.monotonicMs() + STEP_MS
  for (let result = step(); !result.isDone; result = step()) {
    if (clock.monotonicMs() > endMs) {
      throw new Error(`the log can't be written (${result.why}): check the disk of --data`)
    }
    await sleep(timers, POLL_MS)
  }
}

function areSameAtStart(a: Config, b: Config): boolean {
  const isSameRecord = JSON.stringify(a.startOptions) === JSON.stringify(b.startOptions)
  return (
    isSameRecord &&
    areSameLists(a.eviction ?? NO_EVICTION, b.eviction ?? NO_EVICTION) &&
    areSameSettings(a, b)
  )
}
