/** An HTTP/1.1 listener built on `node:http`. */

import type http from 'node:http'
import { isIP, Server, Socket } from 'node:net'
import { listenOnEachFamily } from './addresses.ts'
import { LINGER_MS } from './end-stream.ts'
import { expectGarbage, LARGE_BYTES } from './heap.ts'
import type { Address, Listener, ServerTls, Timer } from './io.ts'
import { RefusedStreams } from './refused-streams.ts'
import { NodeStream } from './socket-stream.ts'
import { TlsAcceptor } from './tls.ts'

// An import would evaluate the module's lazy exports, which loads a WebSocket client of 4 MiB.
const { createServer, STATUS_CODES } = process.getBuiltinModule('node:http')

export type HttpRequest = http.IncomingMessage
export type HttpResponse = http.ServerResponse<HttpRequest>
export type HttpSocket = Socket

/** Longer than the idle timeouts of proxies and pools, so that they close the connection first. */
const KEEP_ALIVE_MS = 75_000
/** A client that transfers nothing for this long during a request is disconnected. */
export const REQUEST_STALLED_MS = 60_000
const HEADERS_MS = 20_000
const SLICE_BYTES = 2 * 1024
/** Bytes parsed per event loop turn, over all connections. Node may need 20 ms for this many. */
const TURN_BYTES = 64 * 1024
/** How many connections resume, or abort their pipelined requests, per turn. */
const RESUMED_MAX = 16
const HTTPS_WANTED = [
  'HTTP/1.1 400 Bad Request',
  'Content-Type: application/json',
  'Connection: close',
  '',
  '{"error":"invalid","message":"this port speaks TLS: use https://"}\n',
].join('\r\n')
const TOO_MANY_CONNECTIONS = [
  'HTTP/1.1 503 Service Unavailable',
  'Content-Type: application/json',
  'Connection: close',
  '',
  '{"error":"busy","message":"too many open connections: try again later"}\n',
].join('\r\n')
/** Indexed by Node's error code. */
const BROKEN: Readonly<Record<string, BrokenHow>> = {
  HPE_HEADER_OVERFLOW: 'longHead',
  ERR_HTTP_REQUEST_TIMEOUT: 'slow',
}

const INPUT_ENDED = 'inputEnded'
/** The sockets on which a FIN has arrived, even if requests before it are still unread. */
const endedSockets = new WeakSet<Socket>()

/** Why input is not a request: it is malformed, its headers are too long, or it is too slow. */
export type BrokenHow = 'invalid' | 'longHead' | 'slow'

export interface HttpHandler {
  /**
   * Called once a request's headers have arrived. A client that expects `100-continue` waits for
   * `writeContinue` before it sends the body.
   */
  onRequest(request: HttpRequest, response: HttpResponse): void
  /** The response was sent, or the client disconnected first. */
  onAnswered(request: HttpRequest, response: HttpResponse): void
  /** Backpressure: whether so much is pending on a connection that reading must pause. */
  isFull(socket: HttpSocket): boolean
  /** Reading has stopped, and the handler must close the connection. May be called repeatedly. */
  onBroken(socket: HttpSocket, how: BrokenHow): void
}

export interface HttpListener extends Listener {
  /** Closes connections with no request in flight. */
  closeIdle(): void
  /** Closes all connections immediately. */
  destroy(): void
}

