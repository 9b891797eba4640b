/**
 * Takes HTTP requests, decides who may ask, and gives each to its route.
 *
 * Requests of one connection are answered one after the other: a pipelined one begins when the reply
 * to the one before it is complete, so that they take effect in their order.
 *
 * A web page in somebody's browser can send requests to any address that the browser reaches. So only
 * hosts that this server is known by are served, which keeps out pages whose own name leads here, and
 * requests from other origins only where those are servers of the same cluster.
 */

import {
  type BrokenHow,
  closingHead,
  type HttpListener,
  type HttpRequest,
  type HttpResponse,
  type HttpSocket,
  isAddress,
  listenHttp,
} from '../io/http.ts'
import type { Address, ServerTls, Timers } from '../io/io.ts'
import { ClientState } from '../server/requests/writes.ts'
import { admit, type Login } from './admit.ts'
import { Budget } from './budget.ts'
import { type Budgets, Call, type Headers, hostOf } from './call.ts'
import { type Failure, statusOf } from './failures.ts'
import { splitTarget } from './key-paths.ts'
import { checkHead } from './request-head.ts'
import { decodePath, findRoute, methodsFor, type Route } from './routes.ts'

/** So many pipelined requests may wait on a connection; then it is not read from. */
const PIPELINED_MAX = 32
/** So much may their heads take in memory, and one head more; and a string about so much besides its text. */
const HEADS_BYTES_MAX = 32 * 1024
const STRING_BYTES = 50
/** So many of them begin in one turn of the event loop, of all connections. */
const BEGUN_MAX = 16
/** How long a stop waits for requests that are under way, and how often it looks. */
const DRAIN_MS = 1_000
const DRAIN_STEP_MS = 50
/** For browsers: what is served is data, whatever it looks like. */
const COMMON: Headers = ['X-Content-Type-Options', 'nosniff', 'Cache-Control', 'no-store']
const ALLOWED_HEADERS = 'Authorization, Content-Type, If-Match, If-None-Match, Raftcached-Flags'
const EXPOSED_HEADERS = 'ETag, Expires, Raftcached-Flags, Raftcached-Next'
const ORIGIN_AGE_S = '600'
const BROKEN: Readonly<Record<BrokenHow, string>> = {
  invalid: 'this is no request of HTTP/1.1',
  longHead: 'the path and the headers are too long together',
  slow: 'the request did not come in time',
}
const NO_PATH = 'there is no such path'

export interface FrontOptions {
  readonly timers: Timers
  readonly address: Address
  readonly connectionsMax: number
  /** Absent: clients speak no TLS. */
  readonly tls?: ServerTls | undefined
  readonly routes: readonly Route[]
  /** How many bytes of bodies and replies may be under way. */
  readonly memoryBytes: number
  /** Names besides IP addresses and `localhost` under which this process is reached. */
  readonly hosts: () => readonly string[]
  /** Addresses (`host:port`) of the other HTTP ports of this cluster, for one who has asked this host. */
  readonly origins: (asked: string) => readonly string[]
  /** Counts replies by their status. */
  readonly replies?: Map<number, number>
  /** Absent: everybody may ask. */
  readonly login?: Login | undefined
}

interface Exchange {
  readonly request: HttpRequest
  readonly response: HttpResponse
}

/** A connection: its requests, in order. */
class Lane {
  readonly client = new ClientState()
  current: Exchange | null = null
  readonly waiting: Exchange[] = []
  /** Whether the next one that waits begins soon. */
  isBetween = false
  /** Set once something came that is no request: it is answered behind all requests before it. */
  brokenBy: BrokenHow | null = null

  /** Whether a request that comes now has to wait. */
  get isOpen(): boolean {
    return this.isBetween || (this.current !== null && !this.current.response.closed)
  }

  /** Bodies that wait are in nobody's budget, so there is no more than what was read at once. */
  get isFull(): boolean {
    return (
      this.waiting.length >= PIPELINED_MAX ||
      this.waiting.some(({ request }) => hasBody(request)) ||
      headBytes(this.waiting) > HEADS_BYTES_MAX
    )
  }
}

export class HttpFront {
  readonly #options: FrontOptions
  readonly #lanes = new WeakMap<HttpSocket, Lane>()
  readonly #budgets: Budgets
  /** Connections whose next pipelined request is to begin. */
  readonly #between: (() => void)[] = []
  #listener: HttpListener | null = null
  #isStopping = false
  #drained: Promise<void> | null = null
  #closed: Promise<void> | null = null

