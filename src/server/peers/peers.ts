/**
 * The peer network: a datagram socket and a stream listener on one port, and a stream to each peer.
 *
 * A stream is one-way, from the server that opened it; responses use the peer's own stream. Nothing
 * is retransmitted: possible loss is reported through `onOutgoingLost`. Datagrams for another
 * cluster or server are dropped and counted. A stream is closed if it is misaddressed, carries an
 * invalid message, or announces an unsupported protocol version (versions.ts) in its hello.
 *
 * When an unresponsive peer reappears, the stream to it is replaced, because TCP's retransmission
 * backoff can stall a stream for seconds after the network recovers. The peer closes the old stream
 * on the new hello, and closes any stream whose hello arrives after a newer stream's. Thus no
 * message from an old stream is delivered after a message from its replacement. A stream is also
 * replaced when it has stalled (link-checks.ts), and when the sending cluster key changes.
 */

import type { PeerTransport } from '../../auth/peer-transport.ts'
import {
  type Address,
  addressText,
  type DatagramSocket,
  type Io,
  type Listener,
  type Stream,
  type StreamHandler,
  type Timer,
  TlsError,
} from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { BRACE, MIB } from '../../protocol/bytes.ts'
import {
  type Ack,
  decodeToServer,
  encodeDatagram,
  type ToBalancer,
  type ToServer,
} from '../../protocol/cluster/balancer.ts'
import type { HealthCondition } from '../../protocol/cluster/conditions.ts'
import {
  HEADER_BYTES_MAX as FRAME_HEADER_BYTES_MAX,
  PAYLOAD_BYTES_MAX as FRAME_PAYLOAD_BYTES_MAX,
  FrameDecoder,
} from '../../protocol/cluster/frames.ts'
import { inParts } from '../../protocol/cluster/parts.ts'
import { parseObject } from '../../protocol/cluster/shape.ts'
import type { DropReason } from '../../protocol/cluster/status.ts'
import { OLDEST_PEER_PROTOCOL } from '../../protocol/cluster/versions.ts'
import { RecordReader } from '../log/record.ts'
import type { Config, ServerId } from '../raft/types.ts'
import type { Duplicates } from './duplicates.ts'
import type { HistoryChecks } from './history-checks.ts'
import { LinkChecks, type Reach } from './link-checks.ts'
import { isDatagram, isNotice, PeerCodec, settledMsOf } from './peer-codec.ts'
import type { StreamEnds } from './peer-lines.ts'
import {
  type Hello,
  type HistoryReport,
  isBetweenShards,
  type LinkCheck,
  type LoginPolicy,
  type Notice,
  type PeerMessage,
} from './peer-messages.ts'
import type { MessageRefusal } from './validate.ts'

/** If more than this is queued for a peer, it is not reading, and messages to it are dropped. */
const STREAM_BYTES_MAX = 64 * MIB
const RECONNECT_MS = 50
/** Maximum number of incoming streams that have not sent a hello yet. */
const UNIDENTIFIED_MAX = 128
/** Maximum number of server IDs remembered: twice the maximum cluster size. */
const IDS_MAX = 512
const HELLO_BYTES_MAX = 4 * 1024
const CONNECT_MS = 1_000
/** A peer that reappears after this long gets a new stream, if anything was sent meanwhile. */
const SILENT_MS = 1_000
/** The same for peers in other shards, which send no heartbeats but gossip every second. */
const NEIGHBOUR_SILENT_MS = 3_500
/** How long an open stream may take to send its hello. */
const HELLO_MS = 1_000
/** Interval at which `onReceiving` is called while a message is still arriving. */
const RECEIVING_MS = 100
/** Matches any process with a superseded confirmation time; the receiver checks that itself. */
const ANY_LIFE = '*'

