/**
 * The connection of one memcached client: takes its requests, and replies in the same order.
 *
 * Writes overlap with writes, and reads with reads. A read waits for the writes before it on this
 * connection, and a write for the reads before it, so a client's requests take effect in order.
 * Reads that overlap are made in order too, so none sees an older state than the one before it.
 *
 * What a client may have in flight is bounded, and a client that does not take its replies is not
 * read from. A client that has closed its sending half still gets every reply.
 */

import { endStream, STALLED_MS } from '../../io/end-stream.ts'
import type { Clock, Stream, StreamHandler, Timers } from '../../io/io.ts'
import { commandsIn, type Options } from '../../protocol/commands/commands.ts'
import { BinaryDecoder } from '../../protocol/memcached/binary.ts'
import {
  endPacket,
  errorPacket,
  failurePacket,
  missPacket,
  type Packet,
  STATUS,
  statPackets,
  statsPackets,
  storedPackets,
  successPacket,
  valueHeadPacket,
  writePacket,
} from '../../protocol/memcached/binary-replies.ts'
import type { KeyLine } from '../../protocol/memcached/key-line.ts'
import { type MetaGet, metaWriteReply } from '../../protocol/memcached/meta.ts'
import { answer, type Request } from '../../protocol/memcached/requests.ts'
import { RequestDecoder, TOO_LARGE } from '../../protocol/memcached/text.ts'
import type { FoundItem } from '../keystore/arena.ts'
import { HOLD_UP_MS, Holding, LITTLE_BYTES } from '../limits/client-memory.ts'
import type { WriteOutcome } from '../peers/peer-messages.ts'
import { readerOf } from '../requests/reads.ts'
import { ClientState, waiterOf } from '../requests/writes.ts'
import { BackupReply } from '../service/backup.ts'
import type { ClientStore } from '../service/client-store.ts'
import { failureOf, replyLine, STORED_REPLY, storedReplies } from '../service/outcome-lines.ts'
import type { Items, ReadView } from '../service/read-view.ts'
import type { ConnectionFacts } from '../service/stats-reply.ts'
import { Access } from './access.ts'
import { answerAbout } from './answers.ts'
import { END_REPLY, isShort, PART_BYTES, PART_KEYS, Values } from './get-reply.ts'
import { Keys } from './keys.ts'
import type { Piece } from './reply-buffer.ts'
import type { Shared } from './shared.ts'
import { GetSlot, type Reply, SetsSlot, Slot, WriteSlot } from './slots.ts'
import {
  debugReply,
  metaRead,
  type Part,
  touchingParts,
  touchPacket,
  valuesOf,
} from './touching-reads.ts'

/** So many requests may be unanswered, and up to 63 more where plain sets came together. */
const IN_FLIGHT_MAX = 1_024
const SETS_MAX = 64
const IN_FLIGHT_BYTES_MAX = 8 * 1024 * 1024
/** What each key of an unanswered read counts toward that limit. */
const KEY_BYTES = 64
/** What each request in flight counts in the memory of all clients, besides its own bytes. */
const REQUEST_BYTES = 1_024
/** How long a reply to `stats` may be. */
const STATS_BYTES = 256 * 1024
/** While more than this is unsent, no more requests are taken and no more reads made. */
const UNSENT_BYTES_MAX = 1024 * 1024
/** A wrong password is answered so late, and after so many the connection ends. */
const REFUSAL_MS = 300
const REFUSALS_MAX = 5
const REFUSAL = answer('CLIENT_ERROR authentication failure')
/** What a client that speaks binary gets instead. */
const WRONG = 'Auth failure.'
const TOO_MANY_LOGINS = 'SERVER_ERROR too many passwords wait to be checked: try again'
const LOWER_G = 103
const NO_BYTES = Buffer.alloc(0)
/** Of a write that was not applied. */
const NO_PLACE = { item: undefined, index: 0 } as const
const LOWER_S = 115

/** A read that waits to be confirmed, or for the reads before it. */
interface Read {
  readonly slot: Slot
  /** The first key that it reads: its value may have to wait for memory. */
  readonly key: string
  /** All that it reads, if there are several. */
  readonly keys?: Keys | undefined
  /**
   * @returns the reply, or null if the read is not complete with this, as it logs a change or is
   * answered in parts: then the reply is set by itself.
   */
  readonly make: (items: Items, view: ReadView, slot: Slot) => Reply | null
  /** Of a client that speaks binary. */
  readonly packet: Packet | undefined
}

/** Reads that came together, and are confirmed together by one `barrier`. */
interface ReadBatch {
  readonly reads: Read[]
  /** Its place among all of this connection. */
  readonly turn: number
  /** How many of them have been made. */
  madeCount: number
  /** null until they are confirmed. */
  view: ReadView | null
  failure: string | null
  /** How often `barrier` was called for them. */
  askCount: number
}

/** A request whose reply is so long that it is made and written in parts. */
interface LongReply {
  readonly slot: Slot
  /** What is still to be read; null if it is no read. */
  readonly keys: Keys | null
  /** Makes the next part, now or once a change is logged, and hands it to `#sendPart`. */
  readonly makePart: (view: ReadView) => void
  /** The view of the last barrier, which may know the size of the next value. */
  view: ReadView | null
  /** The next part, if it is made. */
  part: readonly Piece[] | null
  /** What comes behind that part if it is the last one. */
  end: string | null
  isBeingMade: boolean
}

type Login = Extract<Request, { readonly kind: 'auth' }>
type StatsRequest = Extract<Request, { readonly kind: 'stats' }>
type WriteRequest = Omit<Extract<Request, { readonly kind: 'write' }>, 'kind'>

/** Whether these are local reads, which need no confirmation. */
function isLocal({ view, askCount }: ReadBatch): boolean {
  return view !== null && askCount === 0
}

