/** Takes a backup of a running cluster, for `raftcached backup` and `raftcached client export`. */
import { dirname } from 'node:path'
import type { ClusterAccess } from '../../admin/cluster.ts'
import { fetchRoutedStatus } from '../../admin/fetch-status.ts'
import {
  type BackupSink,
  type FetchEvents,
  fetchBackup,
  type Purpose,
} from '../../client/backup-client.ts'
import {
  type Address,
  addressText,
  asError,
  type Disk,
  type DiskFile,
  type Io,
} from '../../io/io.ts'
import { ALL_HASHES, difference, type HashRange, isIn } from '../../protocol/cluster/hash-ranges.ts'
import { clusterOfGroup } from '../../protocol/cluster/shard-map.ts'
import type { ClusterStatus, MemberStatus, ShardStatus } from '../../protocol/cluster/status.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import {
  type CountedPart,
  joinKeystores,
  type KeystorePart,
} from '../../server/keystore/join-keystores.ts'
import { type KeystoreHeader, readKeystore } from '../../server/keystore/keystore-file.ts'
import { cantWrite, FileError } from '../errors.ts'
import { fetchFromAny } from './failover.ts'
import { sharesOf } from './parts.ts'

/** The limit on rounds of snapshots. During a migration, one round may miss some keys. */
const ROUNDS_MAX = 10

export interface SavedBackup {
  readonly bytes: number
  readonly header: KeystoreHeader
  readonly itemCount: number
  /** The snapshots, from one server of each shard. */
  readonly parts: readonly Part[]
}

export interface BackupOptions {
  readonly purpose?: Purpose
  /** Creates the display of one round of downloads. */
  readonly progress?: () => DownloadProgress
  /** Registers a function that removes the unfinished files, in case the process has to exit. */
  readonly onInterrupt?: (removeFiles: () => Promise<void>) => { cancel(): void }
}

export interface DownloadProgress {
  begin(totalBytes: number): void
  add(byteCount: number): void
  clear(): void
}

interface Part extends KeystorePart {
  readonly from: Address
  readonly bytes: number
}

/** The servers that can supply a shard's snapshot. */
interface Source {
  /** In order of preference. */
  readonly servers: readonly Address[]
  /** The group ID that the snapshot must have; null for any. */
  readonly group: string | null
}

/**
 * Takes a backup, and replaces the file at `path` only once the new one is complete and verified.
 * The snapshots of all shards are fetched in parallel, and then merged into one file.
 */
export async function takeBackup(
  cluster: ClusterAccess,
  path: string,
  options: BackupOptions = {},
): Promise<SavedBackup> {
  const { io, servers } = cluster
  const { disk } = io
  const directory = dirname(path)
  const first = `${path}.tmp`
  const joined = `${path}.joined.tmp`
  const paths = new Set([first, joined])
  const removeAll = async () => {
    for (const each of paths) await disk.remove(each).catch(() => {})
  }
  const removal = options.onInterrupt?.(removeAll)
  try {
    const parts: Part[] = []
    let shares = sharesOf([])
    for (let round = 0; shares.missing.length > 0; round++) {
      if (round === ROUNDS_MAX) throw new Error(whyIncomplete(parts))
      const sources = await sourcesOf(cluster)
      const targets = sources.map((_, shard) => {
        return sources.length === 1 && round === 0 ? first : `${path}.shard-${shard}.${round}.tmp`
      })
      for (const target of targets) paths.add(target)
      const taken = await takeAll(servers, sources, targets, options).catch(async (error) => {
        // Servers that changed shards meanwhile cannot supply the snapshot that was expected.
        const now = await sourcesOf(cluster).catch(() => sources)
        if (membershipOf(now) === membershipOf(sources)) throw error
        return []
      })
      parts.push(...taken)
      shares = sharesOf(parts.map(({ header }) => header.config))
    }
    const [only] = parts
    const isOnly = parts.length === 1 && only !== undefined
    const backup = isOnly ? { ...only, parts } : await join(disk, parts, shares.ranges, joined)
    await disk.rename(isOnly ? only.path : joined, path).catch(cantWrite(path))
    await disk.syncDirectory(directory).catch(cantWrite(path))
    return backup
  } finally {
    await removeAll()
    removal?.cancel()
  }
}

function membershipOf(sources: readonly Source[]): string {
  return sources.map(({ group, servers }) => `${group} ${servers.map(addressText).sort()}`).join()
}

