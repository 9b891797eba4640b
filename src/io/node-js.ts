/**
 * The real `Io`: Node's clock, random numbers, timers, files and sockets.
 *
 * Files are opened without O_APPEND and written at explicit offsets. Contents become durable by
 * fdatasync or O_DSYNC, names by fsync of the directory. Sockets use noDelay, and allowHalfOpen
 * because a client that has half-closed would otherwise lose its replies.
 */

import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import {
  chmod,
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  stat,
  statfs,
  unlink,
} from 'node:fs/promises'
import net from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { getHeapStatistics } from 'node:v8'
import { findAddresses, listenOnEachFamily, lookUpAll, resolveAhead } from './addresses.ts'
import { cgroupMemoryBytes, cgroupSpareBytes } from './cgroup-memory.ts'
import { NodeDatagramSocket } from './datagrams.ts'
import { collectGarbage } from './heap.ts'
import { acceptInherited, readQueues } from './inherited-connections.ts'
import { isInherited, listenOnInherited } from './inherited-sockets.ts'
import type { Address, Disk, DiskFile, Io, Listener, ListenTls, Network, Stream } from './io.ts'
import { BACKLOG, codeOf, TLS_WANTED } from './io.ts'
import { LockedDirectories } from './locked-directories.ts'
import { createPassingTime } from './passing-time.ts'
import { clearTimeout, monotonicMs, setImmediate, setTimeout, wallMs } from './real-time.ts'
import { listenAtFile } from './socket-file.ts'
import { NodeStream, SharedReadStream } from './socket-stream.ts'
import { startTls, TlsAcceptor } from './tls.ts'
import { TlsStream } from './tls-stream.ts'

/** The longest delay that Node's timers support; with a larger one they fire immediately. */
const DELAY_MS_MAX = 2 ** 31 - 1
/** Idle time before TCP keepalive probes: twice within the minute after which firewalls may forget. */
const KEEPALIVE_S = 25

export function createNodeIo(): Io {
  const clocks = { monotonicMs, wallMs, uptimeMs: () => os.uptime() * 1000 }
  return {
    clock: { ...clocks, passedMs: createPassingTime(clocks) },
    random: {
      float: () => Math.random(),
      hex: (byteCount) => randomBytes(byteCount).toString('hex'),
    },
    timers: {
      after(delayMs, fn) {
        const timer = setTimeout(fn, Math.min(delayMs, DELAY_MS_MAX))
        return { cancel: () => clearTimeout(timer) }
      },
      soon: (fn) => void setImmediate(fn),
    },
    disk: nodeDisk,
    network: nodeNetwork,
    process: {
      pid: process.pid,
      nodeVersion: process.versions.node,
      boot: systemFile('/proc/sys/kernel/random/boot_id'),
      machine: systemFile('/etc/machine-id'),
      cpuMs() {
        const { user, system } = process.cpuUsage()
        return { user: user / 1000, system: system / 1000 }
      },
      heapLimitBytes: getHeapStatistics().heap_size_limit,
      residentBytes: () => process.memoryUsage.rss(),
      freeMemory: () => collectGarbage('major'),
    },
  }
}

const lockedDirectories = new LockedDirectories()

const nodeDisk: Disk = {
  async makeDirectory(directory) {
    await lockedDirectories.check(directory)
    const first = await mkdir(directory, { recursive: true, mode: 0o700 })
    if (first === undefined) return
    // Sync the parent of each created directory, to make its new entry durable.
    for (let made = path.resolve(directory); ; made = path.dirname(made)) {
      await nodeDisk.syncDirectory(path.dirname(made))
      if (made === path.resolve(first)) return
    }
  },

  async list(directory) {
    try {
      return (await readdir(directory)).sort()
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return []
      throw error
    }
  },

  async readFile(file) {
    try {
      return await readFile(file)
    } catch (error) {
      // A file in /proc gives ESRCH if its process ends during the read.
      if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ESRCH') return null
      throw error
    }
  },

  async open(file, { create, readOnly = false, isDurable = false }) {
    if (!readOnly) await lockedDirectories.check(file)
    const { O_RDONLY, O_RDWR, O_CREAT, O_TRUNC, O_DSYNC } = fs.constants
    const flags =
      (readOnly ? O_RDONLY : O_RDWR) |
      (create ? O_CREAT | O_TRUNC : 0) |
      (isDurable && HAS_DURABLE_WRITES ? O_DSYNC : 0)
    const mustSync = isDurable && !HAS_DURABLE_WRITES
    return new NodeFile(await promisify(fs.open)(file, flags, 0o600), mustSync)
  },

  async rename(from, to) {
    await lockedDirectories.check(to)
    await keepMode(from, to)
    await rename(from, to)
  },

  async remove(file) {
    await lockedDirectories.check(file)
    await unlink(file)
  },

  async syncDirectory(directory) {
    const handle = await open(directory, 'r')
    try {
      await handle.sync()
    } finally {
      await handle.close()
    }
  },

  async freeBytes(path) {
    const facts = await statfs(path)
    return hasNoInodes(facts) ? 0 : Math.min(facts.bavail * facts.bsize, Number.MAX_SAFE_INTEGER)
  },

  isOutOfInodes: async (path) => hasNoInodes(await statfs(path)),

  async sizeBytes(path) {
    const { blocks, bsize } = await statfs(path)
    return Math.min(blocks * bsize, Number.MAX_SAFE_INTEGER)
  },

  async fileId(file) {
    try {
      const { ino, dev, birthtimeNs } = await stat(file, { bigint: true })
      return { file: `${ino}.${birthtimeNs}`, device: isStableDevice(dev) ? String(dev) : '' }
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return null
      throw error
    }
  },

  lock: (file) => lockedDirectories.lock(file),

  adoptDirectory: (directory) => lockedDirectories.adopt(directory),
}

