/**
 * An in-memory disk that tracks readable and durable state separately.
 *
 * `fail`, `hold`, `haltAt` and `flipBit` inject faults. `crash` and `kill` return the disk as the
 * next start finds it; calls on the old disk never resolve, like those of a dead process.
 *
 * A write is readable at once, and durable after a datasync of its file. A creation, rename or
 * removal is durable after a sync of its directory. After a failed sync the data stays readable,
 * but no later sync makes it durable. The disk is deterministic: it has one seeded random source
 * and reads no clock.
 */
import { basename, dirname } from 'node:path/posix'
import type { Disk, DiskFile, FileId, FileLock, OpenOptions } from '../../../src/io/io.ts'
import { seededRandom } from '../random.ts'

/** The unit of atomic writes. */
export const SECTOR_BYTES = 512
const SIZE_BYTES = 16 * 1024 * 1024
/** The size of a disk that is shared with other programs; see `availableBytes`. */
const SHARED_SIZE_BYTES = 2 ** 35

/** What a power loss does to each unsynced change. */
export type Fate = 'lose' | 'keep' | 'random'

export interface CrashPolicy {
  /** `random` decides per sector; `torn` keeps every write, but only a prefix of the newest. */
  readonly contents: Fate | 'torn'
  readonly names: Fate
}

export const LOSE: CrashPolicy = { contents: 'lose', names: 'lose' }
export const KEEP: CrashPolicy = { contents: 'keep', names: 'keep' }

/** The randomized policies give a different result for each crash. */
export const CRASH_POLICIES: readonly CrashPolicy[] = [
  { contents: 'lose', names: 'lose' },
  { contents: 'lose', names: 'keep' },
  { contents: 'keep', names: 'lose' },
  { contents: 'keep', names: 'keep' },
  { contents: 'torn', names: 'keep' },
  { contents: 'torn', names: 'random' },
  { contents: 'random', names: 'keep' },
  { contents: 'random', names: 'random' },
]

export type MutationKind =
  'makeDirectory' | 'create' | 'write' | 'datasync' | 'rename' | 'remove' | 'syncDirectory'

export interface Mutation {
  readonly kind: MutationKind
  readonly path: string
  /** Set for writes. */
  readonly bytes?: Buffer
}

export interface MemoryDiskOptions {
  readonly random?: () => number
  /** Called as each change begins; it takes effect when the promise resolves. */
  readonly latency?: (mutation: Mutation) => Promise<void>
}

export class MemoryDisk implements Disk {
  /** Number of mutating calls started so far. */
  mutationCount = 0
  /** The mutation with this number starts but never completes, and the disk halts. */
  haltAt = Number.POSITIVE_INFINITY
  /** Nothing can be written or created. */
  isFull = false
  /** Remaining free space. */
  roomBytes = Number.MAX_SAFE_INTEGER
  /** Whether a write has exceeded `roomBytes`. */
  isOverrun = false
  /** Limit on total file size, not reported by `freeBytes`. A write that exceeds it is partial. */
  quotaBytes = Number.POSITIVE_INFINITY
  /** The capacity, both enforced and reported. */
  diskBytes = Number.POSITIVE_INFINITY
  /** What other programs leave of the capacity. Unlike `roomBytes`, it includes the files. */
  availableBytes = Number.POSITIVE_INFINITY
  /** Another program takes all free space, at once. Files can be created and overwritten. */
  isTakenByOthers = false
  /** No file can be created. */
  hasNoInodes = false
  /** Every change fails with this code, as on a disk that is read-only or broken. */
  failsWith: 'EROFS' | 'EIO' | null = null
  readonly halted: Promise<void>
  /** Called as each change begins. */
  onMutation: (mutation: Mutation) => void = () => {}

  readonly #random: () => number
  readonly #options: MemoryDiskOptions
  #directories = new Map<string, Directory>()
  readonly #locks = new Set<string>()
  readonly #holds = new Map<MutationKind, Promise<void>>()
  readonly #failures: { kind: MutationKind; left: number; code: string }[] = []
  #writeCount = 0
  #device = String(newInodeNumber())
  #isHalted = false
  #resolveHalted = (): void => {}

  constructor(options: MemoryDiskOptions = {}) {
    this.#options = options
    this.#random = options.random ?? seededRandom(1)
    this.halted = new Promise((resolve) => {
      this.#resolveHalted = resolve
    })
  }

