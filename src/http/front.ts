/**
 * Accepts HTTP requests, checks access, and dispatches them to routes.
 *
 * A pipelined request starts only when the previous reply is complete, so the requests of a
 * connection take effect in order.
 *
 * Any web page can send requests to addresses that its browser can reach. So unknown `Host` names
 * are rejected, which prevents DNS rebinding, and so are origins outside this cluster.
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
import { admit, type HttpLogin } from './admit.ts'
import { BodyTurns } from './body-turns.ts'
import { Budget } from './budget.ts'
import { type Budgets, type Headers, HttpCall, hostOf } from './call.ts'
import { type HttpFailure, statusOf } from './failures.ts'
import { splitTarget } from './key-paths.ts'
import { checkHead } from './request-head.ts'
import { decodePath, findRoute, type HttpRoute, methodsFor } from './routes.ts'

/** A connection is paused when this many pipelined requests are queued. */
const PIPELINED_MAX = 32
/** Memory limit for queued request heads (one more may exceed it), and the overhead per string. */
const HEADS_BYTES_MAX = 32 * 1024
const STRING_BYTES = 50
/** Pipelined requests started per event loop turn, across all connections. */
const STARTS_PER_TURN_MAX = 16
/** How long shutdown waits for in-flight requests, and how often it polls. */
const DRAIN_MS = 1_000
const DRAIN_STEP_MS = 50
/** Keeps browsers from caching a reply or interpreting it as another content type. */
const COMMON: Headers = ['X-Content-Type-Options', 'nosniff', 'Cache-Control', 'no-store']
const ALLOWED_HEADERS = 'Authorization, Content-Type, If-Match, If-None-Match, Raftcached-Flags'
const EXPOSED_HEADERS =
  'ETag, Expires, Raftcached-Flags, Raftcached-Kind, Raftcached-Next, Raftcached-TTL'
const ORIGIN_AGE_S = '600'
const BROKEN: Readonly<Record<BrokenHow, string>> = {
  invalid: 'the request is not valid HTTP/1.1',
  longHead: 'the path and the headers are too long together',
  slow: 'the request was not received in time',
}
const NO_PATH = 'there is no such path'

export interface FrontOptions {
  readonly timers: Timers
  readonly address: Address
  readonly connectionsMax: number
  /** Absent if TLS is disabled. */
  readonly tls?: ServerTls | undefined
  readonly routes: readonly HttpRoute[]
  /** Memory limit for in-flight bodies and replies. */
  readonly memoryBytes: number
  /** Accepted `Host` names, in addition to IP addresses and `localhost`. */
  readonly hosts: () => readonly string[]
  /** The `host:port` of the cluster's other HTTP ports, as seen by a client of host `asked`. */
  readonly origins: (asked: string) => readonly string[]
  /** Counts replies by their status. */
  readonly replies?: Map<number, number>
  /** Absent if no login is required. */
  readonly login?: HttpLogin | undefined
}

interface Exchange {
  readonly request: HttpRequest
  readonly response: HttpResponse
}

/** The ordered requests of one connection. */
class Pipeline {
  readonly client = new ClientState()
  current: Exchange | null = null
  readonly waiting: Exchange[] = []
  /** Whether the next queued request is scheduled to start. */
  isScheduled = false
  /** Set on malformed input, which is answered after all earlier requests. */
  brokenBy: BrokenHow | null = null

  /** Whether a new request must be queued. */
  get isOpen(): boolean {
    return this.isScheduled || (this.current !== null && !this.current.response.closed)
  }

  /** Queued bodies count toward no budget, so reading pauses as soon as there is one. */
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
  readonly #pipelines = new WeakMap<HttpSocket, Pipeline>()
  readonly #budgets: Budgets
  /** Callbacks that start the next pipelined request of a connection. */
  readonly #scheduled: (() => void)[] = []
  #listener: HttpListener | null = null
  #isStopping = false
  #drained: Promise<void> | null = null
  #closed: Promise<void> | null = null

