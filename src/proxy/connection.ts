/**
 * The connection of one client to the proxy. It decodes requests with the servers' decoders, turns
 * them into operations for its pipeline, and writes the replies in order.
 */

import type { Stream } from '../io/io.ts'
import { ITEM_SIZE_BOUNDS } from '../protocol/bounds.ts'
import { LOWER_G, LOWER_S, MIB } from '../protocol/bytes.ts'
import { parseCommand } from '../protocol/commands/commands.ts'
import { isOpen, SESSION_OVER } from '../protocol/commands/session-lines.ts'
import { hashOf } from '../protocol/key-hash.ts'
import { textOf } from '../protocol/latin1.ts'
import { BinaryDecoder } from '../protocol/memcached/binary.ts'
import { missPacket, type Packet } from '../protocol/memcached/binary-replies.ts'
import { NOT_A_VOTER, SERVER_CONFIRMS } from '../protocol/memcached/client-confirmation.ts'
import type { Discovered } from '../protocol/memcached/discovery.ts'
import { FORMAT_ERROR } from '../protocol/memcached/replies.ts'
import type { Request } from '../protocol/memcached/requests.ts'
import { LINE_BYTES_MAX, RequestDecoder } from '../protocol/memcached/text.ts'
import { LITTLE_BYTES } from '../server/limits/client-memory.ts'
import { auditedAction } from '../server/memcached/actions.ts'
import { Arrivals } from '../server/memcached/arrivals.ts'
import {
  ClientSocket,
  type LoginRequest,
  type SocketHost,
} from '../server/memcached/client-socket.ts'
import { answerDiscovery } from '../server/memcached/discovery.ts'
import { Keys } from '../server/memcached/keys.ts'
import { encoderOf } from '../server/memcached/reply-encoders.ts'
import { Slot } from '../server/memcached/slots.ts'
import { isUnanswered, type NoreplyWrite } from '../server/service/noreply-writes.ts'
import { errorOfLine, packetRead, packetWrite } from './binary-operations.ts'
import { Operation } from './operation.ts'
import { Passthrough } from './passthrough.ts'
import { Pipeline, type PipelineOwner } from './pipeline.ts'
import type { Pool } from './pool.ts'
import {
  classicWrite,
  gatParts,
  getParts,
  MetaRead,
  metaWrite,
  RefusedSet,
  type Retrieval,
  SingleGet,
} from './text-operations.ts'
import type { Upstream } from './upstream.ts'

/** The servers enforce the configured item size, which may change at any time. */
const LIMITS = { itemSizeMax: ITEM_SIZE_BOUNDS.max }
/** Unread replies beyond this are dropped, and read again later. */
const UNREAD_BYTES_MAX = 8 * MIB
const PASSTHROUGHS_MAX = 1_000
/** Enough of a reply to hold the reason for a denial. */
const AUDITED_BYTES_MAX = 1_024

type RequestOf<Kind> = Extract<Request, { readonly kind: Kind }>

export interface ConnectionOptions {
  readonly upstream: Upstream
  /** What `config get cluster` reports to a client on this stream. */
  readonly discover: (stream: Stream) => Promise<Discovered>
}

export class ProxyConnection extends ClientSocket implements PipelineOwner {
  readonly #upstream: Upstream
  readonly #text: RequestDecoder
  /** Both are null until the client has logged in, if it must. */
  #pool: Pool | null = null
  #pipeline: Pipeline | null = null
  /** The remaining operations of a request with many keys. */
  #parts: Iterator<Operation, void> | null = null
  /** The get whose line continues in the next request. */
  #retrieval: Retrieval | null = null
  /** Starts a request that has to wait until all earlier replies are written. */
  #held: (() => void) | null = null
  #passthrough: Passthrough | null = null
  /** A read that waits for another client's `noreply` write. */
  #delayed: Request | null = null
  /** This client's writes of that kind. */
  #unanswered: Map<Operation, NoreplyWrite> | null = null
  #user: string | null = null
  readonly #arrivals: Arrivals
  /** When the input that is being decoded arrived. */
  #arrivedMs = 0
  #isFinished = false
  readonly #options: ConnectionOptions
  readonly #cancelWait: (() => void) | null = null