  // ---------------------------------------------------------------- faults

  /** Simulates a power loss. Call it again for another outcome of the same crash. */
  crash({ contents, names }: CrashPolicy): MemoryDisk {
    this.halt()
    const newest = this.#newestWrite()
    const survivors = new Map<Inode, Inode>()
    const survive = (inode: Inode): Inode => {
      let survivor = survivors.get(inode)
      if (!survivor) {
        const bytes = this.#afterCrash(inode, contents, newest)
        survivor = new Inode(bytes, bytes.copy(), [], inode.number)
        survivors.set(inode, survivor)
      }
      return survivor
    }
    return this.#successor(({ durable, unsynced }) => {
      const kept = unsynced.filter(() => this.#survives(names))
      const entries = applyChanges(durable, kept, survive)
      return { readable: entries, durable: new Map(entries), unsynced: [] }
    })
  }

  /** Simulates a process crash: all data stays readable, and unsynced data stays unsynced. */
  kill(): MemoryDisk {
    this.halt()
    const copies = new Map<Inode, Inode>()
    const copy = (inode: Inode): Inode => {
      const copied = copies.get(inode) ?? inode.copy()
      copies.set(inode, copied)
      return copied
    }
    return this.#successor(({ readable, durable, unsynced }) => ({
      readable: applyChanges(readable, [], copy),
      durable: applyChanges(durable, [], copy),
      unsynced: unsynced.map((change) =>
        change.map(([name, inode]): NameChange => [name, inode && copy(inode)]),
      ),
    }))
  }

  /** From now on nothing happens and no call resolves. */
  halt(): void {
    this.#isHalted = true
    this.#resolveHalted()
  }

  /** The `nth` change of this kind from now on fails. */
  fail(kind: MutationKind, nth = 1, code = 'EIO'): void {
    this.#failures.push({ kind, left: nth, code })
  }

  /** Cancels the injected failures that have not yet occurred. */
  forgetFailures(): void {
    this.#failures.length = 0
  }

  /** A new disk in the same machine. */
  emptied(): MemoryDisk {
    const disk = new MemoryDisk({ ...this.#options, random: this.#random })
    disk.diskBytes = this.diskBytes
    disk.availableBytes = this.availableBytes
    return disk
  }

  /**
   * Copies the files to another machine's disk, where unsynced data is durable too.
   * @param isClone Copies the device instead of each file, which preserves the inode numbers.
   */
  copied(options: MemoryDiskOptions, isClone: boolean): MemoryDisk {
    const disk = new MemoryDisk(options)
    disk.diskBytes = this.diskBytes
    disk.availableBytes = this.availableBytes
    for (const [path, { readable }] of this.#directories) {
      const names = [...readable].map(([name, inode]): [string, Inode] => {
        const contents = inode.readable.copy()
        const number = isClone ? inode.number : newInodeNumber()
        return [name, new Inode(contents, contents.copy(), [], number)]
      })
      disk.#directories.set(path, {
        readable: new Map(names),
        durable: new Map(names),
        unsynced: [],
      })
    }
    return disk
  }

  /** A clone that takes the place of this device, as when a machine is restored. */
  image(options: MemoryDiskOptions): MemoryDisk {
    const disk = this.copied(options, true)
    disk.#device = this.#device
    return disk
  }

  /** Deletes everything, or replaces each file with a copy. Open files remain usable. @returns the reverse. */
  detachFiles(isCopied: boolean): () => void {
    const before = this.#directories
    this.#directories = isCopied ? this.copied({}, false).#directories : new Map()
    return () => {
      this.#directories = before
    }
  }

  /** Blocks changes of this kind until the returned function is called. */
  hold(kind: MutationKind): () => void {
    let release = (): void => {}
    this.#holds.set(
      kind,
      new Promise((resolve) => {
        release = () => {
          this.#holds.delete(kind)
          resolve()
        }
      }),
    )
    return () => release()
  }

  /** Flips one bit in both the readable and the durable contents. */
  flipBit(path: string, offset: number, bit = 0): void {
    const inode = this.#inode(path)
    for (const contents of [inode.readable, inode.durable]) {
      if (offset >= contents.length) continue
      const [byte = 0] = contents.read(offset, 1)
      contents.write(Buffer.of(byte ^ (1 << bit)), offset)
    }
  }

  /** Replaces a file, at once and durably. */
  put(path: string, bytes: Uint8Array): void {
    const contents = new Contents()
    contents.write(bytes, 0)
    const inode = new Inode(contents, contents.copy(), [])
    const directory = this.#directory(dirname(path))
    directory.readable.set(basename(path), inode)
    directory.durable.set(basename(path), inode)
  }

  /** Creates a directory and its parents, likewise. */
  putDirectory(path: string): void {
    for (let made = path; made !== '.' && made !== '/'; made = dirname(made)) {
      if (!this.#directories.has(made)) this.#directories.set(made, emptyDirectory())
    }
  }

  /** Renames a directory with all its contents, likewise. @param to null removes the directory. */
  moveDirectory(from: string, to: string | null): void {
    for (const [path, directory] of [...this.#directories]) {
      if (path !== from && !path.startsWith(`${from}/`)) continue
      this.#directories.delete(path)
      if (to !== null) this.#directories.set(to + path.slice(from.length), directory)
    }
  }

  kindOf(path: string): 'file' | 'directory' | null {
    if (this.#directories.has(path)) return 'directory'
    return this.#directories.get(dirname(path))?.readable.has(basename(path)) ? 'file' : null
  }

  /** Unlike `list`, includes the subdirectories. */
  namesIn(path: string): string[] {
    const children = [...this.#directories.keys()].filter(
      (each) => each.startsWith(path) && dirname(each) === path,
    )
    const files = this.#directories.get(path)?.readable.keys() ?? []
    return [...files, ...children.map((each) => basename(each))].sort()
  }

  /** The readable contents of a file. */
  bytes(path: string): Buffer {
    const { readable } = this.#inode(path)
    return readable.read(0, readable.length)
  }

  /** Whether a file under `prefix` durably contains these bytes. */
  hasDurably(prefix: string, bytes: Buffer): boolean {
    for (const [path, { durable }] of this.#directories) {
      if (!path.startsWith(prefix)) continue
      for (const [name, inode] of durable) {
        // The reserve file has megabytes of filler.
        if (name !== 'reserve' && inode.durable.includes(bytes)) return true
      }
    }
    return false
  }

  /** Paths of all files that can be read. */
  files(): string[] {
    return [...this.#directories].flatMap(([path, { readable }]) =>
      [...readable.keys()].map((name) => `${path}/${name}`),
    )
  }

  // ---------------------------------------------------------------- Disk

  makeDirectory(path: string): Promise<void> {
    return this.#mutate({ kind: 'makeDirectory', path }, () => this.putDirectory(path))
  }

  async list(path: string): Promise<string[]> {
    await this.#yieldUnlessHalted()
    return [...(this.#directories.get(path)?.readable.keys() ?? [])].sort()
  }

  async readFile(path: string): Promise<Buffer | null> {
    await this.#yieldUnlessHalted()
    const inode = this.#directories.get(dirname(path))?.readable.get(basename(path))
    return inode ? inode.readable.read(0, inode.readable.length) : null
  }

  async open(path: string, { create, isDurable = false }: OpenOptions): Promise<DiskFile> {
    if (!create) {
      await this.#yieldUnlessHalted()
      return this.#handle(path, this.#inode(path), isDurable)
    }
    const inode = new Inode(new Contents(), new Contents(), [])
    await this.#mutate({ kind: 'create', path }, () =>
      this.#rename(path, [[basename(path), inode]]),
    )
    return this.#handle(path, inode, isDurable)
  }

  rename(from: string, to: string): Promise<void> {
    return this.#mutate({ kind: 'rename', path: to }, () => {
      const inode = this.#inode(from)
      const changes: NameChange[] = [
        [basename(from), null],
        [basename(to), inode],
      ]
      if (dirname(from) === dirname(to)) return this.#rename(to, changes)
      this.#rename(from, changes.slice(0, 1))
      this.#rename(to, changes.slice(1))
    })
  }

  remove(path: string): Promise<void> {
    return this.#mutate({ kind: 'remove', path }, () => {
      this.#inode(path)
      this.#rename(path, [[basename(path), null]])
    })
  }

  syncDirectory(path: string): Promise<void> {
    return this.#mutate({ kind: 'syncDirectory', path }, () => {
      const directory = this.#directory(path)
      directory.durable = applyChanges(directory.durable, directory.unsynced, (inode) => inode)
      directory.unsynced = []
    })
  }

  async freeBytes(): Promise<number> {
    await this.#yieldUnlessHalted()
    if (this.isTakenByOthers || this.hasNoInodes) return 0
    const limitBytes = Math.min(this.diskBytes, this.availableBytes)
    if (limitBytes === Number.POSITIVE_INFINITY) return this.roomBytes
    return Math.max(0, Math.min(this.roomBytes, limitBytes - this.usedBytes))
  }

  /** Only the real disk guards a locked directory. */
  async adoptDirectory(): Promise<void> {}

  async isOutOfInodes(): Promise<boolean> {
    return this.hasNoInodes
  }

  /** Small, so that the disk reserve is small. It is independent of `roomBytes`. */
  async sizeBytes(): Promise<number> {
    await this.#yieldUnlessHalted()
    if (this.availableBytes !== Number.POSITIVE_INFINITY) return SHARED_SIZE_BYTES
    return Math.min(SIZE_BYTES, this.diskBytes)
  }

  async fileId(path: string): Promise<FileId | null> {
    await this.#yieldUnlessHalted()
    const inode = this.#directories.get(dirname(path))?.readable.get(basename(path))
    return inode ? { file: String(inode.number), device: this.#device } : null
  }

  async lock(path: string): Promise<FileLock | null> {
    await this.#yieldUnlessHalted()
    if (this.#locks.has(path)) return null
    this.#locks.add(path)
    return { release: async () => void this.#locks.delete(path) }
  }

  #handle(path: string, inode: Inode, isDurable: boolean): DiskFile {
    let isClosed = false
    const checkOpen = () => {
      if (isClosed) throw diskError('EBADF', path)
    }
    const onSyncFailure = () => {
      inode.durable = this.#afterCrash(inode, 'random', 0)
      inode.unsynced = []
    }
    /** Syncs only this byte range. */
    const syncOnly = (start: number, end: number) => {
      const effect = () => {
        checkOpen()
        // Use the current bytes, so that an earlier unsynced write to the range cannot reappear.
        inode.durable.write(inode.readable.read(start, end - start), start)
        inode.unsynced = inode.unsynced.flatMap((write) => outside(write, start, end))
      }
      return this.#mutate({ kind: 'datasync', path }, effect, onSyncFailure)
    }
    const file: DiskFile = {
      read: async (offset, length, into) => {
        await this.#yieldUnlessHalted()
        checkOpen()
        const bytes = inode.readable.read(offset, length)
        return into ? into.subarray(0, bytes.copy(into)) : bytes
      },
      size: async () => {
        await this.#yieldUnlessHalted()
        checkOpen()
        return inode.readable.length
      },
      write: (chunks, offset) => {
        const all = Buffer.concat(chunks)
        const put = (share: number) => {
          checkOpen()
          // A real write may read the chunks until it completes.
          if (!all.equals(Buffer.concat(chunks))) {
            throw new Error(`a buffer changed while it was being written to ${path}`)
          }
          const bytes = all.subarray(0, Math.floor(share * all.length))
          const overBytes = this.#overQuota(offset + bytes.length - inode.readable.length)
          const fitting = bytes.subarray(0, Math.max(0, bytes.length - overBytes))
          this.#grow(path, offset + fitting.length - inode.readable.length)
          inode.readable.write(fitting, offset)
          inode.unsynced.push({ order: ++this.#writeCount, offset, bytes: fitting })
          if (overBytes > 0) throw diskError('EDQUOT', path)
        }
        return this.#mutate(
          { kind: 'write', path, bytes: all },
          () => put(1),
          () => put(this.#random()),
        )
      },
      datasync: () =>
        this.#mutate(
          { kind: 'datasync', path },
          () => {
            checkOpen()
            for (const { bytes, offset } of inode.unsynced) inode.durable.write(bytes, offset)
            inode.unsynced = []
          },
          onSyncFailure,
        ),
      close: async () => {
        await this.#yieldUnlessHalted()
        isClosed = true
      },
    }
    if (!isDurable) return file
    return {
      ...file,
      write: async (chunks, offset) => {
        await file.write(chunks, offset)
        await syncOnly(offset, offset + Buffer.concat(chunks).length)
      },
    }
  }

  // ---------------------------------------------------------------- inside

  async #yieldUnlessHalted(): Promise<void> {
    await null
    if (this.#isHalted) await new Promise<never>(() => {})
  }

  /** @param onFailure The partial effect of a change that fails. */
  async #mutate(mutation: Mutation, effect: () => void, onFailure = () => {}): Promise<void> {
    await this.#yieldUnlessHalted()
    const { kind, path } = mutation
    this.onMutation(mutation)
    if (++this.mutationCount === this.haltAt) {
      this.halt()
      // The crash policy decides the effect of an interrupted sync.
      if (kind !== 'datasync' && kind !== 'syncDirectory') effect()
    }
    await this.#options.latency?.(mutation)
    await this.#holds.get(kind)
    await this.#yieldUnlessHalted()
    const isRefused =
      kind === 'create' ? this.isFull || this.hasNoInodes : kind === 'write' && this.isFull
    const code = isRefused ? 'ENOSPC' : (this.failsWith ?? this.#takeFailure(kind))
    if (code !== null) {
      onFailure()
      throw diskError(code, path)
    }
    effect()
  }

  /** Removing files does not restore `roomBytes`: underestimating free space is safe. */
  #grow(path: string, bytes: number): void {
    if (bytes <= 0) return
    if (bytes > this.roomBytes) {
      this.isOverrun = true
      throw diskError('ENOSPC', path)
    }
    this.roomBytes -= bytes
  }

  /** The number of bytes by which this growth would exceed the quota. */
  #overQuota(bytes: number): number {
    if (this.isTakenByOthers) return Math.max(0, bytes)
    const limitBytes = Math.min(this.quotaBytes, this.diskBytes, this.availableBytes)
    if (bytes <= 0 || limitBytes === Number.POSITIVE_INFINITY) return 0
    return Math.max(0, this.usedBytes + bytes - limitBytes)
  }

  get usedBytes(): number {
    return this.files().reduce((sum, path) => sum + this.#inode(path).readable.length, 0)
  }

  #takeFailure(kind: MutationKind): string | null {
    for (const [at, failure] of this.#failures.entries()) {
      if (failure.kind !== kind || --failure.left > 0) continue
      this.#failures.splice(at, 1)
      return failure.code
    }
    return null
  }

  #rename(path: string, change: readonly NameChange[]): void {
    const directory = this.#directory(dirname(path))
    directory.readable = applyChanges(directory.readable, [change], (inode) => inode)
    directory.unsynced.push(change)
  }

  #directory(path: string): Directory {
    const directory = this.#directories.get(path)
    if (!directory) throw diskError('ENOENT', path)
    return directory
  }

  #inode(path: string): Inode {
    const inode = this.#directories.get(dirname(path))?.readable.get(basename(path))
    if (!inode) throw diskError('ENOENT', path)
    return inode
  }

  #survives(fate: Fate): boolean {
    return fate === 'random' ? this.#random() < 0.5 : fate === 'keep'
  }

  #newestWrite(): number {
    const files = [...this.#directories.values()].flatMap(({ readable }) => [...readable.values()])
    return Math.max(0, ...files.flatMap(({ unsynced }) => unsynced.map(({ order }) => order)))
  }

  #afterCrash(inode: Inode, fate: CrashPolicy['contents'], newest: number): Contents {
    const contents = inode.durable.copy()
    for (const { order, offset, bytes } of inode.unsynced) {
      if (fate === 'random') this.#writeSomeSectors(contents, bytes, offset)
      else if (fate === 'torn' && order === newest) {
        // Log-uniform, so that short prefixes are as likely as long ones.
        const length = Math.floor((bytes.length + 1) ** this.#random()) - 1
        contents.write(bytes.subarray(0, length), offset)
      } else if (fate !== 'lose') contents.write(bytes, offset)
    }
    // The file size may be durable without the data, which then reads as zeros.
    if (fate === 'random' && this.#survives('random')) contents.extend(inode.readable.length)
    return contents
  }

  #writeSomeSectors(contents: Contents, bytes: Buffer, offset: number): void {
    for (let from = 0; from < bytes.length;) {
      const to = Math.min(bytes.length, from + SECTOR_BYTES - ((offset + from) % SECTOR_BYTES))
      if (this.#survives('random')) contents.write(bytes.subarray(from, to), offset + from)
      from = to
    }
  }

  #successor(inherit: (directory: Directory) => Directory): MemoryDisk {
    const disk = new MemoryDisk({ ...this.#options, random: this.#random })
    disk.isFull = this.isFull
    disk.isTakenByOthers = this.isTakenByOthers
    disk.hasNoInodes = this.hasNoInodes
    disk.failsWith = this.failsWith
    disk.roomBytes = this.roomBytes
    disk.isOverrun = this.isOverrun
    disk.quotaBytes = this.quotaBytes
    disk.diskBytes = this.diskBytes
    disk.availableBytes = this.availableBytes
    disk.#writeCount = this.#writeCount
    disk.#device = this.#device
    for (const [path, directory] of this.#directories) {
      disk.#directories.set(path, inherit(directory))
    }
    return disk
  }
}

/** A name and its new inode, or null if the name is removed. */
type NameChange = readonly [name: string, inode: Inode | null]

interface Directory {
  readable: Map<string, Inode>
  durable: Map<string, Inode>
  /** In order; each change is atomic. */
  unsynced: (readonly NameChange[])[]
}

interface Write {
  readonly order: number
  readonly offset: number
  readonly bytes: Buffer
}

/** Inode numbers have a fixed width, so that files that record them have a fixed size. */
let lastInodeNumber = 1_000_000

/** No decision, random draw or trace may depend on the value. */
function newInodeNumber(): number {
  return ++lastInodeNumber
}

/** The parts of a write that lie outside [start, end). */
function outside({ order, offset, bytes }: Write, start: number, end: number): Write[] {
  const before = bytes.subarray(0, Math.max(0, start - offset))
  const afterAt = Math.max(offset, end)
  const after = bytes.subarray(Math.max(0, end - offset))
  return [
    { order, offset, bytes: before },
    { order, offset: afterAt, bytes: after },
  ].filter((part) => part.bytes.length > 0)
}

class Inode {
  readonly number: number
  readonly readable: Contents
  durable: Contents
  unsynced: Write[]

  constructor(readable: Contents, durable: Contents, unsynced: Write[], number = newInodeNumber()) {
    this.readable = readable
    this.durable = durable
    this.unsynced = unsynced
    this.number = number
  }

  copy(): Inode {
    return new Inode(this.readable.copy(), this.durable.copy(), [...this.unsynced], this.number)
  }
}

/** A growable buffer. */
class Contents {
  #buffer = Buffer.alloc(0)
  /** A copy shares the buffer until either side changes. Every crash copies all files. */
  #isShared = false
  length = 0

  read(offset: number, length: number): Buffer {
    return Buffer.from(this.#buffer.subarray(offset, Math.min(this.length, offset + length)))
  }

  includes(bytes: Buffer): boolean {
    return this.#buffer.subarray(0, this.length).lastIndexOf(bytes) !== -1 // mostly near the end
  }

  write(bytes: Uint8Array, offset: number): void {
    if (bytes.length === 0) return
    this.extend(offset + bytes.length)
    this.#buffer.set(bytes, offset)
  }

  extend(length: number): void {
    if (length > this.#buffer.length || this.#isShared) {
      const grown = Buffer.alloc(Math.max(length, 2 * this.length))
      grown.set(this.#buffer.subarray(0, this.length))
      this.#buffer = grown
      this.#isShared = false
    }
    this.length = Math.max(this.length, length)
  }

  copy(): Contents {
    const copy = new Contents()
    copy.#buffer = this.#buffer
    copy.length = this.length
    copy.#isShared = true
    this.#isShared = true
    return copy
  }
}

function emptyDirectory(): Directory {
  return { readable: new Map(), durable: new Map(), unsynced: [] }
}

function applyChanges(
  names: ReadonlyMap<string, Inode>,
  changes: readonly (readonly NameChange[])[],
  convert: (inode: Inode) => Inode,
): Map<string, Inode> {
  const changed = new Map<string, Inode>()
  for (const [name, inode] of names) changed.set(name, convert(inode))
  for (const [name, inode] of changes.flat()) {
    if (inode) changed.set(name, convert(inode))
    else changed.delete(name)
  }
  return changed
}

function diskError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code })
}

/** A new disk with one empty directory. */
export async function emptyDisk(directory: string): Promise<MemoryDisk> {
  const disk = new MemoryDisk()
  await disk.makeDirectory(directory)
  return disk
}

/** Blocks the opening of paths with this suffix until the returned function is called. */
export function holdOpen(disk: MemoryDisk, suffix: string): () => void {
  const open = disk.open.bind(disk)
  let release = () => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  disk.open = async (path, options) => {
    if (path.endsWith(suffix)) await released
    return open(path, options)
  }
  return release
}