export class Connection implements StreamHandler {
  readonly #stream: Stream
  readonly #store: ClientStore
  readonly #clock: Clock
  readonly #shared: Shared
  #decoder: RequestDecoder | BinaryDecoder
  /** The same decoder if the client speaks text: it has short ways for most requests. */
  #text: RequestDecoder | null
  /** null where nobody has to log in. */
  readonly #access: Access | null
  #onDrained: (() => void) | null = null
  /** When the client last sent something or waited for an answer. */
  #activeMs = 0 // a number from the start: V8 then stores later fractions in place
  readonly #client = new ClientState()
  /** The slots of all requests in flight, as a linked list in their order. */
  #firstSlot: Slot | null = null
  #lastSlot: Slot | null = null
  /**
   * Slots that are used again and again, for sets or a get that come while nothing is in flight.
   * With most clients that is always so.
   */
  readonly #soleSlot = new SetsSlot(this, this.#client)
  readonly #soleGet = new GetSlot(this, this.#client)
  #countInFlight = 0
  #bytesInFlight = 0
  /** Reads that are not made yet; null if there are none. */
  #batches: ReadBatch[] | null = null
  /** The reads that have to be confirmed from the input that is being taken. */
  #newBatch: ReadBatch | null = null
  /** Whether reads from that input need no `barrier`; null until the first of them asks. */
  #canReadNow: boolean | null = null
  #lastTurn = 0
  #writesInFlight = 0
  /** A change that a read makes is being logged. The reads behind it wait. */
  #isChanging = false
  /** It is the last read that was made: those behind it wait until its reply is complete. */
  #longReply: LongReply | null = null
  /** How many bytes of replies are made and not written yet. */
  #madeBytes = 0
  /** Whether the stream may still hold replies that the client has not taken. */
  #isAnyUnsent = false
  /** A request that has to wait for those before it. No more are taken meanwhile. */
  #held: Request | null = null
  /** The backup that is being sent. Meanwhile nothing else is answered and no request is taken. */
  #backup: BackupReply | null = null
  #isEnded = false
  #isPaused = false
  #isFlushDue = false
  /** Input is being taken. Its replies are written at the end. */
  #isTaking = false
  #isClosed = false
  // Fields that few requests use come last, so that the others fetch less memory.
  /** Its part of the memory for requests, and of that for replies. */
  readonly #requests: Holding
  readonly #replies: Holding
  /** How much of the memory for requests is set aside for a long one that is coming in. */
  #awaitedBytes = 0
  /** What a read will answer once its change is logged. */
  #changingBytes = 0
  /** How long the value is for which there was no room, and for which there was some since. */
  #refusedBytes = 0
  #promisedBytes = 0
  #writtenBytes = 0
  /** How many of those bytes the client had taken when it last took any, and when that was. */
  #taken: { bytes: number; atMs: number }
  readonly #timers: Timers
  readonly #onClosed: () => void
  #refusalCount = 0
  /** A wrong password is held until it is time for its answer. */
  #isRefusalEarly = false

  constructor(
    stream: Stream,
    store: ClientStore,
    { timers, clock }: { readonly timers: Timers; readonly clock: Clock },
    shared: Shared,
    onClosed: () => void,
  ) {
    this.#stream = stream
    this.#store = store
    this.#timers = timers
    this.#clock = clock
    this.#shared = shared
    this.#requests = new Holding(shared.requests, () => this.#takeRequests())
    this.#replies = new Holding(shared.replies, () => this.onDrain())
    this.#onClosed = onClosed
    this.#activeMs = clock.monotonicMs()
    this.#taken = { bytes: 0, atMs: this.#activeMs }
    this.#access = store.users && new Access(store.users, () => this.#goOnAsUser())
    this.#text = new RequestDecoder(store)
    this.#text.needsAuth = store.needsAuth
    this.#decoder = this.#text
    stream.handle(this)
  }

  // ---------------------------------------------------------------- the stream