  constructor(stream: Stream, options: ConnectionOptions, host: SocketHost) {
    const text = new RequestDecoder(LIMITS)
    super(stream, text, host)
    const { upstream } = options
    this.#text = text
    this.#options = options
    this.#upstream = upstream
    this.#arrivals = new Arrivals(this.clock)
    stream.handle(this)
    if (upstream.isProbed) this.#begin()
    else {
      this.isLoginPending = true
      this.#cancelWait = upstream.whenProbed(() => {
        this.#begin()
        this.resumeAfterLogin()
      })
    }
  }

  #begin(): void {
    this.#text.needsAuth = this.#upstream.needsAuth === true
    if (!this.#text.needsAuth) this.#use(this.#upstream.poolOf(null))
  }

  #use(pool: Pool): void {
    this.#pool?.users.delete(this.#onRevoked)
    this.#pool = pool
    this.#pipeline = new Pipeline(this.#upstream, pool, this)
    pool.users.add(this.#onRevoked)
  }

  readonly #onRevoked = (): void => {
    const isUnused = this.#pipeline?.isIdle && !this.#held && !this.#passthrough
    if (isUnused && this.#pool?.login === null && !this.#pool.isVerified) {
      // It connected before any server had answered, and may be about to log in.
      this.#pool = this.#pipeline = null
      this.decoder.needsAuth = true
      return
    }
    this.#pipeline?.abort()
    this.#parts = this.#held = null
    this.isDraining = true
    this.destroy()
    this.#finishIfDone()
  }

  // ---------------------------------------------------------------- the stream

  onData(chunk: Buffer): void {
    if (this.isDraining) return
    this.countInput(chunk)
    const nowMs = this.clock.monotonicMs()
    this.activeMs = nowMs
    this.#arrivedMs = this.#arrivals.arrivalOf(nowMs)
    this.#upstream.metrics.stats.bytesRead += chunk.length
    if (chunk[0] === LOWER_G && !this.replies.first && !this.isPaused && this.#hasRoom()) {
      const key = this.#upstream.noreplyWrites.isEmpty ? this.#text.singleGetKey(chunk) : null
      if (key !== null) return this.#add(new SingleGet('get', key), nowMs)
    }
    if (chunk[0] === LOWER_S && !this.isPaused && this.#hasRoom()) {
      if (this.#text.countSets(chunk, 1) === 1) return this.#add(classicWrite(chunk, false), nowMs)
    }
    this.decoder.push(chunk)
    this.takeRequests(nowMs)
    this.settleDecoder()
  }

  onEnd(): void {
    this.end()
  }

  onDrain(): void {
    this.countMemory()
    this.#resumePassthrough()
    this.#pipeline?.advance()
    this.takeRequests()
  }

  /** Writes that were received are still carried out: with `noreply`, a client need not wait. */
  protected close(): void {
    this.replies.isClosed = true
    this.#cancelWait?.()
    this.#endPassthrough()
    if (this.#pipeline) this.#pipeline.isAbandoned = true
    this.#pipeline?.advance()
    this.#finishIfDone()
  }

  #finishIfDone(): void {
    if (!this.replies.isClosed || this.#isFinished || this.#pipeline?.isIdle === false) return
    this.#isFinished = true
    for (const write of this.#unanswered?.values() ?? []) this.#upstream.noreplyWrites.end(write)
    this.#pool?.users.delete(this.#onRevoked)
    this.release()
  }

  flush(): void {
    const { replies } = this
    if (!replies.isFlushDue || replies.isClosed) return
    replies.writeReady()
    if (replies.first) this.#pipeline?.advance() // reads may have waited for these to be written
    if (this.isPaused) this.takeRequests()
    const isInputLeft = this.isPaused && !this.isDraining
    if (this.isEnded && !replies.first && !isInputLeft && !this.isLoginPending) this.endStream()
  }

  countMemory(): void {
    if (!this.replies.isClosed) this.budget.count(this.decoder.heldBytes, 0)
  }

  // ---------------------------------------------------------------- the listener

  override get isUnauthenticated(): boolean {
    return super.isUnauthenticated || this.#pool === null
  }

  protected get isRequestWaiting(): boolean {
    return this.#held !== null || this.#parts !== null || this.#delayed !== null
  }

  override check(nowMs: number, idleMaxMs: number): void {
    super.check(nowMs, idleMaxMs)
    this.#resumePassthrough()
  }

  override drain(): Promise<void> {
    this.#held = null
    return super.drain()
  }

  // ---------------------------------------------------------------- accepting requests

  #hasRoom(): boolean {
    if (this.isSuspended) return false
    return !this.isLoginPending && !this.#passthrough && this.budget.hasRoomForRequest()
  }

  protected takeRequests(nowMs = this.clock.monotonicMs()): void {
    const { budget } = this
    let isAllTaken = false
    while (!isAllTaken && !this.replies.isClosed && this.#hasRoom()) {
      const held = this.#held
      if (held && this.replies.first) break
      if (held) {
        this.#held = null
        held()
      } else if (this.#parts) {
        const part = this.#parts.next()
        if (part.done) this.#parts = null
        else this.#add(part.value, nowMs)
      } else {
        const request = this.isDraining ? null : (this.#delayed ?? this.decoder.next())
        this.#delayed = null
        isAllTaken = request === null
        if (!request) break
        budget.awaitedBytes = 0
        if (this.isSkipped(request)) continue
        if (this.#upstream.noreplyWrites.delaysRead(request, this, this.#arrivedMs, this.retry)) {
          this.#delayed = request
          break
        }
        this.#dispatch(request, nowMs)
      }
    }
    if (isAllTaken && !this.isPaused && this.decoder.heldBytes === 0) this.#arrivals.unreadMs = null
    const mayReceive = isAllTaken && this.mayReceive()
    if (!mayReceive || budget.awaitedBytes > 0 || budget.isAnyCounted) this.countMemory()
    if (mayReceive !== this.isPaused) return
    this.#arrivals.pausedMs = mayReceive ? null : nowMs
    this.setPaused(!mayReceive)
  }

  #dispatch(request: Request, nowMs: number): void {
    const { replies } = this
    const begun = this.#retrieval
    this.#retrieval = null
    switch (request.kind) {
      case 'get':
      case 'getLocal': {
        const { keys, more } = request
        const verb = request.kind === 'getLocal' ? 'get-local' : request.withCas ? 'gets' : 'get'
        if (keys.length === 1 && !more && !begun)
          return this.#add(new SingleGet(verb, keys[0] ?? ''), nowMs)
        const pool = this.#pool as Pool
        const retrieval = begun ?? { verb, failure: null }
        const { isInLine } = this.#text
        if (isInLine) this.#retrieval = retrieval
        const shardOf = (hash: number) => pool.shardOf(hash)
        this.#parts = getParts(retrieval, new Keys(keys, more), !isInLine, shardOf)
        return
      }
      case 'gat': {
        const exptime = request.options.get('exptime')
        this.#parts = gatParts(`${request.withCas ? 'gats' : 'gat'} ${exptime}`, request.keys)
        return
      }
      case 'metaGet':
        if (this.#isLineTooLong()) return
        return this.#add(new MetaRead(request.get), nowMs)
      case 'metaDebug':
        if (this.#isLineTooLong()) return
        return this.#add(
          new Operation(`${this.#text.line}\r\n`, hashOf(request.key), 'read'),
          nowMs,
        )
      case 'packetGet':
      case 'packetTouch': {
        const { packet } = request
        const read = packetRead(packet, 'options' in request ? request.options : undefined)
        return read ? this.#add(read, nowMs) : replies.add(missPacket(packet))
      }
      case 'write':
        return this.#write(request, nowMs)
      case 'sets':
        return this.#write(
          {
            kind: 'write',
            command: request.commands,
            noreply: false,
            packet: request.packets?.[0] as Packet,
          },
          nowMs,
        )
      case 'binary':
        return this.#switchToBinary(request.rest)
      case 'auth':
        this.#held = () => this.#logIn(request)
        return
      case 'answer':
        return replies.add(request.bytes ?? (request.line === '' ? '' : `${request.line}\r\n`))
      case 'discovery':
        return answerDiscovery(request, replies, this.#options.discover(this.stream))
      case 'follow': // it covers one shard, and the client has to choose the server
        return replies.add(
          'SERVER_ERROR watches ended: this is a proxy, so connect to a server\r\n',
        )
      case 'acceptProvisional':
        return replies.add('OK\r\n')
      case 'confirmReads':
        return replies.add(`${SERVER_CONFIRMS}\r\n`)
      case 'pauseWrites':
      case 'tunnel':
        return replies.add('SERVER_ERROR this is a proxy: run the command on a member\r\n')
      case 'term':
        return replies.add(`${NOT_A_VOTER}\r\n`)
      case 'shutdown':
        return replies.add(request.noreply ? '' : 'SERVER_ERROR: shutdown not enabled\r\n')
      case 'quit':
        return this.onEnd()
      default: {
        const isPacket = request.kind === 'stats' && request.packet
        if (!isPacket && this.#isLineTooLong()) return
        const line = isPacket ? `stats ${request.words.join(' ')}` : this.#text.line
        // A packet's key may hold line feeds, which would end the line.
        this.#held = () => this.#startPassthrough(request, line.replaceAll('\n', '?'))
      }
    }
  }

  #switchToBinary(rest: Buffer): void {
    const { needsAuth } = this.#text
    // Until a server has answered, SASL is offered: clients take its refusal as final.
    const offersLogin = needsAuth || this.#upstream.needsAuth !== false
    this.decoder = new BinaryDecoder({ ...LIMITS, needsAuth: offersLogin })
    this.decoder.needsAuth = needsAuth
    this.decoder.push(rest)
  }

  /** @returns a function to call with the reply; null if the request is not audited. */
  #audit(request: Request): ((reply: string) => void) | null {
    const action = auditedAction(request)
    if (action === null) return null
    return this.#upstream.audit.forward({ user: this.#user, from: this.stream.remote }, action)
  }

  /** Rejects a line that might make a server close the connection. */
  #isLineTooLong(): boolean {
    const isTooLong = this.#text.lineBytes > LINE_BYTES_MAX / 2
    if (isTooLong) this.replies.add(`${FORMAT_ERROR}\r\n`)
    return isTooLong
  }

  #write(request: RequestOf<'write'>, nowMs: number): void {
    const { command, noreply, meta, once, packet } = request
    // The proxy numbers all writes itself. A client that is refused a session sends no numbers.
    if (once) return this.replies.add(noreply ? '' : `${SESSION_OVER}\r\n`)
    if (isOpen(command)) return this.replies.add('ERROR\r\n')
    if (request.refusal) {
      const reply = noreply ? '' : encoderOf(request).failure(request, request.refusal)
      return this.#addWrite(new RefusedSet(parseCommand(command).key, reply), request, nowMs)
    }
    if (meta && !packet) {
      if (!this.#isLineTooLong()) this.#addWrite(metaWrite(meta, command), request, nowMs)
      return
    }
    const operation = packet ? packetWrite(packet, command) : classicWrite(command, noreply)
    operation.audit = this.#audit(request)
    this.#addWrite(operation, request, nowMs)
  }

  #addWrite(operation: Operation, request: RequestOf<'write'>, nowMs: number): void {
    if (isUnanswered(request)) {
      this.#unanswered ??= new Map()
      this.#unanswered.set(
        operation,
        this.#upstream.noreplyWrites.begin([request.command], this, this.#arrivedMs),
      )
    }
    this.#add(operation, nowMs)
  }

  #add(operation: Operation, nowMs: number): void {
    this.replies.push(operation)
    this.#pipeline?.add(operation, this.#arrivedMs, nowMs)
  }

  // ---------------------------------------------------------------- the pipeline

  onSettled(operation: Operation, line: string, nowMs: number): void {
    const { replies } = this
    this.#upstream.metrics.settled(operation.isWrite, line, nowMs - operation.arrivedMs)
    operation.audit?.(line)
    const unanswered = this.#unanswered?.get(operation)
    if (unanswered) this.#upstream.noreplyWrites.end(unanswered)
    this.#unanswered?.delete(operation)
    if (replies.isClosed) return this.#finishIfDone()
    const reply = operation.encode(line)
    if (!operation.isInserted) return replies.fill(operation, reply)
    replies.writeReady()
    replies.writePart(typeof reply === 'string' ? [reply] : reply)
    replies.scheduleFlush()
  }

  onTimeout(): void {
    this.#arrivals.noteFailure()
  }

  wantsValues(): boolean {
    return this.replies.isClosed || this.replies.hasRoom()
  }

  mayHold(bytes: number, isNext: boolean, isWrite: boolean): boolean {
    const { replies } = this
    const total = bytes + replies.unsentBytes()
    if (total <= LITTLE_BYTES || replies.isClosed) return true
    if (isWrite) return !this.shared.replies.isFull
    const isWanted = total <= UNREAD_BYTES_MAX || (isNext && replies.hasRoom())
    return isWanted && this.budget.hasRoomForReply(bytes)
  }

  onHeld(bytes: number): void {
    this.budget.changingBytes = bytes
    if (bytes > LITTLE_BYTES) this.countMemory()
  }

  // ---------------------------------------------------------------- logins and passthroughs

  #logIn(login: LoginRequest): void {
    // A text login cannot express a user with a space, and no account has one.
    const user = login.user.includes(' ') ? '' : textOf(login.user)
    this.isLoginPending = true
    this.#upstream.logIn({ user, password: textOf(login.password) }, (verdict) => {
      if (this.replies.isClosed) return
      if (verdict === 'refused') {
        this.#upstream.metrics.stats.add('auth_errors')
        this.#upstream.audit.refusedLogin({ user: null, from: this.stream.remote }, false)
        this.answerLogin(login, verdict)
      } else if ('why' in verdict) {
        this.answerLogin(login, verdict)
      } else {
        this.#use(verdict)
        this.#user = login.user
        this.answerLogin(login, 'accepted')
      }
      this.resumeAfterLogin()
    })
  }

  #startPassthrough(request: Request, line: string): void {
    const { replies } = this
    const { metrics, requestTimeoutMs, io } = this.#upstream
    const wasBehindFailure = this.#arrivals.failedMs > this.#arrivedMs
    const waitedMs = wasBehindFailure ? io.clock.monotonicMs() - this.#arrivedMs : 0
    const packet = request.kind === 'stats' ? request.packet : undefined
    const encoder = encoderOf({ packet })
    // The binary protocol cannot carry this listing, which has no bound.
    if (packet && 'cachedump'.startsWith(line.split(' ')[1] || '-'))
      return replies.add(encoder.stats({ packet }, 'END\r\n'))
    if (metrics.passthroughCount >= PASSTHROUGHS_MAX) {
      return replies.add(failureOf(request, 'too many requests have a connection of their own'))
    }
    const slot = replies.push(new Slot(0))
    // A binary reply is translated from the whole text.
    let text = ''
    let audit = this.#audit(request)
    // The audit trail needs the reply even if the client does not.
    const noreply = 'noreply' in request && request.noreply
    metrics.passthroughCount++
    this.#passthrough = new Passthrough(this.#pool as Pool, {
      line: noreply ? line.replace(/( +noreply)+ *$/, '') : line,
      timeoutMs: requestTimeoutMs - waitedMs,
      isRepeatable: request.kind === 'stats' || request.kind === 'cluster',
      onData: (chunk) => {
        audit?.(chunk.toString('latin1', 0, AUDITED_BYTES_MAX))
        audit = null
        if (packet) text += chunk.toString('latin1')
        else if (!noreply) replies.writePart([chunk])
        return this.#mayPassThrough()
      },
      onEnd: (failure, hasReplyBegun) => {
        this.#endPassthrough()
        if (failure !== null) this.onTimeout()
        // The client could mistake an error line for a part of the reply.
        if (failure !== null && hasReplyBegun && !packet) return this.destroy()
        if (failure !== null) return replies.fill(slot, failureOf(request, failure))
        const error = errorOfLine(text.trimEnd())
        const isDenied = error?.code === 'denied'
        const rest = packet ? encoder.stats({ packet }, text) : ''
        replies.fill(slot, isDenied ? encoder.failure({ packet }, error) : rest)
      },
    })
  }

  #mayPassThrough(): boolean {
    return this.replies.hasRoom() && this.budget.hasRoomForReply(0)
  }

  #resumePassthrough(): void {
    if (this.#passthrough && this.#mayPassThrough()) this.#passthrough.resume()
  }

  #endPassthrough(): void {
    if (this.#passthrough) this.#upstream.metrics.passthroughCount--
    this.#passthrough?.cancel()
    this.#passthrough = null
  }
}

/** The reply to a passthrough request that got none, in the format that the client expects. */
function failureOf(request: Request, message: string): string {
  if (request.kind === 'stats')
    return encoderOf(request).failure(request, { code: 'notRead', message })
  if ('noreply' in request) return request.noreply ? '' : `SERVER_ERROR ${message}\r\n`
  return `SERVER_ERROR ${message}\r\n${request.kind === 'backup' ? '' : 'end\r\n'}`
}
