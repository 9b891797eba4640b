/** HTTP/1.1, by `node:http`. */

import http from 'node:http'
import { isIP, Server, type Socket } from 'node:net'
import { listenOnEachFamily } from './addresses.ts'
import type { Address, Listener, ServerTls } from './io.ts'
import { TlsAcceptor } from './tls.ts'

export type HttpRequest = http.IncomingMessage
export type HttpResponse = http.ServerResponse<HttpRequest>
export type HttpSocket = Socket

/** Longer than proxies and pools keep a connection that rests, so that they close it first. */
const KEEP_ALIVE_MS = 75_000
/** A client that moves no byte for so long, while something is under way, is disconnected. */
export const STALLED_MS = 60_000
const HEADERS_MS = 20_000
const SLICE_BYTES = 2 * 1024
/** After so many bytes of all connections the others have their turn: Node may need 20 ms for them. */
const TURN_BYTES = 64 * 1024
/** So many connections go on in one turn. */
const GOING_ON_MAX = 16
const HTTPS_WANTED = [
  ...['HTTP/1.1 400 Bad Request', 'Content-Type: application/json', 'Connection: close', ''],
  '{"error":"invalid","message":"this port speaks TLS: use https://"}\n',
].join('\r\n')
/** By the code of Node's error. */
const BROKEN: Readonly<Record<string, BrokenHow>> = {
  HPE_HEADER_OVERFLOW: 'longHead',
  ERR_HTTP_REQUEST_TIMEOUT: 'slow',
}

/** How something that came is no request: it can't be read, its head is too long, or it never ends. */
export type BrokenHow = 'invalid' | 'longHead' | 'slow'

export interface HttpHandler {
  /**
   * Gets each request once its headers are here. One that expects `100-continue` is waiting for
   * `writeContinue` before it sends its body.
   */
  onRequest(request: HttpRequest, response: HttpResponse): void
  /** The reply has left, or the client has gone before. */
  onAnswered(request: HttpRequest, response: HttpResponse): void
  /** Whether so much of a connection waits that nothing more shall be read from it. */
  isFull(socket: HttpSocket): boolean
  /** Nothing more is read from that connection, which this has to end. It may be called again. */
  onBroken(socket: HttpSocket, how: BrokenHow): void
}

export interface HttpListener extends Listener {
  /** Ends connections on which nothing is under way. */
  closeIdle(): void
  /** Ends all connections at once. */
  destroy(): void
}

/** @throws Error with `code` `EADDRINUSE`, `EADDRNOTAVAIL`, `ENOTFOUND`, ... */
export async function listenHttp(
  local: Address,
  connectionsMax: number,
  handler: HttpHandler,
  tls?: ServerTls,
): Promise<HttpListener> {
  const server = http.createServer({
    keepAliveTimeout: KEEP_ALIVE_MS,
    headersTimeout: HEADERS_MS,
    requestTimeout: 0, // a large body over a thin link may take long; one that stops does not
    noDelay: true,
    requireHostHeader: false, // the handler checks it, and says what is wrong
  })
  server.timeout = STALLED_MS
  // Node has no type for it: a client that has closed its sending half still gets every reply.
  Object.assign(server, { httpAllowHalfOpen: true })
  /** Open connections, and how many requests of each are not answered completely. */
  const openCounts = new Map<Socket, number>()
  const turns = new Turns()
  server.on('connection', (socket) => {
    openCounts.set(socket, 0)
    readInSlices(socket, () => handler.isFull(socket), turns)
    socket.once('close', () => openCounts.delete(socket))
  })
  const unready = tls ? shakeHandsFirst(server, tls) : []
  const onRequest = (request: HttpRequest, response: HttpResponse) => {
    const { socket } = request
    const count = (change: number) => {
      const before = openCounts.get(socket)
      if (before !== undefined) openCounts.set(socket, before + change)
    }
    count(1)
    // The only listener for all of this: each takes a part of the time of a short request.
    response.once('close', () => {
      count(-1)
      handler.onAnswered(request, response)
    })
    handler.onRequest(request, response)
  }
  server.on('request', onRequest)
  server.on('checkContinue', onRequest)
  server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
    handler.onBroken(socket as Socket, BROKEN[error.code ?? ''] ?? 'invalid')
  })
  let connectionCount = 0
  const accept = (socket: Socket): void => {
    if (connectionCount >= connectionsMax) return void socket.destroy()
    connectionCount++
    socket.once('close', () => connectionCount--)
    server.emit('connection', socket)
  }
  const listeners = await listenOnEachFamily(
    local,
    () => new Server({ allowHalfOpen: true, noDelay: true }, accept),
  )
  server.emit('listening') // starts Node's checks of `headersTimeout`
  return {
    close: () => closeAll(listeners),
    closeIdle: () => {
      for (const socket of unready) socket.destroy()
      for (const [socket, count] of openCounts) if (count === 0) socket.destroySoon()
    },
    destroy: () => server.closeAllConnections(),
  }
}

