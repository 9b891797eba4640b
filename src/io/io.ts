/**
 * The interface to everything outside the program: clock, randomness, timers, disk and network.
 *
 * All code that decides or waits uses only an `Io`, so the simulator can run the same servers under
 * simulated time and faults. The real implementation is node-js.ts.
 *
 * Callbacks never run within the call that registered them. A cancelled, closed or destroyed timer,
 * socket or stream makes no further calls, except that a stream's `onClose` is always called once.
 */

import os from 'node:os'

export interface Io {
  readonly clock: Clock
  readonly random: Random
  readonly timers: Timers
  readonly disk: Disk
  readonly network: Network
  readonly process: ProcessFacts
}

/** What the operating system knows about this process and its machine. */
export interface ProcessFacts {
  readonly pid: number
  /** Absent in a simulation. */
  readonly nodeVersion?: string
  /** The machine's boot ID, which changes at each boot; empty if the system has none. */
  readonly boot: string
  /** The ID of the installed system; empty if it has none, as in many containers. */
  readonly machine: string
  /** The CPU time that this process has used. */
  cpuMs(): { readonly user: number; readonly system: number }
  /** The most memory that JavaScript objects may take; absent in the simulator. */
  readonly heapLimitBytes?: number
  /** The resident set size; absent in the simulator. */
  residentBytes?(): number
  /**
   * Forces a garbage collection, which takes tens of milliseconds. Node frees unused buffers late,
   * and not at all while it is nearly idle.
   */
  freeMemory?(): void
}

export interface Clock {
  /** Milliseconds since an arbitrary moment; never goes back. */
  monotonicMs(): number
  /**
   * Milliseconds since boot, including time spent suspended. Monotonic, unaffected by changes to
   * the wall clock, and safe to send to other servers.
   * @param monotonicMs The current `monotonicMs()`, and likewise `wallMs`. Pass them if they were
   * already read, to save the calls.
   */
  passedMs(monotonicMs?: number, wallMs?: number): number
  /** Unix time in milliseconds; may jump. */
  wallMs(): number
}

export interface Random {
  /** Uniform in [0, 1). */
  float(): number
  /** `byteCount` random bytes as lower-case hex digits. */
  hex(byteCount: number): string
}

export interface Timers {
  /** Runs `fn` once, not sooner than `delayMs` from now. */
  after(delayMs: number, fn: () => void): Timer
  /** Runs `fn` after the input that has already arrived was handled. */
  soon(fn: () => void): void
}

export interface Timer {
  cancel(): void
}

export function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error))
}

/** The code of a system error, such as `ENOENT`. */
export function codeOf(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error ? String(error.code) : undefined
}

/** Whether a system call has failed, as opposed to a check of this program. */
export function isSystemError(error: unknown): boolean {
  return error instanceof Error && ('syscall' in error || /^E[A-Z]+$/.test(codeOf(error) ?? ''))
}

/** Whether a host name could not be resolved. */
export function isDnsFailure(error: unknown): boolean {
  return ['ENOTFOUND', 'EAI_AGAIN', 'EAI_FAIL'].includes(codeOf(error) ?? '')
}

export function sleep(timers: Timers, delayMs: number): Promise<void> {
  return new Promise((resolve) => timers.after(delayMs, resolve))
}

/** Resolves after the event loop has read the sockets, in whichever phase it is now. */
export function pollNetwork(timers: Timers): Promise<void> {
  return new Promise((resolve) => timers.soon(() => timers.soon(resolve)))
}

/**
 * Files and directories. Paths use `/`. Every failure rejects with an Error that has a `code`. New
 * files are accessible only to their owner; a replaced file keeps its permissions.
 */
export interface Disk {
  /** Durably creates the directory and any missing parents. */
  makeDirectory(path: string): Promise<void>
  /** The sorted names in a directory; empty if there is no such directory. */
  list(path: string): Promise<string[]>
  /** The contents of a file, or null if there is none. */
  readFile(path: string): Promise<Buffer | null>
  /**
   * Opens a file for reading and writing. `create` creates or truncates it. `readOnly` needs no
   * write permission. With `isDurable`, each write resolves only once its bytes are durable.
   */
  open(path: string, options: OpenOptions): Promise<DiskFile>
  rename(from: string, to: string): Promise<void>
  remove(path: string): Promise<void>
  /** Makes creations, renames and removals in this directory durable. */
  syncDirectory(path: string): Promise<void>
  /** How many bytes this process may still write to the disk that holds `path`; 0 without inodes. */
  freeBytes(path: string): Promise<number>
  /** Whether that disk has no inode left for a new file. */
  isOutOfInodes(path: string): Promise<boolean>
  /** The size of that disk. */
  sizeBytes(path: string): Promise<number>
  /** Identifies a file, as distinct from its copies; null if it does not exist. */
  fileId(path: string): Promise<FileId | null>
  /**
   * Takes the lock file at `path`, for as long as this process lives.
   * @returns null if another process holds it.
   */
  lock(path: string): Promise<FileLock | null>
  /**
   * Allows changes to the directory that has replaced the locked directory at `path`. Until then,
   * that directory is read-only for this process (locked-directories.ts).
   */
  adoptDirectory(path: string): Promise<void>
}

