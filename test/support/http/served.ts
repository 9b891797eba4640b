/** A server's HTTP port, with real sockets, over a single-replica store that a test can pause. */

import http, { type IncomingHttpHeaders } from 'node:http'
import net from 'node:net'
import { expect } from 'vitest'
import { serverRoutes } from '../../../src/http/app.ts'
import { EventLog } from '../../../src/http/events.ts'
import { type FrontOptions, HttpFront } from '../../../src/http/front.ts'
import { Watchers } from '../../../src/http/watchers.ts'
import type { ItemLists } from '../../../src/server/service/dump-reply.ts'
import { eventually } from '../eventually.ts'
import { freePorts } from '../ports.ts'
import { io } from '../processes.ts'
import { ReplicaStore, START_MS } from '../server/memcached/client.ts'
import { whyUndescribed } from './described.ts'

export const KIB = 1024
export const MIB = 1024 * KIB
const STATUS = { problems: [] }

/** Watches need a server's client port, so test/e2e/watch.test.ts covers them. */
export const STOPPED_WATCHERS = new Watchers({
  io,
  server: { host: '127.0.0.1', port: 0 },
  users: null,
  memoryBytes: 0,
  isStopped: () => true,
})

/** Polls a value for up to 30 seconds. */
export const expectSoon = <T>(get: () => T) => expect.poll(get, { timeout: 30_000 })

export class AutoReplyStore extends ReplicaStore {
  /** Whether reads and writes wait for `confirm` and `finishWrite`. */
  isHeld = false

  override write(...args: Parameters<ReplicaStore['write']>): void {
    super.write(...args)
    if (!this.isHeld) setImmediate(() => this.finishWrite())
  }

  override barrier(...args: Parameters<ReplicaStore['barrier']>): void {
    super.barrier(...args)
    if (!this.isHeld) setImmediate(() => this.confirm())
  }

  get lists(): ItemLists {
    return {
      itemsAfter: (key, looksMax) => this.machine.itemsAfter(key, looksMax),
      logTimeAheadMs: 0,
    }
  }

  /** Completes the held requests and stops holding new ones. */
  release(): void {
    this.isHeld = false
    while (this.barriers.length + this.writes.length > 0) {
      this.confirm()
      this.finishWrite()
    }
  }
}

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** Decoded as latin1. */
  readonly body: string
}

interface RequestParts {
  readonly headers?: http.OutgoingHttpHeaders
  readonly body?: string | Buffer
}

export class Served {
  readonly store: AutoReplyStore
  readonly front: HttpFront
  readonly events: EventLog
  readonly #wires: Wire[] = []

  private constructor(store: AutoReplyStore, front: HttpFront, events: EventLog) {
    this.store = store
    this.front = front
    this.events = events
  }

  static async start(options: Partial<FrontOptions> = {}): Promise<Served> {
    const store = new AutoReplyStore()
    const silent = { info: () => {}, warn: () => {}, error: () => {} }
    const events = new EventLog(silent, io.clock)
    const front = await HttpFront.start({
      timers: io.timers,
      address: { host: '127.0.0.1', port: await freePorts(1) },
      connectionsMax: 1_000,
      memoryBytes: 64 * MIB,
      hosts: () => [],
      origins: () => [],
      routes: serverRoutes({
        store,
        watchers: STOPPED_WATCHERS,
        lists: () => store.lists,
        kindOf: () => 'kept',
        status: async () => STATUS,
        events,
        metrics: () => '',
        whyNoVote: () => null,
        unixMs: () => START_MS,
        // A machine whose wall clock was never set.
        io: { timers: io.timers, clock: { ...io.clock, wallMs: () => 0 } },
      }),
      ...options,
    })
    return new Served(store, front, events)
  }

  get port(): number {
    return this.front.address.port
  }

  /** @throws if the reply does not conform to the OpenAPI document. */
  async ask(method: string, path: string, question?: RequestParts): Promise<Answer> {
    const answer = await ask(this.port, method, path, question)
    const why = whyUndescribed(method, path, answer)
    if (why !== null) throw new Error(`not described: ${why}`)
    return answer
  }

  /** Opens a raw connection. */
  async connect(): Promise<Wire> {
    const wire = await Wire.connect(this.port)
    this.#wires.push(wire)
    return wire
  }

  async stop(): Promise<void> {
    for (const wire of this.#wires) wire.destroy()
    this.store.release()
    await this.front.stop()
  }
}

export function ask(
  port: number,
  method: string,
  path: string,
  { headers = {}, body = '' }: RequestParts = {},
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const length = body.length > 0 ? { 'Content-Length': Buffer.byteLength(body) } : {}
    const request = http.request({
      host: '127.0.0.1',
      port,
      method,
      path,
      agent: false,
      headers: { ...length, ...headers },
    })
    request.once('error', reject)
    request.once('response', (response) => readAnswer(response).then(resolve, reject))
    request.end(body)
  })
}

export async function readAnswer(response: http.IncomingMessage): Promise<Answer> {
  const { statusCode: status = 0, headers } = response
  return { status, headers, body: Buffer.concat(await response.toArray()).toString('latin1') }
}

export class Wire {
  readonly #socket: net.Socket
  /** Everything received, decoded as latin1. */
  text = ''
  /** Whether the server has half-closed the connection. */
  isEnded = false
  isClosed = false

  private constructor(socket: net.Socket) {
    this.#socket = socket
    socket.setEncoding('latin1')
    socket.on('data', (text) => {
      this.text += text
    })
    socket.on('end', () => {
      this.isEnded = true
    })
    socket.on('error', () => {})
    socket.on('close', () => {
      this.isClosed = true
    })
  }

  static connect(port: number): Promise<Wire> {
    return new Promise((resolve, reject) => {
      const socket = net.connect({ port, host: '127.0.0.1', allowHalfOpen: true, noDelay: true })
      socket.once('error', reject)
      socket.once('connect', () => resolve(new Wire(socket)))
    })
  }

  /** Bytes that the kernel has not accepted yet. */
  get unsentBytes(): number {
    return this.#socket.writableLength
  }

  send(text: string | Buffer): void {
    this.#socket.write(typeof text === 'string' ? Buffer.from(text, 'latin1') : text)
  }

  ask(method: string, path: string, body: string | null = null, ...headers: string[]): void {
    const length = body === null ? [] : [`Content-Length: ${body.length}`]
    const head = [`${method} ${path} HTTP/1.1`, 'Host: localhost', ...length, ...headers]
    this.send(`${head.join('\r\n')}\r\n\r\n${body ?? ''}`)
  }

  /** Waits until the received text matches. */
  hear(pattern: RegExp): Promise<unknown> {
    return eventually(`${pattern} in ${this.text.slice(0, 500)}`, () => pattern.test(this.text))
  }

  /** The status codes of all replies so far. No body may contain `HTTP/1.1`. */
  get statuses(): number[] {
    return [...this.text.matchAll(/HTTP\/1\.1 (\d+) /g)].map(([, status]) => Number(status))
  }

  async hearStatuses(...statuses: number[]): Promise<void> {
    await eventually(
      `${statuses} and not ${this.statuses}`,
      () => this.statuses.length >= statuses.length,
    )
    if (`${this.statuses}` !== `${statuses}`) {
      throw new Error(`expected ${statuses}, got ${this.statuses}: ${this.text.slice(0, 1_000)}`)
    }
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  /** Half-closes the connection. */
  end(): void {
    this.#socket.end()
  }

  destroy(): void {
    this.#socket.destroy()
  }
}