/** @throws Error with `code` `EADDRINUSE`, `EADDRNOTAVAIL`, `ENOTFOUND`, ... */
export async function listenHttp(
  local: Address,
  connectionsMax: number,
  handler: HttpHandler,
  tls?: ServerTls,
): Promise<HttpListener> {
  const server = createServer({
    keepAliveTimeout: KEEP_ALIVE_MS,
    headersTimeout: HEADERS_MS,
    requestTimeout: 0, // a large body on a slow link may take long; `timeout` catches stalls
    noDelay: true,
    requireHostHeader: false, // the handler checks it and explains the error
  })
  server.timeout = REQUEST_STALLED_MS
  // An untyped Node option: a client that has half-closed still gets every response.
  Object.assign(server, { httpAllowHalfOpen: true })
  /** The number of unfinished requests on each open connection. */
  const openCounts = new Map<Socket, number>()
  const budget = new TurnBudget()
  server.on('connection', (socket) => {
    openCounts.set(socket, 0)
    readInSlices(socket, () => handler.isFull(socket), budget)
    abortInTurns(socket, () => (openCounts.get(socket) ?? 0) > 1, budget)
    socket.once('close', () => openCounts.delete(socket))
  })
  const handshaking = tls ? requireHandshake(server, tls) : []
  const onRequest = (request: HttpRequest, response: HttpResponse) => {
    const { socket } = request
    const count = (change: number) => {
      const before = openCounts.get(socket)
      if (before !== undefined) openCounts.set(socket, before + change)
    }
    count(1)
    if (!response.shouldKeepAlive) lingerIfIncomplete(request)
    // One listener does both jobs: each listener adds measurably to the time of a short request.
    response.once('close', () => {
      count(-1)
      expectBodyGarbage(request)
      handler.onAnswered(request, response)
    })
    handler.onRequest(request, response)
  }
  server.on('request', onRequest)
  server.on('checkContinue', onRequest)
  server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
    const broken = socket as Socket
    const how = BROKEN[error.code ?? ''] ?? 'invalid'
    if (how === 'longHead') broken.destroySoon = () => closeAfterInput(broken)
    handler.onBroken(broken, how)
  })
  let connectionCount = 0
  const refused = new RefusedStreams({ after })
  const refuse = (socket: Socket): void => {
    if (tls) return void socket.destroy() // a reply would cost a handshake
    const remote = { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
    refused.refuse(new NodeStream(socket, remote, true), TOO_MANY_CONNECTIONS)
  }
  const accept = (socket: Socket): void => {
    if (connectionCount >= connectionsMax) return refuse(socket)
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
    close: () => {
      refused.destroy()
      return closeAll(listeners)
    },
    closeIdle: () => {
      for (const socket of handshaking) socket.destroy()
      for (const [socket, count] of openCounts) if (count === 0) socket.destroySoon()
    },
    destroy: () => server.closeAllConnections(),
  }
}

function after(delayMs: number, fn: () => void): Timer {
  const timer = setTimeout(fn, delayMs).unref()
  return { cancel: () => clearTimeout(timer) }
}

/**
 * Ends the socket, and discards input for a while. Closing it with unread input would reset the
 * connection, and a client that is still sending would never read the error.
 */
function closeAfterInput(socket: Socket): void {
  socket.end()
  socket.removeAllListeners('data')
  Socket.prototype.resume.call(socket)
  const late = after(LINGER_MS, () => socket.destroy())
  socket.once('close', late.cancel)
}

/** Node closes a connection right after its last response, which may have refused the body. */
function lingerIfIncomplete(request: HttpRequest): void {
  const { socket } = request
  socket.destroySoon = () => {
    if (request.complete) Socket.prototype.destroySoon.call(socket)
    else if (!socket.writableEnded) closeAfterInput(socket)
  }
}

/** Passes connections to the server after their TLS handshake. @returns those still waiting. */
function requireHandshake(server: http.Server, tls: ServerTls): ReadonlySet<Socket> {
  const acceptor = new TlsAcceptor(tls, HTTPS_WANTED)
  const handshaking = new Set<Socket>()
  const listeners = server.listeners('connection')
  server.removeAllListeners('connection')
  server.on('connection', (socket) => {
    const late = setTimeout(() => socket.destroy(), HEADERS_MS).unref()
    const forget = () => {
      clearTimeout(late)
      handshaking.delete(socket)
    }
    handshaking.add(socket)
    socket.once('close', forget)
    acceptor.accept(socket, (ready) => {
      forget()
      for (const listener of listeners) listener.call(server, ready)
      ready.resume()
    })
  })
  return handshaking
}

/**
 * Feeds Node's parser in small slices. It parses all buffered input at once, and resumes reading
 * after each request: that can yield over a thousand requests, at hundreds of times their size.
 * It would also parse the remaining input of a broken connection.
 */