export interface FileId {
  /**
   * The inode number, and after a dot the creation time, if any. Stable across renames; a copy of
   * the file has a different ID.
   */
  readonly file: string
  /** The file's device number, which may change at boot; empty if it has no stable device. */
  readonly device: string
}

export interface FileLock {
  release(): Promise<void>
}

/** Whether a read failed with a device I/O error. */
export function isUnreadable(error: unknown): boolean {
  return codeOf(error) === 'EIO'
}

/** Whether a write failed because there is no space left, on the disk or by a quota. */
export function isOutOfSpace(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  if ('code' in error && (error.code === 'ENOSPC' || error.code === 'EDQUOT')) return true
  // Node gives EDQUOT no name in `code`.
  return 'errno' in error && error.errno === -os.constants.errno.EDQUOT
}

/** Runs a write. If the disk is full, may free some space and rerun the write from the start. */
export type WithRoom = <T>(write: () => Promise<T>) => Promise<T>

export interface OpenOptions {
  readonly create: boolean
  readonly readOnly?: boolean
  readonly isDurable?: boolean
}

export interface DiskFile {
  /**
   * Reads `length` bytes from `offset` on; fewer only at the end of the file.
   * @param into Memory of that length, which may be used for the result.
   */
  read(offset: number, length: number, into?: Buffer): Promise<Buffer>
  /** Writes all chunks one after the other from `offset` on. */
  write(chunks: readonly Uint8Array[], offset: number): Promise<void>
  /** Resolves when everything written before is durable. */
  datasync(): Promise<void>
  size(): Promise<number>
  close(): Promise<void>
}

export interface Address {
  readonly host: string
  readonly port: number
}

