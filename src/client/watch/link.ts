/** A connection to one server, shared by the subscriptions of all watches of a client. */
import {
  type Address,
  addressText,
  asError,
  type Io,
  type Stream,
  type Timer,
} from '../../io/io.ts'
import type { HashRange } from '../../protocol/cluster/hash-ranges.ts'
import { textOf } from '../../protocol/latin1.ts'
import { errorReplyOf } from '../../protocol/memcached/error-replies.ts'
import {
  decodeKey,
  FOLLOW_FAILURES,
  parseRanges,
  UNCONFIRMED_MS_MAX,
} from '../../protocol/memcached/follow.ts'
import { WRONG_PROTOCOL } from '../../protocol/words.ts'
import type { WatchedItem } from '../api.ts'
import { ProtocolError, ReplyParser } from '../cluster/reply-parser.ts'
import { type ErrorCode, StoreError } from '../errors.ts'
import { ItemCollector, type RawItem } from '../item-collector.ts'
import { LoginError } from '../login.ts'

/** Silence is counted in ticks, so that a pause of this process is not blamed on the server. */
const TICK_MS = 500

/** Receives the messages of one subscription. */
export interface Receiver {
  onReset(ranges: readonly HashRange[]): void
  onState(key: string, item: WatchedItem | null): void
  onSynced(): void
  onMoved(ranges: readonly HashRange[]): void
  /** The subscription has ended, and another server may do better. */
  onLost(error: StoreError, confirmedMs: number): void
  /** The subscription has ended, and a retry would fail too. */
  onFailed(error: StoreError): void
}

export class Link extends ItemCollector {
  readonly server: string
  readonly #io: Io
  readonly #stream: Stream
  readonly #onClosed: () => void
  readonly #receivers = new Map<number, Receiver>()
  #nextId = 1
  /** Requests are collected and written once per turn, and only after the login. */
  #unsent = ''
  #isOpen = false
  #isClosed = false
  #timer: Timer
  #silentMs = 0
  /** When the server last reported that it is current. */
  #confirmedMs = 0

  /** @param io Its streams log in to servers. */
  constructor(io: Io, address: Address, onClosed: () => void) {
    super()
    this.server = addressText(address)
    this.#io = io
    this.#onClosed = onClosed
    const parser = new ReplyParser(this)
    this.#timer = io.timers.after(TICK_MS, this.#tick)
    this.#stream = io.network.connect(address, {
      onOpen: () => {
        this.#isOpen = true
        this.#flush()
      },
      onData: (chunk) => {
        this.#silentMs = 0
        try {
          parser.push(chunk)
        } catch (error) {
          if (!(error instanceof ProtocolError)) throw error
          this.#lose('protocol', `${WRONG_PROTOCOL}: ${error.message}`)
        }
      },
      onEnd: () => this.#lose('unreachable', 'closed the connection'),
      onClose: (error) => {
        if (error instanceof LoginError && error.isFinal) return this.#lose('login', error.message)
        const why = error ? `can't be reached: ${asError(error).message}` : 'closed the connection'
        this.#lose('unreachable', why)
      },
    })
  }

  /** @returns the ID of a new subscription. */
  add(receiver: Receiver): number {
    this.#receivers.set(this.#nextId, receiver)
    return this.#nextId++
  }

  /** Ends a subscription. The connection closes with the last one. */
  remove(id: number): void {
    if (!this.#receivers.delete(id)) return
    if (this.#receivers.size > 0) this.send(`unfollow ${id}`)
    else this.#close()
  }

  send(line: string): void {
    if (this.#unsent === '') this.#io.timers.soon(() => this.#flush())
    this.#unsent += `${line}\r\n`
  }

  #flush(): void {
    if (!this.#isOpen || this.#isClosed || this.#unsent === '') return
    this.#stream.write(this.#unsent)
    this.#unsent = ''
  }

  readonly #tick = (): void => {
    this.#silentMs += TICK_MS
    if (this.#silentMs < UNCONFIRMED_MS_MAX)
      this.#timer = this.#io.timers.after(TICK_MS, this.#tick)
    else this.#lose('unreachable', `sent nothing for ${UNCONFIRMED_MS_MAX} ms`)
  }

  /** @throws ProtocolError */
  protected onItems(line: string, [raw]: readonly RawItem[]): void {
    if (this.#isClosed) return
    const [verb, id, word = '', ...rest] = line.split(' ')
    // Messages may still arrive for a subscription that was removed.
    const receiver = this.#receivers.get(Number(id))
    switch (verb) {
      case 'PUT':
        if (!raw) throw new ProtocolError('a value is missing')
        return receiver?.onState(decodeKey(raw.key), itemOf(raw, Number(word)))
      case 'DELETE':
        return receiver?.onState(decodeKey(word), null)
      case 'RESET':
        return receiver?.onReset(rangesIn(word))
      case 'SYNCED':
        return receiver?.onSynced()
      case 'MOVED':
        return receiver?.onMoved(rangesIn(word))
      case 'FAILED': {
        const code = FOLLOW_FAILURES.find((each) => each === word) ?? 'protocol'
        const why = `${textOf(rest.join(' '))}, says server ${this.server}`
        return receiver?.onFailed(new StoreError(code, why, true))
      }
      case 'ALIVE':
        this.#confirmedMs = this.#io.clock.monotonicMs()
        return
    }
    this.#lose('notRead', `answered: ${textOf(errorReplyOf(line)?.message ?? line)}`)
  }

  #lose(code: ErrorCode, why: string): void {
    if (this.#isClosed) return
    const receivers = [...this.#receivers.values()]
    const error = new StoreError(code, `server ${this.server} ${why}`, true)
    this.#receivers.clear()
    this.#close()
    for (const receiver of receivers) {
      if (code === 'login') receiver.onFailed(error)
      else receiver.onLost(error, this.#confirmedMs)
    }
  }

  #close(): void {
    this.#isClosed = true
    this.#timer.cancel()
    this.#stream.destroy()
    this.#onClosed()
  }
}

function rangesIn(word: string): readonly HashRange[] {
  const ranges = parseRanges(word)
  if (!ranges) throw new ProtocolError('a hash range is malformed')
  return ranges
}

function itemOf({ value, flags, casUnique }: RawItem, expiresAtMs: number): WatchedItem {
  return { value, flags, casUnique: BigInt(casUnique ?? 0), expiresAtMs: expiresAtMs || null }
}
