/**
 * Passes a request through on a connection of its own, because its reply may be long, slow or
 * endless and would block a shared link. This is how every request that is not about items is sent:
 * statistics, key listings, backups and cluster commands.
 *
 * The proxy need not know the format of the reply. It sends `mn` and `quit` after the request, so
 * the reply is complete if the server's stream ends with `MN`.
 */
import { quickBackoffMs } from '../client/backoff.ts'
import { whyClosed } from '../client/cluster/connection.ts'
import { SUSPECT_MS } from '../client/cluster/route.ts'
import { addressText, type Stream, type Timer } from '../io/io.ts'
import { NO_BYTES } from '../protocol/bytes.ts'
import type { Pool } from './pool.ts'
import { SERVER_SILENCE_MS_MAX } from './shared-route.ts'

export interface PassthroughOptions {
  /** The request, without its line ending. */
  readonly line: string
  /** Whether the request may be sent again if it got no reply. */
  readonly isRepeatable: boolean
  readonly timeoutMs: number
  /** Receives the next part of the reply. @returns false to pause until `resume`. */
  readonly onData: (chunk: Buffer) => boolean
  /** @param failure Why the reply is incomplete; null if it is complete. */
  readonly onEnd: (failure: string | null, hasReplyBegun: boolean) => void
}

const TRAILER = Buffer.from('MN\r\n')
const CONNECT_MS = 1_000
const POLL_MS = 10
/** How long a server may be silent. Before it sends a backup, it writes a snapshot. */
const SILENT_MS_MAX = 600_000
const BACKUP = /^ *backup( |$)/

export class Passthrough {
  readonly #pool: Pool
  readonly #options: PassthroughOptions
  readonly #deadlineMs: number
  #attemptCount = 0
  #stream: Stream | null = null
  #timer: Timer | null = null
  /** The last bytes received, if they may be the trailer. */
  #tail: Buffer = NO_BYTES
  #hasReplyBegun = false

  constructor(pool: Pool, options: PassthroughOptions) {
    this.#pool = pool
    this.#options = options
    this.#deadlineMs = pool.io.clock.monotonicMs() + options.timeoutMs
    this.#connect()
  }

  resume(): void {
    this.#stream?.resume()
  }

  /** `onEnd` is not called afterwards. */
  cancel(): void {
    this.#timer?.cancel()
    const stream = this.#stream
    this.#stream = null
    stream?.destroy()
  }

  #connect(): void {
    const { io, directory } = this.#pool
    const { line, isRepeatable } = this.#options
    const { addresses } = this.#pool.routeTo(0).route.servers
    const address = addresses[this.#attemptCount++ % addresses.length]
    if (!address) return this.#after(0, () => this.#retry('no server is known'))
    let isSent = false
    const end = (why: string) => {
      if (this.#stream !== stream) return
      this.cancel()
      const failure = `server ${address.host}:${address.port} ${why}`
      if (this.#tail.equals(TRAILER)) this.#options.onEnd(null, this.#hasReplyBegun)
      else if (!this.#hasReplyBegun && (isRepeatable || !isSent)) this.#retry(failure)
      else this.#options.onEnd(failure, this.#hasReplyBegun)
    }
    const awaitData = (ms: number) => this.#after(ms, () => end('does not answer'))
    const leader = this.#leader()
    // A server that writes a snapshot is silent too, but it remains the leader.
    const awaitBackup = (): void =>
      this.#after(SERVER_SILENCE_MS_MAX, () => {
        if (io.clock.monotonicMs() >= this.#deadlineMs + SILENT_MS_MAX)
          return end('does not answer')
        if (this.#leader() === leader) return awaitBackup()
        this.#followLeader()
      })
    // While the request may still go elsewhere, a silent leader is left for its successor.
    const awaitLeader = (untilMs: number, delayMs = SUSPECT_MS): void =>
      this.#after(delayMs, () => {
        const nowMs = io.clock.monotonicMs()
        const { refresher, servers } = this.#pool.routeTo(0).route
        if (nowMs >= untilMs) return end('does not answer')
        const hasSuccessor = servers.hasLeader && this.#leader() !== leader
        if (hasSuccessor && nowMs < this.#deadlineMs) return this.#followLeader()
        if (addressText(address) === leader) refresher.suspect(leader, nowMs)
        refresher.poll(nowMs)
        awaitLeader(untilMs, POLL_MS)
      })
    const stream: Stream = directory.withClusterCheck(io).network.connect(address, {
      onOpen: () => {
        isSent = true
        stream.write(`${line}\r\nmn\r\nquit\r\n`)
        if (BACKUP.test(line)) awaitBackup()
        else if (isRepeatable) awaitLeader(io.clock.monotonicMs() + SERVER_SILENCE_MS_MAX)
        else awaitData(SILENT_MS_MAX)
      },
      onData: (chunk) => {
        awaitData(SILENT_MS_MAX)
        this.#take(chunk)
      },
      onEnd: () => end('closed the connection'),
      onClose: (error) => {
        this.#pool.onLinkLost(error)
        end(whyClosed(error, isSent))
      },
    })
    this.#stream = stream
    this.#tail = NO_BYTES
    awaitLeader(io.clock.monotonicMs() + CONNECT_MS)
  }

  #followLeader(): void {
    this.cancel()
    this.#attemptCount = 0
    this.#connect()
  }

  /** The address of shard 0's leader, as far as it is known. */
  #leader(): string | undefined {
    return this.#pool.routeTo(0).route.servers.addresses.map(addressText)[0]
  }

  #take(chunk: Buffer): void {
    const bytes = this.#tail.length > 0 ? Buffer.concat([this.#tail, chunk]) : chunk
    let tailBytes = Math.min(TRAILER.length, bytes.length)
    while (tailBytes > 0 && !bytes.subarray(-tailBytes).equals(TRAILER.subarray(0, tailBytes))) {
      tailBytes--
    }
    const end = bytes.length - tailBytes
    this.#tail = bytes.subarray(end)
    if (end === 0) return
    this.#hasReplyBegun = true
    if (!this.#options.onData(bytes.subarray(0, end))) this.#stream?.pause()
  }

  #retry(failure: string): void {
    const { clock, random } = this.#pool.io
    const { route } = this.#pool.routeTo(0)
    if (clock.monotonicMs() >= this.#deadlineMs) {
      return this.#options.onEnd(route.explain(failure), false)
    }
    route.refresher.soon()
    this.#after(quickBackoffMs(this.#attemptCount, random), () => this.#connect())
  }

  #after(ms: number, run: () => void): void {
    this.#timer?.cancel()
    this.#timer = this.#pool.io.timers.after(ms, run)
  }
}
