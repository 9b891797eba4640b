/**
 * An HTTP client with the library's interface, so that it can record the same histories. Each call
 * is one request to one server. After a connection failure it moves to the next server.
 */
import http from 'node:http'
import type { Client, Item } from '../../../src/client/api.ts'
import { type ErrorCode, StoreError } from '../../../src/client/errors.ts'
import { type Answer, readAnswer } from './served.ts'

const TIMEOUT_MS = 5_000

interface RequestParts {
  readonly query?: string
  readonly headers?: http.OutgoingHttpHeaders
  readonly body?: string
}

/** The single-key methods that `RecordedClient` calls. */
type Calls = Pick<Client, 'set' | 'add' | 'replace' | 'append' | 'prepend' | 'cas' | 'delete'> & {
  get(key: string): Promise<Buffer | null>
  gets(key: string): Promise<Item | null>
  incr(key: string, by?: number | bigint): Promise<bigint | null>
  decr(key: string, by?: number | bigint): Promise<bigint | null>
}

export class HttpStoreClient implements Calls {
  readonly #ports: readonly number[]
  readonly #agent = new http.Agent({ keepAlive: true })
  #at: number

  /** @param first Index of the first server to use. */
  constructor(ports: readonly number[], first: number) {
    this.#ports = ports
    this.#at = first % ports.length
  }

  close(): void {
    this.#agent.destroy()
  }

  async get(key: string): Promise<Buffer | null> {
    return (await this.gets(key))?.value ?? null
  }

  async gets(key: string): Promise<Item | null> {
    const { status, headers, body } = await this.#ask('GET', key, [200, 404])
    if (status === 404) return null
    return {
      value: Buffer.from(body, 'latin1'),
      flags: Number(headers['raftcached-flags']),
      casUnique: BigInt(headers.etag?.slice(1, -1) ?? -1),
    }
  }

  async set(key: string, value: unknown): Promise<void> {
    await this.#ask('PUT', key, [204], { body: `${value}` })
  }

  async add(key: string, value: unknown): Promise<boolean> {
    const headers = { 'If-None-Match': '*' }
    return (await this.#ask('PUT', key, [204, 412], { headers, body: `${value}` })).status === 204
  }

  async replace(key: string, value: unknown): Promise<boolean> {
    const headers = { 'If-Match': '*' }
    return (await this.#ask('PUT', key, [204, 412], { headers, body: `${value}` })).status === 204
  }

  append(key: string, value: unknown): Promise<boolean> {
    return this.#join(key, 'append', value)
  }

  prepend(key: string, value: unknown): Promise<boolean> {
    return this.#join(key, 'prepend', value)
  }

  async #join(key: string, query: string, value: unknown): Promise<boolean> {
    const { status } = await this.#ask('POST', key, [204, 404], { query, body: `${value}` })
    return status === 204
  }

  async cas(
    key: string,
    value: unknown,
    unique: bigint,
  ): Promise<'stored' | 'exists' | 'notFound'> {
    const headers = { 'If-Match': `"${unique}"` }
    const { status, body } = await this.#ask('PUT', key, [204, 412], { headers, body: `${value}` })
    if (status === 204) return 'stored'
    return body.includes('no such key') ? 'notFound' : 'exists'
  }

  async delete(key: string): Promise<boolean> {
    return (await this.#ask('DELETE', key, [204, 404])).status === 204
  }

  incr(key: string, delta: number | bigint = 1): Promise<bigint | null> {
    return this.#count(key, `incr=${delta}`)
  }

  decr(key: string, delta: number | bigint = 1): Promise<bigint | null> {
    return this.#count(key, `decr=${delta}`)
  }

  async #count(key: string, query: string): Promise<bigint | null> {
    const { status, body } = await this.#ask('POST', key, [200, 404], { query })
    return status === 404 ? null : BigInt(body)
  }

  /** @throws StoreError with the reply's error code, if the status is not in `expected`. */
  async #ask(
    method: string,
    key: string,
    expected: readonly number[],
    parts: RequestParts = {},
  ): Promise<Answer> {
    const answer = await this.#send(method, key, parts)
    if (expected.includes(answer.status)) return answer
    const { error, message } = JSON.parse(answer.body)
    throw new StoreError(error as ErrorCode, message)
  }

  #send(method: string, key: string, { query, headers, body = '' }: RequestParts): Promise<Answer> {
    const path = `/v1/keys/${key}${query === undefined ? '' : `?${query}`}`
    const port = this.#ports[this.#at]
    return new Promise((resolve, reject) => {
      const request = http.request({
        host: '127.0.0.1',
        port,
        method,
        path,
        agent: this.#agent,
        timeout: TIMEOUT_MS,
        headers: { 'Content-Length': Buffer.byteLength(body), ...headers },
      })
      const fail = (error: NodeJS.ErrnoException) => {
        this.#at = (this.#at + 1) % this.#ports.length
        const isUnsent = error.code === 'ECONNREFUSED'
        reject(new StoreError(isUnsent ? 'unreachable' : 'unknown', error.message))
      }
      request.once('timeout', () => request.destroy(new Error('no answer')))
      request.once('error', fail)
      request.once('response', (response) => readAnswer(response).then(resolve, fail))
      request.end(body)
    })
  }
}