  onData(chunk: Buffer): void {
    if (this.#onDrained) return
    this.#activeMs = this.#clock.monotonicMs()
    this.#store.stats.bytesRead += chunk.length
    if (this.#hasAllKeys && (this.#takeSets(chunk) || this.#takeGet(chunk))) return
    this.#isTaking = true
    this.#decoder.push(chunk)
    this.#takeRequests()
    this.#isTaking = false
    this.#held &&= withOwnBytes(this.#held)
    this.#decoder.settle(this.#awaitedBytes === this.#decoder.awaitedBytes)
    this.#writeBuffered()
    this.flush()
  }

  onEnd(): void {
    this.#isEnded = true
    this.#scheduleFlush()
  }

  onDrain(): void {
    this.#countMemory()
    this.#backup?.drained()
    this.#goOnWithLongReply()
    this.#makeReads()
    this.#takeRequests()
  }

  onClose(): void {
    this.#isClosed = true
    this.#requests.close()
    this.#replies.close()
    this.#backup?.closed()
    this.#onDrained?.()
    this.#onClosed()
  }

  // ---------------------------------------------------------------- the server

  /** Whether the client has to log in and has not yet. */
  get isStranger(): boolean {
    return this.#decoder.needsAuth
  }

  facts(nowMs: number): ConnectionFacts {
    return {
      remote: this.#stream.remote,
      idleS: Math.max(0, Math.floor((nowMs - this.#activeMs) / 1000)),
    }
  }

  /**
   * To be called now and then. Disconnects a client that does not take its replies, has sent
   * nothing for a long time, or whose login does not count any more.
   * @param idleMaxMs How long a client may send nothing; 0 for any time.
   */
  check(nowMs: number, idleMaxMs: number): void {
    const { bufferedBytes } = this.#stream
    const bytes = this.#writtenBytes - bufferedBytes
    // This check does not apply to a backup, which has time limits of its own.
    if (bytes > this.#taken.bytes || bufferedBytes === 0 || this.#backup) {
      this.#taken = { bytes, atMs: nowMs }
    }
    if (this.#firstSlot || bufferedBytes > 0 || this.#backup) this.#activeMs = nowMs
    const isIdle = idleMaxMs > 0 && nowMs - this.#activeMs > idleMaxMs
    if (isIdle) this.#store.stats.add('idle_kicks')
    if (isIdle || this.#isStuck(nowMs) || this.#access?.isRevoked) return this.destroy()
    if (this.#replies.isAny) this.#countMemory()
    this.#requests.check()
    this.#replies.check()
  }

  /**
   * Whether this client has not gone on for too long with what it takes or sends. It has less time
   * if others wait for the memory that it holds.
   */
  #isStuck(nowMs: number): boolean {
    const isWanted = this.#replies.isAny && this.#replies.pool.isAnyoneWaiting
    if (nowMs - this.#taken.atMs > (isWanted ? HOLD_UP_MS : STALLED_MS)) return true
    const { pool } = this.#requests
    // where nearly all is used others are refused, and do not wait
    const isInTheWay = this.#awaitedBytes > 0 && (pool.isAnyoneWaiting || pool.isNearlyFull)
    return isInTheWay && nowMs - this.#activeMs > HOLD_UP_MS
  }

  /** Takes no more requests, and ends the stream when those in flight are answered. */
  drain(): Promise<void> {
    return new Promise((resolve) => {
      this.#onDrained = resolve
      this.#held = null
      this.#isEnded = true
      if (this.#isPaused) this.#stream.resume() // a paused stream does not report that it closed
      this.#scheduleFlush()
    })
  }

  destroy(): void {
    this.#stream.destroy()
  }

  #takeRequests(): void {
    if (this.#onDrained) return
    this.#canReadNow = null
    let isAllTaken = false
    while (!this.#isClosed && this.#hasRoom()) {
      const request = this.#held ?? this.#nextRequest()
      if (!request) {
        isAllTaken = true
        break
      }
      this.#awaitedBytes = 0
      if (this.#mustWait(request)) {
        this.#held = this.#isTaking ? request : withOwnBytes(request)
        break
      }
      this.#held = null
      this.#take(request)
    }
    if (this.#newBatch) {
      this.#confirm(this.#newBatch)
      this.#newBatch = null
    }
    const mayReadOn = isAllTaken && this.#mayReadOn()
    const isMore = this.#held !== null || this.#awaitedBytes > 0 || !mayReadOn
    if (isMore || this.#requests.isAny) this.#countMemory()
    const shouldPause = !mayReadOn || !this.#hasRoom()
    if (shouldPause !== this.#isPaused) {
      this.#isPaused = shouldPause
      if (shouldPause) this.#stream.pause()
      else this.#stream.resume()
    }
  }

  /** Its user's rights count as they are now, also if it has to wait for those before it. */
  #nextRequest(): Request | null {
    const request = this.#decoder.next(this.#hasAllKeys ? SETS_MAX : 1)
    return request && this.#access ? this.#access.permit(request, this.#store.stats) : request
  }

  get #hasAllKeys(): boolean {
    return this.#access === null || this.#access.hasAllKeys
  }

  /** Whether it is being found out who the client is. No request is taken meanwhile. */
  get #isUnknown(): boolean {
    return this.#access !== null && !this.#access.isKnown
  }

  #goOnAsUser(): void {
    this.#takeRequests()
    this.#scheduleFlush()
  }

  #hasRoom(): boolean {
    return (
      !this.#isUnknown &&
      this.#backup === null &&
      this.#countInFlight < IN_FLIGHT_MAX &&
      this.#bytesInFlight < IN_FLIGHT_BYTES_MAX &&
      (this.#heldInFlight <= LITTLE_BYTES || this.#requests.mayHold(this.#heldInFlight)) &&
      this.#hasRoomForReply() &&
      (this.#unsentBytes <= LITTLE_BYTES || this.#hasRoomFor(0))
    )
  }

  /** The memory that requests in flight take. */
  get #heldInFlight(): number {
    return this.#bytesInFlight + this.#countInFlight * REQUEST_BYTES
  }

  /**
   * Whether there is memory for the request that has not arrived completely. A long one has to wait
   * for that.
   */
  #mayReadOn(): boolean {
    const bytes = this.#decoder.awaitedBytes
    if (bytes <= this.#awaitedBytes) return true
    if (this.#requests.pool.isNearlyFull) this.#decoder.refuse()
    else if (!this.#requests.mayHold(this.#heldInFlight + bytes)) return false
    this.#awaitedBytes = this.#decoder.awaitedBytes
    if (this.#isPaused) this.#activeMs = this.#clock.monotonicMs()
    return true
  }

  /** To be called when what this connection holds has changed, if it is or was more than a little. */
  #countMemory(): void {
    if (this.#isClosed) return
    const unfinishedBytes = Math.max(this.#awaitedBytes, this.#decoder.heldBytes)
    const waitingBytes = this.#held ? ownBytes(this.#held) : 0
    this.#requests.set(this.#heldInFlight + unfinishedBytes + waitingBytes)
    this.#replies.set(this.#unsentBytes + this.#changingBytes)
  }

  #mustWait(request: Request): boolean {
    switch (request.kind) {
      case 'get':
      case 'getLocal':
      case 'gat':
      case 'metaGet':
      case 'metaDebug':
      case 'packetGet':
      case 'packetTouch':
        return this.#writesInFlight > 0
      case 'write':
      case 'sets':
        return this.#isAnyReadWaiting()
      case 'stats':
        return this.#firstSlot !== null || !this.#hasRoomFor(STATS_BYTES)
      case 'backup':
      case 'shutdown':
        return this.#firstSlot !== null
      case 'answer':
        return this.#isRefusalEarly
      default:
        return false
    }
  }

  #take(request: Request): void {
    switch (request.kind) {
      case 'get':
        return this.#get(request.keys, request.more, request.withCas)
      case 'getLocal': {
        const { keys, more } = request
        // This server has no items of other shards, so they are read as for a `gets`.
        const { localView, whyNothingHere } = this.#store
        if (whyNothingHere === null && !keys.every((key) => localView.itemsFor(key))) {
          return this.#get(keys, more, true)
        }
        const left = new Keys(keys, more, true)
        return this.#readLocally(keys, (_items, view, slot) =>
          this.#getMany(view, slot, left, true),
        )
      }
      case 'gat':
        return this.#gat(request.keys, request.options, request.withCas)
      case 'metaGet':
        return this.#metaGet(request.get)
      case 'metaDebug':
        return this.#read([request.key], (items) =>
          debugReply(this.#store, items, request.key, request.keyText, this.#nowS),
        )
      case 'packetGet':
        return this.#packetGet(request.packet)
      case 'packetTouch':
        return this.#packetTouch(request.packet, request.options)
      case 'write':
        return this.#write(request)
      case 'sets':
        return this.#writeSets(request.commands, request.count, request.packets)
      case 'binary':
        this.#text = null
        this.#decoder = new BinaryDecoder(this.#store)
        return this.#decoder.push(request.rest)
      case 'auth':
        return this.#authenticate(request)
      case 'backup':
        return this.#sendBackup()
      case 'answer':
        if (request.line === TOO_LARGE) this.#store.stats.add('store_too_large')
        return this.#answer(request.bytes ?? (request.line === '' ? '' : `${request.line}\r\n`))
      case 'stats':
        return this.#answerStats(request)
      case 'shutdown':
        return this.#shutDown(request.isValid, request.noreply)
      case 'quit':
        this.#isEnded = true
        return this.#scheduleFlush()
      default: {
        const reply = answerAbout(request, this.#store)
        return typeof reply === 'string' ? this.#answer(reply) : reply(this.#answerLater())
      }
    }
  }

  /** Keeps the place of a reply. @returns what is to be called with it. */
  #answerLater(): (reply: Reply) => void {
    const slot = new Slot(0)
    this.#push(slot)
    return (reply) => {
      if (this.#isClosed) return
      this.#setReply(slot, reply)
      this.#scheduleFlush()
    }
  }

  #answer(reply: Reply): void {
    const { replies } = this.#shared.flushes
    if (this.#isNext && typeof reply === 'string' && replies.hasRoomFor(reply)) {
      return replies.addText(reply)
    }
    const slot = new Slot(0)
    this.#push(slot)
    this.#setReply(slot, reply)
    this.#scheduleFlush()
  }

  #answerStats({ words, prefix, packet }: StatsRequest): void {
    const reply = this.#store.statsReply(words, prefix)
    if (typeof reply === 'string') return this.#answer(packet ? statsPackets(packet, reply) : reply)
    const slot = new Slot(0)
    this.#push(slot)
    const makePart = () => {
      if (this.#isClosed) return
      const { done, value } = reply.next()
      if (done) this.#sendPart([], packet ? endPacket(packet) : value)
      else this.#sendPart([packet ? statPackets(packet, value) : value], null)
    }
    const { prepare } = reply
    this.#answerInParts(slot, null, [], prepare ? () => prepare(makePart) : makePart)
    this.#scheduleFlush()
  }

  /** Whether a reply made now leaves next, so that it can go into the shared buffer. */
  get #isNext(): boolean {
    return this.#isTaking && this.#firstSlot === null
  }

  #sendBackup(): void {
    const backup = new BackupReply(this.#stream, this.#timers)
    this.#backup = backup
    void backup
      .send(() => this.#store.openBackup())
      .then(() => {
        this.#backup = null
        this.#isAnyUnsent = true
        this.#scheduleFlush()
      })
  }

  #authenticate(login: Login): void {
    const { packet } = login
    this.#store.stats.add('auth_cmds')
    this.#access?.logIn(login, (verdict) => {
      if (verdict === 'wrong') return this.#refuseLogin(packet)
      if (verdict === 'busy') {
        this.#answer(failureFor(packet, `${TOO_MANY_LOGINS}\r\n`))
        return this.#take(this.#decoder.close())
      }
      this.#decoder.needsAuth = false
      this.#answer(packet ? successPacket(packet, 'Authenticated') : STORED_REPLY)
    })
  }

  /** Answers a wrong password, late: so few can be tried. The requests behind it wait. */
  #refuseLogin(packet: Packet | undefined): void {
    this.#store.stats.add('auth_errors')
    this.#store.refusedLogin(this.#stream.remote)
    this.#held = packet
      ? { kind: 'answer', line: '', bytes: errorPacket(packet, STATUS.notAuthenticated, WRONG) }
      : REFUSAL
    this.#isRefusalEarly = true
    this.#timers.after(REFUSAL_MS, () => {
      this.#isRefusalEarly = false
      if (++this.#refusalCount === REFUSALS_MAX) this.#take(this.#decoder.close())
      this.#takeRequests()
    })
  }

  #shutDown(isValid: boolean, noreply: boolean): void {
    const { mayShutDown } = this.#store
    if (!mayShutDown || !isValid) {
      const mode = 'CLIENT_ERROR invalid shutdown mode\r\n'
      const line = mayShutDown ? mode : 'SERVER_ERROR: shutdown not enabled\r\n'
      return this.#answer(noreply ? '' : line)
    }
    this.#isEnded = true
    this.#scheduleFlush()
    this.#store.shutDown()
  }

  // ---------------------------------------------------------------- reads

  #openSlot(keys: readonly string[]): Slot {
    const bytes = this.#decoder.lineBytes + keys.length * KEY_BYTES
    const slot = new Slot(bytes)
    this.#push(slot)
    this.#store.stats.requestCount++
    return slot
  }