export interface PeersHandler {
  readonly histories: HistoryChecks
  /** @returns null to accept the message. */
  refusalOf(message: PeerMessage): MessageRefusal | null
  /** The message's bytes are valid only during the call. */
  onMessage(message: PeerMessage): void
  onHello?(hello: Hello): void
  /** Handles a datagram that is no peer message. @returns false if it is of no known kind. */
  onOther?(text: string, from: Address): boolean
  /** See `Tunnels.accept`. */
  readonly onTunnel?: ((stream: Stream, kind: string) => StreamHandler) | undefined
  /** A slow message from this peer is still arriving. */
  onReceiving(from: ServerId): void
  onBalancer(message: ToServer, from: Address): void
  /** Handles an identity notice, possibly from another process with this server's ID. */
  onNotice(notice: Notice, from: Address): void
  /** Messages sent to this peer, or its responses, may have been lost. */
  onOutgoingLost(id: ServerId): void
  /** The peer's own stream to this server closed: it may be dead. */
  onIncomingClosed(id: ServerId): void
  /** The configuration of this server's group; null until its log is open. */
  config(): Config | null
  /** See `LinkChecksOptions.onFailure`. */
  onLinkFailure(reports: ReadonlyMap<ServerId, Reach>): void
}

/** The identity that a server announces in its hello. */
export interface PeerIdentity {
  readonly id: ServerId
  readonly sip: string
  readonly sport: number
  readonly protocol: number
  readonly loginPolicy?: () => LoginPolicy
}

interface Outgoing {
  /** Unique within this process; tells the peer which stream is the newest. */
  readonly number: number
  readonly stream: Stream
  isOpen: boolean
  writtenMs: number
  writtenBytes: number
  /** Messages batched for the next `flush`. */
  pending: Uint8Array[]
  pendingBytes: number
}

interface Incoming {
  readonly stream: Stream
  readonly hello: Hello
  readonly receivedBytes: () => number
}

interface PeersContext {
  readonly io: Io
  readonly logger: Logger
  readonly transport: PeerTransport
}

export class Peers {
  readonly #transport: PeerTransport
  readonly #io: Io
  readonly #bind: Address
  readonly #advertised: PeerIdentity
  readonly #handler: PeersHandler
  #codec: PeerCodec | null = null
  #socket: DatagramSocket | null = null
  #listener: Listener | null = null
  #addresses = new Map<ServerId, Address>()
  #neighbours: ReadonlyMap<ServerId, Address> = new Map()
  /** Addresses announced by the peers themselves, used when no other source has an address. */
  readonly #introduced = new Map<ServerId, Address>()
  #lastStream = 0
  readonly #outgoing = new Map<ServerId, Outgoing>()
  /** Streams that newer ones have replaced, until they are closed. */
  readonly #replaced = new Set<Stream>()
  readonly #retryAtMs = new Map<ServerId, number>()
  /** When each peer was last in contact. */
  readonly #heardMs = new Map<ServerId, number>()
  readonly #incoming = new Map<ServerId, Incoming>()
  readonly #links: LinkChecks
  readonly #duplicates: Duplicates
  /** Whether this server sends and accepts only notices. */
  #isQuarantined = true
  /** The protocol version of each peer, from its hello. */
  readonly #protocols = new Map<ServerId, number>()
  readonly #life: string
  readonly #unidentified = new Set<Stream>()
  #isFlushDue = false
  #isStopped = false

  constructor(
    { io, logger, transport }: PeersContext,
    bind: Address,
    advertised: PeerIdentity,
    duplicates: Duplicates,
    handler: PeersHandler,
  ) {
    this.#io = io
    this.#transport = transport
    this.#life = io.random.hex(4)
    this.#bind = bind
    this.#advertised = advertised
    this.#duplicates = duplicates
    this.#handler = handler
    this.#links = new LinkChecks({
      self: advertised.id,
      life: this.#life,
      timers: io.timers,
      logger,
      members: () => handler.config()?.members.map(({ id }) => id) ?? [],
      streams: this.#outgoing,
      addressToCheck: (id) =>
        this.#isQuarantined || !handler.config() ? undefined : this.#addresses.get(id),
      send: (message) => {
        const isCheck = message.type === 'linkCheck' || message.type === 'linkCheckResp'
        this.send(isCheck ? { ...message, history: this.#historyFor(message.to) } : message)
        this.flush()
      },
      replaceStream: (id) => this.#outgoing.get(id)?.stream.destroy(),
      onFailure: (reports) => handler.onLinkFailure(reports),
    })
  }

