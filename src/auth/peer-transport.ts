/**
 * The authenticated transport between servers and load balancers. With a cluster key, datagrams are
 * encrypted and streams use TLS with that key. Without a key, both are plaintext.
 */
import type { Address, DatagramSocket, Io, Listener, Stream, StreamHandler } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import { isPart, Reassembly } from '../protocol/cluster/parts.ts'
import type { PeerTransportStatus } from '../protocol/cluster/status.ts'
import type { ClusterKeys } from './cluster-keys.ts'
import { Dropped } from './dropped.ts'
import { headOf, KINDS } from './seal.ts'
import { Sealer } from './sealer.ts'
import { logSendErrors } from './send-errors.ts'

export class PeerTransport {
  readonly dropped: Dropped
  readonly #io: Io
  readonly #logger: Logger
  readonly #keys: ClusterKeys | undefined
  #sealer: Sealer | undefined

  constructor(io: Io, logger: Logger, keys?: ClusterKeys) {
    this.#io = io
    this.#logger = logger
    this.#keys = keys
    this.dropped = new Dropped(io.clock, logger)
  }

  get status(): PeerTransportStatus {
    const { ids: keys = [], acceptsPlain = true } = this.#keys ?? {}
    return { keys, acceptsPlain, dropped: { ...this.dropped.counts } }
  }

  /** @param onDatagram Receives whole messages, even if they were sent in parts. */
  async bindDatagrams(
    local: Address,
    onDatagram: (bytes: Buffer, from: Address) => void,
  ): Promise<DatagramSocket> {
    const [io, keys, { dropped }] = [this.#io, this.#keys, this]
    let socket: DatagramSocket | null = null
    const transmit = (bytes: Uint8Array, to: Address) => socket?.send(bytes, to)
    const sealer = keys && new Sealer({ io, keys, dropped, transmit })
    this.#sealer = sealer
    const parts = new Reassembly()
    const receive = (bytes: Buffer, from: Address): void => {
      const content = sealer ? sealer.open(bytes, from) : this.#ifPlain(bytes, from)
      const whole =
        content && isPart(content) ? parts.add(content, `${from.host}:${from.port}`) : content
      if (whole) onDatagram(whole, from)
    }
    const onSendError = logSendErrors(io.clock, this.#logger, local)
    socket = await io.network.bindDatagrams(local, receive, onSendError)
    if (!sealer) return socket
    return { send: (bytes, to) => sealer.send(bytes, to), close: async () => socket?.close() }
  }

  #ifPlain(bytes: Buffer, from: Address): Buffer | null {
    const head = headOf(bytes)
    if (!head) return bytes
    return head.kind === KINDS.probe ? null : this.dropped.add('unknownKey', from, head.keyId)
  }

  /** Streams share a read buffer: see `Network.listen`. */
  listen(local: Address, onStream: (stream: Stream) => void): Promise<Listener> {
    return this.#io.network.listen(local, onStream, true, this.#keys)
  }

  connect(remote: Address, handler: StreamHandler): Stream {
    const isPlain = this.#sealer?.seals(remote) === false
    return this.#io.network.connect(remote, handler, isPlain ? undefined : this.#keys?.first)
  }

  /** Whether the stream's key is still valid: it may have been removed since the stream opened. */
  accepts({ keyId }: Stream): boolean {
    return keyId === undefined || this.#keys?.find(keyId) !== undefined
  }

  /** Whether the stream was opened with a key that is no longer the sending key. */
  isOutdated({ keyId }: Stream): boolean {
    return keyId !== undefined && keyId !== this.#keys?.first.id
  }
}
