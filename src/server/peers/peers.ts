/**
 * The network between servers: one datagram socket and one stream listener on the same port, and
 * one stream to each peer.
 *
 * A stream carries messages one way, from the server that opened it; answers come back on the
 * peer's own stream. Nothing is sent twice. What may be lost with a stream is reported
 * (`onOutgoingLost`). Datagrams that are not from this cluster or not for this server are dropped
 * and counted, and streams that begin like that, or bring a message without sense, are closed.
 *
 * Each hello names the sender's protocol version (versions.ts). A peer whose version is not supported
 * is refused.
 *
 * When a peer that was silent is heard again, the stream to it is replaced: after a network failure
 * TCP waits ever longer before it tries again, and may be silent for seconds after datagrams
 * arrive. The peer closes the old stream at the hello of the new one. It also closes a stream whose
 * hello comes later than that of a newer one. So nothing from the old stream is taken after
 * anything from the new one. A stream is also replaced when another cluster key becomes the first.
 */

import type { Gate } from '../../auth/peer-transport.ts'
import {
  type Address,
  addressText,
  type DatagramSocket,
  type Io,
  type Listener,
  type Stream,
  type Timer,
  TlsError,
} from '../../io/io.ts'
import {
  decodeToServer,
  encodeDatagram,
  type ToBalancer,
  type ToServer,
} from '../../protocol/cluster/balancer.ts'
import {
  HEADER_BYTES_MAX as FRAME_HEADER_BYTES_MAX,
  PAYLOAD_BYTES_MAX as FRAME_PAYLOAD_BYTES_MAX,
  FrameDecoder,
} from '../../protocol/cluster/frames.ts'
import { parseObject } from '../../protocol/cluster/shape.ts'
import type { DropReason } from '../../protocol/cluster/status.ts'
import { isSupportedPeer, OLDEST_PEER_PROTOCOL, SINCE } from '../../protocol/cluster/versions.ts'
import { RecordReader } from '../log/record.ts'
import type { ServerId } from '../raft/types.ts'
import type { Twins } from './duplicates.ts'
import { isDatagram, isNotice, PeerCodec, settledMsOf } from './peer-codec.ts'
import type { Route } from './peer-lines.ts'
import {
  type Admits,
  type Hello,
  isBetweenShards,
  type Notice,
  needsShards,
  type PeerMessage,
} from './peer-messages.ts'
import type { Refusal } from './validate.ts'

/** If more than this waits for a peer, it is not reading: messages to it are dropped. */
const STREAM_BYTES_MAX = 64 * 1024 * 1024
const RECONNECT_MS = 50
/** How many incoming streams may not have said who they are yet. */
const STRANGERS_MAX = 128
/** So many ids of servers are remembered: twice as many as a cluster can have. */
const IDS_MAX = 512
const HELLO_BYTES_MAX = 4 * 1024
/** How long a stream may take to open. */
const CONNECT_MS = 1_000
/** A peer heard again after this long gets a new stream, if something was sent meanwhile. */
const SILENT_MS = 1_000
/** The same for those of other shards, which send no heartbeats, but say each second who leads. */
const NEIGHBOUR_SILENT_MS = 3_500
/** How long an open stream may take until its hello has arrived. */
const HELLO_MS = 1_000
/** While a message is coming in for longer than this, that is reported again and again. */
const RECEIVING_MS = 100
/** JSON begins with this. */
const BRACE = 123
/** Stands for any process that was confirmed too early to count: it knows that itself. */
const ANY_LIFE = '*'

export interface PeersHandler {
  /** @param protocol That of its sender. @returns null if the message is to be taken. */
  refusalOf(message: PeerMessage, protocol: number | null): Refusal | null
  /** The message's bytes are valid only during the call. */
  onMessage(message: PeerMessage): void
  onHello?(hello: Hello): void
  /** A message from this peer takes long to come in, and is still coming. */
  onReceiving(from: ServerId): void
  onBalancer(message: ToServer, from: Address): void
  /** Says which process is which server; maybe from another one with this server's id. */
  onNotice(notice: Notice, from: Address): void
  /** What was sent to this peer, or its answers, may be lost. */
  onOutgoingLost(id: ServerId): void
  /** Nothing of what was sent to this peer on this stream can have arrived. */
  onOutgoingNeverOpened(id: ServerId, stream: number): void
  /** The peer's own stream to this server closed: it may be dead. */
  onIncomingClosed(id: ServerId): void
}

