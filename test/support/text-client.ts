/** A memcached text client: sequential requests with raw lines, or pipelined with full replies. */

import net from 'node:net'
import { ReplyReader, type WireReply } from '../simulation/harness/codecs/replies.ts'
import { eventually } from './eventually.ts'

export interface Reply extends WireReply {
  readonly atMs: number
}

export interface Pipelined {
  readonly text: string
  /** Called once; with null if the connection closes first. */
  readonly onReply: (reply: Reply | null) => void
}

export class TextClient {
  readonly #socket: net.Socket
  readonly #replies = new ReplyReader()
  readonly #pipelined: Pipelined[] = []
  #waiting: ((line: string) => void) | null = null
  #isClosed = false

  private constructor(socket: net.Socket) {
    this.#socket = socket
    socket.on('data', (chunk: Buffer) => {
      const atMs = performance.now()
      this.#replies.push(chunk)
      while (this.#pipelined.length > 0) {
        const reply = this.#replies.next()
        if (!reply) break
        this.#pipelined.shift()?.onReply({ ...reply, atMs })
      }
      this.#answer()
    })
    socket.on('error', () => {})
    socket.on('close', () => {
      this.close()
      this.#waiting?.('CLOSED')
      this.#waiting = null
    })
  }

  /**
   * @param where A port, or the path of a Unix socket.
   * @param timeoutMs Connection timeout; 0 for none.
   * @returns null if the connection fails.
   */
  static connect(
    where: number | string,
    host = '127.0.0.1',
    timeoutMs = 0,
  ): Promise<TextClient | null> {
    const to = typeof where === 'string' ? { path: where } : { port: where, host }
    return new Promise((resolve) => {
      const socket = net.connect({ ...to, noDelay: true })
      socket.setTimeout(timeoutMs, () => socket.destroy())
      socket.once('error', () => resolve(null))
      socket.once('close', () => resolve(null))
      socket.once('connect', () => resolve(new TextClient(socket.setTimeout(0))))
    })
  }

  /** Connects to a loopback port. @throws Error if that fails. */
  static async open(port: number): Promise<TextClient> {
    const client = await TextClient.connect(port)
    if (!client) throw new Error(`port ${port} refuses connections`)
    return client
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Returns the reply line, or `CLOSED` if the connection closes first. */
  async set(key: string, value: string): Promise<string> {
    return this.request(`set ${key} 0 0 ${Buffer.byteLength(value)}\r\n${value}\r\n`)
  }

  /** Returns the values of the keys that exist. @throws on an error reply. */
  async get(keys: readonly string[]): Promise<Map<string, string>> {
    const found = new Map<string, string>()
    let line = await this.request(`get ${keys.join(' ')}\r\n`)
    while (line.startsWith('VALUE ')) {
      const [, key = ''] = line.split(' ')
      found.set(key, await this.line())
      line = await this.line()
    }
    if (line !== 'END') throw new Error(line)
    return found
  }

  close(): void {
    this.#isClosed = true
    this.#socket.destroy()
    for (const { onReply } of this.#pipelined.splice(0)) onReply(null)
  }

  /** Sends the requests in one write. */
  send(requests: readonly Pipelined[]): void {
    this.#pipelined.push(...requests)
    if (this.#isClosed) this.close()
    else this.#socket.write(requests.map(({ text }) => text).join(''), 'latin1')
  }

  /** The first line of the reply to `text`. */
  request(text: string): Promise<string> {
    if (this.#isClosed) return Promise.resolve('CLOSED')
    this.#socket.write(text)
    return this.line()
  }

  /** Waits for the next line. */
  line(): Promise<string> {
    return new Promise((resolve) => {
      this.#waiting = resolve
      this.#answer()
      if (this.#isClosed) resolve('CLOSED')
    })
  }

  #answer(): void {
    const resolve = this.#waiting
    const line = resolve && this.#replies.line()
    if (!resolve || line === null) return
    this.#waiting = null
    resolve(line)
  }
}

/** Connects until a server with a connection limit has accepted the client. */
export function admitted(where: number | string): Promise<TextClient> {
  return eventually('room for a client', async () => {
    const client = await TextClient.connect(where)
    if ((await client?.request('version\r\n'))?.startsWith('VERSION')) return client
    client?.close()
    return null
  })
}
