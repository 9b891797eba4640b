/** One HTTP request and its reply. */

import type { User } from '../auth/permissions.ts'
import type { Credentials } from '../auth/users.ts'
import { expectGarbage, LARGE_BYTES } from '../io/heap.ts'
import { type HttpRequest, type HttpResponse, REQUEST_STALLED_MS } from '../io/http.ts'
import { Loan } from '../protocol/buffer-pool.ts'
import { textOf } from '../protocol/latin1.ts'
import type { ClientState } from '../server/requests/writes.ts'
import type { Actor } from '../server/service/audit.ts'
import { type BodyTurns, TURN_BYTES_MIN, type Turn } from './body-turns.ts'
import { type Budget, Reservation } from './budget.ts'
import { type HttpFailure, statusOf } from './failures.ts'

/** Alternating header names and values. */
export type Headers = readonly string[]

/** Server-wide memory limits for in-flight bodies and replies. */
export interface Budgets {
  readonly bodies: Budget
  readonly replies: Budget
  readonly turns: BodyTurns
}

/** While memory is scarce, a client that holds memory is disconnected after this idle time. */
const STALL_TIMEOUT_MS = 10_000
/** Shorter replies are not counted, because a connection has only one at a time. */
const UNCOUNTED_BYTES = 2 * 1024
/** Chunks are merged at this count: each costs hundreds of bytes, even if it holds one byte. */
const CHUNKS_MAX = 256
/** The size of the turn of a large body whose length is not announced. */
const ASSUMED_BYTES = 2 ** 20
const JSON_HEADERS: Headers = ['Content-Type', 'application/json; charset=utf-8']
/** The query parameters that say what a request applies to. */
const SUBJECT_PARAMETERS = ['key', 'prefix', 'server', 'count']
const NO_QUERY = new URLSearchParams()

export class HttpCall {
  readonly request: HttpRequest
  readonly response: HttpResponse
  /** Per-connection state, by which the store identifies the client. */
  readonly client: ClientState
  /** The decoded path parameter, as latin1. */
  readonly parameter: string
  readonly query: URLSearchParams
  /** The authenticated user; null if no login is required. */
  user: User | null = null
  /** The user's credentials, as latin1. */
  credentials: Credentials | null = null
  /** Called with the reason if permission is denied. */
  onDenied: ((why: string) => void) | null = null
  /** Called with a description of a cluster change, before it can take effect. */
  onStarted: ((change: string) => void) | null = null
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
      /** Whether the connection closes after the reply. */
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

  /** The credentials in the client library's form, to query other servers as this user. */
  get login(): Credentials | null {
    const { credentials } = this
    return credentials && { user: textOf(credentials.user), password: textOf(credentials.password) }
  }

  get scheme(): 'http' | 'https' {
    return 'encrypted' in this.request.socket ? 'https' : 'http'
  }

  /** The name by which the client addressed this machine. */
  get host(): string {
    return hostOf(this.request.headers.host ?? 'localhost')
  }

  /** The page names itself only to its own server. Others see an `Origin` that was checked. */
  get isFromPage(): boolean {
    const { headers } = this.request
    return headers['x-requested-with'] === 'page' || headers.origin !== undefined
  }

  /** Who made the request, for the audit trail. */
  get actor(): Actor {
    const { remoteAddress: host = '', remotePort: port = 0 } = this.request.socket
    return { user: this.user?.name ?? null, from: { host, port } }
  }

  /** The request, for the audit trail. Other parameters may hold a value, such as an increment. */
  get action(): string {
    const [path, ...query] = (this.request.url ?? '').split('?')
    const subjects = query
      .join('?')
      .split('&')
      .filter((part) => SUBJECT_PARAMETERS.some((name) => new URLSearchParams(part).has(name)))
    return `${this.request.method} ${path}${subjects.length > 0 ? '?' : ''}${subjects.join('&')}`
  }

  /** Without users, every caller counts as an administrator. */
  get mayReadAudit(): boolean {
    return this.user === null || this.user.right === 'admin'
  }

  /** Replies that permission is denied. @param why As latin1. */
  deny(why: string): void {
    this.onDenied?.(why)
    this.fail('denied', textOf(why))
  }

  header(name: string): string | undefined {
    const value = this.request.headers[name]
    return Array.isArray(value) ? value.join(', ') : value
  }

  /** Whether the client has disconnected. */
  get isGone(): boolean {
    return this.response.destroyed
  }

