/**
 * Serves the streams of protocol/cluster/tunnel.ts, and opens them for `TUNNEL_COMMAND`.
 *
 * Client ports are on loopback, so this is how commands reach another member. `join` and `leave` have
 * the cluster key, and open such streams themselves.
 */
import type { PeerTransport } from '../../../auth/peer-transport.ts'
import { endStream } from '../../../io/end-stream.ts'
import {
  type Address,
  addressText,
  type Io,
  type Stream,
  type StreamHandler,
  type Timer,
} from '../../../io/io.ts'
import { streamView } from '../../../io/stream-view.ts'
import { hasShape, parseObject } from '../../../protocol/cluster/shape.ts'
import { peerAddressOf } from '../../../protocol/cluster/token.ts'
import {
  CHECK_MS,
  JOIN_CHECK,
  type MemberFacts,
  NO_USERS,
  PEER_PONG,
  type PeerState,
  PING_MS,
  TUNNEL,
} from '../../../protocol/cluster/tunnel.ts'
import { answerWithState } from '../peer-list/peer-list.ts'

const CHECK_BYTES_MAX = 1_024

export interface TunnelsOptions {
  readonly io: Io
  readonly transport: PeerTransport
  readonly hasUsers: boolean
  /** Serves a client, who needs no login if it is trusted. */
  readonly serve: (stream: Stream, isTrusted: boolean) => void
  readonly relayServer: { accept(stream: Stream): StreamHandler } | undefined
  readonly facts: () => Omit<MemberFacts, 'hasConnected'>
  readonly state: () => PeerState
  readonly sendDatagram: (bytes: Buffer, to: Address) => void
}

export class Tunnels {
  readonly #options: TunnelsOptions

  constructor(options: TunnelsOptions) {
    this.#options = options
  }

  /** @param address A member's peer address. @returns null for any other, which no client may reach. */
  open(address: string, handler: StreamHandler): Stream | null {
    const { transport, facts, hasUsers } = this.#options
    const to = facts()
      .members.map(peerAddressOf)
      .find((each) => addressText(each) === address)
    if (!to) return null
    const stream = transport.connect(to, handler)
    stream.write(hasUsers ? TUNNEL.loggedIn : TUNNEL.anonymous)
    return stream
  }

  /** @returns the handler for everything after the stream's first byte. */
  accept(stream: Stream, kind: string): StreamHandler {
    const { io, serve, hasUsers, relayServer, state } = this.#options
    if (kind === TUNNEL.check) return this.#acceptCheck(stream)
    if (kind === TUNNEL.relay && relayServer) return relayServer.accept(stream)
    if (kind === TUNNEL.state) return answerWithState(stream, io.timers, state())
    let handler: StreamHandler = {
      onData: () => {},
      onEnd: () => stream.destroy(),
      onClose: () => {},
    }
    const handle = (given: StreamHandler): void => {
      handler = given
    }
    if (kind === TUNNEL.loggedIn && !hasUsers) {
      stream.write(`${NO_USERS}\r\n`)
      const linger = endStream(stream, io.timers)
      handle({ ...handler, onClose: () => linger.cancel() })
    } else serve(streamView(stream, { handle }), kind === TUNNEL.admin)
    return handler
  }

  #acceptCheck(stream: Stream): StreamHandler {
    const { io, sendDatagram, facts } = this.#options
    const late = io.timers.after(3 * CHECK_MS, () => stream.destroy())
    let pings: Timer | null = null
    let line = ''
    const ping = (to: Address): void => {
      sendDatagram(Buffer.from(PEER_PONG), to)
      pings = io.timers.after(PING_MS, () => ping(to))
    }
    return {
      onData: (chunk) => {
        line += chunk.toString('latin1')
        if (pings || line.length > CHECK_BYTES_MAX) return stream.destroy()
        const address = line.endsWith('\n') && parseObject(line)
        if (!hasShape(address, JOIN_CHECK)) return
        ping(address)
        this.#connectBack(address, (hasConnected) => {
          stream.write(`${JSON.stringify({ ...facts(), hasConnected })}\n`)
        })
      },
      onEnd: () => stream.destroy(),
      onClose: () => {
        late.cancel()
        pings?.cancel()
      },
    }
  }

  #connectBack(address: Address, done: (hasConnected: boolean) => void): void {
    const { io, transport } = this.#options
    let hasConnected = false
    const late = io.timers.after(CHECK_MS, () => stream.destroy())
    const stream = transport.connect(address, {
      onData: () => {
        hasConnected = true
        stream.destroy()
      },
      onEnd: () => stream.destroy(),
      onClose: () => {
        late.cancel()
        done(hasConnected)
      },
    })
  }
}