  private constructor(options: FrontOptions) {
    this.#options = options
    const half = options.memoryBytes / 2
    this.#budgets = {
      bodies: new Budget(half),
      replies: new Budget(half),
      turns: new BodyTurns(options.timers),
    }
  }

  /** @throws Error if the port is in use. */
  static async start(options: FrontOptions): Promise<HttpFront> {
    const front = new HttpFront(options)
    const { address, connectionsMax } = options
    front.#listener = await listenHttp(
      address,
      connectionsMax,
      {
        onRequest: (request, response) => front.#accept({ request, response }),
        onAnswered: (request, response) => front.#answered({ request, response }),
        isFull: (socket) => front.#pipelines.get(socket)?.isFull ?? false,
        onBroken: (socket, how) => front.#break(socket, how),
      },
      options.tls,
    )
    return front
  }

  get address(): Address {
    return this.#options.address
  }

  /** Stops accepting connections and closes each once it is idle. Waits at most one second. */
  drain(): Promise<void> {
    this.#drained ??= this.#drain()
    return this.#drained
  }

  /** Drains, and then closes the remaining connections. */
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

  #pipelineOf(socket: HttpSocket): Pipeline {
    let pipeline = this.#pipelines.get(socket)
    if (!pipeline) {
      pipeline = new Pipeline()
      this.#pipelines.set(socket, pipeline)
    }
    return pipeline
  }

  #accept(exchange: Exchange): void {
    const { socket } = exchange.request
    const pipeline = this.#pipelineOf(socket)
    if (!socket.writable) return
    if (!pipeline.isOpen) return this.#begin(exchange, pipeline)
    pipeline.waiting.push(exchange)
  }

  #answered({ request, response }: Exchange): void {
    if (response.headersSent) this.#count(response.statusCode)
    const { socket } = request
    const pipeline = this.#pipelineOf(socket)
    if (pipeline.current?.response !== response) return // still queued; its client disconnected
    if (pipeline.waiting.length === 0) return this.#startNext(pipeline, socket)
    // Yield, so that a busy connection does not starve other clients or Raft.
    pipeline.isScheduled = true
    this.#scheduled.push(() => {
      pipeline.isScheduled = false
      this.#startNext(pipeline, socket)
    })
    if (this.#scheduled.length === 1) this.#options.timers.soon(() => this.#beginSome())
  }

  #begin(exchange: Exchange, pipeline: Pipeline): void {
    pipeline.current = exchange
    this.#handle(exchange, pipeline)
    const { request } = exchange
    // Discard an unread body, which Node would buffer until the reply is sent.
    if (request.readableFlowing === null && hasBody(request)) request.resume()
  }

  /** Starts a batch of requests; the rest stay queued until the next event loop turn. */
  #beginSome(): void {
    const some = this.#scheduled.slice(0, STARTS_PER_TURN_MAX)
    for (const startNext of some) startNext()
    this.#scheduled.splice(0, some.length)
    if (this.#scheduled.length > 0) this.#options.timers.soon(() => this.#beginSome())
  }

  /** Starts the next pipelined request after the previous reply. */
  #startNext(pipeline: Pipeline, socket: HttpSocket): void {
    // Requests after a reply that closes the connection must not take effect (RFC 9112, 9.6).
    if (!socket.writable) return void pipeline.waiting.splice(0)
    const next = pipeline.waiting.shift()
    if (pipeline.brokenBy && !next?.request.complete) {
      return answerBroken(socket, pipeline.brokenBy)
    }
    if (!next) return
    this.#begin(next, pipeline)
    socket.resume()
  }

  #break(socket: HttpSocket, how: BrokenHow): void {
    const pipeline = this.#pipelineOf(socket)
    if (pipeline.brokenBy) return
    pipeline.brokenBy = how
    const { current } = pipeline
    if (!pipeline.isOpen || !current?.request.complete) answerBroken(socket, how, current?.response)
  }

  #handle({ request, response }: Exchange, pipeline: Pipeline): void {
    const refusal = checkHead(request)
    const { url = '/', method = 'GET' } = request
    const { path, query } = splitTarget(url)
    const found = findRoute(this.#options.routes, method, path)
    const parameter = found ? decodePath(found.parameter) : ''
    const origin = this.#originOf(request)
    const common = typeof origin === 'string' ? [...COMMON, ...allowing(origin)] : COMMON
    const make = () =>
      new HttpCall(request, response, {
        client: pipeline.client,
        parameter: parameter ?? '',
        query,
        common,
        isLast: () =>
          refusal?.isLast === true || (this.#isStopping && pipeline.waiting.length === 0),
        budgets: this.#budgets,
      })
    const fail = (failure: HttpFailure, why: string, headers?: Headers) =>
      make().fail(failure, why, headers)

    if (refusal) return fail(refusal.failure, refusal.why, refusal.headers)
    if (!this.#isKnownHost(request.headers.host)) {
      return fail('host', 'unknown name in the Host header: allow it with --http-host')
    }
    if (origin === false && !found?.route.isStatic) {
      return fail('forbidden', 'requests from this origin are not allowed')
    }
    if (method === 'OPTIONS') {
      if (url === '*') return make().reply(204)
      const methods = methodsFor(this.#options.routes, path).join(', ')
      if (methods === '') return fail('notFound', NO_PATH)
      return make().reply(204, ['Allow', methods, 'Access-Control-Allow-Methods', methods])
    }
    if (!found) {
      const methods = methodsFor(this.#options.routes, path)
      if (methods.length === 0) return fail('notFound', NO_PATH)
      return fail('method', `this path supports only ${methods.join(', ')}`, [
        'Allow',
        methods.join(', '),
      ])
    }
    if (parameter === null) return fail('invalid', 'a % in the path needs two hexadecimal digits')
    const unknown = unknownParameter(found.route, query)
    if (unknown !== undefined) return fail('invalid', `there is no parameter ${unknown} here`)
    const conflicting = conflictingParameter(method, query)
    if (conflicting) return fail('invalid', `${conflicting}= has different values: give it once`)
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

  /** @returns the origin of an allowed cross-origin request; null if same-origin; else false. */
  #originOf({ headers }: HttpRequest): string | null | false {
    const { origin, host = '' } = headers
    if (origin === undefined) return null
    const asking = origin.replace(/^https?:\/\//, '').toLowerCase()
    if (asking === host.toLowerCase()) return null
    if (isAmong(asking, this.#options.origins(hostOf(host)))) return origin
    return this.#isProxiedPage(headers) ? null : false
  }

  /**
   * Whether a request is same-origin although a reverse proxy has replaced its `Host`.
   *
   * Browsers say so in `Sec-Fetch-Site`, but only to HTTPS and loopback origins. Elsewhere the page's
   * `X-Requested-With` proves it, because no preflight allows that header. The proxy also hides DNS
   * rebinding, so this proof counts only if a login is required.
   */
  #isProxiedPage(headers: HttpRequest['headers']): boolean {
    const site = headers['sec-fetch-site']
    if (site !== undefined) return site === 'same-origin'
    return this.#options.login !== undefined && 'x-requested-with' in headers
  }
}

/** @param name In lower case. */
function isAmong(name: string, known: readonly string[]): boolean {
  return known.some((each) => each.toLowerCase() === name)
}

/** Unknown parameters are errors: with a misspelled `ttl`, a value would never expire. */
function unknownParameter({ query: known }: HttpRoute, query: string): string | undefined {
  if (!known || query === '') return undefined
  return [...new URLSearchParams(query).keys()].find((name) => !known.includes(name))
}

/** A write must not guess which of two values was meant, such as which server to remove. */
function conflictingParameter(method: string, query: string): string | undefined {
  if (method === 'GET' || method === 'HEAD' || !query.includes('&')) return undefined
  const values = new Map<string, string>()
  for (const [name, value] of new URLSearchParams(query)) {
    if ((values.get(name) ?? value) !== value) return name
    values.set(name, value)
  }
  return undefined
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

/** @param response The response to the malformed request, if one was created. */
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
    'Access-Control-Allow-Origin',
    origin,
    'Vary',
    'Origin',
    'Access-Control-Allow-Headers',
    ALLOWED_HEADERS,
    'Access-Control-Expose-Headers',
    EXPOSED_HEADERS,
    'Access-Control-Max-Age',
    ORIGIN_AGE_S,
  ]
}