/** The cause may be a server that did not list the other shards, so that none was queried. */
function whyIncomplete(parts: readonly Part[]): string {
  const [{ header, from } = {}] = parts
  const { shard } = header?.config ?? {}
  if (!from || !shard || shard.count <= parts.length / ROUNDS_MAX) {
    return 'some keys were migrating between shards at every attempt: try again, or run raftcached shards --cancel first'
  }
  const who = `server ${addressText(from)}`
  return `${who} has shard ${shard.index} of ${shard.count}, and did not name the others`
}

/** @param shares For each part, the hash ranges to take from it. */
async function join(
  disk: Disk,
  parts: readonly Part[],
  shares: readonly (readonly HashRange[])[],
  path: string,
): Promise<SavedBackup> {
  const counted: CountedPart[] = []
  for (const [at, part] of parts.entries()) {
    const ranges = shares[at] ?? []
    const isOwn = (key: string) => ranges.some((range) => isIn(range, hashOf(key)))
    let itemCount = 0
    await readKeystore(disk, part.path, (key) => {
      if (isOwn(key)) itemCount++
    })
    counted.push({ ...part, isOwn, itemCount })
  }
  const bytes = await joinKeystores(disk, counted, path).catch(cantWrite(path))
  return { bytes, parts, ...(await check(disk, path, 'the joined file is', null)) }
}

// ---------------------------------------------------------------- choosing servers

async function sourcesOf({ io, asked, whom }: ClusterAccess): Promise<Source[]> {
  if (whom === 'load balancer') {
    const status = await fetchRoutedStatus(io, asked, whom)
    if (status.shards) return sourcesIn(status, status.shards)
    return [{ servers: serversOf(status), group: status.cluster }]
  }
  // If the server is unreachable, the backup request will report why.
  const status = await fetchRoutedStatus(io, asked, whom).catch(() => null)
  if (!status?.shards) return [{ servers: asked, group: null }]
  const isAsked = ({ cip, cport }: MemberStatus) =>
    asked.some(({ host, port }) => host === cip && port === cport)
  const own = status.members.find(isAsked)?.id ?? ''
  return sourcesIn(status, status.shards, { server: own, servers: asked })
}

/**
 * Omits shards that are still bootstrapping, or own no keys while the others cover all ranges.
 * @param asked For the shard that contains `server`, only `servers` are queried.
 */
function sourcesIn(
  status: ClusterStatus,
  shards: readonly ShardStatus[],
  asked?: { readonly server: string; readonly servers: readonly Address[] },
): Source[] {
  const joined = new Set(
    status.members.flatMap(({ id, cluster }) => (cluster === null ? [] : [id])),
  )
  const named = shards.flatMap(({ ranges = [] }) => ranges)
  const areAllNamed = difference([ALL_HASHES], named).length === 0
  const bootstrapped = shards.filter(({ members, ranges = [] }, shard) => {
    if (shard === 0) return true
    return areAllNamed ? ranges.length > 0 : members.some((id) => joined.has(id))
  })
  return bootstrapped.map((shard) => {
    const source = sourceOf(status, shard)
    return asked && shard.members.includes(asked.server)
      ? { ...source, servers: asked.servers }
      : source
  })
}

function sourceOf(status: ClusterStatus, { shard, leader, whyNoLeader, members }: ShardStatus) {
  const cluster = clusterOfGroup(status.cluster ?? '')
  const own = status.members.filter(({ id, cluster: group }) => {
    return members.includes(id) && group !== null && clusterOfGroup(group) === cluster
  })
  const group = (own.find(({ id }) => id === leader) ?? own[0])?.cluster ?? null
  try {
    return { group, servers: serversOf({ cluster: group, leader, whyNoLeader, members: own }) }
  } catch (error) {
    throw new Error(`shard ${shard}: ${asError(error).message}`)
  }
}

/** The servers to query: followers first, because the leader is the busiest. */
function serversOf({
  cluster,
  leader,
  members,
  whyNoLeader,
}: Pick<ClusterStatus, 'cluster' | 'leader' | 'members' | 'whyNoLeader'>): Address[] {
  // A load balancer also lists servers of other clusters that register with it by mistake.
  const available = members.filter(
    (each) => each.alive !== false && each.cluster !== null && each.cluster === cluster,
  )
  if (available.length === 0)
    throw new Error(`no server is known: ${whyNoLeader ?? 'none answers'}`)
  const rank = ({ id, voter }: MemberStatus) => (id === leader ? 1 : voter ? 0 : 2)
  return available
    .sort((a, b) => rank(a) - rank(b))
    .map(({ cip, cport }) => ({ host: cip, port: cport }))
}