  #push(slot: Slot): void {
    if (this.#lastSlot) this.#lastSlot.next = slot
    else this.#firstSlot = slot
    this.#lastSlot = slot
    this.#countInFlight += slot.count
    this.#bytesInFlight += slot.bytes
    if (this.#heldInFlight > LITTLE_BYTES) this.#countMemory()
  }

  /** Makes a local read, which needs no confirmation and waits only for the reads before it. */
  #readLocally(keys: readonly string[], make: Read['make']): void {
    const reads = [{ slot: this.#openSlot(keys), key: keys[0] as string, make, packet: undefined }]
    const { whyNothingHere: why, localView: view } = this.#store
    const failure = why === null ? null : `SERVER_ERROR ${why}\r\n`
    // Reads behind this one must not join the batch before it: they would be made too early.
    if (this.#newBatch) this.#confirm(this.#newBatch)
    this.#newBatch = null
    const turn = ++this.#lastTurn
    this.#pushBatch({ reads, turn, madeCount: 0, view, failure, askCount: 0 })
    this.#makeReads()
  }

  #get(keys: readonly string[], more: KeyLine | undefined, withCas: boolean): void {
    const key = keys[0] as string
    const items = keys.length === 1 && !more && this.#isNext ? this.#itemsNow(key) : null
    if (!items) {
      const left = new Keys(keys, more)
      return this.#read(
        keys,
        (_items, view, slot) => this.#getMany(view, slot, left, withCas),
        left,
      )
    }
    this.#store.stats.requestCount++
    this.#answerGet(items, key, withCas)
  }

  /**
   * A short way for most reads: a plain get of one key that is complete and comes alone, while
   * nothing is in flight.
   * @returns false if the chunk is anything else; then nothing has happened.
   */
  #takeGet(chunk: Buffer): boolean {
    if (chunk[0] !== LOWER_G || this.#firstSlot || this.#held || !this.#hasRoom()) return false
    const key = this.#text?.soleKey(chunk) ?? null
    if (key === null) return false
    this.#store.stats.requestCount++
    const items = this.#replies.pool.isAmple ? this.#store.localView.itemsFor(key) : null
    if (items && this.#store.canReadNow()) this.#answerSole(key, items)
    else {
      this.#push(this.#soleGet.begin(key, chunk.length))
      this.#store.barrier(this.#soleGet)
    }
    return true
  }

  /** Called when the get of this slot may be made, or with the reason why it can't be. */
  settleGet(slot: GetSlot, failure: string | null, view = this.#store.localView): void {
    const { key } = slot
    const items = failure === null ? view.itemsFor(key) : `SERVER_ERROR ${failure}\r\n`
    if (items === null) return this.#store.barrier(slot)
    if (failure === null && !this.#replies.pool.isAmple) return this.#getWithRoom(slot, view)
    if (slot.next) {
      this.#setReply(slot, typeof items === 'string' ? items : this.#value(items, key))
      this.#makeReads()
      return this.#scheduleFlush()
    }
    this.#firstSlot = this.#lastSlot = null
    this.#countInFlight = this.#bytesInFlight = 0
    this.#answerSole(key, items)
  }

  /** Answers the get of this slot as soon as there is memory for its value. */
  #getWithRoom(get: GetSlot, view: ReadView): void {
    const { key, bytes, next } = get
    const slot = new Slot(bytes)
    slot.next = next
    get.next = null
    this.#firstSlot = slot
    if (!next) this.#lastSlot = slot
    const reads = [
      { slot, key, make: (items: Items) => this.#value(items, key), packet: undefined },
    ]
    const batch = { reads, turn: 0, madeCount: 0, view, failure: null, askCount: 0 }
    this.#batches = [batch, ...(this.#batches ?? [])]
    this.#makeReads()
  }

  /** Answers a get while nothing else is in flight. */
  #answerSole(key: string, items: Items | string): void {
    this.#isTaking = true
    if (typeof items === 'string') this.#answer(items)
    else this.#answerGet(items, key, false)
    if (this.#isPaused || this.#isEnded) this.#scheduleFlush()
    this.#isTaking = false
    this.#writeBuffered()
    this.flush()
  }

  /** Answers a get whose reply is the next one to leave. */
  #answerGet(items: Items, key: string, withCas: boolean): void {
    const found = this.#find(items, key, this.#nowS)
    const { replies, scratch } = this.#shared.flushes
    if (found && !isShort(found)) {
      const values = new Values(scratch, withCas)
      this.#addTo(values, items, key, found)
      return this.#answer(values.take())
    }
    if (found) {
      if (!replies.hasRoomForItem(found)) this.#wrote(replies.writeTo(this.#stream))
      replies.addItem(key, found, withCas)
    }
    this.#answer(END_REPLY)
  }

  /** Where a read of this key can be executed at once; null if it has to wait. */
  #itemsNow(key: string): Items | null {
    if (this.#isAnyReadWaiting() || !this.#hasRoomForReply()) return null
    if (!this.#replies.pool.isAmple) return null
    this.#canReadNow ??= this.#store.canReadNow()
    return this.#canReadNow ? this.#store.localView.itemsFor(key) : null
  }

  /** Whether any read is not made yet, or waits until its change is logged. */
  #isAnyReadWaiting(): boolean {
    if (this.#isSoleGetWaiting() || this.#batches !== null) return true
    return this.#isChanging || this.#longReply !== null
  }

  /** Whether `#soleGet` has no reply yet: until it has one, it is first in flight. */
  #isSoleGetWaiting(): boolean {
    return this.#firstSlot === this.#soleGet && this.#soleGet.reply === null
  }

  #pushBatch(batch: ReadBatch): void {
    if (this.#batches) this.#batches.push(batch)
    else this.#batches = [batch]
  }

  /** @param left The same keys, if there are several: `make` takes them out. */
  #read(keys: readonly string[], make: Read['make'], left?: Keys, packet?: Packet): void {
    const slot = this.#openSlot(keys)
    const items = this.#itemsNow(keys[0] as string)
    if (items) {
      const reply = make(items, this.#store.localView, slot)
      if (reply !== null) this.#setReply(slot, reply)
      this.#scheduleFlush()
      return
    }
    // Those that may take long keep nobody waiting who came before them.
    const isAlone = this.#store.isDivided && keys.some((key) => this.#store.isTroubled(key))
    if (this.#newBatch && isAlone) this.#confirm(this.#newBatch)
    if (!this.#newBatch || isAlone) {
      const begun = { turn: ++this.#lastTurn, madeCount: 0, view: null, askCount: 0 }
      this.#newBatch = { reads: [], failure: null, ...begun }
      this.#pushBatch(this.#newBatch)
    }
    this.#newBatch.reads.push({ slot, key: keys[0] as string, keys: left, make, packet })
    if (!isAlone) return
    this.#confirm(this.#newBatch)
    this.#newBatch = null
  }

  #confirm(batch: ReadBatch): void {
    const count = ++batch.askCount
    batch.view = null
    const done = (failure: string | null, view = this.#store.localView) => {
      if (batch.askCount !== count) return // confirmed again since: that answer counts
      batch.view = view
      batch.failure = failure === null ? null : `SERVER_ERROR ${failure}\r\n`
      this.#makeReads()
    }
    const keys = this.#store.isDivided ? () => nextKeys(batch) : undefined
    this.#store.barrier(readerOf(done, this.#client, keys, batch.turn))
  }

  /** How much of the replies that are made is not sent. */
  get #unsentBytes(): number {
    return this.#madeBytes + (this.#isAnyUnsent ? this.#stream.bufferedBytes : 0)
  }

  /** What is made is written before more is made: most of it leaves at once, and takes no memory then. */
  #hasRoomForReply(): boolean {
    return this.#madeBytes < PART_BYTES && this.#unsentBytes < UNSENT_BYTES_MAX
  }

  /** Whether there is memory for a reply of this length. If not, the connection goes on later. */
  #hasRoomFor(bytes: number): boolean {
    return this.#replies.mayHold(this.#unsentBytes + bytes)
  }

