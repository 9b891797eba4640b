/** Takes a backup of a running cluster, for `store backup` and `client export`. */
import { dirname } from 'node:path'
import type { Cluster } from '../../src/admin/cluster.ts'
import { fetchStatus } from '../../src/admin/fetch-status.ts'
import { fetchBackup } from '../../src/client/backup-client.ts'
import { LoginError } from '../../src/client/login.ts'
import { type Address, addressText, asError, type Disk, type Io } from '../../src/io/io.ts'
import {
  ALL_HASHES,
  difference,
  type HashRange,
  isIn,
} from '../../src/protocol/cluster/hash-ranges.ts'
import { clusterOfGroup } from '../../src/protocol/cluster/shard-map.ts'
import type { ClusterStatus, MemberStatus, ShardStatus } from '../../src/protocol/cluster/status.ts'
import { hashOf } from '../../src/protocol/key-hash.ts'
import {
  type CountedPart,
  joinKeystores,
  type KeystorePart,
} from '../../src/server/keystore/join-keystores.ts'
import { type KeystoreHeader, readKeystore } from '../../src/server/keystore/keystore-file.ts'
import { cantWrite, FileError } from '../client/outcome.ts'
import { sharesOf } from './backup-parts.ts'
import { Progress } from './output.ts'
import { onStopSignal, type StopSignal } from './signals.ts'

/** While keys move, the files of all shards may lack some. So often they are asked for further ones. */
const TURNS_MAX = 10

export interface Backup {
  readonly bytes: number
  readonly header: KeystoreHeader
  readonly itemCount: number
  /** What was taken, from one server of each shard. */
  readonly parts: readonly Part[]
}

interface Part extends KeystorePart {
  readonly from: Address
  readonly bytes: number
}

/** Who has the keys of a shard. */
interface Source {
  /** In the order in which to ask them. */
  readonly servers: readonly Address[]
  /** The id of the group that the backup must be of; null for any. */
  readonly group: string | null
}

/**
 * Takes a backup. The file at `path` is replaced only once the new one is complete and checked.
 *
 * Of several shards all are asked at the same time, each for a file of its own. Then these are joined
 * into one, which any command takes that takes a backup.
 */
export async function takeBackup(cluster: Cluster, path: string): Promise<Backup> {
  const { io, servers } = cluster
  const { disk } = io
  const directory = dirname(path)
  const first = `${path}.tmp`
  const joined = `${path}.joined.tmp`
  const paths = new Set([first, joined])
  const removeAll = async () => {
    for (const each of paths) await disk.remove(each).catch(() => {})
  }
  const removal = atSignal(removeAll)
  try {
    const parts: Part[] = []
    let shares = sharesOf([])
    for (let turn = 0; shares.missing.length > 0; turn++) {
      if (turn === TURNS_MAX) throw new Error(whyIncomplete(parts))
      const sources = await sourcesOf(cluster)
      const places = sources.map((_, shard) => {
        return sources.length === 1 && turn === 0 ? first : `${path}.shard-${shard}.${turn}.tmp`
      })
      for (const place of places) paths.add(place)
      parts.push(...(await takeAll(servers, sources, places)))
      shares = sharesOf(parts.map(({ header }) => header.config))
    }
    const [only] = parts
    const isSole = parts.length === 1 && only !== undefined
    const backup = isSole ? { ...only, parts } : await join(disk, parts, shares.ranges, joined)
    await disk.rename(isSole ? only.path : joined, path).catch(cantWrite(path))
    await disk.syncDirectory(directory).catch(cantWrite(path))
    return backup
  } catch (error) {
    await removeAll()
    throw error
  } finally {
    removal.cancel()
  }
}

/** There may be shards that nobody was asked for, as a server did not name them. */
function whyIncomplete(parts: readonly Part[]): string {
  const [{ header, from } = {}] = parts
  const { shard } = header?.config ?? {}
  if (!from || !shard || shard.count <= parts.length / TURNS_MAX) {
    return 'some keys were on their way from one shard to another each time: try again, or store shards --cancel first'
  }
  const who = `server ${addressText(from)}`
  return `${who} has shard ${shard.index} of ${shard.count}, and did not name the others`
}

