/**
 * A simulated network. Datagrams can be lost, delayed, duplicated and reordered. Streams keep their
 * order but can stall or break. Links can be cut in each direction separately.
 *
 * As with TCP, a cut stalls streams silently. When a process dies, its kernel resets its
 * connections; when a machine dies, a sender finds out only after it is back. Hosts are addressed
 * by name, DNS can be unavailable, and a host can change its address.
 */

import { type HostAddress, HostAddresses, type OnFound } from '../../../../src/io/host-addresses.ts'
import type {
  Address,
  ConnectTls,
  DatagramSocket,
  Listener,
  ListenTls,
  Network,
  Stream,
  StreamHandler,
} from '../../../../src/io/io.ts'
import '../../../support/protocol/poison-loans.ts'
import { DATAGRAM_BYTES_MAX } from '../../../../src/protocol/cluster/parts.ts'
import { TUNNEL } from '../../../../src/protocol/cluster/tunnel.ts'
import { fail } from '../checks/invariants.ts'
import type { Keyring } from '../faults/keyring.ts'
import { AddressPlan } from './address-plan.ts'
import type { Host } from './host.ts'
import type { World } from './world.ts'

const RETRY_MS = 120
/** Linux repeats a lost SYN after this time. */
export const SYN_RETRY_MS = 1_000
/** Limit of the exponential retransmission backoff on a cut link. */
const RETRY_MS_MAX = 4_000
const DRAIN_BYTES = 64 * 1024
/** A bandwidth-limited link delivers one chunk per this interval. */
const CHUNK_MS = 10
/** The resolver's timeout and retry interval. */
const LOOK_UP_MS_MAX = 10_000
const ASK_AGAIN_MS = 500

/** Where large packets are dropped, a stream delivers no more than this at once. */
const SMALL_PACKET_BYTES = 1_000

/** How streams to a port can fail. */
export const PORT_FAULTS = ['refused', 'dropped', 'large packets dropped'] as const
export type PortFault = (typeof PORT_FAULTS)[number]

/** Current network conditions. */
export interface Weather {
  lossRatio: number
  doubleRatio: number
  delayMsMin: number
  delayMsMax: number
  /** Fraction of messages with an extra delay of up to `spikeMs`. */
  spikeRatio: number
  spikeMs: number
  /** Maximum extra delay of vote requests and responses. */
  voteDelayMs: number
}

interface Binding {
  readonly host: Host
  readonly epoch: number
}

interface DatagramBinding extends Binding {
  readonly onDatagram: (bytes: Buffer, from: Address) => void
}

interface ListenerBinding extends Binding {
  readonly hasSharedReads: boolean
  readonly tls: ListenTls | undefined
  readonly onStream: (stream: Stream) => void
}

export class SimNetwork {
  readonly weather: Weather = {
    lossRatio: 0,
    doubleRatio: 0,
    delayMsMin: 0.1,
    delayMsMax: 1,
    spikeRatio: 0,
    spikeMs: 0,
    voteDelayMs: 0,
  }
  /** The share of deliveries on streams that are split in two. */
  splitRatio = 0.1
  /** How often a connection across a cut is attempted. */
  connectRetryMs = RETRY_MS
  /** `from>to` for each direction that is cut. */
  readonly cuts = new Set<string>()
  /** Hosts that receive no datagrams, while their streams are unaffected. */
  readonly datagramsLostTo = new Set<string>()
  /** Like `cuts`, for datagrams alone. */
  readonly datagramCuts = new Set<string>()
  /** Faults that affect only streams, by `from>to:port`. */
  readonly portFaults = new Map<string, PortFault>()
  /** Extra delay of datagrams to these hosts. */
  readonly slowTo = new Map<string, number>()
  /** Extra delay of streams, by `from>to`. */
  readonly slowLinks = new Map<string, number>()
  /**
   * Extra delay of each write to a stream, by `from>to`. With the other delays, a write arrives
   * together with the writes that are already in flight. Only for streams that stay open.
   */
  readonly exactDelays = new Map<string, number>()
  /** Bandwidth of each stream to these hosts, in bytes per millisecond. */
  readonly thinTo = new Map<string, number>()
  /** Hosts whose datagrams may exceed the size limit. */
  readonly unlimitedHosts = new Set<string>()
  readonly addresses = new AddressPlan()
  readonly streams = new Set<SimStream>()
  /** Called for every datagram sent, even a lost one. @returns whether it is a vote message. */
  onDatagram: (from: Host, bytes: Uint8Array) => boolean = () => false
  /** Called for all bytes sent; `stream` is null for a datagram. */
  onSent: ((bytes: Uint8Array, to: Address, stream: SimStream | null) => void) | null = null
  /** null if the cluster has no key. */
  keyring: Keyring | null = null
  /** The first log line in which a process rejected a peer's message as invalid. */
  invalidMessage: string | null = null
  /** Whether DNS is unavailable. */
  areNamesSilent: () => boolean = () => false
  bufferedBytesMax = 0
  /** Total over all streams. */
  deliveredBytes = 0
  readonly world: World
  readonly #hosts = new Map<string, Host>()
  readonly #sockets = new Map<string, DatagramBinding>()
  readonly #listeners = new Map<string, ListenerBinding>()
  /** How many times each host has changed its address. */
  readonly #moves = new Map<string, number>()