/** What a server's hello says of it. */
export interface Speaker {
  readonly id: ServerId
  readonly sip: string
  readonly sport: number
  readonly protocol: number
  readonly admits?: () => Admits
}

interface Outgoing {
  /** No other stream of this process has this number: it tells what was sent on which. */
  readonly number: number
  readonly stream: Stream
  isOpen: boolean
  writtenMs: number
  /** Messages that leave together, with the next `flush`. */
  pending: Uint8Array[]
  pendingBytes: number
}

export class Peers {
  readonly #gate: Gate
  readonly #io: Io
  readonly #bind: Address
  readonly #advertised: Speaker
  readonly #handler: PeersHandler
  #codec: PeerCodec | null = null
  #socket: DatagramSocket | null = null
  #listener: Listener | null = null
  #addresses = new Map<ServerId, Address>()
  #neighbours: ReadonlyMap<ServerId, Address> = new Map()
  /** Where peers say they are. It is used for those whose address nobody else has told yet. */
  readonly #introduced = new Map<ServerId, Address>()
  #lastStream = 0
  readonly #outgoing = new Map<ServerId, Outgoing>()
  /** Streams that newer ones have replaced, until they are closed. */
  readonly #replaced = new Set<Stream>()
  readonly #retryAtMs = new Map<ServerId, number>()
  /** When each peer was last heard. */
  readonly #heardMs = new Map<ServerId, number>()
  readonly #incoming = new Map<ServerId, Stream>()
  readonly #twins: Twins
  /** Whether this server sends and takes only notices. */
  #isApart = true
  /** The protocol version of each peer, from its hello. */
  readonly #protocols = new Map<ServerId, number>()
  readonly #life: string
  readonly #strangers = new Set<Stream>()
  #isFlushDue = false
  #isStopped = false

  constructor(
    { io, gate }: { readonly io: Io; readonly gate: Gate },
    bind: Address,
    advertised: Speaker,
    twins: Twins,
    handler: PeersHandler,
  ) {
    this.#io = io
    this.#gate = gate
    this.#life = io.random.hex(4)
    this.#bind = bind
    this.#advertised = advertised
    this.#twins = twins
    this.#handler = handler
  }