  #hasRoomForValue(view: ReadView, key: string | undefined): boolean {
    if (this.#replies.pool.isAmple || key === undefined) return this.#replies.mayHold(0)
    const items = view.itemsFor(key)
    if (!items) {
      // If it was prefetched before and had no room, it is read again only once there is some.
      if (!this.#hasRoomFor(this.#refusedBytes)) return false
      this.#promisedBytes = this.#refusedBytes
      return true
    }
    const bytes = items.find(key, this.#nowS)?.valueBytes ?? 0
    const hasRoom = bytes <= this.#promisedBytes || this.#hasRoomFor(bytes)
    this.#promisedBytes = 0
    this.#refusedBytes = hasRoom ? 0 : bytes
    return hasRoom
  }

  /** How long the next part of a long reply may be. */
  get #partBytes(): number {
    return Math.min(PART_BYTES, this.#replies.pool.partBytes)
  }

  /** Makes the reads that are confirmed, in order, as long as there is room for their replies. */
  #makeReads(): void {
    if (this.#isClosed || this.#isSoleGetWaiting()) return
    for (let batch = this.#batches?.[0]; batch?.view; batch = this.#batches?.[0]) {
      while (batch.madeCount < batch.reads.length) {
        if (this.#isChanging || this.#longReply || !this.#hasRoomForReply()) return
        const read = batch.reads[batch.madeCount] as Read
        const { slot, key, make, packet } = read
        const { view } = batch
        if (!view || !this.#hasRoomForValue(view, key)) return
        const items = batch.failure ?? this.#failureOf(view, read) ?? view.itemsFor(key)
        if (items === null) return this.#confirm(batch)
        batch.madeCount++
        const reply =
          typeof items === 'string' ? failureFor(packet, items) : make(items, view, slot)
        if (reply !== null) this.#setReply(slot, reply)
        this.#scheduleFlush()
      }
      if (this.#batches?.length === 1) this.#batches = null
      else this.#batches?.shift()
    }
  }

  /** Why one of the read's keys can't be read, though others can. */
  #failureOf(view: ReadView, { key, keys }: Read): string | null {
    if (!this.#store.isDivided) return null
    for (const each of keys?.upcoming ?? [key]) {
      const why = view.failureOf(each)
      if (why !== null) return `SERVER_ERROR ${why}\r\n`
    }
    return null
  }

  #setReply(slot: Slot, reply: Reply): void {
    slot.reply = reply
    if (typeof reply === 'string') this.#madeBytes += reply.length
    else for (const { length } of reply) this.#madeBytes += length
    if (this.#madeBytes > LITTLE_BYTES) this.#countMemory()
  }

  get #nowS(): number {
    return Math.floor(this.#clock.wallMs() / 1000)
  }

  #value(items: Items, key: string): Reply {
    const values = new Values(this.#shared.flushes.scratch, false)
    const found = this.#find(items, key, this.#nowS)
    if (found) this.#addTo(values, items, key, found)
    return values.take()
  }

  /** @returns the reply, or null if it is answered in parts. */
  #getMany(view: ReadView, slot: Slot, keys: Keys, withCas: boolean): Reply | null {
    const values = this.#nextValues(view, keys, withCas)
    if (keys.next === undefined) return values.take()
    this.#answerInParts(slot, keys, values.takePart(), (nextView) => {
      const part = this.#nextValues(nextView, keys, withCas).takePart()
      this.#sendPart(part, keys.next === undefined ? END_REPLY : null)
    })
    return null
  }

  /** Gets the next items, as many as are answered together. */
  #nextValues(view: ReadView, keys: Keys, withCas: boolean): Values {
    const values = new Values(this.#shared.flushes.scratch, withCas)
    const [nowS, bytesMax] = [this.#nowS, this.#partBytes]
    for (let count = 0; count < PART_KEYS && keys.next !== undefined; count++) {
      const key = keys.next
      const items = view.itemsFor(key)
      if (!items) break
      const found = items.find(key, nowS)
      if (found && values.bytes > 0 && values.bytes + found.valueBytes > bytesMax) break
      this.#store.stats.read(key, found !== null)
      if (found) this.#addTo(values, items, key, found)
      keys.advance()
    }
    return values
  }

  // ---------------------------------------------------------------- long replies

  /** Begins a long reply with its first part. */
  #answerInParts(
    slot: Slot,
    keys: Keys | null,
    part: readonly Piece[],
    makePart: LongReply['makePart'],
  ): void {
    this.#longReply = { slot, keys, makePart, view: null, part, end: null, isBeingMade: false }
  }

  /** The next part of the long reply is made. @param end What comes behind it if it is the last. */
  #sendPart(part: readonly Piece[], end: string | null): void {
    const long = this.#longReply as LongReply
    long.isBeingMade = false
    long.part = part
    long.end = end
    this.#goOnWithLongReply()
  }

  /** Writes the next part of a long reply, once everything before it has left and there is room. */
  #goOnWithLongReply(): void {
    const long = this.#longReply
    if (!long || long.isBeingMade || this.#isClosed || this.#firstSlot !== long.slot) return
    if (!this.#hasRoomForReply()) return // `onDrain` goes on
    if (long.part) {
      if (this.#isTaking) this.#writeBuffered()
      const bytes = this.#shared.flushes.scratch.writePieces(this.#stream, long.part)
      long.part = null
      this.#wrote(bytes)
    }
    if (long.end !== null) {
      this.#longReply = null
      this.#setReply(long.slot, long.end)
      this.#makeReads()
      this.#scheduleFlush()
    } else if (
      this.#hasRoomForReply() &&
      this.#hasRoomForValue(long.view ?? this.#store.localView, long.keys?.next)
    ) {
      long.isBeingMade = true
      this.#makeNextPart(long)
    }
  }

  #makeNextPart(long: LongReply): void {
    const { keys, makePart } = long
    long.view = null
    const ask = (left: Keys) => {
      const done = (why: string | null, view = this.#store.localView) => {
        if (this.#isClosed) return
        long.view = view
        const failure = why ?? left.upcoming.map((key) => view.failureOf(key)).find(Boolean)
        if (failure) this.#sendPart([], `SERVER_ERROR ${failure}\r\n`)
        else if (view.itemsFor(left.next ?? '')) makePart(view)
        else ask(left)
      }
      // Its turn comes before that of all requests behind it.
      this.#store.barrier(readerOf(done, this.#client, () => left.upcoming, 0))
    }
    const isMore = keys !== null && keys.next !== undefined
    // Where there are several shards, the part before may have asked only others than this one's.
    if (isMore && !keys.isLocal && this.#store.isDivided) return ask(keys)
    this.#shared.makeSoon(() => {
      if (this.#isClosed) return
      const { localView } = this.#store
      if (isMore && !localView.itemsFor(keys.next ?? '')) ask(keys)
      else makePart(localView)
    })
  }

  #addTo(values: Values, items: Items, key: string, found: FoundItem): void {
    if (isShort(found)) return values.addShort(key, found)
    const item = items.get(key)
    if (item) values.add(key, item, item.value)
  }

  #find(items: Items, key: string, nowS: number): FoundItem | null {
    const found = items.find(key, nowS)
    this.#store.stats.read(key, found !== null)
    return found
  }

  #gat(keys: readonly string[], options: Options, withCas: boolean): void {
    const left = new Keys(keys)
    const { scratch } = this.#shared.flushes
    /** @param done Gets the next items, or the line that says why there are none. */
    const touchSome = (view: ReadView, done: (result: Values | string) => void) => {
      const parts = touchingParts(this.#store, view, left, options, this.#nowS, this.#partBytes)
      this.#change(parts, (failure) => done(failure ?? valuesOf(parts, scratch, withCas)))
    }
    const makePart = (view: ReadView) =>
      touchSome(view, (result) => {
        if (typeof result === 'string') this.#sendPart([], result)
        else this.#sendPart(result.takePart(), left.next === undefined ? END_REPLY : null)
      })
    this.#read(
      keys,
      (_items, view, slot) => {
        touchSome(view, (result) => {
          if (typeof result === 'string') this.#setReply(slot, result)
          else if (left.next === undefined) this.#setReply(slot, result.take())
          else this.#answerInParts(slot, left, result.takePart(), makePart)
        })
        return null
      },
      left,
    )
  }