  /** @param open Opens the port by `bind`, now or later. */
  async start(open = (): Promise<void> => this.bind(this.#bind)): Promise<void> {
    await open()
    if (!this.#isStopped) this.#links.start()
  }

  async bind(local: Address): Promise<void> {
    this.#socket = await this.#transport.bindDatagrams(local, (bytes, from) =>
      this.#onDatagram(bytes, from),
    )
    this.#listener = await this.#transport.listen(local, (stream) => this.#accept(stream))
    if (this.#isStopped) await this.unbind()
  }

  /** Also closes the streams, which would stall at an address that is gone. */
  async unbind(): Promise<void> {
    const [listener, socket] = [this.#listener, this.#socket]
    this.#listener = null
    this.#socket = null
    this.#closeStreams()
    await listener?.close()
    await socket?.close()
  }

  /** The links on which only one transport works, and the peers that are too old. */
  get conditions(): readonly HealthCondition[] {
    const rejected = this.#transport.dropped.senders.conditions(this.#io.clock.monotonicMs())
    return [...this.#links.conditions, ...rejected.filter(({ code }) => code === 'versionTooOld')]
  }

  /** This process's incarnation ID. */
  get life(): string {
    return this.#life
  }

  /** Restricts this server to sending and accepting notices of this cluster. */
  quarantine(clusterId: string, group: number): void {
    this.#codec = new PeerCodec(clusterId, group, new RecordReader(clusterId))
    this.#isQuarantined = true
  }

  /**
   * Starts participating as a member of this cluster.
   * @param settledMs When the data directory was confirmed (fingerprint.ts).
   */
  join(clusterId: string, group: number, settledMs = 0): void {
    // An empty server may follow its shard into a recovery: existing streams are for the old group.
    for (const { stream } of this.#outgoing.values()) stream.destroy()
    for (const { stream } of this.#incoming.values()) stream.destroy()
    this.quarantine(clusterId, group)
    if (this.#codec) this.#codec.settledMs = settledMs
    this.#isQuarantined = false
  }

  /** @param neighbours The addresses of servers in other shards. */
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
    for (const { host } of addresses.values()) this.#io.network.resolveAhead?.(host)
  }

  /** The peer's protocol version; null until its hello has arrived. */
  protocolOf(id: ServerId): number | null {
    return this.#protocols.get(id) ?? null
  }

  /** Whether no datagram has arrived from a member lately, although members check each other's links. */
  isSilent(id: ServerId): boolean {
    const heardMs = this.#heardMs.get(id) ?? Number.NEGATIVE_INFINITY
    return this.#io.clock.monotonicMs() - heardMs > SILENT_MS
  }

  /** @returns false if the message was definitely not sent. */
  send(message: PeerMessage): boolean {
    const { to } = message
    const address = this.#addresses.get(to) ?? this.#introduced.get(to)
    if (!this.#codec || this.#isStopped || !address) return false
    if (!this.#mayReceive(message)) {
      this.#streamTo(to, address) // the peer answers with its version
      return false
    }
    if (isDatagram(message)) {
      this.#socket?.send(this.#codec.encodeDatagram(message, this.#protocols.has(to)), address)
      return true
    }
    const outgoing = this.#streamTo(to, address)
    if (!outgoing) return false
    if (outgoing.stream.bufferedBytes + outgoing.pendingBytes > STREAM_BYTES_MAX) return false
    for (const buffer of this.#codec.encodeFrame(message)) {
      outgoing.pending.push(buffer)
      outgoing.pendingBytes += buffer.length
    }
    if (!this.#isFlushDue) {
      this.#isFlushDue = true
      this.#io.timers.soon(this.#flushDue)
    }
    return true
  }

  #historyFor(id: ServerId): HistoryReport | undefined {
    return this.#neighbours.has(id) ? undefined : this.#handler.histories.reportFor(id)
  }

  /** A peer that is too old would apply entries by its own rules, so they wait for its hello. */
  #mayReceive({ type, to }: PeerMessage): boolean {
    if (!this.#protocols.has(to)) return type !== 'append' && type !== 'snap'
    return !this.#isTooOld(to)
  }

  #isTooOld(id: ServerId): boolean {
    return (this.#protocols.get(id) ?? OLDEST_PEER_PROTOCOL) < OLDEST_PEER_PROTOCOL
  }

  /** Opens a stream to a peer unless there is one. The peer answers with a hello of its own. */
  greet(id: ServerId): void {
    const address = this.#addresses.get(id)
    if (address && !this.#isStopped) this.#streamTo(id, address)
  }

  /** Whether each connected peer requires a login of its clients. */
  get logins(): ReadonlyMap<ServerId, boolean> {
    const known = [...this.#incoming].filter(([, { hello }]) => hello.admits !== undefined)
    return new Map(known.map(([id, { hello }]) => [id, hello.admits === 'users']))
  }

  readonly #flushDue = (): void => this.flush()

  /** Writes the pending messages immediately, in one write per peer. */
  flush(): void {
    if (!this.#isFlushDue) return
    this.#isFlushDue = false
    for (const outgoing of this.#outgoing.values()) {
      if (outgoing.pending.length === 0) continue
      outgoing.stream.writeAll(outgoing.pending)
      outgoing.writtenMs = this.#io.clock.monotonicMs()
      outgoing.writtenBytes += outgoing.pendingBytes
      outgoing.pending = []
      outgoing.pendingBytes = 0
    }
  }

  /** Whether every message passed to `send` has left this process or been discarded. */
  get isDrained(): boolean {
    for (const { pending, stream } of this.#outgoing.values()) {
      if (pending.length > 0 || stream.bufferedBytes > 0) return false
    }
    for (const { bufferedBytes } of this.#replaced) if (bufferedBytes > 0) return false
    return true
  }

  sendNotice(notice: Notice, to: Address): void {
    if (!this.#codec || this.#isStopped) return
    const bytes = this.#codec.encodeDatagram(notice)
    for (const datagram of inParts(bytes)) this.#socket?.send(datagram, to)
  }

  /** A new process at `address` now owns this server ID: closes the previous process's streams. */
  replaced(id: ServerId, address: Address): void {
    this.#introduce(id, address)
    this.#incoming.get(id)?.stream.destroy()
    this.#outgoing.get(id)?.stream.destroy()
  }

  /** Tells the incarnation `life` to stop, at `address` and at the ID's other known addresses. */
  stopDuplicate(id: ServerId, life: string, address: Address): void {
    const { id: from } = this.#advertised
    const settledMs = this.#duplicates.settledMs(id)
    const addresses = [address, this.#introduced.get(id), this.#addresses.get(id)]
    for (const to of addresses) {
      if (!to) continue
      const other = addresses.find((address) => address && !isSame(address, to))
      const at = other ? addressText(other) : null
      this.sendNotice({ type: 'superseded', from, to: id, life, settledMs, at }, to)
    }
  }

  sendDatagram(bytes: Buffer, to: Address): void {
    if (!this.#isStopped) this.#socket?.send(bytes, to)
  }

  sendToBalancer(message: ToBalancer | Ack, to: Address): void {
    const bytes = encodeDatagram(message)
    for (const datagram of inParts(bytes)) this.#socket?.send(datagram, to)
  }

  /** Sends nothing more. The ports stay bound until `stop`. */
  halt(): void {
    this.#isStopped = true
    this.#isQuarantined = true
    this.#links.stop()
    this.#closeStreams()
  }

  #closeStreams(): void {
    for (const { stream } of this.#outgoing.values()) stream.destroy()
    for (const { stream } of this.#incoming.values()) stream.destroy()
    for (const stream of this.#unidentified) stream.destroy()
  }

  async stop(): Promise<void> {
    this.halt()
    await this.unbind()
  }

  // ---------------------------------------------------------------- outgoing

  #streamTo(id: ServerId, address: Address): Outgoing | null {
    const outgoing = this.#outgoing.get(id)
    if (!outgoing) return this.#connect(id, address)
    if (!this.#transport.isOutdated(outgoing.stream)) return outgoing
    return this.#connect(id, address, outgoing.stream) ?? outgoing
  }

  /** @param replaced The old stream. The peer closes it on the new hello; failing that, we do. */
  #connect(id: ServerId, address: Address, replaced: Stream | null = null): Outgoing | null {
    if (!this.#socket) return null // the hello would name an address at which nothing listens
    this.flush() // otherwise messages pending for the replaced stream would be lost
    const nowMs = this.#io.clock.monotonicMs()
    if (nowMs < (this.#retryAtMs.get(id) ?? 0)) return null
    this.#retryAtMs.set(id, nowMs + RECONNECT_MS)
    const stream = this.#transport.connect(address, {
      onOpen: () => {
        openTimer.cancel()
        outgoing.isOpen = true
        if (replaced) this.#io.timers.after(HELLO_MS, () => replaced.destroy())
        // An empty server answers each hello only once, so a lost answer takes a new stream.
        this.#io.timers.after(HELLO_MS, () => this.#protocols.has(id) || stream.destroy())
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
        this.#handler.onOutgoingLost(id)
      },
    })
    if (replaced) this.#replaced.add(replaced)
    const openTimer = this.#io.timers.after(CONNECT_MS, () => stream.destroy())
    // If the machine is gone, TCP would hold the queued data for 15 minutes.
    const watch = (sinceMs: number, wasWaiting: boolean): Timer =>
      this.#io.timers.after(this.#timeoutOf(id), () => {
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
      writtenBytes: 0,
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
      ...this.#advertised.loginPolicy?.(),
      history: this.#historyFor(id),
    }
    const buffers = this.#codec?.encodeFrame(hello) ?? []
    stream.writeAll(buffers)
    for (const { length } of buffers) outgoing.writtenBytes += length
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
      if (this.#isQuarantined || !this.#isFromCurrent(message, text, from)) return
      const { histories } = this.#handler
      if (message.type === 'linkCheck' || message.type === 'linkCheckResp')
        histories.receive(message.from, message.history)
      else if (histories.differs(message.from)) return
      if (this.#refusalOf(message, from)) return
      // A server that lost its data knows no addresses. The source address lets it respond.
      if (!this.#introduced.has(message.from)) this.#introduce(message.from, from)
      this.#heard(message.from)
      if (message.type === 'linkCheck') return this.#answerCheck(message)
      if (message.type === 'linkCheckResp') return this.#links.answered(message)
      return this.#handler.onMessage(message)
    }
    if (!message && this.#handler.onOther?.(text, from)) return
    const fromBalancer = message ? null : decodeToServer(parseObject(text))
    if (fromBalancer && isFromOlderBalancer(fromBalancer))
      this.#transport.dropped.add('tooOld', from)
    else if (fromBalancer) this.#handler.onBalancer(fromBalancer, from)
    else if (this.#codec) this.#transport.dropped.add('foreign', from) // not counted during startup
  }

  #answerCheck(check: LinkCheck): void {
    const incoming = this.#incoming.get(check.from)
    const isMeant = incoming?.hello.life === check.life && incoming.hello.stream === check.stream
    this.#links.answer(check, isMeant ? incoming.receivedBytes() : 0)
  }

  /** Validates a message, and counts it as dropped if it is refused. */
  #refusalOf(message: PeerMessage, from: Address): MessageRefusal | null {
    const refusal: MessageRefusal | null = this.#isTooOld(message.from)
      ? { reason: 'tooOld' }
      : this.#handler.refusalOf(message)
    if (refusal) this.#transport.dropped.add(refusal.reason, from, refusal.why)
    return refusal
  }

  /** Records a peer's address. Above `IDS_MAX`, evicts the oldest ID that is not a known server. */
  #introduce(id: ServerId, address: Address): void {
    this.#introduced.set(id, address)
    if (this.#introduced.size <= IDS_MAX) return
    const oldest = [...this.#introduced.keys()].find((each) => !this.#addresses.has(each)) ?? id
    this.#incoming.get(oldest)?.stream.destroy()
    this.#outgoing.get(oldest)?.stream.destroy()
    for (const known of [this.#introduced, this.#protocols, this.#retryAtMs, this.#heardMs]) {
      known.delete(oldest)
    }
  }

  /** Whether a datagram is from the process that currently owns the sender's ID. */
  #isFromCurrent(message: PeerMessage, text: string, from: Address): boolean {
    const { from: id } = message
    const isJson = text.charCodeAt(0) === BRACE
    if (isJson && !this.#duplicates.isCurrent(id, settledMsOf(message))) {
      this.stopDuplicate(id, ANY_LIFE, from)
      return false
    }
    if (this.#duplicates.isAsked) this.#duplicates.heard(id, this.#io.clock.monotonicMs())
    return true
  }

  #heard(id: ServerId): void {
    const outgoing = this.#outgoing.get(id)
    if (!outgoing) return
    const nowMs = this.#io.clock.monotonicMs()
    const beforeMs = this.#heardMs.get(id) ?? nowMs
    this.#heardMs.set(id, nowMs)
    if (nowMs - beforeMs < this.#timeoutOf(id)) return
    const address = this.#addresses.get(id) ?? this.#introduced.get(id)
    if (!address || outgoing.writtenMs <= beforeMs) return
    this.#retryAtMs.delete(id)
    this.#connect(id, address, outgoing.stream)
    // TCP repeats a lost SYN only after a second.
    if (!outgoing.isOpen) outgoing.stream.destroy()
  }

  /** After this long without a datagram from the peer, its streams may be dead. */
  #timeoutOf(id: ServerId): number {
    return this.#neighbours.has(id) ? NEIGHBOUR_SILENT_MS : SILENT_MS
  }

  #isForMe(message: PeerMessage): boolean {
    return message.to === this.#advertised.id && message.from !== this.#advertised.id
  }

  #accept(stream: Stream): void {
    const decoder = new FrameDecoder()
    decoder.headerBytesMax = HELLO_BYTES_MAX
    decoder.payloadBytesMax = 0
    /** null until the hello has arrived. */
    let route: StreamEnds | null = null
    /** Whether the peer is in another shard. */
    let isNeighbour = false
    let receivedBytes = 0
    /** Set if the stream carries no frames. */
    let tunnel: StreamHandler | null = null
    const [oldest] = this.#unidentified
    if (oldest && this.#unidentified.size >= UNIDENTIFIED_MAX) oldest.destroy()
    this.#unidentified.add(stream)
    const helloTimer = this.#io.timers.after(HELLO_MS, () => stream.destroy())
    /** When to next call `onReceiving`; null between messages. */
    let reportAtMs: number | null = null
    const receiving = (from: ServerId): void => {
      const nowMs = this.#io.clock.monotonicMs()
      if (reportAtMs !== null && nowMs < reportAtMs) return
      if (reportAtMs !== null) {
        this.#heard(from)
        this.#handler.onReceiving(from)
      }
      reportAtMs = nowMs + RECEIVING_MS
    }

    const drop = (reason: DropReason, why?: string): null => {
      this.#transport.dropped.add(reason, stream.remote, why)
      stream.destroy()
      return null
    }
    /** The next message; null if it is incomplete, or if the stream was rejected and closed. */
    const take = (): PeerMessage | null => {
      if (this.#isQuarantined) {
        stream.destroy()
        return null
      }
      try {
        const frame = decoder.next()
        if (!frame) return null
        const message = this.#codec?.decodeFrame(frame, route)
        const isExpected = message && (route === null) === (message.type === 'hello')
        const mayCome = !isNeighbour || (message && isBetweenShards(message))
        const isOwn = route === null || message?.from === route.from
        if (isExpected && mayCome && isOwn && this.#isForMe(message)) return message
      } catch {
        // invalid frame lengths
      }
      // Another shard's leader may have added this server as a learner while it joined this shard.
      return route && !isNeighbour ? drop('senseless', `frame from ${route.from}`) : drop('foreign')
    }
    stream.handle({
      onData: (chunk) => {
        if (!this.#transport.accepts(stream)) return void drop('unknownKey', stream.keyId)
        if (tunnel) return tunnel.onData(chunk)
        if (receivedBytes === 0 && chunk[0] !== 0 && stream.keyId && this.#handler.onTunnel) {
          helloTimer.cancel()
          this.#unidentified.delete(stream)
          tunnel = this.#handler.onTunnel(stream, chunk.toString('latin1', 0, 1))
          return chunk.length > 1 ? tunnel.onData(chunk.subarray(1)) : undefined
        }
        decoder.push(chunk)
        receivedBytes += chunk.length
        if (route) this.#links.received(route.from)
        if (route && this.#duplicates.isAsked) {
          this.#duplicates.heard(route.from, this.#io.clock.monotonicMs())
        }
        for (let message = take(); message; message = take()) {
          if (message.type === 'hello') {
            helloTimer.cancel()
            if (!this.#acceptHello({ stream, hello: message, receivedBytes: () => receivedBytes }))
              return
            route = { from: message.from, to: message.to }
            isNeighbour = this.#codec?.isNeighbour(message.cluster) ?? false
            decoder.headerBytesMax = FRAME_HEADER_BYTES_MAX
            decoder.payloadBytesMax = FRAME_PAYLOAD_BYTES_MAX
          } else if (message.type !== 'probe' && !this.#handler.histories.differs(message.from)) {
            const refusal = this.#refusalOf(message, stream.remote)
            if (refusal?.reason === 'senseless') return stream.destroy()
            if (!refusal) this.#handler.onMessage(message)
          }
          reportAtMs = null
        }
        decoder.settle()
        if (route && decoder.isPartial) receiving(route.from)
      },
      onEnd: () => (tunnel ? tunnel.onEnd() : stream.destroy()),
      onDrain: () => tunnel?.onDrain?.(),
      onClose: (error) => {
        tunnel?.onClose(error)
        helloTimer.cancel()
        if (error instanceof TlsError) drop(error.isPlain ? 'plain' : 'unknownKey')
        this.#unidentified.delete(stream)
        if (route === null || this.#incoming.get(route.from)?.stream !== stream) return
        this.#incoming.delete(route.from)
        if (!this.#isStopped) this.#handler.onIncomingClosed(route.from)
      },
    })
  }

  /**
   * Handles a peer's hello.
   * @returns false if the stream was closed, because the peer has opened a newer one, has been
   * superseded, or is too old.
   */
  #acceptHello(incoming: Incoming): boolean {
    const { hello, stream } = incoming
    const { from, sip, sport, life, stream: number, protocol } = hello
    this.#unidentified.delete(stream)
    const greeting = { life, stream: number, settledMs: settledMsOf(hello) }
    const { isWelcome, stop } = this.#duplicates.greet(from, greeting)
    if (stop) this.stopDuplicate(from, stop, { host: sip, port: sport })
    if (!isWelcome) {
      stream.destroy()
      return false
    }
    this.#introduce(from, { host: sip, port: sport })
    this.#protocols.set(from, protocol)
    if (this.#isTooOld(from)) {
      this.#transport.dropped.add('tooOld', { host: sip, port: sport })
      stream.destroy()
      return false
    }
    this.#handler.histories.receive(from, hello.history)
    const before = this.#incoming.get(from)
    this.#incoming.set(from, incoming)
    before?.stream.destroy()
    if (!this.#outgoing.has(from)) {
      this.#retryAtMs.delete(from) // the peer is listening now, and may be awaiting a response
      this.#connect(from, this.#addresses.get(from) ?? { host: sip, port: sport })
    }
    // Responses in flight on the old stream must be requested again.
    if (before) this.#handler.onOutgoingLost(from)
    this.#handler.onHello?.(hello)
    return true
  }
}

/** Only `registered` brings servers into a cluster. The other messages of an older version do no harm. */
function isFromOlderBalancer(message: ToServer): boolean {
  return message.type === 'registered' && (message.protocol ?? 0) < OLDEST_PEER_PROTOCOL
}

function isSame(a: Address, b: Address): boolean {
  return a.host === b.host && a.port === b.port
}
