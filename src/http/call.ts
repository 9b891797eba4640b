/** One HTTP request and its reply. */

import type { User } from '../auth/permissions.ts'
import type { Credentials } from '../auth/users.ts'
import { type HttpRequest, type HttpResponse, STALLED_MS } from '../io/http.ts'
import { textOf } from '../protocol/latin1.ts'
import type { ClientState } from '../server/requests/writes.ts'
import { type Budget, Share } from './budget.ts'
import { type Failure, statusOf } from './failures.ts'

/** Names and values, one after the other. */
export type Headers = readonly string[]

/** What a whole server may hold of bodies and replies under way. */
export interface Budgets {
  readonly bodies: Budget
  readonly replies: Budget
}

/** While memory is scarce, who holds some and moves no byte for so long is disconnected. */
const HOLD_UP_MS = 10_000
/** Shorter replies are not counted: a connection has one at a time. */
const LITTLE_BYTES = 2 * 1024
/**
 * So many pieces of a body are put together as they come. Each takes hundreds of bytes, and a client may
 * send a byte at a time.
 */
const PIECES_MAX = 256
const JSON_HEADERS: Headers = ['Content-Type', 'application/json; charset=utf-8']
const NO_QUERY = new URLSearchParams()

export class Call {
  readonly request: HttpRequest
  readonly response: HttpResponse
  /** The state of its connection, which the store knows its clients by. */
  readonly client: ClientState
  /** What stands in the path in the place of the route's parameter, one character for each byte. */
  readonly parameter: string
  readonly query: URLSearchParams
  /** Who asks; null where nobody has to log in. */
  user: User | null = null
  /** What that user has logged in with, as latin1 text. */
  credentials: Credentials | null = null
  readonly #common: Headers
  readonly #budgets: Budgets
  readonly #isLast: () => boolean
  #isAwaitingContinue: boolean

  constructor(
    request: HttpRequest,
    response: HttpResponse,
    of: {
      readonly client: ClientState
      readonly parameter: string
      readonly query: string
      readonly common: Headers
      readonly budgets: Budgets
      /** Whether the connection ends behind the reply. */
      readonly isLast: () => boolean
    },
  ) {
    this.request = request
    this.response = response
    this.client = of.client
    this.parameter = of.parameter
    this.query = of.query === '' ? NO_QUERY : new URLSearchParams(of.query)
    this.#common = of.common
    this.#budgets = of.budgets
    this.#isLast = of.isLast
    // HTTP/1.0 has no interim replies (RFC 9110, 10.1.1).
    this.#isAwaitingContinue = request.headers.expect !== undefined && request.httpVersion === '1.1'
  }

  /** The credentials as the library takes them, to ask other servers in that user's name. */
  get login(): Credentials | null {
    const { credentials } = this
    return credentials && { user: textOf(credentials.user), password: textOf(credentials.password) }
  }

  /** Whether it came over TLS. */
  get scheme(): 'http' | 'https' {
    return 'encrypted' in this.request.socket ? 'https' : 'http'
  }

  /** By which the client knows this machine. */
  get host(): string {
    return hostOf(this.request.headers.host ?? 'localhost')
  }

  /** Answers that the user has no right to this. @param why As latin1 text. */
  deny(why: string): void {
    this.fail('denied', textOf(why))
  }

  header(name: string): string | undefined {
    const value = this.request.headers[name]
    return Array.isArray(value) ? value.join(', ') : value
  }

  /** Whether the client has gone, so that nobody reads the reply. */
  get isGone(): boolean {
    return this.response.destroyed
  }

  reply(status: number, headers: Headers = [], body: Buffer | string = ''): void {
    const { response } = this
    if (response.destroyed) return
    const length = typeof body === 'string' ? Buffer.byteLength(body) : body.length
    if (this.request.method !== 'HEAD' && length > LITTLE_BYTES) {
      const share = new Share(this.#budgets.replies)
      if (!share.grow(length)) return this.#failBusy()
      response.once('close', () => share.end())
      this.#hurry(this.#budgets.replies)
    }
    const all = [...this.#common, ...headers]
    if (status !== 204 && status !== 304) all.push('Content-Length', String(length))
    // Whether the body will come, which nobody has asked for, is up to the client.
    if (this.#isAwaitingContinue || this.#isLast()) all.push('Connection', 'close')
    response.writeHead(status, all)
    if (length === 0) response.end()
    else if (typeof body === 'string' || length > LITTLE_BYTES) response.end(body)
    else response.end(body.toString('latin1'), 'latin1') // leaves in one piece with its head
  }

  #failBusy(): void {
    this.fail('busy', 'too much is under way: try again', ['Retry-After', '1'])
  }

  json(value: unknown, status = 200, headers: Headers = []): void {
    this.reply(status, [...JSON_HEADERS, ...headers], `${JSON.stringify(value)}\n`)
  }

  fail(failure: Failure, message: string, headers: Headers = []): void {
    this.json({ error: failure, message }, statusOf(failure), headers)
  }

  /**
   * Reads the body, unless it is too long or there is no memory for it: then that is answered, and
   * `done` is not called. The memory counts as taken until `done` returns.
   */
  body(bytesMax: number, done: (body: Buffer) => void): void {
    const { request, response } = this
    const budget = this.#budgets.bodies
    const share = new Share(budget)
    const announcedBytes = Number(request.headers['content-length'] ?? 0)
    const tooLarge = () => this.fail('tooLarge', `the body is longer than ${bytesMax} bytes`)
    if (announcedBytes > bytesMax) return tooLarge()
    if (!share.mayGrow(announcedBytes)) return this.#failBusy()
    const chunks: Buffer[] = []
    /** How many of them are put together of others. */
    let joinedCount = 0
    let bytes = 0
    let isOver = false
    const end = (next: () => void) => {
      if (isOver) return
      isOver = true
      request.off('data', take)
      request.socket.setTimeout(STALLED_MS)
      next()
      share.end()
    }
    const take = (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes > bytesMax) return end(tooLarge)
      if (!share.grow(bytes)) return end(() => this.#failBusy())
      this.#hurry(budget)
      chunks.push(chunk)
      if (chunks.length - joinedCount === PIECES_MAX) {
        chunks.push(Buffer.concat(chunks.splice(joinedCount)))
        joinedCount++
      }
    }
    if (this.#isAwaitingContinue) response.writeContinue()
    this.#isAwaitingContinue = false
    request.on('data', take)
    request.once('end', () => end(() => done(Buffer.concat(chunks, bytes))))
    request.once('close', () => end(() => {}))
  }

  #hurry(budget: Budget): void {
    if (budget.isScarce) this.request.socket.setTimeout(HOLD_UP_MS)
  }
}

/** The host in `host:port`, without the brackets of an IPv6 address. */
export function hostOf(header: string): string {
  const bracketed = /^\[([^\]]*)\]/.exec(header)
  return bracketed?.[1] ?? header.replace(/:\d*$/, '').toLowerCase()
}