  async start(): Promise<void> {
    this.#socket = await this.#gate.bindDatagrams(this.#bind, (bytes, from) =>
      this.#onDatagram(bytes, from),
    )
    this.#listener = await this.#gate.listen(this.#bind, (stream) => this.#accept(stream))
  }

  /** The id of this process, among all that ever were this server. */
  get life(): string {
    return this.#life
  }

  /** From now on this server only sends and takes notices of this cluster. */
  standApart(clusterId: string, group: number): void {
    this.#codec = new PeerCodec(clusterId, group, new RecordReader(clusterId))
    this.#isApart = true
  }

  /**
   * From now on this server takes part as a member of this cluster.
   * @param settledMs When its directory was confirmed (place.ts).
   */
  join(clusterId: string, group: number, settledMs = 0): void {
    // An empty server may follow its shard into a recovery. Streams from before count as those of another group.
    for (const { stream } of this.#outgoing.values()) stream.destroy()
    for (const stream of this.#incoming.values()) stream.destroy()
    this.standApart(clusterId, group)
    if (this.#codec) this.#codec.settledMs = settledMs
    this.#isApart = false
  }

  /** @param neighbours Those of servers of other shards. */
  setAddresses(
    own: ReadonlyMap<ServerId, Address>,
    neighbours: ReadonlyMap<ServerId, Address> = new Map(),
  ): void {
    this.#neighbours = neighbours
    const addresses = new Map([...neighbours, ...own])
    for (const [id, { stream }] of this.#outgoing) {
      const known = this.#addresses.get(id) ?? this.#introduced.get(id)
      const now = addresses.get(id)
      if (now && (now.host !== known?.host || now.port !== known.port)) stream.destroy()
    }
    this.#addresses = addresses
  }

  /** The protocol version of this peer; null if it has not told it yet. */
  protocolOf(id: ServerId): number | null {
    return this.#protocols.get(id) ?? null
  }

  /**
   * @returns the number of the stream on which the message leaves, 0 for a datagram; null if it
   * certainly does not leave.
   */
  send(message: PeerMessage): number | null {
    const { to } = message
    const address = this.#addresses.get(to) ?? this.#introduced.get(to)
    if (!this.#codec || this.#isStopped || !address) return null
    if (isDatagram(message)) {
      this.#socket?.send(this.#codec.encodeDatagram(message, this.#protocols.has(to)), address)
      return 0
    }
    const outgoing = this.#streamTo(to, address)
    if (needsShards(message) && !this.#speaksShards(to)) return null
    if (!outgoing) return null
    if (outgoing.stream.bufferedBytes + outgoing.pendingBytes > STREAM_BYTES_MAX) return null
    for (const piece of this.#codec.encodeFrame(message)) {
      outgoing.pending.push(piece)
      outgoing.pendingBytes += piece.length
    }
    if (!this.#isFlushDue) {
      this.#isFlushDue = true
      this.#io.timers.soon(this.#flushDue)
    }
    return outgoing.number
  }

  /** Until its hello has arrived, only a member of another shard is known to speak shards. */
  #speaksShards(id: ServerId): boolean {
    const assumed = this.#neighbours.has(id) ? SINCE.shards : OLDEST_PEER_PROTOCOL
    return Math.min(this.#advertised.protocol, this.#protocols.get(id) ?? assumed) >= SINCE.shards
  }

  /** Opens a stream to a peer unless there is one. The peer answers with a hello of its own. */
  greet(id: ServerId): void {
    const address = this.#addresses.get(id)
    if (address && !this.#isStopped) this.#streamTo(id, address)
  }

  readonly #flushDue = (): void => this.flush()

  /** Writes what was given to `send` now, and not soon: everything for one peer in one write. */
  flush(): void {
    if (!this.#isFlushDue) return
    this.#isFlushDue = false
    for (const outgoing of this.#outgoing.values()) {
      if (outgoing.pending.length === 0) continue
      outgoing.stream.writeAll(outgoing.pending)
      outgoing.writtenMs = this.#io.clock.monotonicMs()
      outgoing.pending = []
      outgoing.pendingBytes = 0
    }
  }

  /** Whether all that was given to `send` has left this process, or never will. */
  get isDrained(): boolean {
    for (const { pending, stream } of this.#outgoing.values()) {
      if (pending.length > 0 || stream.bufferedBytes > 0) return false
    }
    for (const { bufferedBytes } of this.#replaced) if (bufferedBytes > 0) return false
    return true
  }

  sendNotice(notice: Notice, to: Address): void {
    if (!this.#codec || this.#isStopped) return
    this.#socket?.send(this.#codec.encodeDatagram(notice), to)
  }

  /** Another process is that server now, at `address`: closes the streams of the one before. */
  replaced(id: ServerId, address: Address): void {
    this.#introduce(id, address)
    this.#incoming.get(id)?.destroy()
    this.#outgoing.get(id)?.stream.destroy()
  }

  /**
   * Tells the process with this `life` to stop. It is at `address`, or where its id was heard from
   * before.
   */
  stopTwin(id: ServerId, life: string, address: Address): void {
    const { id: from } = this.#advertised
    const settledMs = this.#twins.settledMs(id)
    const places = [address, this.#introduced.get(id), this.#addresses.get(id)]
    for (const to of places) {
      if (!to) continue
      const other = places.find((place) => place && !isSame(place, to))
      const at = other ? addressText(other) : null
      this.sendNotice({ type: 'superseded', from, to: id, life, settledMs, at }, to)
    }
  }

  sendToBalancer(message: ToBalancer, to: Address): void {
    this.#socket?.send(encodeDatagram(message), to)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    for (const { stream } of this.#outgoing.values()) stream.destroy()
    for (const stream of this.#incoming.values()) stream.destroy()
    for (const stream of this.#strangers) stream.destroy()
    await this.#listener?.close()
    await this.#socket?.close()
  }

  // ---------------------------------------------------------------- outgoing

  #streamTo(id: ServerId, address: Address): Outgoing | null {
    const outgoing = this.#outgoing.get(id)
    if (!outgoing) return this.#connect(id, address)
    if (!this.#gate.isOutdated(outgoing.stream)) return outgoing
    return this.#connect(id, address, outgoing.stream) ?? outgoing
  }

  /**
   * @param replaced The stream that the new one replaces. The peer closes it at the new one's
   * hello; it is closed here only if that fails.
   */
  #connect(id: ServerId, address: Address, replaced: Stream | null = null): Outgoing | null {
    this.flush() // or what waits for the stream that is replaced would be forgotten
    const nowMs = this.#io.clock.monotonicMs()
    if (nowMs < (this.#retryAtMs.get(id) ?? 0)) return null
    this.#retryAtMs.set(id, nowMs + RECONNECT_MS)
    const stream = this.#gate.connect(address, {
      onOpen: () => {
        openTimer.cancel()
        outgoing.isOpen = true
        if (replaced) this.#io.timers.after(HELLO_MS, () => replaced.destroy())
      },
      onData: () => {}, // answers come on the peer's own stream
      onEnd: () => stream.destroy(),
      onClose: () => {
        openTimer.cancel()
        watchTimer.cancel()
        replaced?.destroy()
        this.#replaced.delete(stream)
        if (this.#outgoing.get(id) === outgoing) this.#outgoing.delete(id)
        if (this.#isStopped) return
        if (!outgoing.isOpen) this.#handler.onOutgoingNeverOpened(id, outgoing.number)
        this.#handler.onOutgoingLost(id)
      },
    })
    if (replaced) this.#replaced.add(replaced)
    const openTimer = this.#io.timers.after(CONNECT_MS, () => stream.destroy())
    // If the machine is gone, TCP would keep what waits for it for a quarter of an hour.
    const watch = (sinceMs: number, wasWaiting: boolean): Timer =>
      this.#io.timers.after(this.#silenceOf(id), () => {
        const isWaiting = stream.bufferedBytes > 0
        const isSilent = (this.#heardMs.get(id) ?? 0) <= sinceMs
        if (wasWaiting && isWaiting && isSilent) stream.destroy()
        else watchTimer = watch(this.#io.clock.monotonicMs(), isWaiting)
      })
    let watchTimer = watch(nowMs, false)
    const number = ++this.#lastStream
    const outgoing: Outgoing = {
      number,
      stream,
      isOpen: false,
      writtenMs: nowMs,
      pending: [],
      pendingBytes: 0,
    }
    this.#outgoing.set(id, outgoing)
    const { id: from, sip, sport, protocol } = this.#advertised
    const hello: PeerMessage = {
      type: 'hello',
      from,
      to: id,
      protocol,
      sip,
      sport,
      life: this.#life,
      stream: number,
      admits: this.#advertised.admits?.(),
    }
    stream.writeAll(this.#codec?.encodeFrame(hello) ?? [])
    return outgoing
  }

  // ---------------------------------------------------------------- incoming

  #onDatagram(bytes: Buffer, from: Address): void {
    const text = bytes.toString()
    const message = this.#codec?.decodeDatagram(text)
    if (message && isNotice(message)) {
      if (message.to === this.#advertised.id) this.#handler.onNotice(message, from)
      return
    }
    if (message && this.#isForMe(message)) {
      if (this.#isApart || !this.#isFromCurrent(message, text, from)) return
      if (this.#refusalOf(message, from)) return
      // A server that has lost its data knows no addresses. This one lets it answer, and then it is
      // told the rest.
      if (!this.#introduced.has(message.from)) this.#introduce(message.from, from)
      this.#heard(message.from)
      return this.#handler.onMessage(message)
    }
    const fromBalancer = message ? null : decodeToServer(parseObject(text))
    if (fromBalancer) this.#handler.onBalancer(fromBalancer, from)
    else if (this.#codec) this.#gate.dropped.add('foreign', from) // else it may be for a server that starts
  }

  /** Counts the message if it is not to be taken. */
  #refusalOf(message: PeerMessage, from: Address): Refusal | null {
    const protocol = this.protocolOf(message.from)
    const refusal =
      protocol === null || isSupportedPeer(protocol)
        ? this.#handler.refusalOf(message, protocol)
        : unsupported(message.from, protocol)
    if (refusal) this.#gate.dropped.add(refusal.reason, from, refusal.why)
    return refusal
  }

  /** With too many ids, all is forgotten of the oldest one that belongs to no known server. */
  #introduce(id: ServerId, address: Address): void {
    this.#introduced.set(id, address)
    if (this.#introduced.size <= IDS_MAX) return
    const oldest = [...this.#introduced.keys()].find((each) => !this.#addresses.has(each)) ?? id
    this.#incoming.get(oldest)?.destroy()
    this.#outgoing.get(oldest)?.stream.destroy()
    for (const known of [this.#introduced, this.#protocols, this.#retryAtMs, this.#heardMs]) {
      known.delete(oldest)
    }
  }

  /** Whether a datagram is from the process that counts as that server. */
  #isFromCurrent(message: PeerMessage, text: string, from: Address): boolean {
    const { from: id } = message
    const isSaid = text.charCodeAt(0) === BRACE
    if (isSaid && !this.#twins.isCurrent(id, settledMsOf(message))) {
      this.stopTwin(id, ANY_LIFE, from)
      return false
    }
    if (this.#twins.isAsked) this.#twins.heard(id, this.#io.clock.monotonicMs())
    return true
  }

  #heard(id: ServerId): void {
    const outgoing = this.#outgoing.get(id)
    if (!outgoing) return
    const nowMs = this.#io.clock.monotonicMs()
    const beforeMs = this.#heardMs.get(id) ?? nowMs
    this.#heardMs.set(id, nowMs)
    if (nowMs - beforeMs < this.#silenceOf(id)) return
    if (!outgoing.isOpen || outgoing.writtenMs <= beforeMs) return
    const address = this.#addresses.get(id) ?? this.#introduced.get(id)
    if (address) this.#connect(id, address, outgoing.stream)
  }

  /** After so long without a datagram of this peer its streams may be dead. */
  #silenceOf(id: ServerId): number {
    return this.#neighbours.has(id) ? NEIGHBOUR_SILENT_MS : SILENT_MS
  }

  #isForMe(message: PeerMessage): boolean {
    return message.to === this.#advertised.id && message.from !== this.#advertised.id
  }

  #accept(stream: Stream): void {
    const decoder = new FrameDecoder()
    decoder.headerBytesMax = HELLO_BYTES_MAX
    decoder.payloadBytesMax = 0
    /** The peer, and this server; null until its hello has come. */
    let route: Route | null = null
    /** Whether the peer is of another shard. */
    let isNeighbour = false
    /** Whether it knows keys that move. If not, it would flush each shard by itself, and so twice. */
    let knowsShards = false
    const [oldest] = this.#strangers
    if (oldest && this.#strangers.size >= STRANGERS_MAX) oldest.destroy()
    this.#strangers.add(stream)
    const helloTimer = this.#io.timers.after(HELLO_MS, () => stream.destroy())
    /** When to tell that a message is still coming in; null between messages. */
    let tellAtMs: number | null = null
    const receiving = (from: ServerId): void => {
      const nowMs = this.#io.clock.monotonicMs()
      if (tellAtMs !== null && nowMs < tellAtMs) return
      if (tellAtMs !== null) {
        this.#heard(from)
        this.#handler.onReceiving(from)
      }
      tellAtMs = nowMs + RECEIVING_MS
    }

    const drop = (reason: DropReason, why?: string): null => {
      this.#gate.dropped.add(reason, stream.remote, why)
      stream.destroy()
      return null
    }
    /**
     * The next message; null if more bytes have to come first, or if the stream was closed because
     * it is not for this server.
     */
    const take = (): PeerMessage | null => {
      if (this.#isApart) {
        stream.destroy()
        return null
      }
      try {
        const frame = decoder.next()
        if (!frame) return null
        const message = this.#codec?.decodeFrame(frame, route)
        const isExpected = message && (route === null) === (message.type === 'hello')
        const mayCome = !isNeighbour || (knowsShards && message && isBetweenShards(message))
        const isOwn = route === null || message?.from === route.from
        if (isExpected && mayCome && isOwn && this.#isForMe(message)) return message
      } catch {
        // lengths that can't be a peer's
      }
      // The leader of another shard may have taken this server for a learner while it was joining this one.
      return route && !isNeighbour ? drop('senseless', `frame from ${route.from}`) : drop('foreign')
    }
    stream.handle({
      onData: (chunk) => {
        if (!this.#gate.accepts(stream)) return void drop('unknownKey', stream.keyId)
        decoder.push(chunk)
        if (route && this.#twins.isAsked) {
          this.#twins.heard(route.from, this.#io.clock.monotonicMs())
        }
        for (let message = take(); message; message = take()) {
          if (message.type === 'hello') {
            helloTimer.cancel()
            if (!this.#welcome(message, stream)) return
            route = { from: message.from, to: message.to }
            isNeighbour = this.#codec?.isNeighbour(message.cluster) ?? false
            knowsShards = message.protocol >= SINCE.shards
            decoder.headerBytesMax = FRAME_HEADER_BYTES_MAX
            decoder.payloadBytesMax = FRAME_PAYLOAD_BYTES_MAX
          } else {
            const refusal = this.#refusalOf(message, stream.remote)
            if (refusal?.reason === 'senseless') return stream.destroy()
            if (!refusal) this.#handler.onMessage(message)
          }
          tellAtMs = null
        }
        decoder.settle()
        if (route && decoder.isPartial) receiving(route.from)
      },
      onEnd: () => stream.destroy(),
      onClose: (error) => {
        helloTimer.cancel()
        if (error instanceof TlsError) drop(error.isPlain ? 'plain' : 'unknownKey')
        this.#strangers.delete(stream)
        if (route === null || this.#incoming.get(route.from) !== stream) return
        this.#incoming.delete(route.from)
        if (!this.#isStopped) this.#handler.onIncomingClosed(route.from)
      },
    })
  }

  /**
   * Takes a peer's hello.
   * @returns false if the stream was closed, because the peer has opened a newer one, has been
   * superseded, or speaks an unsupported version.
   */
  #welcome(hello: Hello, stream: Stream): boolean {
    const { from, sip, sport, life, stream: number, protocol } = hello
    this.#strangers.delete(stream)
    const greeting = { life, stream: number, settledMs: settledMsOf(hello) }
    const { isWelcome, stop } = this.#twins.greet(from, greeting)
    if (stop) this.stopTwin(from, stop, { host: sip, port: sport })
    if (!isWelcome) {
      stream.destroy()
      return false
    }
    this.#introduce(from, { host: sip, port: sport })
    this.#protocols.set(from, protocol)
    if (!isSupportedPeer(protocol)) {
      this.#refusalOf(hello, stream.remote)
      stream.destroy()
      return false
    }
    const before = this.#incoming.get(from)
    this.#incoming.set(from, stream)
    before?.destroy()
    if (!this.#outgoing.has(from)) {
      this.#retryAtMs.delete(from) // it takes streams by now, and may wait for an answer
      this.#connect(from, this.#addresses.get(from) ?? { host: sip, port: sport })
    }
    // Answers that were still on their way on the old stream have to be asked for again.
    if (before) this.#handler.onOutgoingLost(from)
    this.#handler.onHello?.(hello)
    return true
  }
}

function unsupported(id: ServerId, protocol: number): Refusal {
  const why = `server ${id} speaks unsupported peer protocol ${protocol}; upgrade it to a release`
  return { reason: 'senseless', why }
}

function isSame(a: Address, b: Address): boolean {
  return a.host === b.host && a.port === b.port
}
