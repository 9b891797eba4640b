/**
 * Serves a load balancer's TCP clients, round-robin.
 *
 * One turn of the event loop answers a bounded number of lines, and only a few per client, so a
 * busy client delays neither the servers' datagrams, nor timers, nor other clients.
 *
 * Backpressure bounds unsent replies per client and in total. As the total nears its limit the
 * per-client limit shrinks, so the slowest readers pause first. A client with nothing unsent always
 * gets its next reply.
 */
import { endStream, STALLED_MS } from '../io/end-stream.ts'
import type {
  Address,
  Clock,
  Io,
  Listener,
  LocalEnd,
  ServerTls,
  Stream,
  StreamHandler,
  Timer,
} from '../io/io.ts'
import { RefusedStreams } from '../io/refused-streams.ts'
import { MIB, NO_BYTES } from '../protocol/bytes.ts'

/** The limits on one client's replies in one slice. */
const SLICE_LINES_MAX = 16
const SLICE_BYTES = 16 * 1024
/** The number of slices before yielding to the event loop. */
const TURN_SLICES_MAX = 16

/** A longer line ends the connection. Reading pauses while more than this is unanswered. */
const LINE_BYTES_MAX = 1_024
const LINE_TOO_LONG = `CLIENT_ERROR line too long: a request may have ${LINE_BYTES_MAX} bytes\r\nend\r\n`
const TOO_MANY_CONNECTIONS = 'ERROR Too many open connections\r\nend\r\n'
const NEWLINE = 10

/** A client's requests wait while more than this is unsent. */
const UNSENT_BYTES_MAX = 64 * 1024
const ALL_UNSENT_BYTES_MAX = 64 * MIB
/** The fraction of the remaining total that one client may use. */
const REMAINDER_FRACTION = 1 / 64

const IDLE_MS = 60_000
/** The interval between checks for idle, stalled and resumable clients. */
const CHECK_MS = 1_000

/** Answers one line, given without its line ending. */
export type Answer = (line: string, end: LocalEnd) => string

export interface BalancerClientsOptions {
  readonly io: Io
  readonly address: Address
  readonly tls?: ServerTls | undefined
  readonly connectionsMax: number
  /** Called for each turn. No state changes within a turn, so its replies may be cached. */
  readonly beginTurn: () => Answer
}

export class BalancerClients {
  readonly #options: BalancerClientsOptions
  readonly #clients = new Set<Client>()
  /** Clients with unanswered lines, in serving order. */
  readonly #due = new Set<Client>()
  readonly #refused: RefusedStreams
  /** The sum of `countedBytes`. */
  #unsentBytes = 0
  #isTurnDue = false
  #listener: Listener | null = null
  #checkTimer: Timer | null = null

  constructor(options: BalancerClientsOptions) {
    this.#options = options
    this.#refused = new RefusedStreams(options.io.timers)
  }

  async listen(): Promise<void> {
    const { io, address, tls } = this.#options
    this.#listener = await io.network.listen(address, (stream) => this.#accept(stream), true, tls)
    this.#armCheck()
  }

  async stop(): Promise<void> {
    this.#checkTimer?.cancel()
    for (const client of this.#clients) client.destroy()
    this.#refused.destroy()
    await this.#listener?.close()
  }

  #accept(stream: Stream): void {
    const { io, connectionsMax } = this.#options
    if (this.#clients.size >= connectionsMax)
      return this.#refused.refuse(stream, TOO_MANY_CONNECTIONS)
    const client: Client = new Client(stream, io, {
      onDue: () => this.#addDue(client),
      onClosed: () => this.#remove(client),
    })
    this.#clients.add(client)
  }

  #remove(client: Client): void {
    this.#clients.delete(client)
    this.#due.delete(client)
    this.#unsentBytes -= client.countedBytes
  }

  #addDue(client: Client): void {
    this.#due.add(client)
    if (this.#isTurnDue) return
    this.#isTurnDue = true
    this.#options.io.timers.soon(() => this.#turn())
  }

  #turn(): void {
    this.#isTurnDue = false
    const answer = this.#options.beginTurn()
    let sliceCount = 0
    // A client that is re-added during the loop moves to the end.
    for (const client of this.#due) {
      if (sliceCount++ === TURN_SLICES_MAX) return this.#addDue(client)
      this.#due.delete(client)
      const hasMore = client.answerSome(answer, this.#unsentMax)
      this.#count(client)
      if (hasMore) this.#due.add(client)
    }
  }

  /** The current per-client limit on unsent bytes. */
  get #unsentMax(): number {
    return Math.min(
      UNSENT_BYTES_MAX,
      (ALL_UNSENT_BYTES_MAX - this.#unsentBytes) * REMAINDER_FRACTION,
    )
  }

  #count(client: Client): void {
    const { unsentBytes } = client
    this.#unsentBytes += unsentBytes - client.countedBytes
    client.countedBytes = unsentBytes
  }

  #armCheck(): void {
    const { io } = this.#options
    this.#checkTimer = io.timers.after(CHECK_MS, () => {
      this.#armCheck()
      const nowMs = io.clock.monotonicMs()
      for (const client of this.#clients) {
        this.#count(client)
        client.check(nowMs)
      }
    })
  }
}