function readInSlices(socket: Socket, isFull: () => boolean, budget: TurnBudget): void {
  const { push, resume } = socket
  let isThrottled = false
  const proceed = () => {
    isThrottled = false
    socket.resume()
  }
  const mustPause = () => isThrottled || socket.destroyed || socket.errored !== null || isFull()
  // `_paused` is Node's own flag for unsent responses; the parser must get no data while it is set.
  const isHeld = () => mustPause() || (socket as { _paused?: boolean })._paused === true
  socket.resume = () => (isHeld() ? socket : resume.call(socket))
  // This listener also keeps Node's parser from bypassing the stream to read the socket directly.
  socket.on('data', ({ length }: Buffer) => {
    if (!isThrottled && budget.isExhausted(length, proceed)) isThrottled = true
    if (mustPause()) socket.pause()
  })
  socket.push = (chunk: Buffer | null) => {
    let acceptsMore = true
    if (chunk === null || chunk.length <= SLICE_BYTES) acceptsMore = push.call(socket, chunk)
    else {
      for (let at = 0; at < chunk.length; at += SLICE_BYTES) {
        acceptsMore = push.call(socket, chunk.subarray(at, at + SLICE_BYTES))
      }
    }
    if (chunk === null) endedSockets.add(socket)
    if (chunk === null || (!acceptsMore && isFull())) socket.emit(INPUT_ENDED)
    return acceptsMore
  }
}

/**
 * Node aborts each pipelined request when its connection has closed. If a client with many such
 * connections left, doing that in one turn would delay a leader's heartbeats.
 * Call it right after Node has set up the connection, which makes its listener the last.
 */
function abortInTurns(socket: Socket, isPipelined: () => boolean, budget: TurnBudget): void {
  const abort = socket.listeners('close').at(-1) as () => void
  socket.off('close', abort)
  socket.once('close', () => (isPipelined() ? budget.defer(abort) : abort()))
}

/**
 * Calls `listener` when the client may have left: it has sent a FIN, or so many requests that a FIN
 * would not be read. Until a response is written, a close looks the same as a half-close.
 * @returns a function that cancels the call.
 */
export function whenInputEnds(socket: HttpSocket, listener: () => void): () => void {
  const isUnread = socket.readableLength >= socket.readableHighWaterMark
  if (endedSockets.has(socket) || isUnread) listener()
  else socket.once(INPUT_ENDED, listener)
  return () => void socket.off(INPUT_ENDED, listener)
}

/**
 * Limits parsing per turn. Bodies in one-byte chunks would otherwise block the loop for seconds.
 */
class TurnBudget {
  #bytesLeft = TURN_BYTES
  readonly #throttled: (() => void)[] = []

  /** @param proceed Called in a later turn if these bytes exhaust the budget. */
  isExhausted(bytes: number, proceed: () => void): boolean {
    this.#bytesLeft -= bytes
    if (this.#bytesLeft > 0) return false
    this.defer(proceed)
    return true
  }

  defer(proceed: () => void): void {
    if (this.#throttled.push(proceed) === 1) setImmediate(this.#next)
  }

  readonly #next = (): void => {
    this.#bytesLeft = TURN_BYTES
    const some = this.#throttled.splice(0, RESUMED_MAX)
    if (this.#throttled.length > 0) setImmediate(this.#next)
    for (const proceed of some) proceed()
  }
}

/** Whether a process could listen on the address now. */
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

/** Formats a time for an HTTP header, whose years have four digits. */
export function httpDate(ms: number): string {
  return new Date(Math.min(ms, Date.UTC(9999, 11, 31, 23, 59, 59))).toUTCString()
}

/** The head of a reply that is written directly to a socket, which is then closed. */
export function closingHead(status: number, fields: readonly string[]): string {
  const first = [`HTTP/1.1 ${status} ${STATUS_CODES[status]}`, `Date: ${httpDate(Date.now())}`]
  return `${[...first, ...fields, 'Connection: close'].join('\r\n')}\r\n\r\n`
}

/** Whether a host is an IPv4 or IPv6 address rather than a name. */
export function isAddress(host: string): boolean {
  return isIP(host) !== 0
}

/** A body exists as its chunks, as their concatenation, and in a command. */
const BODY_COPIES = 3

function expectBodyGarbage({ headers }: HttpRequest): void {
  const bytes = Number(headers['content-length'] ?? 0)
  if (bytes >= LARGE_BYTES || headers['transfer-encoding']) expectGarbage(BODY_COPIES * bytes)
}
