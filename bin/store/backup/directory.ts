/**
 * Takes a backup into a directory, and deletes old ones (`store backup --to`).
 *
 * A file is a cluster's own only if both its name and its header say so. Other clusters may
 * therefore share the directory, and a new, empty cluster never displaces its predecessor's backups.
 */
import { join } from 'node:path'
import type { Cluster } from '../../../src/admin/cluster.ts'
import { fetchStatus } from '../../../src/admin/fetch-status.ts'
import type { Disk } from '../../../src/io/io.ts'
import { readOnlyDisk } from '../../../src/io/read-only-disk.ts'
import { originOf } from '../../../src/protocol/cluster/cluster-id.ts'
import { withoutShard } from '../../../src/protocol/cluster/shard-map.ts'
import { readKeystoreHeader } from '../../../src/server/keystore/keystore-file.ts'
import { cantWrite } from '../../client/outcome.ts'
import { type Backup, takeBackup } from '../../lib/backup.ts'

/** Captures the cluster ID, the time, and the suffix of a file that `takeBackup` left unfinished. */
const NAME =
  /^raftcached-(.+)-(\d{4}-\d\d-\d\dT\d{6}Z)\.keystore((?:\.joined|\.shard-\d+\.\d+)?\.tmp)?$/

export interface Rotated {
  readonly path: string
  readonly backup: Backup
  readonly deleted: readonly string[]
}

/** The backups of one cluster in one directory. */
export class BackupDirectory {
  readonly #cluster: Cluster
  readonly #disk: Disk
  readonly #path: string
  readonly #id: string

  private constructor(cluster: Cluster, path: string, id: string) {
    this.#cluster = cluster
    this.#disk = cluster.io.disk
    this.#path = path
    this.#id = id
  }

  /** Creates the directory if it is missing. @throws Error if the cluster cannot be reached. */
  static async open(cluster: Cluster, path: string): Promise<BackupDirectory> {
    const status = await fetchStatus(cluster.io, cluster.asked, cluster.whom)
    if (status.cluster === null) throw new Error(`there is no cluster yet: ${status.whyNoLeader}`)
    await cluster.io.disk.makeDirectory(path).catch(cantWrite(path))
    return new BackupDirectory(cluster, path, idOf(status.cluster))
  }

  /** When the newest backup began, as Unix milliseconds; null if there is none. */
  async newestMs(): Promise<number | null> {
    const [, , time] = NAME.exec((await this.#backups()).at(-1) ?? '') ?? []
    return time === undefined ? null : Date.parse(time.replace(/(\d\d)(\d\d)Z$/, ':$1:$2Z'))
  }

  /**
   * Takes a backup. Only once that is verified and durable are the oldest ones deleted.
   * @param keep How many backups remain, including the new one.
   */
  async add(keep: number, take: typeof takeBackup = takeBackup): Promise<Rotated> {
    const disk = this.#disk
    const lockPath = join(this.#path, `.raftcached-${this.#id}.lock`)
    const lock = await disk.lock(lockPath).catch(cantWrite(lockPath))
    if (!lock) throw new Error(`another backup of this cluster is being written to ${this.#path}`)
    try {
      await this.#remove(await this.#names('unfinished'))
      const older = await this.#backups()
      const path = await this.#unusedPath()
      const backup = await take(this.#cluster, path)
      const deleted = await this.#remove(older.slice(0, Math.max(0, older.length + 1 - keep)))
      return { path, backup, deleted }
    } finally {
      await lock.release()
    }
  }

  /** The names that this cluster's backups have, oldest first. */
  async #names(kind: 'finished' | 'unfinished'): Promise<string[]> {
    const names = await this.#disk.list(this.#path).catch(cantWrite(this.#path))
    return names.filter((name) => {
      const [, id, , suffix] = NAME.exec(name) ?? []
      return id === this.#id && (suffix === undefined) === (kind === 'finished')
    })
  }

  async #backups(): Promise<string[]> {
    const disk = readOnlyDisk(this.#disk)
    const own: string[] = []
    for (const name of await this.#names('finished')) {
      const header = await readKeystoreHeader(disk, join(this.#path, name)).catch(() => null)
      if (header && idOf(header.clusterId) === this.#id) own.push(name)
    }
    return own
  }

  async #unusedPath(): Promise<string> {
    const used = await this.#names('finished')
    for (let timeMs = this.#cluster.io.clock.wallMs(); ; timeMs += 1_000) {
      const time = new Date(timeMs).toISOString().replace(/:|\.\d+/g, '')
      const name = `raftcached-${this.#id}-${time}.keystore`
      if (!used.includes(name)) return join(this.#path, name)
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