  private constructor(options: FrontOptions) {
    this.#options = options
    const half = options.memoryBytes / 2
    this.#budgets = { bodies: new Budget(half), replies: new Budget(half) }
  }

  /** @throws Error if the port is taken. */
  static async start(options: FrontOptions): Promise<HttpFront> {
    const front = new HttpFront(options)
    const { address, connectionsMax } = options
    front.#listener = await listenHttp(
      address,
      connectionsMax,
      {
        onRequest: (request, response) => front.#accept({ request, response }),
        onAnswered: (request, response) => front.#answered({ request, response }),
        isFull: (socket) => front.#lanes.get(socket)?.isFull ?? false,
        onBroken: (socket, how) => front.#break(socket, how),
      },
      options.tls,
    )
    return front
  }

  get address(): Address {
    return this.#options.address
  }

  /**
   * Takes no more connections, and ends each once its requests are answered.
   * @returns when all have ended, or after a second.
   */
  drain(): Promise<void> {
    this.#drained ??= this.#drain()
    return this.#drained
  }

  /** Drains, and ends what is left. */
  async stop(): Promise<void> {
    await this.drain()
    this.#listener?.destroy()
    await this.#closed
  }

  async #drain(): Promise<void> {
    const listener = this.#listener
    if (!listener) return
    this.#isStopping = true
    this.#closed = listener.close()
    let isClosed = false
    void this.#closed.then(() => {
      isClosed = true
    })
    for (let leftMs = DRAIN_MS; leftMs > 0 && !isClosed; leftMs -= DRAIN_STEP_MS) {
      listener.closeIdle()
      const step = new Promise<void>((resolve) => {
        this.#options.timers.after(DRAIN_STEP_MS, resolve)
      })
      await Promise.race([this.#closed, step])
    }
  }

  #laneOf(socket: HttpSocket): Lane {
    let lane = this.#lanes.get(socket)
    if (!lane) {
      lane = new Lane()
      this.#lanes.set(socket, lane)
    }
    return lane
  }

  #accept(exchange: Exchange): void {
    const { socket } = exchange.request
    const lane = this.#laneOf(socket)
    if (!socket.writable) return
    if (!lane.isOpen) return this.#begin(exchange, lane)
    lane.waiting.push(exchange)
  }

  #answered({ request, response }: Exchange): void {
    if (response.headersSent) this.#count(response.statusCode)
    const { socket } = request
    const lane = this.#laneOf(socket)
    if (lane.current?.response !== response) return // it waits, and its client has gone
    if (lane.waiting.length === 0) return this.#goOn(lane, socket)
    // In a later turn: those with much to ask leave the others, and Raft, their time.
    lane.isBetween = true
    this.#between.push(() => {
      lane.isBetween = false
      this.#goOn(lane, socket)
    })
    if (this.#between.length === 1) this.#options.timers.soon(() => this.#beginSome())
  }

  #begin(exchange: Exchange, lane: Lane): void {
    lane.current = exchange
    this.#handle(exchange, lane)
    const { request } = exchange
    // Nobody reads its body, which Node would keep in pieces until the reply has left.
    if (request.readableFlowing === null && hasBody(request)) request.resume()
  }

  /** The rest keeps its place until the next turn of the event loop. */
  #beginSome(): void {
    const some = this.#between.slice(0, BEGUN_MAX)
    for (const goOn of some) goOn()
    this.#between.splice(0, some.length)
    if (this.#between.length > 0) this.#options.timers.soon(() => this.#beginSome())
  }

  /** Begins the next pipelined request, as the one before it is answered. */
  #goOn(lane: Lane, socket: HttpSocket): void {
    // Requests behind a reply that closes the connection must not take effect (RFC 9112, 9.6).
    if (!socket.writable) return void lane.waiting.splice(0)
    const next = lane.waiting.shift()
    if (lane.brokenBy && !next?.request.complete) {
      return answerBroken(socket, lane.brokenBy)
    }
    if (!next) return
    this.#begin(next, lane)
    socket.resume()
  }

  #break(socket: HttpSocket, how: BrokenHow): void {
    const lane = this.#laneOf(socket)
    if (lane.brokenBy) return
    lane.brokenBy = how
    const { current } = lane
    if (!lane.isOpen || !current?.request.complete) answerBroken(socket, how, current?.response)
  }

  #handle({ request, response }: Exchange, lane: Lane): void {
    const refusal = checkHead(request)
    const { url = '/', method = 'GET' } = request
    const { path, query } = splitTarget(url)
    const found = findRoute(this.#options.routes, method, path)
    const parameter = found ? decodePath(found.parameter) : ''
    const origin = this.#originOf(request)
    const common = typeof origin === 'string' ? [...COMMON, ...allowing(origin)] : COMMON
    const make = () =>
      new Call(request, response, {
        ...{ client: lane.client, parameter: parameter ?? '', query, common },
        isLast: () => refusal?.isLast === true || (this.#isStopping && lane.waiting.length === 0),
        budgets: this.#budgets,
      })
    const fail = (failure: Failure, why: string, headers?: Headers) =>
      make().fail(failure, why, headers)

    if (refusal) return fail(refusal.failure, refusal.why, refusal.headers)
    if (!this.#isKnownHost(request.headers.host)) {
      return fail('host', 'this server is not known by that name: --http-host allows it')
    }
    if (origin === false) return fail('forbidden', 'pages of other origins may not ask here')
    if (method === 'OPTIONS') {
      if (url === '*') return make().reply(204)
      const methods = methodsFor(this.#options.routes, path).join(', ')
      if (methods === '') return fail('notFound', NO_PATH)
      return make().reply(204, ['Allow', methods, 'Access-Control-Allow-Methods', methods])
    }
    if (!found) {
      const methods = methodsFor(this.#options.routes, path)
      if (methods.length === 0) return fail('notFound', NO_PATH)
      return fail('method', `this path takes ${methods.join(', ')}`, ['Allow', methods.join(', ')])
    }
    if (parameter === null) return fail('invalid', 'a % in the path needs two hexadecimal digits')
    const strange = strangeParameter(found.route, query)
    if (strange !== undefined) return fail('invalid', `there is no parameter ${strange} here`)
    const { login, timers } = this.#options
    if (!login || found.route.isOpen) return found.route.handle(make())
    admit(make(), found.route, login, timers)
  }

  #count(status: number): void {
    const { replies } = this.#options
    replies?.set(status, (replies.get(status) ?? 0) + 1)
  }

  #isKnownHost(header: string | undefined): boolean {
    if (header === undefined) return true // HTTP/1.0, which no browser speaks
    const host = hostOf(header)
    if (host === 'localhost' || isAddress(host)) return true
    const known = this.#options.hosts()
    // A fully qualified name may end with a dot.
    return isAmong(host, known) || isAmong(host.replace(/\.$/, ''), known)
  }

  /** @returns the other origin that asks and may; null if none does; false if it may not. */
  #originOf({ headers }: HttpRequest): string | null | false {
    const { origin, host = '' } = headers
    if (origin === undefined) return null
    const asking = origin.replace(/^https?:\/\//, '').toLowerCase()
    if (asking === host.toLowerCase()) return null
    return isAmong(asking, this.#options.origins(hostOf(host))) ? origin : false
  }
}

/** @param name In small letters. */
function isAmong(name: string, known: readonly string[]): boolean {
  return known.some((each) => each.toLowerCase() === name)
}

/** A name that is written wrong must not be passed over: a value would stay for ever, for example. */
function strangeParameter({ query: known }: Route, query: string): string | undefined {
  if (!known || query === '') return undefined
  return [...new URLSearchParams(query).keys()].find((name) => !known.includes(name))
}

function hasBody({ headers }: HttpRequest): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
}

function headBytes(exchanges: readonly Exchange[]): number {
  let bytes = 0
  for (const { request } of exchanges) {
    bytes += request.url?.length ?? 0
    for (const text of request.rawHeaders) bytes += STRING_BYTES + text.length
  }
  return bytes
}

/** @param response To the request that is broken itself, if it has got that far. */
function answerBroken(socket: HttpSocket, how: BrokenHow, response?: HttpResponse): void {
  const isLate = response?.headersSent && !response.closed
  if (socket.writable && !isLate) {
    const body = `${JSON.stringify({ error: how, message: BROKEN[how] })}\n`
    const type = 'Content-Type: application/json; charset=utf-8'
    socket.write(closingHead(statusOf(how), [type, `Content-Length: ${body.length}`]) + body)
  }
  socket.destroySoon()
}

function allowing(origin: string): Headers {
  return [
    ...['Access-Control-Allow-Origin', origin, 'Vary', 'Origin'],
    ...['Access-Control-Allow-Headers', ALLOWED_HEADERS],
    ...['Access-Control-Expose-Headers', EXPOSED_HEADERS],
    ...['Access-Control-Max-Age', ORIGIN_AGE_S],
  ]
}