  reply(status: number, headers: Headers = [], body: Buffer | string = ''): void {
    const { response } = this
    if (response.destroyed) return
    const length = typeof body === 'string' ? Buffer.byteLength(body) : body.length
    if (this.request.method !== 'HEAD' && length > UNCOUNTED_BYTES) {
      const share = new Reservation(this.#budgets.replies)
      if (!share.grow(length)) return this.#failBusy()
      response.once('close', () => share.end())
      this.#shortenTimeout(this.#budgets.replies)
    }
    if (length >= LARGE_BYTES) expectGarbage()
    const all = [...this.#common, ...headers]
    if (status !== 204 && status !== 304) all.push('Content-Length', String(length))
    // Without `100 Continue` the client may or may not send the body, so close the connection.
    if (this.#isAwaitingContinue || this.#isLast()) all.push('Connection', 'close')
    response.writeHead(status, all)
    if (length === 0) response.end()
    else if (typeof body === 'string' || length > UNCOUNTED_BYTES) response.end(body)
    else response.end(body.toString('latin1'), 'latin1') // sent in one write with the head
  }

  /** Starts a 200 reply of unknown length. The caller ends `response`. */
  beginStream(headers: Headers): void {
    this.response.writeHead(200, [...this.#common, ...headers])
  }

  /** Writes a part of that reply, and waits until the client can take more or has disconnected. */
  async writeStream(part: Buffer): Promise<void> {
    const { response } = this
    if (response.destroyed || response.write(part)) return
    await new Promise<void>((resolve) => {
      const done = () => {
        response.off('drain', done).off('close', done)
        resolve()
      }
      response.on('drain', done).on('close', done)
    })
  }

  #failBusy(): void {
    this.fail('busy', 'too much data is in flight: try again', ['Retry-After', '1'])
  }

  json(value: unknown, status = 200, headers: Headers = []): void {
    this.reply(status, [...JSON_HEADERS, ...headers], `${JSON.stringify(value)}\n`)
  }

  fail(failure: HttpFailure, message: string, headers: Headers = []): void {
    this.json({ error: failure, message }, statusOf(failure), headers)
  }

  /**
   * Reads the body. If it is too long or does not fit in memory, replies with an error and does not
   * call `done`. The memory stays reserved until `done` returns, and valid until the reply is sent.
   * @param beforeError Runs before such an error is sent, and then calls `send`.
   */
  body(
    bytesMax: number,
    done: (body: Buffer) => void,
    beforeError = (send: () => void): void => send(),
  ): void {
    const { request, response } = this
    const budget = this.#budgets.bodies
    const share = new Reservation(budget)
    const announcedBytes = Number(request.headers['content-length'] ?? 0)
    const tooLarge = () =>
      beforeError(() => this.fail('tooLarge', `the body is longer than ${bytesMax} bytes`))
    const busy = () => beforeError(() => this.#failBusy())
    if (announcedBytes > bytesMax) return tooLarge()
    if (!share.mayGrow(announcedBytes)) return busy()
    const chunks: Buffer[] = []
    /** How many leading chunks are the result of a merge. */
    let joinedCount = 0
    let bytes = 0
    let isOver = false
    let turn: Turn | null = null
    const end = (next: () => void) => {
      if (isOver) return
      isOver = true
      request.off('data', take)
      request.socket.setTimeout(REQUEST_STALLED_MS)
      next()
      chunks.length = 0
      share.end()
    }
    const take = (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes > bytesMax) return end(tooLarge)
      if (!share.grow(bytes)) return end(busy)
      this.#shortenTimeout(budget)
      chunks.push(chunk)
      if (chunks.length - joinedCount === CHUNKS_MAX) {
        chunks.push(Buffer.concat(chunks.splice(joinedCount)))
        joinedCount++
      }
      if (!turn && bytes >= TURN_BYTES_MIN) awaitTurn(Math.min(bytesMax, ASSUMED_BYTES))
    }
    const read = () => {
      if (this.#isAwaitingContinue) response.writeContinue()
      this.#isAwaitingContinue = false
      request.resume()
    }
    const awaitTurn = (turnBytes: number) => {
      request.pause()
      turn = this.#budgets.turns.take(turnBytes, read)
      request.once('end', turn.received)
      response.once('close', turn.end)
    }
    // Listen even while the body waits: a body without a listener is discarded.
    request.on('data', take)
    if (announcedBytes < TURN_BYTES_MIN) read()
    else awaitTurn(announcedBytes)
    request.once('end', () => end(() => done(this.join(chunks))))
    request.once('close', () => end(() => {}))
  }

  /** Like `Buffer.concat`, in memory that is reused once the reply has been sent. Long buffers are costly to collect. */
  join(parts: readonly Buffer[]): Buffer {
    const loan = Loan.join(parts)
    if (loan.length > UNCOUNTED_BYTES) this.response.once('finish', () => loan.release())
    return loan.bytes
  }

  #shortenTimeout(budget: Budget): void {
    if (budget.isScarce) this.request.socket.setTimeout(STALL_TIMEOUT_MS)
  }
}

/** The host in `host:port`, without the brackets of an IPv6 address. */
export function hostOf(header: string): string {
  const bracketed = /^\[([^\]]*)\]/.exec(header)
  return bracketed?.[1] ?? header.replace(/:\d*$/, '').toLowerCase()
}
