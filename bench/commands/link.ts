/** A connection that sends prepared requests, and only counts their replies. */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { BINARY_MAGIC, LF } from '../../src/protocol/bytes.ts'

const HEADER_BYTES = 24
const BODY_LENGTH_AT = 8

export class Link {
  readonly #socket: Socket
  #isBinary = false
  /** The lines or packets that are still to come. */
  #leftCount = 0
  #unread: Buffer = Buffer.alloc(0)
  #answered = Promise.withResolvers<void>()

  private constructor(socket: Socket) {
    this.#socket = socket.setNoDelay()
    socket.on('data', (chunk: Buffer) => this.#count(chunk))
    socket.on('error', (error) => this.#answered.reject(error))
  }

  static async open(socket: Socket): Promise<Link> {
    await once(socket, 'connect')
    return new Link(socket)
  }

  /** A benchmark of errors would mislead, so a reply that begins with one fails. */
  ask(requests: Buffer, replyCount: number): Promise<void> {
    this.#isBinary = requests[0] === BINARY_MAGIC
    this.#leftCount = replyCount
    this.#answered = Promise.withResolvers()
    this.#socket.write(requests)
    return this.#answered.promise
  }

  close(): void {
    this.#socket.destroy()
  }

  #count(chunk: Buffer): void {
    const start = chunk.toString('latin1', 0, 80)
    if (/^(\w+_)?ERROR/.test(start)) this.#answered.reject(new Error(start))
    this.#leftCount -= this.#isBinary ? this.#packetsIn(chunk) : linesIn(chunk)
    if (this.#leftCount === 0) this.#answered.resolve()
  }

  #packetsIn(chunk: Buffer): number {
    let bytes = this.#unread.length > 0 ? Buffer.concat([this.#unread, chunk]) : chunk
    let count = 0
    for (; bytes.length >= HEADER_BYTES; count++) {
      const length = HEADER_BYTES + bytes.readUInt32BE(BODY_LENGTH_AT)
      if (length > bytes.length) break
      bytes = bytes.subarray(length)
    }
    this.#unread = bytes
    return count
  }
}

function linesIn(chunk: Buffer): number {
  let count = 0
  for (let at = chunk.indexOf(LF); at !== -1; at = chunk.indexOf(LF, at + 1)) count++
  return count
}