/** A file system without a fixed number of inodes reports a total of 0. */
function hasNoInodes({ files, ffree }: fs.StatsFs): boolean {
  return files > 0 && ffree === 0
}

/** Gives a file the mode of the one that it is about to replace, if there is one. */
async function keepMode(from: string, to: string): Promise<void> {
  const old = await stat(to).catch(() => null)
  // Not every file system supports modes, and the file is usable without one.
  if (old?.isFile()) await chmod(from, old.mode & 0o777).catch(() => {})
}

/**
 * Whether the device number is stable. File systems without a device get a new number, with major
 * 0, at each mount.
 */
function isStableDevice(device: bigint): boolean {
  return process.platform !== 'linux' || ((device >> 8n) & 0xfffn) !== 0n || device >> 44n !== 0n
}

/** Reads a system information file; empty if it does not exist. */
function systemFile(file: string): string {
  try {
    return fs.readFileSync(file, 'latin1').trim()
  } catch {
    return ''
  }
}

/**
 * Whether O_DSYNC writes are durable, as Linux guarantees. That saves a separate sync call. Each call
 * is a round trip to the thread pool. Writing on the event loop instead would let a slow disk stall the
 * server, and O_DIRECT gains almost nothing.
 */
const HAS_DURABLE_WRITES = process.platform === 'linux'

class NodeFile implements DiskFile {
  readonly #fd: number
  /** Whether each write is followed by a sync. */
  readonly #mustSync: boolean

  constructor(fd: number, mustSync: boolean) {
    this.#fd = fd
    this.#mustSync = mustSync
  }

  async read(offset: number, length: number, into?: Buffer): Promise<Buffer> {
    const buffer = into ?? Buffer.allocUnsafe(length)
    let filled = 0
    while (filled < length) {
      const count = await new Promise<number>((resolve, reject) => {
        fs.read(this.#fd, buffer, filled, length - filled, offset + filled, (error, bytesRead) =>
          error ? reject(error) : resolve(bytesRead),
        )
      })
      if (count === 0) break
      filled += count
    }
    return buffer.subarray(0, filled)
  }