/** @param shares For each part the hashes whose keys are taken from it. */
async function join(
  disk: Disk,
  parts: readonly Part[],
  shares: readonly (readonly HashRange[])[],
  path: string,
): Promise<Backup> {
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

// ---------------------------------------------------------------- whom to ask

async function sourcesOf({ io, asked, whom }: Cluster): Promise<Source[]> {
  if (whom === 'load balancer') {
    const status = await fetchStatus(io, asked)
    if (status.shards) return sourcesIn(status, status.shards)
    return [{ servers: serversOf(status), group: status.cluster }]
  }
  // If it does not answer, it will say why when it is asked for the backup.
  const status = await fetchStatus(io, asked, whom).catch(() => null)
  if (!status?.shards) return [{ servers: asked, group: null }]
  const isAsked = ({ cip, cport }: MemberStatus) =>
    asked.some(({ host, port }) => host === cip && port === cport)
  const own = status.members.find(isAsked)?.id ?? ''
  return sourcesIn(status, status.shards, { server: own, servers: asked })
}

/**
 * Those shards are left out that are only being founded, or have no keys as the others have all.
 * @param asked Of the shard with this server, only these are asked.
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
  const founded = shards.filter(({ members, ranges = [] }, shard) => {
    if (shard === 0) return true
    return areAllNamed ? ranges.length > 0 : members.some((id) => joined.has(id))
  })
  return founded.map((shard) => {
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

/** The servers to ask, followers first, because the leader has the most work. */
function serversOf({
  cluster,
  leader,
  members,
  whyNoLeader,
}: Pick<ClusterStatus, 'cluster' | 'leader' | 'members' | 'whyNoLeader'>): Address[] {
  // A load balancer also names servers of other clusters that use it by mistake.
  const able = members.filter(
    (each) => each.alive !== false && each.cluster !== null && each.cluster === cluster,
  )
  if (able.length === 0) throw new Error(`no server is known: ${whyNoLeader ?? 'none answers'}`)
  const rank = ({ id, voter }: MemberStatus) => (id === leader ? 1 : voter ? 0 : 2)
  return able
    .sort((a, b) => rank(a) - rank(b))
    .map(({ cip, cport }) => ({ host: cip, port: cport }))
}

// ---------------------------------------------------------------- the files

/** What comes from all servers together. */
class Receiving {
  readonly progress: Progress
  /** Why one shard has no backup: then those of the others need not go on. */
  failure: Error | null = null
  #total = 0

  constructor(io: Io) {
    this.progress = new Progress(io.clock)
  }

  begin(bytes: number): void {
    this.#total += bytes
    this.progress.begin(this.#total)
  }

  /** A server sent only so much of its file, and the next one is asked. */
  beginAnew(bytes: number, receivedBytes: number): void {
    this.begin(-bytes)
    this.progress.add(-receivedBytes)
  }
}

/** @throws the first error, once all that was under way has ended. */
async function takeAll(
  io: Io,
  sources: readonly Source[],
  paths: readonly string[],
): Promise<Part[]> {
  const receiving = new Receiving(io)
  const taken = sources.map((source, shard) => {
    const part = takeFromAny(io, source, paths[shard] as string, receiving)
    return part.catch((error: Error) => {
      if (receiving.failure) return null
      const isShard = sources.length > 1 && !(error instanceof FileError || 'code' in error)
      if (isShard) error.message = `shard ${shard}: ${error.message}`
      receiving.failure = error
      return null
    })
  })
  const parts = await Promise.all(taken)
  receiving.progress.clear()
  if (receiving.failure) throw receiving.failure
  return parts.filter((part) => part !== null)
}

/**
 * Tries one server after the other until one sends a complete backup.
 * @throws FileError if the file can't be written; LoginError if a server refused the login; else an
 * Error with what each server said.
 */
async function takeFromAny(
  io: Io,
  { servers, group }: Source,
  path: string,
  receiving: Receiving,
): Promise<Part> {
  const failures: Error[] = []
  for (const from of servers) {
    try {
      const bytes = await fetchInto(io, from, path, receiving)
      const what = `server ${addressText(from)}: what came is`
      return { path, from, bytes, ...(await check(io.disk, path, what, group)) }
    } catch (error) {
      if (receiving.failure) throw receiving.failure
      // If this machine's disk fails, another server would not help.
      if (!(error instanceof Error) || error instanceof FileError || 'code' in error) throw error
      failures.push(error)
    }
  }
  throw joined(failures)
}

/**
 * Joins the errors into one. If any of them is a LoginError so is the result, because the command
 * has an exit status for that.
 */
function joined(failures: readonly Error[]): Error {
  const words = failures.map(({ message }) => message).join('; ')
  const refusal = failures.find((failure) => failure instanceof LoginError)
  return refusal ? new LoginError(words, refusal.isFinal) : new Error(words)
}

/** @returns how many bytes were received. */
async function fetchInto(
  io: Io,
  from: Address,
  path: string,
  receiving: Receiving,
): Promise<number> {
  const file = await io.disk.open(path, { create: true }).catch(cantWrite(path))
  let expected = 0
  let offset = 0
  try {
    await fetchBackup(io, from, {
      begin(bytes) {
        expected = bytes
        receiving.begin(bytes)
      },
      async write(piece) {
        if (receiving.failure) throw receiving.failure
        await file.write([piece], offset).catch(cantWrite(path))
        offset += piece.length
        receiving.progress.add(piece.length)
      },
    })
    await file.datasync().catch(cantWrite(path))
    return offset
  } catch (error) {
    receiving.beginAnew(expected, offset)
    throw error
  } finally {
    receiving.progress.clear()
    await file.close()
  }
}

/**
 * Reads the whole file to check it.
 * @param what Begins the sentence that says what is wrong.
 * @param group The id of the group that it must be of; null for any.
 * @throws Error if it is damaged, or of another cluster.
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
    throw new Error(`${what} damaged: ${error.message}`)
  })
  if (!header) throw new Error(`${path} is gone`)
  // A server of another cluster may use the address by now.
  if (group !== null && header.clusterId !== group) {
    throw new Error(`${what} of cluster ${header.clusterId}, not of ${group}`)
  }
  return { header, itemCount }
}

/** The exit status after each signal, as shells define it. */
export const SIGNAL_EXIT: Readonly<Record<StopSignal, number>> = {
  SIGHUP: 129,
  SIGINT: 130,
  SIGTERM: 143,
}

/** Removes the incomplete files when the command is interrupted. */
function atSignal(removeAll: () => Promise<void>): { cancel(): void } {
  return onStopSignal((signal) => {
    const exit = () => process.exit(SIGNAL_EXIT[signal])
    removeAll().then(exit, exit)
  })
}