  #metaGet(get: MetaGet): void {
    this.#read([get.meta.key], (items, _view, slot) => {
      const { part, makeReply } = metaRead(this.#store, items, get, this.#nowS)
      this.#change([part], (failure) => this.#setReply(slot, failure ?? makeReply()))
      return null
    })
  }

  #packetGet(packet: Packet): void {
    const make = (items: Items) => this.#packetValue(items, packet)
    const items = this.#isNext ? this.#itemsNow(packet.key) : null
    if (!items) return this.#read([packet.key], make, undefined, packet)
    this.#store.stats.requestCount++
    this.#answer(make(items))
  }

  #packetValue(items: Items, packet: Packet): Reply {
    const found = this.#find(items, packet.key, this.#nowS)
    if (!found) return missPacket(packet)
    const { scratch } = this.#shared.flushes
    if (isShort(found)) {
      scratch.addPacket(packet, found)
      return scratch.takeText()
    }
    const head = valueHeadPacket(packet, found, found.valueBytes)
    return [head, items.get(packet.key)?.value ?? NO_BYTES]
  }

  #packetTouch(packet: Packet, options: Options): void {
    const keys = [packet.key]
    const make: Read['make'] = (_items, view, slot) => {
      const parts = touchingParts(
        this.#store,
        view,
        new Keys(keys),
        options,
        this.#nowS,
        PART_BYTES,
      )
      this.#change(parts, (failure) => {
        const reply = failure === null ? touchPacket(packet, parts) : failurePacket(packet, failure)
        this.#setReply(slot, reply)
      })
      return null
    }
    this.#read(keys, make, undefined, packet)
  }

  /**
   * Logs what a read changes, so that its reply can be made from the outcome.
   * @param done Called at once if nothing changes. The reply has to be set in it.
   */
  #change(parts: readonly Part[], done: (failure: string | null) => void): void {
    const changed = parts.filter(({ change }) => change !== null)
    if (changed.length === 0) return done(null)
    const outcomes: WriteOutcome[] = []
    this.#isChanging = true
    this.#writesInFlight++
    for (const { reply } of parts) this.#changingBytes += reply?.valueBytes ?? 0
    if (this.#changingBytes > LITTLE_BYTES) this.#countMemory()
    for (const part of changed) {
      const settle = (outcome: WriteOutcome) => {
        if (outcome.kind === 'applied') part.reply = outcome.item ?? null
        if (outcomes.push(outcome) < changed.length) return
        // Reads that wait may have been confirmed before this change took effect, so they are
        // again.
        for (const batch of this.#batches ?? []) if (!isLocal(batch)) this.#confirm(batch)
        this.#isChanging = false
        this.#writesInFlight--
        this.#changingBytes = 0
        const failure = failureOf(outcomes)
        done(failure === null ? null : `${failure}\r\n`)
        this.#makeReads()
        this.#scheduleFlush()
      }
      this.#store.write(part.change as Buffer, waiterOf(this.#client, settle))
    }
  }

  // ---------------------------------------------------------------- writes

  #write({ command: asked, noreply, meta, once, packet }: WriteRequest): void {
    const { stats } = this.#store
    const command = once ? Buffer.concat([once, asked]) : asked
    const bytes = this.#decoder.lineBytes + command.length
    const kind = stats.kindOf(asked)
    const slot = new WriteSlot(this, this.#client, bytes, kind, noreply, meta, packet)
    this.#push(slot)
    this.#writesInFlight++
    stats.requestCount++
    this.#store.write(command, slot)
  }

  /**
   * A short way for most writes: a chunk of complete plain sets and nothing else, while no request
   * is held and no read waits.
   * @returns false if it is not that; then nothing has happened.
   */
  #takeSets(chunk: Buffer): boolean {
    if (chunk[0] !== LOWER_S || this.#held || this.#isAnyReadWaiting() || !this.#hasRoom())
      return false
    const count = this.#text?.countSets(chunk, SETS_MAX) ?? 0
    if (count > 0) this.#writeSets(chunk, count)
    return count > 0
  }

  #writeSets(commands: Buffer, count: number, packets?: readonly Packet[]): void {
    if (this.#proposeSets(commands, count, packets)) return
    const each = count === 1 ? [commands] : commandsIn(commands)
    for (const [at, command] of each.entries()) {
      const packet = packets?.[at]
      this.#write(packet ? { command, noreply: false, packet } : { command, noreply: false })
    }
  }

  /** @returns false if they can't be written together; then nothing has happened. */
  #proposeSets(commands: Buffer, count: number, packets: SetsSlot['packets']): boolean {
    const { stats } = this.#store
    if (stats.isDetailed) return false
    const slot = this.#firstSlot ? new SetsSlot(this, this.#client) : this.#soleSlot
    if (!this.#store.writeSets(commands, slot.begin(commands.length, count, packets))) return false
    this.#push(slot)
    this.#writesInFlight++
    stats.requestCount += count
    return true
  }

  /** Called with the one outcome of plain sets that were written together. */
  settleSets(slot: SetsSlot, outcome: WriteOutcome): void {
    this.#writesInFlight--
    const { count, packets } = slot
    if (outcome.kind === 'applied') {
      this.#store.stats.set(count)
      slot.reply = packets ? storedPackets(packets, outcome.index) : storedReplies(count)
    } else {
      const line = replyLine(outcome)
      if (packets) slot.reply = packets.map((packet) => failurePacket(packet, line)).join('')
      else slot.reply = `${line}\r\n`.repeat(count)
    }
    this.#scheduleFlush()
  }

  /** Called with the outcome of a write. */
  settle(slot: WriteSlot, outcome: WriteOutcome): void {
    const { kind, noreply, meta, packet } = slot
    const { stats } = this.#store
    this.#writesInFlight--
    const line = replyLine(outcome)
    if (outcome.kind === 'applied') stats.wrote(kind, line)
    if (line === 'TOUCHED') this.#store.localView.itemsFor(kind.key)?.get(kind.key, this.#nowS) // counts as an access
    if (outcome.kind === 'notStored' && outcome.lacks) stats.add('store_no_memory')
    if (packet) {
      const { item, index } = outcome.kind === 'applied' ? outcome : NO_PLACE
      slot.reply = writePacket(packet, line, item?.casUnique ?? index)
    } else if (meta && outcome.kind === 'applied') {
      slot.reply = metaWriteReply(meta, line, outcome.item, outcome.index)
    } else if (noreply) slot.reply = ''
    else slot.reply = line === 'STORED' ? STORED_REPLY : `${line}\r\n`
    this.#scheduleFlush()
  }

  /** Has replies written soon. All that are known by then leave in one write. */
  #scheduleFlush(): void {
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    if (!this.#isTaking) this.#shared.flushes.add(this)
  }

  /** Writes the replies that are due, and goes on with what waited for room. */
  flush(): void {
    if (!this.#isFlushDue || this.#isClosed) return
    this.#isFlushDue = false
    this.#writeReplies()
    this.#goOnWithLongReply()
    this.#makeReads()
    if (this.#isPaused || !this.#hasRoom()) this.#takeRequests() // otherwise all input is taken
    if (this.#isEnded && !this.#firstSlot && !this.#held && !this.#backup && !this.#isUnknown) {
      endStream(this.#stream, this.#timers)
      if (this.#stream.bufferedBytes === 0) this.#onDrained?.() // otherwise `onClose` calls it
    }
  }

  /** Writes the replies that went into the shared buffer while requests were taken. */
  #writeBuffered(): void {
    const { replies } = this.#shared.flushes
    if (replies.length === 0) return
    if (this.#isClosed) return replies.clear()
    this.#wrote(replies.writeTo(this.#stream))
  }

  #writeReplies(): void {
    if (this.#isTaking) this.#writeBuffered()
    let text = ''
    let pieces: Piece[] | null = null
    let slot = this.#firstSlot
    while (slot && slot.reply !== null) {
      const { reply, next } = slot
      this.#countInFlight -= slot.count
      this.#bytesInFlight -= slot.bytes
      if (typeof reply === 'string') {
        text += reply
      } else {
        pieces ??= []
        if (text !== '') pieces.push(text)
        text = ''
        for (const piece of reply) pieces.push(piece)
      }
      slot.reply = null // the reads that came with it may keep the slot for long
      slot.next = null // or a dead slot in V8's old generation would keep the next alive
      slot = next
    }
    this.#firstSlot = slot
    if (!slot) this.#lastSlot = null
    this.#madeBytes = 0
    let bytes = text.length
    if (pieces !== null) {
      if (text !== '') pieces.push(text)
      bytes = this.#shared.flushes.scratch.writePieces(this.#stream, pieces)
    } else if (bytes > 0) this.#stream.write(text)
    this.#wrote(bytes)
  }

  #wrote(bytes: number): void {
    this.#isAnyUnsent = this.#stream.bufferedBytes > 0
    if (this.#isAnyUnsent || this.#requests.isAny || this.#replies.isAny) this.#countMemory()
    this.#writtenBytes += bytes
    this.#store.stats.bytesWritten += bytes
  }
}

/** The keys of the reads of a batch that are not made yet. */
function nextKeys({ reads, madeCount }: ReadBatch): readonly string[] {
  return reads.slice(madeCount).flatMap(({ key, keys }) => keys?.upcoming ?? key)
}

/** @param failure The error line that a client of the text protocol gets. */
function failureFor(packet: Packet | undefined, failure: string): string {
  return packet ? failurePacket(packet, failure) : failure
}

/** How long the request's bytes are that `withOwnBytes` copies. */
function ownBytes(request: Request): number {
  if (request.kind === 'write') return request.command.length
  return request.kind === 'sets' ? request.commands.length : 0
}

/** Copies the request's bytes out of the chunk, whose memory is used again. */
function withOwnBytes(request: Request): Request {
  switch (request.kind) {
    case 'write':
      return { ...request, command: Buffer.from(request.command) }
    case 'sets':
      return { ...request, commands: Buffer.from(request.commands) }
  }
  return request
}