  async write(chunks: readonly Uint8Array[], offset: number): Promise<void> {
    // The kernel accepts at most IOV_MAX (1024) chunks per call, and may write only part of them.
    let position = offset
    for (let from = 0; from < chunks.length; from += 1024) {
      let rest = chunks.slice(from, from + 1024)
      while (rest.length > 0) {
        const written = await this.#writev(rest, position)
        position += written
        rest = dropBytes(rest, written)
      }
    }
    if (this.#mustSync) await this.datasync()
  }

  #writev(chunks: readonly Uint8Array[], position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      fs.writev(this.#fd, chunks, position, (error, written) =>
        error ? reject(error) : resolve(written),
      )
    })
  }

  datasync(): Promise<void> {
    return new Promise((resolve, reject) => {
      fs.fdatasync(this.#fd, (error) => (error ? reject(error) : resolve()))
    })
  }

  async size(): Promise<number> {
    return (await promisify(fs.fstat)(this.#fd)).size
  }

  close(): Promise<void> {
    return promisify(fs.close)(this.#fd)
  }
}

/** @returns the chunks without their first `count` bytes. */
function dropBytes(chunks: readonly Uint8Array[], count: number): Uint8Array[] {
  const rest: Uint8Array[] = []
  for (const chunk of chunks) {
    if (count >= chunk.length) count -= chunk.length
    else {
      rest.push(count > 0 ? chunk.subarray(count) : chunk)
      count = 0
    }
  }
  return rest
}

const nodeNetwork: Network = {
  findAddresses,
  resolveAhead,
  bindDatagrams: NodeDatagramSocket.bind,

  async listen(
    { host, port, backlog = BACKLOG },
    onStream,
    hasSharedReads = false,
    tls = undefined,
  ) {
    const create = () =>
      createListener(onStream, hasSharedReads, tls, (socket) => ({
        host: socket.remoteAddress ?? '?',
        port: socket.remotePort ?? 0,
      }))
    if (!isInherited({ host, port })) {
      return listenerOf(await listenOnEachFamily({ host, port, backlog }, create))
    }
    const server = create()
    await listenOnInherited(server, { host, port })
    readQueues()
    return listenerOf([server])
  },

  async listenAtFile(local, onStream, hasSharedReads = false) {
    const remote = { host: `unix:${local.path}`, port: 0 }
    const server = createListener(onStream, hasSharedReads, undefined, () => remote)
    if (isInherited(local.path)) await listenOnInherited(server, local.path).then(readQueues)
    else await listenAtFile(server, local)
    server.on('error', () => {}) // a client that left before it was accepted
    return listenerOf([server], local.path)
  },

  connect(remote, handler, tls) {
    const { host, port } = remote
    const socket = net.connect({
      ...(port === 0 && host.startsWith('unix:') ? { path: host.slice(5) } : { host, port }),
      allowHalfOpen: true,
      noDelay: true,
      ...keepAlive(),
      autoSelectFamily: true,
      lookup: lookUpAll,
    })
    socket.once('error', (error) => {
      // If every address of a name fails, Node's error has no message.
      if (error instanceof AggregateError) {
        error.message ||= error.errors.map(({ message }) => message).join(', ')
      }
    })
    const stream = tls
      ? new TlsStream(socket, remote, false)
      : new NodeStream(socket, remote, false)
    if (tls && stream instanceof TlsStream) {
      const { onReady, onRefused } = stream
      socket.once('connect', () => startTls(socket, remote.host, tls, onReady, onRefused))
    }
    stream.handle(handler)
    return stream
  },
}

let keepAliveS: number | undefined

/** Probes keep a firewall's state alive, and reveal that the other machine has vanished. */
function keepAlive(): { readonly keepAlive: true; readonly keepAliveInitialDelay: number } {
  keepAliveS ??= Number(systemFile('/proc/sys/net/ipv4/tcp_keepalive_time')) || KEEPALIVE_S
  return { keepAlive: true, keepAliveInitialDelay: 1_000 * Math.min(keepAliveS, KEEPALIVE_S) }
}

function createListener(
  onStream: (stream: Stream) => void,
  hasSharedReads: boolean,
  tls: ListenTls | undefined,
  remoteOf: (socket: net.Socket) => Address,
): net.Server {
  const options = {
    allowHalfOpen: true,
    noDelay: true,
    pauseOnConnect: hasSharedReads && !tls,
    ...keepAlive(),
  }
  const acceptor = tls && new TlsAcceptor(tls, `${TLS_WANTED}\r\n`)
  return net.createServer(options, (socket) => {
    if (acceptor) {
      const stream = new TlsStream(socket, remoteOf(socket), true, hasSharedReads)
      acceptor.accept(socket, stream.onReady, stream.onRefused)
      return onStream(stream)
    }
    const Kind = hasSharedReads ? SharedReadStream : NodeStream
    onStream(new Kind(socket, remoteOf(socket), true))
  })
}

/** @param path Of a Unix socket. */
function listenerOf(servers: readonly net.Server[], path?: string): Listener {
  for (const server of servers) acceptInherited(server, path)
  return {
    // Not awaited, because Node's `close` waits for the open streams too.
    async close() {
      for (const server of servers) server.close()
    },
  }
}

/** The memory of the machine, or the lowest limit of the cgroups that this process runs in. */
export function machineMemoryBytes(): number {
  // 0 if unknown; larger than the machine's memory if there is no limit.
  const constrained = process.constrainedMemory() || Number.POSITIVE_INFINITY
  return Math.min(os.totalmem(), constrained, cgroupMemoryBytes(readOrEmpty))
}

/** How much memory another process in the same cgroup could take, without swapping or being killed. */
export function spareMemoryBytes(): number {
  const ownBytes = machineMemoryBytes() - process.memoryUsage.rss()
  return Math.max(0, Math.min(os.freemem(), ownBytes, cgroupSpareBytes(readOrEmpty)))
}

export function readOrEmpty(file: string): string {
  try {
    return fs.readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}

/** How many files and sockets this process may have open; null if the system does not say. */
export async function openFilesMax(): Promise<number | null> {
  const limits = await readFile('/proc/self/limits', 'latin1').catch(() => '')
  const count = /^Max open files +(\d+) /m.exec(limits)?.[1]
  return count === undefined ? null : Number(count)
}