  constructor(world: World) {
    this.world = world
  }

  addHost(host: Host): void {
    this.#hosts.set(host.name, host)
  }

  delayMs(): number {
    const { delayMsMin, delayMsMax, spikeRatio, spikeMs } = this.weather
    const spike =
      spikeRatio > 0 && this.world.chance(spikeRatio) ? this.world.between(0, spikeMs) : 0
    return this.world.between(delayMsMin, delayMsMax) + spike
  }

  isCut(from: string, to: string): boolean {
    return this.cuts.has(`${from}>${to}`)
  }

  portFault(from: Host, to: Address): PortFault | undefined {
    return this.portFaults.size === 0 ? undefined : this.portFaults.get(`${from.name}>${keyOf(to)}`)
  }

  /** Gives the host a new address. */
  move(name: string): void {
    this.#moves.set(name, (this.#moves.get(name) ?? 0) + 1)
  }

  #addressOf(name: string): HostAddress {
    return { address: `${name}/${this.#moves.get(name) ?? 0}`, family: 4 }
  }

  #isAt(name: string, found: HostAddress | undefined): boolean {
    return found?.address === this.#addressOf(name).address
  }

  /** Creates a process's DNS cache, which starts empty. */
  #namesFor(host: Host): HostAddresses {
    const { world } = this
    const { epoch } = host
    return new HostAddresses({
      monotonicMs: () => host.monotonicMs,
      after(delayMs, fn) {
        let isCancelled = false
        world.after(delayMs, () => host.run(epoch, () => !isCancelled && fn()))
        return {
          cancel: () => {
            isCancelled = true
          },
        }
      },
      lookUp: (name, onFound) => this.#lookUp(host, name, onFound),
    })
  }

  #lookUp(host: Host, name: string, onFound: OnFound): void {
    const { world } = this
    const { epoch } = host
    const untilMs = world.nowMs + LOOK_UP_MS_MAX
    const ask = () => {
      if (!this.areNamesSilent()) {
        host.run(epoch, () => onFound(null, [this.#addressOf(name)]))
      } else if (world.nowMs >= untilMs) {
        host.run(epoch, () =>
          onFound(Object.assign(new Error('getaddrinfo EAI_AGAIN'), { code: 'EAI_AGAIN' }), []),
        )
      } else if (host.epoch === epoch) world.after(ASK_AGAIN_MS, ask)
    }
    world.after(this.weather.delayMsMin, ask)
  }

  /** Returns the network interface of the host's current process. */
  endpoint(host: Host): Network {
    const { epoch } = host
    const names = this.#namesFor(host)
    return {
      resolveAhead: (name) => names.resolveAhead(name),
      bindDatagrams: async (local, onDatagram) => {
        const key = keyOf(local)
        const binding = { host, epoch, onDatagram }
        this.#sockets.set(key, binding)
        const socket: DatagramSocket = {
          send: (bytes, to) => {
            if (host.epoch !== epoch) return
            names.find(to.host, (_, [found]) => {
              if (this.#isAt(to.host, found)) this.#sendDatagram(host, local, bytes, to)
            })
          },
          close: async () => {
            if (this.#sockets.get(key) === binding) this.#sockets.delete(key)
          },
        }
        return socket
      },
      listen: async (local, onStream, hasSharedReads = false, tls = undefined) => {
        const key = keyOf(local)
        const binding = { host, epoch, onStream, hasSharedReads, tls }
        this.#listeners.set(key, binding)
        const listener: Listener = {
          close: async () => {
            if (this.#listeners.get(key) === binding) this.#listeners.delete(key)
          },
        }
        return listener
      },
      listenAtFile: async () => {
        throw new Error('Unix sockets are not simulated')
      },
      connect: (remote, handler, tls) => this.#connect(host, names, remote, handler, tls),
    }
  }

  #sendDatagram(from: Host, local: Address, bytes: Uint8Array, to: Address): void {
    const { world, weather } = this
    if (bytes.length > DATAGRAM_BYTES_MAX && !this.unlimitedHosts.has(from.name)) {
      const start = Buffer.from(bytes).toString('latin1', 0, 100)
      world.soon(() =>
        fail('a datagram fits one packet', `${from.name}, ${bytes.length} bytes: ${start}`),
      )
    }
    this.onSent?.(bytes, to, null)
    const isVote = this.onDatagram(from, this.keyring?.see(bytes, local, to) ?? bytes)
    const copies = weather.doubleRatio > 0 && world.chance(weather.doubleRatio) ? 2 : 1
    for (let copy = 0; copy < copies; copy++) {
      if (weather.lossRatio > 0 && world.chance(weather.lossRatio)) continue
      const arrived = Buffer.from(bytes)
      const lateMs = isVote ? world.between(0, weather.voteDelayMs) : 0
      const slowMs = this.slowTo.get(to.host) ?? 0
      world.after(this.delayMs() + lateMs + slowMs, () => {
        const isLost =
          this.isCut(from.name, to.host) ||
          this.datagramsLostTo.has(to.host) ||
          this.datagramCuts.has(`${from.name}>${to.host}`)
        if (!isLost) this.inject(arrived, local, to)
      })
    }
  }

  /** Delivers a datagram immediately, from any sender. */
  inject(bytes: Buffer, from: Address, to: Address): void {
    const binding = this.#sockets.get(keyOf(to))
    binding?.host.run(binding.epoch, () => binding.onDatagram(bytes, from))
  }

  /** TLS is simulated only to this extent: a stream opens if both ends have its key. */
  #connect(
    host: Host,
    names: HostAddresses,
    remote: Address,
    handler: StreamHandler,
    tls?: ConnectTls,
  ): Stream {
    const near = new SimStream(this, host, remote)
    near.handle(handler)
    this.streams.add(near)
    let address: HostAddress | undefined
    const tryToOpen = () => {
      if (near.isClosed) return
      const there = this.#hosts.get(remote.host)
      const fault = this.portFault(host, remote)
      const isCut =
        fault === 'dropped' ||
        this.isCut(host.name, remote.host) ||
        this.isCut(remote.host, host.name)
      if (isCut || (there && !there.isUp && there.isSilent) || !this.#isAt(remote.host, address)) {
        this.world.after(this.connectRetryMs, tryToOpen)
        return
      }
      const binding = this.#listeners.get(keyOf(remote))
      if (!binding || binding.host.epoch !== binding.epoch || fault === 'refused') {
        near.closeWith(new Error('connect ECONNREFUSED'))
        return
      }
      const keys = binding.tls && 'find' in binding.tls ? binding.tls : null
      const keyId = tls && 'id' in tls ? tls.id : undefined
      const fits = keyId === undefined ? (keys?.acceptsPlain ?? true) : keys?.find(keyId)
      if (!fits) return near.closeWith(new Error('read ECONNRESET'))
      const far = new SimStream(this, binding.host, { host: host.name, port: 0 })
      near.keyId = far.keyId = keyId
      near.peer = far
      far.accepted(near, binding.hasSharedReads)
      this.streams.add(far)
      binding.host.run(binding.epoch, () => binding.onStream(far))
      near.opened()
    }
    names.find(remote.host, (error, [found]) => {
      address = found
      if (error) near.closeWith(error)
      else this.world.after(this.delayMs(), tryToOpen)
    })
    return near
  }

  /** Resets both ends of a connection. */
  breakStream(stream: SimStream): void {
    const error = new Error('read ECONNRESET')
    stream.closeWith(error)
    stream.peer?.closeWith(error)
  }

  /** Drops a dead process's streams, and notifies their peers unless the machine is down too. */
  hostDied(host: Host, isSilent: boolean): void {
    for (const stream of this.streams) {
      if (stream.host !== host) continue
      stream.abandon()
      if (!isSilent) stream.tellPeer()
    }
  }
}

/** One end of a connection. */
export class SimStream implements Stream {
  readonly remote: Address
  readonly host: Host
  readonly epoch: number
  peer: SimStream | null = null
  keyId: string | undefined
  isClosed = false
  /** While set, this end sends nothing. */
  isStalled = false
  /** Whether this end has opened a relay tunnel. */
  isRelay = false
  readonly #network: SimNetwork
  #handler: StreamHandler | null = null
  #isOpen = false
  #isForgotten = false
  #hasSharedReads = false
  #isPaused = false
  #isSending = false
  #isEnding = false
  #wantsDrain = false
  #queue: Buffer[] = []
  #queuedBytes = 0
  /** The writer's chunks that are still queued, each with a copy made when it was written. */
  #borrowed: (readonly [chunk: Buffer, copy: Buffer])[] = []
  #retryMs = RETRY_MS

  constructor(network: SimNetwork, host: Host, remote: Address) {
    this.#network = network
    this.host = host
    this.epoch = host.epoch
    this.remote = remote
  }

  handle(handler: StreamHandler): void {
    this.#handler = handler
  }

  /** Initializes the accepting end. */
  accepted(peer: SimStream, hasSharedReads: boolean): void {
    this.peer = peer
    this.#isOpen = true
    this.#hasSharedReads = hasSharedReads
  }

  #deliver(chunk: Buffer): void {
    this.#network.deliveredBytes += chunk.length
    this.#tell((handler) => {
      handler.onData(chunk)
      if (this.#hasSharedReads) chunk.fill(0xee) // as if another stream had read into it
    })
  }

  /** Notifies the connecting end that the stream is open, and only then sends its queued data. */
  opened(): void {
    this.#network.world.after(this.#network.delayMs(), () => {
      this.#tell((handler) => {
        if (this.isClosed) return
        this.#isOpen = true
        handler.onOpen?.()
        this.#send()
      })
    })
  }

  write(chunk: Uint8Array | string): boolean {
    if (chunk === TUNNEL.relay) this.isRelay = true
    return this.writeAll([typeof chunk === 'string' ? Buffer.from(chunk, 'latin1') : chunk])
  }

  writeAll(chunks: readonly Uint8Array[]): boolean {
    const { exactDelays, world } = this.#network
    const delayMs =
      exactDelays.size > 0 && exactDelays.get(`${this.host.name}>${this.peer?.host.name}`)
    if (!delayMs) return this.#enqueue(chunks)
    const bytes = Buffer.concat(chunks)
    world.after(delayMs, () => this.#enqueue([bytes]))
    return true
  }

  #enqueue(chunks: readonly Uint8Array[]): boolean {
    if (this.isClosed || this.#isEnding || this.host.epoch !== this.epoch) return true
    this.#network.onSent?.(Buffer.concat(chunks), this.remote, this)
    for (const { buffer, byteOffset, length } of chunks) {
      const chunk = Buffer.from(buffer, byteOffset, length)
      this.#queue.push(chunk)
      this.#borrowed.push([chunk, Buffer.from(chunk)])
      this.#queuedBytes += length
    }
    this.#network.bufferedBytesMax = Math.max(this.#network.bufferedBytesMax, this.#queuedBytes)
    this.#send()
    this.#wantsDrain = this.#queuedBytes > DRAIN_BYTES
    return !this.#wantsDrain
  }

  get bufferedBytes(): number {
    return this.#queuedBytes
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.peer?.wake()
  }

  wake(): void {
    this.#send()
  }

  end(): void {
    if (this.#isEnding) return
    this.#isEnding = true
    this.#send()
  }

  destroy(): void {
    if (this.isClosed) return
    this.closeWith(null)
    this.tellPeer()
  }

  /** From now on nothing reaches the other end, in either direction; not even a reset. */
  forget(): void {
    if (!this.peer) return
    this.#isForgotten = true
    this.peer.#isForgotten = true
  }

  /** Closes this end and notifies its handler. */
  closeWith(error: Error | null): void {
    if (this.isClosed) return
    this.abandon()
    this.#network.world.after(0, () => this.#tell((handler) => handler.onClose(error)))
  }

  /** Closes this end without notifying either side. */
  abandon(): void {
    this.isClosed = true
    this.#queue = []
    this.#borrowed = []
    this.#queuedBytes = 0
    this.#network.streams.delete(this)
  }

  /** Resets the other end as soon as the link allows. */
  tellPeer(): void {
    const { peer } = this
    if (!peer || peer.isClosed || this.#isForgotten) return
    const { world } = this.#network
    const arrive = () => {
      if (peer.isClosed) return
      const isDropped = this.#network.portFault(this.host, this.remote) !== undefined
      if (isDropped || this.#network.isCut(this.host.name, peer.host.name))
        world.after(RETRY_MS, arrive)
      else peer.closeWith(new Error('read ECONNRESET'))
    }
    world.after(this.#network.delayMs(), arrive)
  }

  #tell(what: (handler: StreamHandler) => void): void {
    this.#network.world.hasPromises = true // the handler may settle promises
    this.host.run(this.epoch, () => {
      if (this.#handler) what(this.#handler)
    })
  }

  #send(): void {
    const isIdle = this.#queue.length === 0 && !this.#isEnding
    if (this.#isSending || isIdle || this.isClosed || !this.#isOpen) return
    this.#isSending = true
    const slowMs = this.#network.slowLinks.get(`${this.host.name}>${this.peer?.host.name}`) ?? 0
    this.#network.world.after(this.#network.delayMs() + slowMs, () => this.#arrive())
  }

  /** Dequeues the first `count` bytes. */
  #take(count: number): Buffer {
    const taken: Buffer[] = []
    for (let left = count; left > 0; left -= taken.at(-1)?.length ?? left) {
      const [first = Buffer.alloc(0)] = this.#queue
      taken.push(first.subarray(0, left))
      if (first.length > left) this.#queue[0] = first.subarray(left)
      else this.#queue.shift()
    }
    this.#queuedBytes -= count
    return Buffer.concat(taken)
  }

  /** Delivers queued data to the other end, or schedules a retry. */
  #arrive(): void {
    this.#isSending = false
    const { peer } = this
    const { world } = this.#network
    if (this.isClosed || !peer || this.#isForgotten) return
    const fault = this.#network.portFault(this.host, this.remote)
    const isDropped = fault === 'dropped' || (fault && this.#queuedBytes > SMALL_PACKET_BYTES)
    const isDead = peer.host.epoch !== peer.epoch || peer.isClosed
    if (fault === 'refused' || (isDead && peer.host.isUp && !isDropped)) {
      this.closeWith(new Error('write EPIPE'))
      return
    }
    if (
      isDead ||
      isDropped ||
      !peer.#isOpen ||
      this.isStalled ||
      this.#network.isCut(this.host.name, peer.host.name)
    ) {
      this.#isSending = true
      world.after(this.#retryMs, () => this.#arrive())
      this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX)
      return
    }
    this.#retryMs = RETRY_MS
    if (peer.#isPaused) return // its resume wakes this end
    const bytesPerMs = this.#network.thinTo.get(peer.host.name)
    if (bytesPerMs !== undefined && this.#queuedBytes > bytesPerMs * CHUNK_MS) {
      peer.#deliver(this.#take(Math.ceil(bytesPerMs * CHUNK_MS)))
      this.#isSending = true
      world.after(CHUNK_MS, () => this.#arrive())
      return
    }
    if (this.#borrowed.splice(0).some(([chunk, copy]) => !chunk.equals(copy))) {
      throw new Error(`${this.host.name} changed a buffer that a stream had not sent yet`)
    }
    const all = Buffer.concat(this.#queue)
    const isSplit = all.length > 1 && world.chance(this.#network.splitRatio)
    const cut = isSplit ? world.integer(1, all.length - 1) : all.length
    this.#queue = cut < all.length ? [all.subarray(cut)] : []
    this.#queuedBytes = all.length - cut
    if (cut > 0) peer.#deliver(all.subarray(0, cut))
    if (this.#queue.length > 0) return this.#send()
    if (this.#isEnding) {
      this.#isEnding = false
      peer.#tell((handler) => handler.onEnd())
    }
    if (this.#wantsDrain) {
      this.#wantsDrain = false
      this.#tell((handler) => handler.onDrain?.())
    }
  }
}

function keyOf({ host, port }: Address): string {
  return `${host}:${port}`
}
