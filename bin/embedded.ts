/** `raftcached/server`: a standalone server inside another Node.js process, such as a test. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { ContainedIo } from '../src/io/contained.ts'
import { addressText } from '../src/io/io.ts'
import type { Logger } from '../src/io/logger.ts'
import { CONNECTIONS_MAX, STANDALONE } from '../src/options/defaults.ts'
import { defaultsOf } from '../src/options/table.ts'
import { MIB } from '../src/protocol/bytes.ts'
import { standaloneRole, startServer } from '../src/server/start.ts'
import { explainData } from './lib/data-errors.ts'
import { VERSION } from './lib/environment.ts'
import { assertFree, freePort, io } from './lib/io.ts'

export interface ServeOptions {
  /** Default: 127.0.0.1. */
  readonly host?: string | undefined
  /** Default, and with 0: a free port. */
  readonly port?: number | undefined
  /** The data directory, which is kept. Default: a temporary directory, which `close` removes. */
  readonly data?: string | undefined
  /** The memory limit for items, in bytes. Default: 64 MiB. */
  readonly memoryLimit?: number | undefined
  /** Prefixes of keys that are never evicted. */
  readonly keep?: readonly string[] | undefined
  /** Default: as in the data directory. The first prefix in `keep` turns it on. */
  readonly cacheMode?: boolean | undefined
}

export interface RunningServer {
  /** `host:port`. */
  readonly address: string
  readonly host: string
  readonly port: number
  /** Stops the server. Rejects with the error that stopped it earlier, such as a disk failure. */
  close(): Promise<void>
  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

const OPTIONS = ['host', 'port', 'data', 'memoryLimit', 'keep', 'cacheMode']
/** Another process may take a free port before the server listens on it. */
const PORT_ATTEMPTS = 5
const SILENT: Logger = { info: () => {}, warn: () => {}, error: () => {} }
/** `freeMemory` would set a flag of V8 for good, and pause the host to collect its whole heap. */
const { freeMemory: _, ...hostProcess } = io.process

/** Starts a server like `raftcached serve`, without HTTP, a log or signal handlers. */
export async function serve(options: ServeOptions = {}): Promise<RunningServer> {
  assertValid(options)
  const { host = STANDALONE.host, port: wanted = 0, data } = options
  const directory = data === undefined ? mkdtempSync(join(tmpdir(), 'raftcached-')) : resolve(data)
  const cleanUp = (): void => {
    if (data === undefined) rmSync(directory, { recursive: true, force: true })
  }
  for (let attempt = 1; ; attempt++) {
    try {
      const port = wanted || (await freePort(host))
      return await start({ ...options, host, port, data: directory }, cleanUp)
    } catch (error) {
      const isTaken = wanted === 0 && (error as NodeJS.ErrnoException).code === 'EADDRINUSE'
      if (isTaken && attempt < PORT_ATTEMPTS) continue
      cleanUp()
      throw withOptionNames(error as Error, directory)
    }
  }
}

/** Changes only the message, because a program may test the error's `code`. */
function withOptionNames(error: NodeJS.ErrnoException, directory: string): Error {
  const { message } = explainData(directory, error) as Error
  error.message = message.replace(/(?<=another |a |shorter )--data/g, 'path in the option data')
  if (error.code === 'EADDRINUSE')
    error.message += ': change the option port, or omit it for a free port'
  if (error.code === 'EADDRNOTAVAIL')
    error.message += ': the option host must be an address of this machine'
  return error
}

function assertValid(options: ServeOptions): void {
  const unknown = Object.keys(options).find((name) => !OPTIONS.includes(name))
  if (unknown) throw new TypeError(`serve has no option ${unknown}: use ${OPTIONS.join(', ')}`)
  const { port = 0, memoryLimit = MIB, keep = [], data } = options
  if (data !== undefined && (typeof data !== 'string' || data.trim() === '')) {
    throw new TypeError('data must be the path of a directory: omit it for a temporary one')
  }
  if (!Number.isInteger(port) || port < 0 || port > 65_535) {
    throw new RangeError('port must be an integer from 0 to 65535')
  }
  if (!Number.isSafeInteger(memoryLimit) || memoryLimit < MIB) {
    throw new RangeError(`memoryLimit is a number of bytes, and must be at least ${MIB}`)
  }
  if (!Array.isArray(keep) || keep.some((prefix) => typeof prefix?.valueOf() !== 'string')) {
    throw new TypeError('keep must be an array of prefixes')
  }
}

async function start(
  options: ServeOptions & { host: string; port: number; data: string },
  cleanUp: () => void,
): Promise<RunningServer> {
  const { host, port, data: directory, memoryLimit, keep, cacheMode } = options
  const client = { host, port }
  let failure: Error | undefined
  /** Resolves once a failure has ended the server. Its own promises never settle after that. */
  const { promise: killed, resolve: onKilled } = Promise.withResolvers<void>()
  const onFailure = (error: Error): void => {
    if (failure) return
    failure = error
    void contained.kill().then(onKilled)
  }
  const contained = new ContainedIo({ ...io, process: hostProcess }, onFailure)
  const given = {
    ...(memoryLimit !== undefined && { memoryLimit }),
    ...(keep && { keep: keep.length > 0 ? keep : ['none'] }),
    ...(cacheMode !== undefined && { cacheMode }),
  }
  // No option raises the limit of connections here, so memcached's would be too low.
  const flags = { ...defaultsOf('serve'), maxConnections: CONNECTIONS_MAX, ...given }
  const starting = startServer(flags, {
    ...standaloneRole(client, given),
    io: contained.io,
    logger: SILENT,
    version: VERSION,
    directory,
    client,
    beforeOpen: () => assertFree([client]),
    onLeave: () => {},
    onFailure,
  })
  const server = await Promise.race([starting, killed])
  if (!server) throw failure
  let stopped: Promise<void> | undefined
  const close = async (): Promise<void> => {
    stopped ??= Promise.race([server.stop(), killed]).catch(onFailure)
    await stopped
    // Connections that have ended leave timers behind, which would keep the process alive.
    await (failure ? killed : contained.kill())
    cleanUp()
    if (failure) throw failure
  }
  return { address: addressText(client), host, port, close, [Symbol.asyncDispose]: close }
}
