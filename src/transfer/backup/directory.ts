/**
 * Takes a backup into a directory, and deletes old ones (`raftcached backup --to`).
 *
 * A file is a cluster's own only if both its name and its header say so. Other clusters may
 * therefore share the directory, and a new, empty cluster never displaces its predecessor's backups.
 */
import { join } from 'node:path'
import type { ClusterAccess } from '../../admin/cluster.ts'
import { fetchStatus } from '../../admin/fetch-status.ts'
import { type Disk, type FileLock, sleep } from '../../io/io.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { originOf } from '../../protocol/cluster/cluster-id.ts'
import { withoutShard } from '../../protocol/cluster/shard-map.ts'
import { readKeystoreHeader } from '../../server/keystore/keystore-file.ts'
import { cantWrite } from '../errors.ts'
import { oldestFirst, ownBackups, type StoredBackup } from './retention.ts'
import { type SavedBackup, takeBackup } from './take.ts'

/** Captures the cluster ID, the time, and the suffix of a file that `takeBackup` left unfinished. */
const NAME =
  /^raftcached-(.+)-(\d{4}-\d\d-\d\dT\d{6}Z)\.keystore((?:\.joined|\.shard-\d+\.\d+)?\.tmp)?$/

/** A cluster and a recovered copy of it use the same names, so their backups take turns. */
const LOCK_WAIT_MS = 10_000
const LOCK_RETRY_MS = 500

export interface Rotated {
  readonly path: string
  readonly backup: SavedBackup
  readonly deleted: readonly string[]
}

/** The backups of one cluster in one directory. */
export class BackupDirectory {
  readonly #cluster: ClusterAccess
  readonly #disk: Disk
  readonly #path: string
  readonly #clusterId: string
  readonly #id: string

  private constructor(cluster: ClusterAccess, path: string, clusterId: string) {
    this.#cluster = cluster
    this.#disk = cluster.io.disk
    this.#path = path
    this.#clusterId = clusterId
    this.#id = idOf(clusterId)
  }

  /** Creates the directory if it is missing. @throws Error if the cluster cannot be reached. */
  static async open(cluster: ClusterAccess, path: string): Promise<BackupDirectory> {
    const status = await fetchStatus(cluster.io, cluster.asked, cluster.whom)
    if (status.cluster === null) throw new Error(`there is no cluster yet: ${status.whyNoLeader}`)
    await cluster.io.disk.makeDirectory(path).catch(cantWrite(path))
    return new BackupDirectory(cluster, path, status.cluster)
  }

  /** When the newest backup began, as Unix milliseconds; null if there is none. */
  async newestMs(): Promise<number | null> {
    const newest = ownBackups(await this.#backups(), this.#clusterId).at(-1)
    const [, , time] = NAME.exec(newest?.name ?? '') ?? []
    return time === undefined ? null : Date.parse(time.replace(/(\d\d)(\d\d)Z$/, ':$1:$2Z'))
  }

  /**
   * Takes a backup. Only once that is verified and durable are the oldest ones deleted.
   * @param keep How many backups remain, including the new one.
   */
  async add(keep: number, take: typeof takeBackup = takeBackup): Promise<Rotated> {
    const lock = await this.#lock()
    try {
      await this.#remove(await this.#names('unfinished'))
      const older = await this.#backups()
      const name = await this.#unusedName()
      const path = join(this.#path, name)
      const backup = await take(this.#cluster, path)
      const own = ownBackups(older, backup.header.clusterId)
      const surplus = own.slice(0, Math.max(0, own.length + 1 - keep))
      // The backup is good even if this fails, and its header then tells its order.
      await this.#writeOrder([...older.map((each) => each.name), name]).catch(() => {})
      const deleted = await this.#remove(surplus.map((each) => each.name))
      return { path, backup, deleted }
    } finally {
      await lock.release()
    }
  }

  async #lock(): Promise<FileLock> {
    const path = join(this.#path, `.raftcached-${this.#id}.lock`)
    for (let waitedMs = 0; ; waitedMs += LOCK_RETRY_MS) {
      const lock = await this.#disk.lock(path).catch(cantWrite(path))
      if (lock) return lock
      if (waitedMs >= LOCK_WAIT_MS) {
        throw new Error(`another backup of this cluster is being written to ${this.#path}`)
      }
      await sleep(this.#cluster.io.timers, LOCK_RETRY_MS)
    }
  }

  /** The file that lists the backups in the order in which they were taken. */
  get #orderPath(): string {
    return join(this.#path, `.raftcached-${this.#id}.order`)
  }

  /** Writes in place: a truncated list is still correct, and no temporary file can be left. */
  async #writeOrder(names: readonly string[]): Promise<void> {
    const file = await this.#disk.open(this.#orderPath, { create: true })
    try {
      await file.write([Buffer.from(`${names.join('\n')}\n`)], 0)
      await file.datasync()
    } finally {
      await file.close()
    }
  }

  /** The names that this cluster's backups have, sorted. */
  async #names(kind: 'finished' | 'unfinished'): Promise<string[]> {
    const names = await this.#disk.list(this.#path).catch(cantWrite(this.#path))
    return names.filter((name) => {
      const [, id, , suffix] = NAME.exec(name) ?? []
      return id === this.#id && (suffix === undefined) === (kind === 'finished')
    })
  }

  /** The backups of this cluster and of its recoveries, oldest first. */
  async #backups(): Promise<StoredBackup[]> {
    const disk = readOnlyDisk(this.#disk)
    const backups: StoredBackup[] = []
    for (const name of await this.#names('finished')) {
      const header = await readKeystoreHeader(disk, join(this.#path, name)).catch(() => null)
      if (header && idOf(header.clusterId) === this.#id) backups.push({ name, header })
    }
    const order = await disk.readFile(this.#orderPath).catch(() => null)
    return oldestFirst(backups, order?.toString().split('\n') ?? [])
  }

  async #unusedName(): Promise<string> {
    const used = await this.#names('finished')
    for (let timeMs = this.#cluster.io.clock.wallMs(); ; timeMs += 1_000) {
      const time = new Date(timeMs).toISOString().replace(/:|\.\d+/g, '')
      const name = `raftcached-${this.#id}-${time}.keystore`
      if (!used.includes(name)) return name
    }
  }

  /** @returns the paths of the deleted files. */
  async #remove(names: readonly string[]): Promise<string[]> {
    const paths = names.map((name) => join(this.#path, name))
    for (const path of paths) {
      await this.#disk.remove(path).catch((error: NodeJS.ErrnoException) => {
        throw new Error(`${path} can't be deleted (${error.code ?? error.message})`)
      })
    }
    return paths
  }
}

/** The part of an ID that resharding and recovery preserve, in a form that is safe in a name. */
function idOf(clusterId: string): string {
  return encodeURIComponent(originOf(withoutShard(clusterId)))
}
