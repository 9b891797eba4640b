/**
 * Seals the datagrams of one socket, and opens those that come. Each is taken once at most, and only by the
 * process that it was sealed for.
 *
 * A datagram names its receiver by an id that this one has drawn when it started. So nothing counts that was
 * recorded earlier, or on the way to another process, and no clock is needed. Who has the key and names
 * another id gets a question, no larger than its datagram, which tells the right one. It then sends its last
 * datagrams again. Within a channel, which a sender has for each address, datagrams are counted, and the
 * receiver remembers which of the newest ones it has had.
 *
 * While a key comes into a cluster, members without one get plain datagrams. A probe each second, which is
 * answered with a question too, finds out which ones those are.
 */
import type { KeyObject } from 'node:crypto'
import type { Address, Io } from '../io/io.ts'
import type { ClusterKey, ClusterKeys } from './cluster-keys.ts'
import type { Dropped } from './dropped.ts'
import { type Head, headOf, ID_BYTES, KINDS, NUMBER_BYTES, seal, subkeyOf, unseal } from './seal.ts'

/** A datagram that so many later ones have overtaken is dropped. */
const WINDOW = 256
/** Far more than a cluster has members. Only who has the key can add to them. */
const CHANNELS_MAX = 1_024
/** So many datagrams of a channel are kept, and sent again if a question comes within that time. */
const KEPT_MAX = 8
const KEPT_MS = 2_000
const PROBE_MS = { unknown: 100, known: 1_000 } as const
/** Who has answered so many probes in a row with nothing may have been started without a key. */
const UNANSWERED_MAX = 3
const NOBODY = '00'.repeat(ID_BYTES)
/** A question has the channel and the counter of the datagram that it is about. */
const QUESTION_BYTES = 2 * NUMBER_BYTES
const QUESTIONS_CHANNEL = 0

interface Channel {
  readonly number: number
  readonly to: Address
  receiver: string
  counter: number
  /** Questions about datagrams up to this one are out of date. */
  settled: number
  kept: { readonly counter: number; readonly atMs: number; readonly content: Uint8Array }[]
  probedMs: number
  unansweredCount: number
}

interface Window {
  newest: number
  /** Each counter that has come, at its remainder. */
  readonly seen: Float64Array
}

export interface SealerOptions {
  readonly io: Pick<Io, 'clock' | 'random'>
  readonly keys: ClusterKeys
  readonly dropped: Dropped
  readonly transmit: (bytes: Uint8Array, to: Address) => void
}

export class Sealer {
  readonly #options: SealerOptions
  #id: string
  readonly #channels = new Map<string, Channel>()
  #lastChannel = QUESTIONS_CHANNEL
  #questionCount = 0
  readonly #windows = new Map<string, Window>()
  /** For each key, by the ids of senders. */
  readonly #subkeys = new WeakMap<ClusterKey, Map<string, KeyObject>>()

  constructor(options: SealerOptions) {
    this.#options = options
    this.#id = options.io.random.hex(ID_BYTES)
  }

  // ---------------------------------------------------------------- sending

  /** Whether the process at this address is talked to with the key. */
  seals(to: Address): boolean {
    return this.#seals(this.#channelTo(to))
  }

  /** @param content Must not change afterwards. */
  send(content: Uint8Array, to: Address): void {
    const { io, transmit } = this.#options
    const channel = this.#channelTo(to)
    if (this.#seals(channel)) this.#sendOn(channel, KINDS.message, channel.receiver, content)
    else transmit(content, to)
    const { kept, counter } = channel
    if (kept.push({ counter, atMs: io.clock.monotonicMs(), content }) > KEPT_MAX) kept.shift()
  }

  #seals(channel: Channel): boolean {
    const { io, keys } = this.#options
    if (!keys.acceptsPlain) return true
    const nowMs = io.clock.monotonicMs()
    if (nowMs - channel.probedMs >= PROBE_MS[channel.receiver === NOBODY ? 'unknown' : 'known']) {
      if (channel.unansweredCount++ >= UNANSWERED_MAX) channel.receiver = NOBODY
      channel.probedMs = nowMs
      this.#sendOn(channel, KINDS.probe, NOBODY, Buffer.alloc(QUESTION_BYTES))
    }
    return channel.receiver !== NOBODY
  }