/** `host:port`, with an IPv6 address in brackets; `unix:/run/store.sock` for a Unix socket. */
export function addressText({ host, port }: Address): string {
  if (host.startsWith('unix:')) return host
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** How many connections may wait to be accepted, by default. */
export const BACKLOG = 1024

export interface WithBacklog {
  /** Default: `BACKLOG`. The operating system has a limit of its own. */
  readonly backlog?: number | undefined
}

/** A Unix socket to listen on. */
export interface SocketFile extends WithBacklog {
  readonly path: string
  /** The file mode. Connecting requires write permission. */
  readonly mode: number
}

/** A pre-shared key that both ends of a stream hold. */
export interface SharedKey {
  /** Not secret. */
  readonly id: string
  readonly secret: Buffer
}

export interface SharedKeys {
  find(id: string): SharedKey | undefined
  /** Whether plaintext streams are accepted too. */
  readonly acceptsPlain: boolean
}

/** PEM-encoded. */
export interface Certificates {
  readonly cert: Buffer
  readonly key: Buffer
  /** If present, each client needs a certificate signed by this CA. */
  readonly ca?: Buffer
  /** Wall time at which the first certificate of the chain in `cert` expires. */
  readonly expiresMs?: number
}

export interface ServerTls {
  /** Read at each handshake, so certificates can be replaced at run time. */
  readonly current: Certificates
  readonly acceptsPlain: boolean
  /** @param cause Human-readable; one of a fixed set of texts. */
  readonly onHandshakeFailed?: (from: Address, cause: string) => void
}

/** A client's TLS settings. Certificates and keys are PEM-encoded. */
export interface ClientTls {
  /** The authorities trusted to sign server certificates. Default: those that Node trusts. */
  readonly ca?: string | Buffer | readonly (string | Buffer)[] | undefined
  /** The client's own certificate and key, for servers that require one. */
  readonly cert?: string | Buffer | undefined
  readonly key?: string | Buffer | undefined
  /** The name that server certificates must contain. Default: the host being connected to. */
  readonly servername?: string | undefined
}

export type ListenTls = SharedKeys | ServerTls
export type ConnectTls = SharedKey | ClientTls

/** A stream was closed by a TLS failure. The message is worded to follow the peer's name. */
export class TlsError extends Error {
  /** Whether the peer did not attempt TLS at all. */
  readonly isPlain: boolean

  constructor(message: string, isPlain = false) {
    super(message)
    this.isPlain = isPlain
  }
}

/** The reply to a plaintext client on a port that requires TLS. */
export const TLS_WANTED = 'CLIENT_ERROR this port speaks TLS'

/** A datagram could not be sent, for example because its host has no address or no route. */
export type OnSendError = (error: Error & { readonly code?: string }, to: Address) => void

export interface Network {
  /** Resolves a host, possibly before it returns. Absent if names serve as addresses. */
  readonly findAddresses?: (
    host: string,
    onFound: (error: Error | null, found: readonly { readonly address: string }[]) => void,
  ) => void
  /** Looks a host up in the background, so that its address is known if DNS fails later. */
  resolveAhead?(host: string): void
  /** @throws Error with `code` `EADDRINUSE`, `EADDRNOTAVAIL`, `ENOTFOUND`, ... */
  bindDatagrams(
    local: Address,
    onDatagram: (bytes: Buffer, from: Address) => void,
    onSendError?: OnSendError,
  ): Promise<DatagramSocket>
  /**
   * Accepts streams. Each must be given a handler before `onStream` returns.
   * @param hasSharedReads Whether chunks are valid only until `onData` returns, which saves memory.
   * @param tls If given, a stream delivers data only after its handshake.
   */
  listen(
    local: Address & WithBacklog,
    onStream: (stream: Stream) => void,
    hasSharedReads?: boolean,
    tls?: ListenTls,
  ): Promise<Listener>
  /**
   * Like `listen`, on a Unix socket. The file is removed when the listener closes; a stale file
   * left by a dead process is replaced.
   * @throws Error with a message that says what to do.
   */
  listenAtFile(
    local: SocketFile,
    onStream: (stream: Stream) => void,
    hasSharedReads?: boolean,
  ): Promise<Listener>
  /**
   * Starts to connect. What is written before the connection is open is sent later.
   * @param remote For a Unix socket, `host` is `unix:` and its path, and `port` is 0.
   */
  connect(remote: Address, handler: StreamHandler, tls?: ConnectTls): Stream
}

export interface DatagramSocket {
  /** Sends a datagram. A failed send is treated as packet loss. */
  send(bytes: Uint8Array, to: Address): void
  close(): Promise<void>
}

export interface Listener {
  /** Accepts no more streams; open ones stay open. */
  close(): Promise<void>
}

export interface StreamHandler {
  onOpen?(): void
  /** Receives the next bytes. The receiver owns the chunk, unless `hasSharedReads` is set. */
  onData(chunk: Buffer): void
  /** The other side sends nothing more. This side may still write. */
  onEnd(): void
  /** Everything that was written has been sent. Called only after `write` returned false. */
  onDrain?(): void
  /** The stream is closed. Always called exactly once, after all other calls. */
  onClose(error: Error | null): void
}

/** How a connection reaches this process. Each fact is undefined if it is not known. */
export interface LocalEnd {
  /** The IP address of this side, which for an accepted stream is the address that was dialed. */
  readonly localHost?: string | undefined
  readonly localPort?: number | undefined
  /** Whether the other side is on this machine. */
  readonly isLocal?: boolean | undefined
}

export interface Stream extends LocalEnd {
  /** Clients of a Unix socket have no address: `host` is `unix:` and its path, and `port` is 0. */
  readonly remote: Address
  /** The ID of the pre-shared key that opened the stream; undefined if there is none (yet). */
  readonly keyId?: string | undefined
  handle(handler: StreamHandler): void
  /**
   * Writes a chunk. Its bytes may be reused once `bufferedBytes` is 0.
   * @returns false to signal backpressure: wait for `onDrain` if possible.
   */
  write(chunk: Uint8Array | string): boolean
  /** Writes several chunks with one system call. */
  writeAll(chunks: readonly Uint8Array[]): boolean
  /**
   * Sends as much as is possible without buffering, and keeps no reference to the chunks.
   * @returns the number of bytes sent. The caller must pass the rest to `write` or `writeAll`.
   */
  tryWrite?(chunks: readonly Uint8Array[]): number
  /** How many of the written bytes are not sent yet. */
  readonly bufferedBytes: number
  pause(): void
  resume(): void
  /** Closes this side's half of the connection after everything written was sent. */
  end(): void
  /** Closes the connection at once; what is not sent yet is lost. */
  destroy(): void
  /** Like `destroy`, with a TCP reset where that is possible. */
  reset?(): void
  /**
   * Stops reading for good, so that another process can continue. Writing still works, and `destroy`
   * closes only this process's descriptor.
   */
  detach?(): DetachedStream
  /** False if this process holds state of the stream, as with TLS. Required for `detach`. */
  readonly isDetachable?: boolean
}

export interface DetachedStream {
  readonly remote: Address
  /** Node.js's handle; null once the stream is closed. */
  readonly handle: object | null
  /** Does not wait. @returns no bytes if none have arrived. */
  read(bytesMax: number): Buffer
}

/** Whether this is the wildcard address, which a server can listen on but no client can dial. */
export function isWildcardAddress(host: string): boolean {
  return host === '0.0.0.0' || host === '::'
}

/** Whether this address or name means the machine of whoever uses it. */
export function isLoopback(host: string): boolean {
  return /^((::ffff:)?127(\.\d+){3}|::1|(.+\.)?localhost\.?)$/i.test(host)
}

/** Whether a socket's peer is local. A connection to a machine's own address also comes from it. */
export function isOnThisMachine(socket: {
  readonly localAddress?: string | undefined
  readonly remoteAddress?: string | undefined
}): boolean {
  return socket.remoteAddress === socket.localAddress || isLoopback(socket.remoteAddress ?? '')
}

/**
 * Splits `host:port`, in which an IPv6 address is in brackets.
 * @returns null if the text is not of this form.
 */
export function splitAddress(
  text: string,
): { readonly host: string; readonly port: string } | null {
  const match = /^(?:\[([^\]]+)\]|([^:[\]]+)):(\d+)$/.exec(text.trim())
  const host = match?.[1] ?? match?.[2]
  return host === undefined ? null : { host, port: match?.[3] ?? '' }
}
