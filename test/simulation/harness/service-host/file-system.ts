/** The files of a modelled machine, which all its processes share. */
import { dirname } from 'node:path'
import type { FileAccess, HostFiles } from '../../../../src/io/service-host.ts'
import type { MemoryDisk } from '../../../support/io/memory-disk.ts'

const ROOT_ONLY: FileAccess = { mode: 0o600, uid: 0, gid: 0 }

export class ModelFiles implements HostFiles {
  readonly disk: MemoryDisk
  /** Modes and owners are recorded until the next boot, but not enforced. */
  readonly #access = new Map<string, FileAccess>()
  readonly #mounts = new Set<string>()

  constructor(disk: MemoryDisk) {
    this.disk = disk
  }

  textOf(path: string): string | null {
    return this.disk.kindOf(path) === 'file' ? this.disk.bytes(path).toString() : null
  }

  put(path: string, contents: string | Buffer): void {
    this.disk.putDirectory(dirname(path))
    this.disk.put(path, Buffer.from(contents))
  }

  readFile(path: string): Promise<Buffer | null> {
    return this.disk.readFile(path)
  }

  async stat(path: string): Promise<FileAccess | null> {
    return this.disk.kindOf(path) && (this.#access.get(path) ?? ROOT_ONLY)
  }

  async list(directory: string): Promise<string[]> {
    return this.disk.namesIn(directory)
  }

  async writeFile(
    path: string,
    contents: string | Buffer,
    access?: Partial<FileAccess>,
  ): Promise<void> {
    this.#access.set(path, { ...ROOT_ONLY, ...(await this.stat(path)), ...access })
    this.disk.putDirectory(dirname(path))
    await this.disk.syncDirectory(dirname(path))
    this.put(path, contents)
  }

  async makeDirectory(path: string, mode: number): Promise<void> {
    this.disk.putDirectory(path)
    this.#access.set(path, { ...ROOT_ONLY, mode })
  }

  async rename(from: string, to: string): Promise<void> {
    await this.renameUnsynced(from, to)
    for (const path of [to, from]) await this.disk.syncDirectory(dirname(path))
  }

  async renameUnsynced(from: string, to: string): Promise<void> {
    if (this.disk.kindOf(from) !== 'directory') return this.disk.rename(from, to)
    if (this.disk.namesIn(to).length > 0) throw new Error(`ENOTEMPTY: ${to}`)
    this.disk.moveDirectory(from, to)
  }

  async remove(path: string): Promise<void> {
    if ([...this.#mounts].some((mount) => `${mount}/`.startsWith(`${path}/`)))
      throw new Error(`EBUSY: ${path}`)
    if (this.disk.kindOf(path) !== 'file') return this.disk.moveDirectory(path, null)
    await this.disk.remove(path)
    await this.disk.syncDirectory(dirname(path))
  }

  async mountMemory(directory: string): Promise<void> {
    if (this.disk.kindOf(directory) !== 'directory') throw new Error(`ENOENT: ${directory}`)
    this.#mounts.add(directory)
  }

  async unmount(directory: string): Promise<void> {
    if (!this.#mounts.delete(directory)) return
    this.disk.moveDirectory(directory, null)
    this.disk.putDirectory(directory)
  }
}
