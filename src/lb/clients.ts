/**
 * The clients of a load balancer: takes their lines, and answers them in turns.
 *
 * One turn of the event loop answers a bounded number of lines, and each client only a few of them.
 * Then the servers' datagrams and the timers are served, and then the clients that come next. So
 * whoever asks much holds up neither the cluster nor the other clients.
 *
 * What clients do not take is bounded for each of them and for all together. The closer the sum
 * comes to its bound, the less may be unsent for a client that gets more answers: those that take
 * the least wait first. A client for which nothing waits always gets its next answer.
 */
import { endStream, STALLED_MS } from '../io/end-stream.ts'
import type {
  Address,
  Clock,
  Io,
  Listener,
  ServerTls,
  Stream,
  StreamHandler,
  Timer,
} from '../io/io.ts'

/** A client gets so many answers at once, and no more once they have so many bytes. */
const SLICE_LINES_MAX = 16
const SLICE_BYTES = 16 * 1024
/** So many clients are answered before everything else has its turn. */
const TURN_SLICES_MAX = 16

/** A longer line ends the connection. While more than that is unanswered nothing more is read. */
const LINE_BYTES_MAX = 1_024
const NEWLINE = 10
const NO_BYTES = Buffer.alloc(0)

/** While more than this is unsent for a client, its next lines wait. */
const UNSENT_BYTES_MAX = 64 * 1024
/** The same for all clients together. */
const ALL_UNSENT_BYTES_MAX = 64 * 1024 * 1024
/** A client may have this part of what is left of that. */
const PART_OF_REST = 1 / 64

/** A client that asks nothing for this long is disconnected. */
const IDLE_MS = 60_000
/** How often clients are checked for being idle or stuck, and those that wait for having room. */
const CHECK_MS = 1_000
/**
 * Beyond the limit, this many clients at a time are told why they are refused, and others are just
 * disconnected: each takes a file descriptor until it closes.
 */
const REFUSED_MAX = 32

/** Answers one line, without its end. */
export type Answer = (line: string) => string

export interface ClientsOptions {
  readonly io: Io
  readonly address: Address
  /** Absent: clients speak no TLS. */
  readonly tls?: ServerTls | undefined
  readonly connectionsMax: number
  /**
   * Called for each turn. What has been put together for one line may serve all others of that
   * turn, as nothing else happens meanwhile.
   */
  readonly beginTurn: () => Answer
}

export class Clients {
  readonly #options: ClientsOptions
  readonly #clients = new Set<Client>()
  /** Those that have lines to be answered, in the order of their turns. */
  readonly #due = new Set<Client>()
  readonly #refused = new Set<Stream>()
  /** The sum of `countedBytes`. */
  #unsentBytes = 0
  #isTurnDue = false
  #listener: Listener | null = null
  #checkTimer: Timer | null = null

  constructor(options: ClientsOptions) {
    this.#options = options
  }

  async listen(): Promise<void> {
    const { io, address, tls } = this.#options
    this.#listener = await io.network.listen(address, (stream) => this.#accept(stream), true, tls)
    this.#armCheck()
  }

  async stop(): Promise<void> {
    this.#checkTimer?.cancel()
    for (const client of this.#clients) client.destroy()
    for (const stream of this.#refused) stream.destroy()
    await this.#listener?.close()
  }

  #accept(stream: Stream): void {
    const { io, connectionsMax } = this.#options
    if (this.#clients.size >= connectionsMax) return this.#refuse(stream)
    const client: Client = new Client(stream, io, {
      onDue: () => this.#addDue(client),
      onClosed: () => this.#remove(client),
    })
    this.#clients.add(client)
  }

  #refuse(stream: Stream): void {
    if (this.#refused.size >= REFUSED_MAX) return stream.destroy()
    this.#refused.add(stream)
    const onClose = () => void this.#refused.delete(stream)
    stream.handle({ onData: () => {}, onEnd: () => {}, onClose })
    stream.write('ERROR Too many open connections\r\nend\r\n')
    endStream(stream, this.#options.io.timers)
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
    // A client that is added again while this runs comes last.
    for (const client of this.#due) {
      if (sliceCount++ === TURN_SLICES_MAX) return this.#addDue(client)
      this.#due.delete(client)
      const hasMore = client.answerSome(answer, this.#unsentMax)
      this.#count(client)
      if (hasMore) this.#due.add(client)
    }
  }

  /** How much may be unsent for a client that gets more answers. */
  get #unsentMax(): number {
    return Math.min(UNSENT_BYTES_MAX, (ALL_UNSENT_BYTES_MAX - this.#unsentBytes) * PART_OF_REST)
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
  /** It has lines to be answered, and may have room for the answers. */
  readonly onDue: () => void
  readonly onClosed: () => void
}

class Client implements StreamHandler {
  /** What counts for it in the sum of all clients. */
  countedBytes = 0
  readonly #stream: Stream
  readonly #io: Io
  readonly #clock: Clock
  readonly #events: ClientEvents
  /** What it has sent; answered up to `#at`. */
  #input = NO_BYTES
  #at = 0
  #isPaused = false
  #isEnded = false
  /** Its next lines wait until it has taken answers, or until others have. */
  #isWaiting = false
  /** When it last asked something or waited for an answer. */
  #activeMs: number
  #writtenBytes = 0
  /** How many of those bytes it had taken when it last took any, and when that was. */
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
    this.#activeMs = this.#clock.monotonicMs()
    // This copies the chunk, whose memory is used again.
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
    this.#events.onClosed()
  }

  // ---------------------------------------------------------------- its turns

  /**
   * Answers its next lines, a few at most.
   * @param unsentMax Once so much is unsent, the rest has to wait.
   * @returns whether it needs another turn.
   */
  answerSome(answer: Answer, unsentMax: number): boolean {
    const unsentBytes = this.unsentBytes
    let text = ''
    let line: string | null = ''
    for (let count = 0; count < SLICE_LINES_MAX && text.length < SLICE_BYTES; count++) {
      if (!hasRoom(unsentBytes + text.length, unsentMax)) break
      line = this.#nextLine()
      if (line === null) break
      text += answer(line)
    }
    if (text !== '') this.#stream.write(text)
    this.#writtenBytes += text.length
    this.#isWaiting = line !== null && !hasRoom(this.unsentBytes, unsentMax)
    if (line === null) this.#readOn()
    return line !== null && !this.#isWaiting
  }

  /** @returns null if no line is complete. The last one needs no end if nothing follows. */
  #nextLine(): string | null {
    const { length } = this.#input
    const found = this.#input.indexOf(NEWLINE, this.#at)
    if (found === -1 && (!this.#isEnded || this.#at === length)) return null
    const end = found === -1 ? length : found
    const line = this.#input.toString('latin1', this.#at, end).trimEnd()
    this.#at = Math.min(end + 1, length)
    return line
  }

  /** Goes on reading once all lines are answered. */
  #readOn(): void {
    const rest = this.#input.subarray(this.#at)
    if (rest.length > LINE_BYTES_MAX) return this.destroy()
    this.#input = rest.length > 0 ? Buffer.from(rest) : NO_BYTES // the rest of the chunk is freed
    this.#at = 0
    if (this.#isPaused) this.#stream.resume()
    this.#isPaused = false
    if (this.#isEnded) endStream(this.#stream, this.#io.timers)
  }

  /** To be called now and then. Disconnects a client that asks nothing, or takes no answers. */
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

/** Whether a client for which so much is unsent may get another answer. */
function hasRoom(unsentBytes: number, unsentMax: number): boolean {
  return unsentBytes === 0 || unsentBytes < unsentMax
}
