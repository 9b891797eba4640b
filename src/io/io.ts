/**
 * The interface to everything outside the program: clock, random numbers, timers, disk and network.
 *
 * All code that decides or waits gets an `Io` and uses nothing else. So a second implementation can
 * run the same servers under simulated time and faults. The real one is node-js.ts.
 *
 * Promises: callbacks are never called within the call that registered them. A timer, socket or
 * stream that was cancelled, closed or destroyed makes no more calls, except that `onClose` of a
 * stream is always called once.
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
  /** An id that the machine gets each time it starts; empty if the system has none. */
  readonly boot: string
  /** An id of the installed system; empty if it has none, as in many containers. */
  readonly machine: string
  /** The processor time that this process has used. */
  cpuMs(): { readonly user: number; readonly system: number }
  /**
   * Frees the memory of buffers that nobody uses any more. Node does that late, and not at all while
   * little happens. Takes some tens of milliseconds.
   */
  freeMemory?(): void
}

export interface Clock {
  /** Milliseconds since an arbitrary moment; never goes back. */
  monotonicMs(): number
  /**
   * Milliseconds since the machine started, with the time in which it was suspended. Changes of the
   * wall clock do not matter. Never goes back, and may be sent to other servers.
   * @param monotonicMs What `monotonicMs()` returns now, and `wallMs` likewise. A caller that has
   * read them already passes them to save the calls.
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

export function sleep(timers: Timers, delayMs: number): Promise<void> {
  return new Promise((resolve) => timers.after(delayMs, resolve))
}

/**
 * Files and directories. Paths are strings with `/`. Every failure rejects with an Error that has a
 * `code`. What is made new is for its owner alone; a file that is replaced keeps its permissions.
 */
export interface Disk {
  /**
   * Creates the directory, and its parents if they are missing; each is durable in its parent
   * afterwards.
   */
  makeDirectory(path: string): Promise<void>
  /** The sorted names in a directory; empty if there is no such directory. */
  list(path: string): Promise<string[]>
  /** The contents of a file, or null if there is none. */
  readFile(path: string): Promise<Buffer | null>
  /**
   * Opens a file for reading and writing.
   *
   * `create` makes the file, or empties it if it exists. `readOnly` opens it only for reading, so
   * that files without permission to write can be read too. With `isDurable` each write resolves
   * when its bytes are durable; without it a write may resolve earlier.
   */
  open(path: string, options: OpenOptions): Promise<DiskFile>
  rename(from: string, to: string): Promise<void>
  remove(path: string): Promise<void>
  /** Makes creations, renames and removals in this directory durable. */
  syncDirectory(path: string): Promise<void>
  /** How many bytes this process may still write to the disk that holds `path`. */
  freeBytes(path: string): Promise<number>
  /** The size of that disk. */
  sizeBytes(path: string): Promise<number>
  /** What distinguishes a file from a copy of it; null if there is no such file. */
  fileId(path: string): Promise<FileId | null>
  /**
   * Takes the lock file at `path`, for as long as this process lives.
   * @returns null if another process holds it.
   */
  lock(path: string): Promise<Lock | null>
}

export interface FileId {
  /** An id of the file. It stays when the file is renamed; a copy of the file has another one. */
  readonly file: string
  /**
   * The device that has the file. Its number may change when the machine starts; empty if it has
   * none.
   */
  readonly device: string
}

export interface Lock {
  release(): Promise<void>
}

/** Whether a read failed because the device can't read its data any more. */
export function isUnreadable(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'EIO'
}

/** Whether a write failed because there is no space left, on the disk or by a quota. */
export function isOutOfSpace(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  if ('code' in error && (error.code === 'ENOSPC' || error.code === 'EDQUOT')) return true
  // Node gives EDQUOT no name in `code`.
  return 'errno' in error && error.errno === -os.constants.errno.EDQUOT
}

/**
 * Runs a function that writes. If there is no space it may make some and run the function again
 * from the beginning.
 */
export type WithRoom = <T>(write: () => Promise<T>) => Promise<T>

export interface OpenOptions {
  readonly create: boolean
  readonly readOnly?: boolean
  readonly isDurable?: boolean
}

export interface DiskFile {
  /** Reads `length` bytes from `offset` on; fewer only at the end of the file. */
  read(offset: number, length: number): Promise<Buffer>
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

/** `host:port`, with an IPv6 address in brackets. */
export function addressText({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** Names the other side of a connection: `10.0.0.8:41234`, or `unix:/run/store.sock`. */
export function describeRemote(remote: Address): string {
  return remote.host.startsWith('unix:') ? remote.host : addressText(remote)
}

/** A Unix socket to listen at. */
export interface SocketFile {
  readonly path: string
  /** Who may connect, as the mode of the file: write permission counts. */
  readonly mode: number
}

/** A key that both ends of a stream have. */
export interface SharedKey {
  /** May be seen by everybody. */
  readonly id: string
  readonly secret: Buffer
}

export interface SharedKeys {
  find(id: string): SharedKey | undefined
  /** Whether streams without TLS are taken too. */
  readonly acceptsPlain: boolean
}

/** In PEM. */
export interface Certificates {
  readonly cert: Buffer
  readonly key: Buffer
  /** If there is one, each client needs a certificate that it has signed. */
  readonly ca?: Buffer
  /** Wall time at which the first certificate of the chain in `cert` expires. */
  readonly expiresMs?: number
}

export interface ServerTls {
  /** Is asked for at each handshake, and may be another object each time. */
  readonly current: Certificates
  readonly acceptsPlain: boolean
  /** @param cause For people; one of a fixed set of texts. */
  readonly onHandshakeFailed?: (from: Address, cause: string) => void
}

/** How a client speaks TLS. Certificates and keys are in PEM. */
export interface ClientTls {
  /** Who may have signed the certificates of servers. Absent: the authorities that Node trusts. */
  readonly ca?: string | Buffer | readonly (string | Buffer)[]
  /** The client's own certificate and its key, for servers that want one. */
  readonly cert?: string | Buffer
  readonly key?: string | Buffer
  /** The name that certificates of servers have to have. Absent: the host that is connected to. */
  readonly servername?: string
}

export type ListenTls = SharedKeys | ServerTls
export type ConnectTls = SharedKey | ClientTls

/** A stream has ended because of TLS. The message is worded to follow the name of the other side. */
export class TlsError extends Error {
  /** Whether the other side has not tried TLS at all. */
  readonly isPlain: boolean

  constructor(message: string, isPlain = false) {
    super(message)
    this.isPlain = isPlain
  }
}

/** What a client is told that speaks no TLS where that is needed. */
export const TLS_WANTED = 'CLIENT_ERROR this port speaks TLS'

/** A datagram could not be sent, for example because its host has no address or no route. */
export type OnSendError = (error: Error & { readonly code?: string }, to: Address) => void

export interface Network {
  /** @throws Error with `code` `EADDRINUSE`, `EADDRNOTAVAIL`, `ENOTFOUND`, ... */
  bindDatagrams(
    local: Address,
    onDatagram: (bytes: Buffer, from: Address) => void,
    onSendError?: OnSendError,
  ): Promise<DatagramSocket>
  /**
   * Accepts streams. Each must be given a handler before `onStream` returns.
   * @param hasSharedReads Whether the chunks that `onData` gets may be used only until it returns.
   * That saves memory for each stream.
   * @param tls With it a stream has data only after its handshake.
   */
  listen(
    local: Address,
    onStream: (stream: Stream) => void,
    hasSharedReads?: boolean,
    tls?: ListenTls,
  ): Promise<Listener>
  /**
   * Accepts streams at a Unix socket, as `listen` does. The file is removed when the listener
   * closes; one that a dead process left is replaced.
   * @throws Error with a message that says what to do.
   */
  listenAtFile(
    local: SocketFile,
    onStream: (stream: Stream) => void,
    hasSharedReads?: boolean,
  ): Promise<Listener>
  /** Starts to connect. What is written before the connection is open is sent later. */
  connect(remote: Address, handler: StreamHandler, tls?: ConnectTls): Stream
}

export interface DatagramSocket {
  /** Sends a datagram. If that fails it is lost, as if on the way. */
  send(bytes: Uint8Array, to: Address): void
  close(): Promise<void>
}

export interface Listener {
  /** Accepts no more streams; open ones stay open. */
  close(): Promise<void>
}

export interface StreamHandler {
  onOpen?(): void
  /**
   * Takes the next bytes. The chunk belongs to the receiver, unless reads are shared
   * (`hasSharedReads`).
   */
  onData(chunk: Buffer): void
  /** The other side sends nothing more. This side may still write. */
  onEnd(): void
  /** Everything that was written has been sent. Called only after `write` returned false. */
  onDrain?(): void
  /** The stream is closed. Always called exactly once, after all other calls. */
  onClose(error: Error | null): void
}

export interface Stream {
  /** Clients of a Unix socket have no address: `host` is `unix:` and its path, and `port` is 0. */
  readonly remote: Address
  /** Of the shared key with which it was opened; undefined if there is none, or not yet. */
  readonly keyId?: string | undefined
  handle(handler: StreamHandler): void
  /**
   * Writes a chunk. Its bytes may be changed afterwards if everything was sent within the call, so
   * that `bufferedBytes` is 0.
   * @returns false if much is waiting to be sent. Then wait for `onDrain` if you can.
   */
  write(chunk: Uint8Array | string): boolean
  /** Writes several chunks with one system call. */
  writeAll(chunks: readonly Uint8Array[]): boolean
  /** How many of the written bytes are not sent yet. */
  readonly bufferedBytes: number
  pause(): void
  resume(): void
  /** Closes this side's half of the connection after everything written was sent. */
  end(): void
  /** Closes the connection at once; what is not sent yet is lost. */
  destroy(): void
}

/** Whether this is the wildcard address, which a server can listen on but no client can dial. */
export function isEveryAddress(host: string): boolean {
  return host === '0.0.0.0' || host === '::'
}
