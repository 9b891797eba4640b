/** A starting member's tunnel to one other member, with the writes that are in flight there. */
import type { PeerTransport } from '../../auth/peer-transport.ts'
import type { Address, Io } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import { TUNNEL } from '../../protocol/cluster/tunnel.ts'
import type { ReadsResp } from '../peers/peer-messages.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { PendingRequests } from '../peers/pending-requests.ts'
import {
  ENDS,
  REPORT_MS,
  type RelayMessage,
  RelayStream,
  type TargetState,
} from './relay-stream.ts'

/** A member that has been silent for this long gets no new requests. */
const SUSPECT_MS = 500
/** An idle tunnel is closed after this much silence. */
const SILENT_MS = 2_000
/** The target's own timeout should come first, because the target may know that a write was not stored. */
const GRACE_MS = 200
/** A write that has timed out stays in the stream, where no limit of its client counts it. */
const BUFFERED_BYTES_MAX = 64 * MIB
const CONGESTED: WriteOutcome = {
  kind: 'notStored',
  why: 'this server is starting, and its link to the other members is too slow for these writes',
}
const LOST: WriteOutcome = {
  kind: 'unknown',
  why: 'this server is starting, and the member that has received the write has not confirmed it',
}

export interface RelayLinkOptions {
  readonly io: Io
  readonly transport: PeerTransport
  readonly requestTimeoutMs: number
  readonly onState: (state: TargetState) => void
  readonly onItems: (answer: ReadsResp) => void
  readonly onClosed: () => void
}

export class RelayLink {
  readonly address: Address
  readonly stream: RelayStream
  isClosed = false
  readonly #options: RelayLinkOptions
  readonly #writes = new PendingRequests<(outcome: WriteOutcome) => void>(0)
  #state: TargetState | null = null

  constructor(address: Address, options: RelayLinkOptions) {
    this.address = address
    this.#options = options
    const stream = options.transport.connect(address, {
      onData: (chunk) => this.stream.receive(chunk, (message) => this.#handle(message)),
      onEnd: () => this.#close(),
      onClose: () => this.#close(),
    })
    stream.write(TUNNEL.relay)
    this.stream = new RelayStream(stream, options.io.timers)
  }

  /** null unless the other member has been heard recently. */
  get state(): TargetState | null {
    return this.isClosed || this.#silentMs > SUSPECT_MS ? null : this.#state
  }

  get #silentMs(): number {
    return this.stream.silentCount * REPORT_MS
  }

  /** Sends the write at most once. @param command Valid only during the call. */
  write(command: Buffer, done: (outcome: WriteOutcome) => void): void {
    if (this.stream.bufferedBytes > BUFFERED_BYTES_MAX) return done(CONGESTED)
    const { io, requestTimeoutMs } = this.#options
    const { id } = this.#writes.add(
      done,
      null,
      io.clock.monotonicMs() + requestTimeoutMs + GRACE_MS,
    )
    const requests = [{ id, command: Buffer.from(command) }]
    this.stream.send({ type: 'forward', ...ENDS, term: 0, requests })
  }

  /** Call it every `REPORT_MS`. */
  tick(nowMs: number): void {
    this.stream.silentCount++
    for (const { id, dueMs } of this.#writes) {
      if (dueMs > nowMs) break
      this.#writes.take(id)?.(LOST)
    }
    if (this.#silentMs > SILENT_MS) this.closeIfIdle()
  }

  closeIfIdle(): void {
    if (this.#writes.isEmpty) this.#close()
  }

  #handle(message: RelayMessage): void {
    if (this.isClosed) return
    switch (message.type) {
      case 'targetState':
        this.#state = message
        this.#options.onState(message)
        break
      case 'readsResp':
        this.#options.onItems(message)
        break
      case 'forwardResp':
        for (const { id, outcome } of message.results) this.#writes.take(id)?.(outcome)
        break
    }
    if (this.#state?.isStopping) this.closeIfIdle()
  }

  #close(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.stream.destroy()
    this.#options.onClosed()
    for (const done of this.#writes.takeAll()) done(LOST)
  }
}