  #channelTo(to: Address): Channel {
    const name = `${to.host}:${to.port}`
    const known = this.#channels.get(name)
    if (known) return known
    const [oldest = ''] = this.#channels.keys()
    if (this.#channels.size >= CHANNELS_MAX) this.#channels.delete(oldest)
    const channel: Channel = {
      ...{ number: ++this.#lastChannel, to, receiver: NOBODY, counter: 0, settled: 0, kept: [] },
      ...{ probedMs: Number.NEGATIVE_INFINITY, unansweredCount: 0 },
    }
    this.#channels.set(name, channel)
    return channel
  }

  #sendOn(on: Channel, kind: number, receiver: string, content: Uint8Array): void {
    const key = this.#options.keys.first
    const counter = ++on.counter
    const head = { kind, keyId: key.id, sender: this.#id, receiver, channel: on.number, counter }
    this.#transmit(key, head, content, on.to)
  }

  #transmit(key: ClusterKey, head: Head, content: Uint8Array, to: Address): void {
    const subkeys = this.#subkeysOf(key)
    const subkey = subkeys.get(head.sender) ?? subkeyOf(key, head.sender)
    subkeys.set(head.sender, subkey)
    this.#options.transmit(seal(subkey, head, content), to)
  }

  #subkeysOf(key: ClusterKey): Map<string, KeyObject> {
    const known = this.#subkeys.get(key)
    if (known && known.size < CHANNELS_MAX) return known
    const subkeys = new Map<string, KeyObject>()
    this.#subkeys.set(key, subkeys)
    return subkeys
  }

  // ---------------------------------------------------------------- receiving

  /** @returns the content of a datagram; null if it has none that counts. */
  open(bytes: Buffer, from: Address): Buffer | null {
    const { keys, dropped } = this.#options
    const head = headOf(bytes)
    if (!head) return keys.acceptsPlain ? bytes : dropped.add('plain', from)
    const key = keys.find(head.keyId)
    if (!key) return dropped.add('unknownKey', from, head.keyId)
    const subkeys = this.#subkeysOf(key)
    const subkey = subkeys.get(head.sender) ?? subkeyOf(key, head.sender)
    const content = unseal(subkey, bytes)
    if (!content) return dropped.add('forged', from)
    subkeys.set(head.sender, subkey)
    if (head.kind === KINDS.question) this.#answer(head, content)
    else if (head.receiver === this.#id) {
      return this.#isNew(head) ? content : dropped.add('repeated', from)
    } else if (content.length >= QUESTION_BYTES) this.#ask(key, head, from)
    return null
  }

  #isNew({ sender, channel, counter }: Head): boolean {
    const name = sender + channel
    let window = this.#windows.get(name)
    if (!window) {
      if (this.#windows.size >= CHANNELS_MAX) {
        // Under another id nothing counts that was sent so far, so all of it can be forgotten.
        this.#id = this.#options.io.random.hex(ID_BYTES)
        this.#windows.clear()
        return true
      }
      window = { newest: 0, seen: new Float64Array(WINDOW) }
      this.#windows.set(name, window)
    }
    if (counter <= window.newest - WINDOW || window.seen[counter % WINDOW] === counter) return false
    window.seen[counter % WINDOW] = counter
    window.newest = Math.max(window.newest, counter)
    return true
  }

  /** @param key The one that the sender has used: it may have no other. */
  #ask(key: ClusterKey, about: Head, to: Address): void {
    const content = Buffer.alloc(QUESTION_BYTES)
    content.writeUIntBE(about.channel, 0, NUMBER_BYTES)
    content.writeUIntBE(about.counter, NUMBER_BYTES, NUMBER_BYTES)
    const head = {
      ...{ kind: KINDS.question, keyId: key.id, sender: this.#id, receiver: about.sender },
      ...{ channel: QUESTIONS_CHANNEL, counter: ++this.#questionCount },
    }
    this.#transmit(key, head, content, to)
  }

  #answer({ sender, receiver }: Head, question: Buffer): void {
    if (receiver !== this.#id || question.length !== QUESTION_BYTES) return
    const number = question.readUIntBE(0, NUMBER_BYTES)
    const counter = question.readUIntBE(NUMBER_BYTES, NUMBER_BYTES)
    const channel = [...this.#channels.values()].find((each) => each.number === number)
    if (!channel || counter <= channel.settled) return
    channel.unansweredCount = 0
    if (channel.receiver === sender) return
    // Anybody can make a member ask about a datagram that was recorded long ago.
    if (counter <= channel.counter - WINDOW) return
    channel.receiver = sender
    channel.settled = channel.counter
    const sinceMs = this.#options.io.clock.monotonicMs() - KEPT_MS
    for (const kept of channel.kept.splice(0)) {
      const isLost = kept.counter >= counter && kept.atMs >= sinceMs
      if (isLost) this.#sendOn(channel, KINDS.message, sender, kept.content)
    }
  }
}
