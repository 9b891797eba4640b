/**
 * Encrypts and decrypts the datagrams of one socket. Each datagram is accepted at most once, and
 * only by the process it was sealed for.
 *
 * A datagram names its receiver by a random ID chosen at startup, which defeats replays from
 * earlier runs or other processes without a clock. A sender that has the key but uses the wrong ID
 * gets a challenge (`question`) with the current ID, no larger than its own datagram, and then
 * resends its recent datagrams. A sender has one channel per address, with its own counter. The
 * receiver keeps a replay window per channel.
 *
 * While a key is being rolled out, members without a key get plaintext. A probe every second,
 * which is also answered with a challenge, detects which members have the key.
 * Choosing the encryption for each address saves one round of restarts.
 */
import type { KeyObject } from 'node:crypto'
import type { Address, Io } from '../io/io.ts'
import type { ClusterKey, ClusterKeys } from './cluster-keys.ts'
import type { Dropped } from './dropped.ts'
import { type Head, headOf, ID_BYTES, KINDS, NUMBER_BYTES, seal, subkeyOf, unseal } from './seal.ts'

/** Size of the replay window: a datagram overtaken by this many later ones is dropped. */
const WINDOW = 256
/** Far more than the members of a cluster. Only holders of the key can add channels. */
const CHANNELS_MAX = 1_024
/** How many datagrams a channel keeps for resending after a challenge, and for how long. */
const KEPT_MAX = 8
const KEPT_MS = 2_000
const PROBE_MS = { unknown: 100, known: 1_000 } as const
/** After this many unanswered probes in a row, the peer may have restarted without a key. */
const UNANSWERED_MAX = 3
const UNKNOWN_ID = '00'.repeat(ID_BYTES)
/** A challenge contains the channel and counter of the datagram that caused it. */
const CHALLENGE_BYTES = 2 * NUMBER_BYTES
const CHALLENGE_CHANNEL = 0

interface Channel {
  readonly number: number
  readonly to: Address
  receiver: string
  counter: number
  /** Challenges for datagrams up to this counter are stale. */
  settled: number
  kept: { readonly counter: number; readonly atMs: number; readonly content: Uint8Array }[]
  probedMs: number
  unansweredCount: number
}

interface Window {
  newest: number
  /** Received counters, indexed by counter modulo `WINDOW`. */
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
  #lastChannel = CHALLENGE_CHANNEL
  #challengeCount = 0
  readonly #windows = new Map<string, Window>()
  /** Subkeys by cluster key and sender ID. */
  readonly #subkeys = new WeakMap<ClusterKey, Map<string, KeyObject>>()

  constructor(options: SealerOptions) {
    this.#options = options
    this.#id = options.io.random.hex(ID_BYTES)
  }

  // ---------------------------------------------------------------- sending

  /** Whether traffic to this address is encrypted. */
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
    if (
      nowMs - channel.probedMs >=
      PROBE_MS[channel.receiver === UNKNOWN_ID ? 'unknown' : 'known']
    ) {
      if (channel.unansweredCount++ >= UNANSWERED_MAX) channel.receiver = UNKNOWN_ID
      channel.probedMs = nowMs
      this.#sendOn(channel, KINDS.probe, UNKNOWN_ID, Buffer.alloc(CHALLENGE_BYTES))
    }
    return channel.receiver !== UNKNOWN_ID
  }

  #channelTo(to: Address): Channel {
    const name = `${to.host}:${to.port}`
    const known = this.#channels.get(name)
    if (known) return known
    const [oldest = ''] = this.#channels.keys()
    if (this.#channels.size >= CHANNELS_MAX) this.#channels.delete(oldest)
    const channel: Channel = {
      number: ++this.#lastChannel,
      to,
      receiver: UNKNOWN_ID,
      counter: 0,
      settled: 0,
      kept: [],
      probedMs: Number.NEGATIVE_INFINITY,
      unansweredCount: 0,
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

  /** @returns the content of a datagram; null if there is nothing to deliver. */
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
    if (head.kind === KINDS.question) this.#onChallenge(head, content)
    else if (head.receiver === this.#id) {
      return this.#isNew(head) ? content : dropped.add('repeated', from)
    } else if (content.length >= CHALLENGE_BYTES) this.#sendChallenge(key, head, from)
    return null
  }

  #isNew({ sender, channel, counter }: Head): boolean {
    const name = sender + channel
    let window = this.#windows.get(name)
    if (!window) {
      if (this.#windows.size >= CHANNELS_MAX) {
        // A new ID invalidates everything sent so far, so the replay windows can be discarded.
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

  /** @param key The key that the sender used, which may be the only key it has. */
  #sendChallenge(key: ClusterKey, about: Head, to: Address): void {
    const content = Buffer.alloc(CHALLENGE_BYTES)
    content.writeUIntBE(about.channel, 0, NUMBER_BYTES)
    content.writeUIntBE(about.counter, NUMBER_BYTES, NUMBER_BYTES)
    const head = {
      kind: KINDS.question,
      keyId: key.id,
      sender: this.#id,
      receiver: about.sender,
      channel: CHALLENGE_CHANNEL,
      counter: ++this.#challengeCount,
    }
    this.#transmit(key, head, content, to)
  }

  #onChallenge({ sender, receiver }: Head, question: Buffer): void {
    if (receiver !== this.#id || question.length !== CHALLENGE_BYTES) return
    const number = question.readUIntBE(0, NUMBER_BYTES)
    const counter = question.readUIntBE(NUMBER_BYTES, NUMBER_BYTES)
    const channel = [...this.#channels.values()].find((each) => each.number === number)
    if (!channel || counter <= channel.settled) return
    channel.unansweredCount = 0
    if (channel.receiver === sender) return
    // An attacker can trigger a challenge by replaying an old datagram.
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