/** Lets the server have each connection only after its handshake. @returns those that are not that far. */
function shakeHandsFirst(server: http.Server, tls: ServerTls): ReadonlySet<Socket> {
  const acceptor = new TlsAcceptor(tls, HTTPS_WANTED)
  const unready = new Set<Socket>()
  const listeners = server.listeners('connection')
  server.removeAllListeners('connection')
  server.on('connection', (socket) => {
    const late = setTimeout(() => socket.destroy(), HEADERS_MS).unref()
    const forget = () => {
      clearTimeout(late)
      unready.delete(socket)
    }
    unready.add(socket)
    socket.once('close', forget)
    acceptor.accept(socket, (ready) => {
      forget()
      for (const listener of listeners) listener.call(server, ready)
      ready.resume()
    })
  })
  return unready
}

/**
 * Node takes all apart at once that it has read, and goes on reading at the end of each request. That
 * can be more than a thousand requests, which take hundreds of times the memory of their bytes.
 */
function readInSlices(socket: Socket, isFull: () => boolean, turns: Turns): void {
  const { push, resume } = socket
  let isResting = false
  const goOn = () => {
    isResting = false
    socket.resume()
  }
  // Node's own mark that replies wait to be taken: it must get no data then.
  const isHeld = () => isResting || isFull() || (socket as { _paused?: boolean })._paused === true
  socket.resume = () => (isHeld() ? socket : resume.call(socket))
  // This listener also keeps Node's parser from reading the socket past its stream.
  socket.on('data', ({ length }: Buffer) => {
    if (!isResting && turns.isOver(length, goOn)) isResting = true
    if (isResting || isFull()) socket.pause()
  })
  socket.push = (chunk: Buffer | null) => {
    if (chunk === null || chunk.length <= SLICE_BYTES) return push.call(socket, chunk)
    let takesMore = true
    for (let at = 0; at < chunk.length; at += SLICE_BYTES) {
      takesMore = push.call(socket, chunk.subarray(at, at + SLICE_BYTES))
    }
    return takesMore
  }
}

/** Bodies in pieces of a byte, for example, would otherwise keep this process from all else for seconds. */
class Turns {
  #bytesLeft = TURN_BYTES
  readonly #resting: (() => void)[] = []

  /** @param goOn Called in a later turn if this one is over with these bytes. */
  isOver(bytes: number, goOn: () => void): boolean {
    this.#bytesLeft -= bytes
    if (this.#bytesLeft > 0) return false
    if (this.#resting.push(goOn) === 1) setImmediate(this.#next)
    return true
  }

  readonly #next = (): void => {
    this.#bytesLeft = TURN_BYTES
    const some = this.#resting.splice(0, GOING_ON_MAX)
    if (this.#resting.length > 0) setImmediate(this.#next)
    for (const goOn of some) goOn()
  }
}

/** Whether a process could listen there now. */
export function isFreePort(local: Address): Promise<boolean> {
  return listenOnEachFamily(local, () => new Server((socket) => socket.destroy()))
    .then(closeAll)
    .then(
      () => true,
      () => false,
    )
}

/** Stops accepting connections, and waits for the open ones to end. */
async function closeAll(listeners: readonly Server[]): Promise<void> {
  await Promise.all(listeners.map((each) => new Promise((resolve) => each.close(resolve))))
}

/** A time as HTTP's headers have it; their years have four digits. */
export function httpDate(ms: number): string {
  return new Date(Math.min(ms, Date.UTC(9999, 11, 31, 23, 59, 59))).toUTCString()
}

/** The head of a reply that is written directly to a socket, which is then closed. */
export function closingHead(status: number, fields: readonly string[]): string {
  const first = [`HTTP/1.1 ${status} ${http.STATUS_CODES[status]}`, `Date: ${httpDate(Date.now())}`]
  return `${[...first, ...fields, 'Connection: close'].join('\r\n')}\r\n\r\n`
}

/** Whether a host is an IPv4 or IPv6 address, and no name. */
export function isAddress(host: string): boolean {
  return isIP(host) !== 0
}
