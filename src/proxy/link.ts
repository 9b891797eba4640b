/**
 * One connection to a server, shared by many clients. The requests of one event loop turn go out in
 * one write, and replies are matched to them by order, so every request must have exactly one reply.
 */
import { LoginError } from '../client/login.ts'
import { ProtocolError } from '../client/reply-parser.ts'
import type { ServerConnection } from '../client/servers.ts'
import { type Address, addressText, type Io, type Stream, TlsError } from '../io/io.ts'
import { type Fragment, ReplyFramer, type ReplyHandler } from './reply-framer.ts'

/** One request on a link. Exactly one of `onReply` and `onLost` is called. */
export interface Exchange extends ReplyHandler {
  /** @param isSent Whether the server may have received the request. */
  onLost(why: string, isSent: boolean): void
}

export interface LinkOwner {
  onOpen(): void
  /** Called after all replies of a chunk were handled. */
  onReplies(): void
  /** Called before the exchanges are told. @param why Begins with the server's address. */
  onLost(why: string, error: Error | null): void
  onClosed(): void
}

/** Logs nothing. Old servers reply with an error to the first line, and all reply to the second. */
const PROBE = 'once 0 0 0 after 1\r\nmn\r\n'
/** A link accepts no requests while this much is unsent. */
const UNSENT_BYTES_MAX = 64 * 1024 * 1024
/** Answered exchanges are removed from the queue once there are this many. */
const SLACK_MAX = 4_096

export class Link implements ServerConnection, ReplyHandler {
  readonly server: string
  readonly startedMs: number
  /** Whether the server has accepted the login and answered the probe. */
  isOpen = false
  isLost = false
  isStalled = false
  /** Whether the server knows `once`. */
  hasSessions = true
  /** Whether it also knows `after`, numbered reads and `PEEK_FLAG`. */
  isCurrent = true
  readonly #io: Io
  readonly #owner: LinkOwner
  readonly #stream: Stream
  readonly #framer = new ReplyFramer(this)
  /** In request order. Those before `#head` are answered. */
  #queue: (Exchange | null)[] = []
  #head = 0
  /** The requests that are not written yet: their number, and their bytes, `#text` last. */
  #unsentCount = 0
  #chunks: Buffer[] = []
  #text = ''
  #progressMs: number

  /** @param io Its streams log in. */
  constructor(io: Io, address: Address, owner: LinkOwner) {
    this.server = addressText(address)
    this.#io = io
    this.#owner = owner
    this.startedMs = this.#progressMs = io.clock.monotonicMs()
    this.#stream = io.network.connect(address, {
      onOpen: () => void this.#stream.write(PROBE),
      onData: (chunk) => this.#onChunk(chunk),
      onDrain: () => {
        this.#progressMs = io.clock.monotonicMs()
      },
      onEnd: () => this.abandon('closed the connection'),
      onClose: (error) => {
        this.abandon(whyClosed(error, this.isOpen), error)
        owner.onClosed()
      },
    })
  }

  get isIdle(): boolean {
    return this.#head === this.#queue.length
  }

  get unresponsiveSinceMs(): number | null {
    return this.isIdle ? null : this.#progressMs
  }

  acceptsCalls(): boolean {
    return !this.isLost && !this.isStalled
  }

  get isFull(): boolean {
    return this.#stream.bufferedBytes > UNSENT_BYTES_MAX
  }

  /** Sends `text` and then `body`, which must not change afterwards. The link must be open. */
  send(exchange: Exchange, text: string, body: Buffer | null, nowMs: number): void {
    if (this.isIdle) this.#progressMs = nowMs
    this.#queue.push(exchange)
    this.#text += text
    if (body) {
      this.#chunks.push(Buffer.from(this.#text, 'latin1'), body)
      this.#text = ''
    }
    if (this.#unsentCount++ === 0) this.#io.timers.soon(this.#flush)
  }

  readonly #flush = (): void => {
    if (this.isLost) return
    if (this.#chunks.length === 0) this.#stream.write(this.#text)
    else this.#stream.writeAll([...this.#chunks.splice(0), Buffer.from(this.#text, 'latin1')])
    this.#text = ''
    this.#unsentCount = 0
  }

  abandon(why: string, error: Error | null = null): void {
    if (this.isLost) return
    this.isLost = true
    this.#stream.destroy()
    const lost = this.#queue.slice(this.#head)
    this.#queue = []
    this.#head = 0
    const what = `server ${this.server} ${why}`
    this.#owner.onLost(what, error)
    const sentCount = lost.length - this.#unsentCount
    for (const [at, exchange] of lost.entries()) exchange?.onLost(what, at < sentCount)
  }

  #onChunk(chunk: Buffer): void {
    if (this.isLost) return
    this.#progressMs = this.#io.clock.monotonicMs()
    this.isStalled = false
    try {
      this.#framer.push(chunk)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      this.abandon(`does not speak this protocol: ${error.message}`)
    }
    this.#owner.onReplies()
  }

  onFragment(fragment: Fragment): void {
    this.#queue[this.#head]?.onFragment(fragment)
  }

  onReply(line: string): void {
    if (this.isLost) return
    if (!this.isOpen) return this.#onProbeReply(line)
    const exchange = this.#queue[this.#head]
    if (!exchange) throw new ProtocolError(`unsolicited reply ${JSON.stringify(line.slice(0, 99))}`)
    this.#queue[this.#head++] = null
    if (this.isIdle || this.#head > SLACK_MAX) {
      this.#queue = this.#queue.slice(this.#head)
      this.#head = 0
    }
    exchange.onReply(line)
  }

  #onProbeReply(line: string): void {
    if (line === 'MN') {
      this.isOpen = true
      return this.#owner.onOpen()
    }
    this.isCurrent = false
    this.hasSessions = line !== 'ERROR'
  }
}

/** Why a stream closed, worded to follow the server's address. */
export function whyClosed(error: Error | null, wasOpen: boolean): string {
  if (error instanceof LoginError || error instanceof TlsError) return error.message
  const code = error && 'code' in error ? ` (${error.code})` : ''
  return wasOpen ? `was lost${code}` : `can't be reached${code}`
}