interface ClientEvents {
  /** The client has unanswered lines, and may have buffer space for the replies. */
  readonly onDue: () => void
  readonly onClosed: () => void
}

class Client implements StreamHandler {
  /** This client's contribution to the total of unsent bytes. */
  countedBytes = 0
  readonly #stream: Stream
  readonly #io: Io
  readonly #clock: Clock
  readonly #events: ClientEvents
  /** Received bytes; answered up to `#at`. */
  #input = NO_BYTES
  #at = 0
  #isPaused = false
  #linger: Timer | null = null
  #isEnded = false
  /** Set after a line that is too long. Input is then discarded: left unread, it causes a reset. */
  #isRejected = false
  /** Whether its requests wait until this client, or others, have read their replies. */
  #isWaiting = false
  /** When it last sent a request or had a reply pending. */
  #activeMs: number
  #writtenBytes = 0
  /** How many of the written bytes it has read, and when that count last advanced. */
  #taken: { readonly bytes: number; readonly atMs: number }

  constructor(stream: Stream, io: Io, events: ClientEvents) {
    this.#stream = stream
    this.#io = io
    this.#clock = io.clock
    this.#events = events
    this.#activeMs = io.clock.monotonicMs()
    this.#taken = { bytes: 0, atMs: this.#activeMs }
    stream.handle(this)
  }

  get unsentBytes(): number {
    return this.#stream.bufferedBytes
  }

  destroy(): void {
    this.#stream.destroy()
  }

  // ---------------------------------------------------------------- the stream

  onData(chunk: Buffer): void {
    if (this.#isRejected) return
    this.#activeMs = this.#clock.monotonicMs()
    // This copies the chunk, whose buffer is reused.
    this.#input = Buffer.concat([this.#input.subarray(this.#at), chunk])
    this.#at = 0
    if (!this.#isPaused && this.#input.length > LINE_BYTES_MAX) {
      this.#isPaused = true
      this.#stream.pause()
    }
    this.#events.onDue()
  }

  onEnd(): void {
    this.#isEnded = true
    this.#events.onDue()
  }

  onDrain(): void {
    if (this.#isWaiting) this.#events.onDue()
  }

  onClose(): void {
    this.#linger?.cancel()
    this.#events.onClosed()
  }

  // ---------------------------------------------------------------- replies

  /** Answers one slice of lines, within `unsentMax`. @returns whether it needs another turn. */
  answerSome(answer: Answer, unsentMax: number): boolean {
    const unsentBytes = this.unsentBytes
    let text = ''
    let line: string | null = ''
    for (let count = 0; count < SLICE_LINES_MAX && text.length < SLICE_BYTES; count++) {
      if (!hasRoom(unsentBytes + text.length, unsentMax)) break
      line = this.#nextLine()
      if (line === null) break
      text += answer(line, this.#stream)
    }
    if (text !== '') this.#stream.write(text)
    this.#writtenBytes += text.length
    this.#isWaiting = line !== null && !hasRoom(this.unsentBytes, unsentMax)
    if (line === null) this.#resumeReading()
    return line !== null && !this.#isWaiting
  }

  /** @returns null if no line is complete. The end of the stream completes the last line. */
  #nextLine(): string | null {
    const { length } = this.#input
    const found = this.#input.indexOf(NEWLINE, this.#at)
    if (found === -1 && (!this.#isEnded || this.#at === length)) return null
    const end = found === -1 ? length : found
    const line = this.#input.toString('latin1', this.#at, end).trimEnd()
    this.#at = Math.min(end + 1, length)
    return line
  }

  /** Resumes reading once all lines are answered. */
  #resumeReading(): void {
    if (this.#input.length - this.#at > LINE_BYTES_MAX) this.#rejectLine()
    const rest = this.#input.subarray(this.#at)
    this.#input = rest.length > 0 ? Buffer.from(rest) : NO_BYTES // the rest of the chunk is freed
    this.#at = 0
    if (this.#isPaused) this.#stream.resume()
    this.#isPaused = false
    if (this.#isEnded) this.#linger ??= endStream(this.#stream, this.#io.timers)
  }

  #rejectLine(): void {
    this.#isRejected = true
    this.#isEnded = true
    this.#at = this.#input.length
    this.#stream.write(LINE_TOO_LONG)
    this.#writtenBytes += LINE_TOO_LONG.length
  }

  /** Call it periodically. Disconnects a client that is idle or does not read its replies. */
  check(nowMs: number): void {
    const { unsentBytes } = this
    const bytes = this.#writtenBytes - unsentBytes
    if (bytes > this.#taken.bytes || unsentBytes === 0) this.#taken = { bytes, atMs: nowMs }
    if (unsentBytes > 0) this.#activeMs = nowMs
    const isIdle = nowMs - this.#activeMs > IDLE_MS
    if (isIdle || nowMs - this.#taken.atMs > STALLED_MS) this.destroy()
    else if (this.#isWaiting) this.#events.onDue()
  }
}

function hasRoom(unsentBytes: number, unsentMax: number): boolean {
  return unsentBytes === 0 || unsentBytes < unsentMax
}