// ---------------------------------------------------------------- the files

/** The combined progress of all downloads. */
class Downloads {
  readonly progress: DownloadProgress | undefined
  readonly purpose: Purpose
  /** Aborted with the first shard's failure, which ends the other downloads. */
  readonly failure = new AbortController()
  #total = 0

  constructor({ purpose = 'backup', progress }: BackupOptions) {
    this.purpose = purpose
    this.progress = progress?.()
  }

  begin(bytes: number): void {
    this.#total += bytes
    this.progress?.begin(this.#total)
  }

  /** Discounts a partial download before the next server is tried. */
  discard(bytes: number, receivedBytes: number): void {
    this.begin(-bytes)
    this.progress?.add(-receivedBytes)
  }
}

/** @throws the first error, once all downloads have finished or aborted. */
async function takeAll(
  io: Io,
  sources: readonly Source[],
  paths: readonly string[],
  options: BackupOptions,
): Promise<Part[]> {
  // An unwritable directory is reported before any server writes a snapshot.
  for (const path of paths) {
    const file = await io.disk.open(path, { create: true }).catch(cantWrite(path))
    await file.close()
  }
  const downloads = new Downloads(options)
  const taken = sources.map((source, shard) => {
    const part = takeFromAny(io, source, paths[shard] as string, downloads)
    return part.catch((error: Error) => {
      if (downloads.failure.signal.aborted) return null
      const isShard = sources.length > 1 && !(error instanceof FileError || 'code' in error)
      if (isShard) error.message = `shard ${shard}: ${error.message}`
      downloads.failure.abort(error)
      return null
    })
  })
  const parts = await Promise.all(taken)
  downloads.progress?.clear()
  downloads.failure.signal.throwIfAborted()
  return parts.filter((part) => part !== null)
}

/**
 * Asks the servers until one of them sends a complete snapshot.
 * @throws FileError if the file can't be written; otherwise the servers' combined errors.
 */
function takeFromAny(
  io: Io,
  { servers, group }: Source,
  path: string,
  downloads: Downloads,
): Promise<Part> {
  return fetchFromAny({
    servers,
    signal: downloads.failure.signal,
    // If this machine's disk fails, another server would not help.
    isFatal: (error) => error instanceof FileError || 'code' in error,
    async fetch(from, events) {
      const bytes = await fetchInto(io, from, path, downloads, events)
      const what = `server ${addressText(from)}: the received snapshot is`
      return { path, from, bytes, ...(await check(io.disk, path, what, group)) }
    },
  })
}

/** @returns the number of bytes received. */
async function fetchInto(
  io: Io,
  from: Address,
  path: string,
  downloads: Downloads,
  events: FetchEvents,
): Promise<number> {
  // Until the first chunk arrives, the file may belong to the request to another server.
  let file = null as DiskFile | null
  let expected = 0
  let offset = 0
  try {
    const sink: BackupSink = {
      begin(bytes) {
        expected = bytes
        downloads.begin(bytes)
      },
      async write(chunk) {
        file ??= await io.disk.open(path, { create: true }).catch(cantWrite(path))
        await file.write([chunk], offset).catch(cantWrite(path))
        offset += chunk.length
        downloads.progress?.add(chunk.length)
      },
    }
    await fetchBackup(io, from, sink, downloads.purpose, events)
    await file?.datasync().catch(cantWrite(path))
    return offset
  } catch (error) {
    downloads.discard(expected, offset)
    throw error
  } finally {
    downloads.progress?.clear()
    await file?.close()
  }
}

/**
 * Reads the whole file to verify it.
 * @param what The beginning of the error message.
 * @param group The group ID that the file must have; null for any.
 * @throws Error if the file is corrupt, or belongs to another cluster.
 */
async function check(
  disk: Disk,
  path: string,
  what: string,
  group: string | null,
): Promise<{ header: KeystoreHeader; itemCount: number }> {
  let itemCount = 0
  const header = await readKeystore(disk, path, () => itemCount++).catch((error: Error) => {
    if ('code' in error) throw error
    throw new Error(`${what} corrupt: ${error.message}`)
  })
  if (!header) throw new Error(`${path} is gone`)
  // A server of another cluster may use the address by now.
  if (group !== null && header.clusterId !== group) {
    throw new Error(`${what} from cluster ${header.clusterId}, not ${group}`)
  }
  return { header, itemCount }
}
