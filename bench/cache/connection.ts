/** A pipelined memcached connection for requests whose replies are single lines. */
import type { Socket } from 'node:net'
import { connectTo } from '../load/connect.ts'
import type { Endpoint } from '../load/job.ts'

interface Waiter {
  readonly count: number
  readonly resolve: (lines: string[] | null) => void
}

export class Connection {
  isClosed = false
  readonly #socket: Socket
  readonly #waiters: Waiter[] = []
  readonly #lines: string[] = []
  #rest = ''

  constructor(endpoint: Endpoint) {
    this.#socket = connectTo(endpoint, () => {})
    this.#socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    this.#socket.on('error', () => {})
    this.#socket.on('close', () => {
      this.isClosed = true
      for (const { resolve } of this.#waiters.splice(0)) resolve(null)
    })
  }

  /** @returns one line for each request; null if the connection was lost. */
  async ask(requests: readonly string[]): Promise<string[] | null> {
    if (this.isClosed) return null
    if (requests.length === 0) return []
    this.#socket.write(requests.join(''), 'latin1')
    return new Promise((resolve) => this.#waiters.push({ count: requests.length, resolve }))
  }

  close(): void {
    this.#socket.destroy()
  }

  #receive(chunk: Buffer): void {
    const lines = (this.#rest + chunk.toString('latin1')).split('\r\n')
    this.#rest = lines.pop() ?? ''
    for (const line of lines) this.#lines.push(line)
    for (let first = this.#waiters[0]; first; first = this.#waiters[0]) {
      if (this.#lines.length < first.count) return
      this.#waiters.shift()
      first.resolve(this.#lines.splice(0, first.count))
    }
  }
}

export function setRequest(key: string, value: string): string {
  return `set ${key} 0 0 ${value.length}\r\n${value}\r\n`
}

export function redisRequest(key: string, value: string): string {
  return `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${value.length}\r\n${value}\r\n`
}
