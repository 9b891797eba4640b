/**
 * Linearizable reads in one round trip, on one connection. The leader answers without confirming its
 * term, while this client asks other voters for theirs (term-probes.ts). The gate holds each reply
 * back until they have answered.
 *
 * In any doubt, it discards the replies and makes the server confirm reads again. Timers decide only
 * when to give up, never whether a reply is valid.
 *
 * Requests and replies keep their order, so the last reply to `confirm-reads` before a read's reply
 * tells who must confirm that read, whatever was expected when it was sent.
 */
import type { Io } from '../../io/io.ts'
import { type BackoffRange, retryDelayMs } from '../../protocol/backoff.ts'
import {
  type Confirmer,
  confirmReadsRequest,
  readConfirmationTerms,
  SERVER_CONFIRMS,
} from '../../protocol/memcached/client-confirmation.ts'
import { errorReplyOf } from '../../protocol/memcached/error-replies.ts'
import { Alarm } from '../alarm.ts'
import { type Exchange, LineExchange, type ReplyGate, type ServerConnection } from './connection.ts'
import { ProtocolError } from './reply-parser.ts'
import { TermProbes, type TermProbesOwner } from './term-probes.ts'

/** After a reply has been held for this long, all voters are asked. */
const ASK_ALL_MS = 5
/** After this much longer, the replies are discarded. */
const GIVE_UP_MS = 50
/** After this many such waits in a row, the voters are too far away: the server is faster. */
const LONG_WAITS_MAX = 8
/** How often the leader is asked for its terms, which change with its voters. */
const RENEW_MS = 1_000
/** How soon to look again for connections to the voters. */
const CONNECTING_MS = 20
/** How long the server confirms reads after a fallback. Consecutive fallbacks double it. */
const FALLBACK: BackoffRange = { firstMs: 250, maxMs: 30_000 }

/** The reads that were answered, by who confirmed them, and the replies that were discarded. */
export class ReadCounts {
  byClient = 0
  byServer = 0
  discarded = 0
}

export interface ReadGateOwner {
  readonly counts: ReadCounts
  /** The open connections to the voters other than this server. */
  votersBeside(connection: ServerConnection): ServerConnection[]
  /**
   * Opens missing connections to the voters.
   * @returns whether this server is said to lead, and a quorum is connected and responsive.
   */
  prepareVoters(connection: ServerConnection, nowMs: number): boolean
  /** A voter has reported a higher term than this server. */
  onDeposed(): void
}

interface HeldReply {
  readonly exchange: Exchange
  readonly line: string
  /** The position of its request on the connection, from 1. */
  readonly number: number
}

export class ReadGate implements ReplyGate, TermProbesOwner {
  readonly #io: Io
  readonly #connection: ServerConnection
  readonly #owner: ReadGateOwner
  readonly #alarm: Alarm
  /** The last reply to `confirm-reads` that was no error. */
  #mode = SERVER_CONFIRMS
  /** null while the server confirms reads. */
  #probes: TermProbes | null = null
  /** Whether the server was last told to confirm reads. Unconfirmed replies are then discarded. */
  #hasFallenBack = false
  /** Whether the next probe goes to all voters, which measures their latencies. */
  #isSurveyDue = false
  /** null until the first read: a program that sends only that read needs no other connections. */
  #renewAtMs: number | null = null
  #fallbackCount = 0
  #held: HeldReply[] = []
  /** The replies before this position in `#held` are delivered. */
  #deliveredCount = 0
  /** Since when replies are held without progress, and whether all voters were asked since. */
  #waitingSinceMs = 0
  #hasAskedAll = false
  /** The consecutive waits in which all voters had to be asked. */
  #longWaitCount = 0

  constructor(io: Io, connection: ServerConnection, owner: ReadGateOwner) {
    this.#io = io
    this.#connection = connection
    this.#owner = owner
    this.#alarm = new Alarm(io, (nowMs) => this.#onAlarm(nowMs))
  }

  get held(): Exchange[] {
    return this.#held.slice(this.#deliveredCount).map(({ exchange }) => exchange)
  }

  nowMs(): number {
    return this.#io.clock.monotonicMs()
  }

  voters(): ServerConnection[] {
    return this.#owner.votersBeside(this.#connection)
  }

  close(): void {
    this.#alarm.cancel()
    this.#probes = null
    this.#takeHeld()
  }

  // ---------------------------------------------------------------- requests

  onReadsWritten(nowMs: number): void {
    if (this.#renewAtMs === null) this.#renewAtMs = nowMs
    else if (nowMs >= this.#renewAtMs) this.#renew(nowMs)
    if (this.#isSurveyDue) this.#probeAll(nowMs)
    else this.#probeQuorum(nowMs)
  }

  #renew(nowMs: number): void {
    const isReady = this.#owner.prepareVoters(this.#connection, nowMs)
    this.#renewAtMs = nowMs + (isReady ? RENEW_MS : CONNECTING_MS)
    if (!isReady) return
    if (this.#probes && !this.#hasFallenBack) this.#fallbackCount = 0
    this.#isSurveyDue = true
    this.#request('client', nowMs)
  }

  #request(confirmer: Confirmer, nowMs: number): void {
    this.#hasFallenBack = confirmer === 'server'
    const exchange = new LineExchange(confirmReadsRequest(confirmer), (line) => this.#onMode(line))
    this.#connection.sendFirst(exchange, nowMs)
  }

  #onMode(line: string): void {
    if (line === this.#mode) return
    const terms = readConfirmationTerms(line)
    if (!terms && line !== SERVER_CONFIRMS) {
      if (errorReplyOf(line)) return // the mode has not changed
      throw new ProtocolError('a reply to confirm-reads is malformed')
    }
    this.#mode = line
    this.#probes = terms && new TermProbes(terms, this)
    this.#discardHeld()
    // Reads may have been written after the request, without a probe.
    if (this.#connection.silentSinceMs !== null) this.#probeAll(this.nowMs())
  }

  #probeQuorum(nowMs: number): void {
    const probes = this.#probes
    if (!probes || this.#hasFallenBack) return
    const voters = probes.chooseQuorum(nowMs)
    if (voters) probes.send(voters, this.#connection.requestCount, nowMs)
    else this.#fallBack(nowMs)
  }

  #probeAll(nowMs: number): void {
    this.#isSurveyDue = false
    if (this.#hasFallenBack) return
    this.#probes?.send(this.voters(), this.#connection.requestCount, nowMs)
  }

  #fallBack(nowMs: number): void {
    if (!this.#probes || this.#hasFallenBack) return
    this.#renewAtMs = nowMs + retryDelayMs(FALLBACK, this.#fallbackCount++)
    this.#longWaitCount = 0
    this.#request('server', nowMs)
    this.#discardHeld()
  }

  // ---------------------------------------------------------------- replies

  passes(exchange: Exchange, line: string, number: number): boolean {
    const probes = this.#probes
    const { counts } = this.#owner
    if (!probes) {
      counts.byServer++
      return true
    }
    if (number <= probes.confirmedCount) {
      this.#longWaitCount = 0
      counts.byClient++
      return true
    }
    if (this.#hasFallenBack) this.#discard(exchange)
    else if (this.#held.push({ exchange, line, number }) === 1) this.#startWaiting()
    return false
  }

  onConfirmed(): void {
    const before = this.#deliveredCount
    // A delivery may close the connection, which empties `#held`.
    for (let next = this.#held[before]; next; next = this.#held[this.#deliveredCount]) {
      if (next.number > (this.#probes?.confirmedCount ?? 0)) break
      this.#deliveredCount++
      this.#owner.counts.byClient++
      this.#connection.deliver(next.exchange, next.line)
    }
    if (this.#deliveredCount === before) return
    this.#held = this.#takeHeld()
    this.#longWaitCount = this.#hasAskedAll ? this.#longWaitCount + 1 : 0
    if (this.#longWaitCount >= LONG_WAITS_MAX) this.#fallBack(this.nowMs())
    else if (this.#held.length > 0) this.#startWaiting()
  }

  onUnconfirmed(probes: TermProbes, isDeposed: boolean): void {
    if (probes !== this.#probes || this.#hasFallenBack) return
    const nowMs = this.nowMs()
    if (!isDeposed) return this.#probeQuorum(nowMs)
    this.#owner.onDeposed()
    this.#fallBack(nowMs)
  }

  #takeHeld(): HeldReply[] {
    const held = this.#held.slice(this.#deliveredCount)
    this.#held = []
    this.#deliveredCount = 0
    return held
  }

  #discardHeld(): void {
    for (const { exchange } of this.#takeHeld()) this.#discard(exchange)
  }

  #discard(exchange: Exchange): void {
    this.#owner.counts.discarded++
    exchange.onDiscarded?.()
  }

  // ---------------------------------------------------------------- time

  #startWaiting(): void {
    const nowMs = this.nowMs()
    this.#waitingSinceMs = nowMs
    this.#hasAskedAll = false
    this.#alarm.schedule(nowMs + ASK_ALL_MS, nowMs)
  }

  #onAlarm(nowMs: number): void {
    if (this.#held.length === 0) return
    const dueMs = this.#waitingSinceMs + (this.#hasAskedAll ? GIVE_UP_MS : ASK_ALL_MS)
    if (nowMs < dueMs) return this.#alarm.schedule(dueMs, nowMs)
    if (this.#hasAskedAll) return this.#giveUpSoon()
    this.#hasAskedAll = true
    this.#waitingSinceMs = nowMs
    this.#alarm.schedule(nowMs + GIVE_UP_MS, nowMs)
    this.#probeAll(nowMs)
  }

  /** Waits for pending input: if this process was busy, the voters' replies may have arrived. */
  #giveUpSoon(): void {
    this.#io.timers.soon(() => {
      if (this.#held.length > 0 && this.#hasAskedAll) this.#fallBack(this.nowMs())
    })
  }
}
