/** The names of `--peers`: resolves them, asks them for their states, and answers the same question. */
import type { ClusterKeys } from '../../../auth/cluster-keys.ts'
import { endStream } from '../../../io/end-stream.ts'
import { findIps } from '../../../io/find-ips.ts'
import {
  type Address,
  addressText,
  isLoopback,
  type Stream,
  type StreamHandler,
  type Timers,
  TlsError,
} from '../../../io/io.ts'
import type { HostNetwork } from '../../../io/service-host.ts'
import { hasShape, parseObject } from '../../../protocol/cluster/shape.ts'
import type { Token } from '../../../protocol/cluster/token.ts'
import { CHECK_MS, PEER_STATE, type PeerState, TUNNEL } from '../../../protocol/cluster/tunnel.ts'
import type { PeerReply, PeerRound } from './formation-rules.ts'

const STATE_BYTES_MAX = 64 * 1024

export interface PeerListOptions {
  readonly network: HostNetwork
  readonly keys: ClusterKeys
  readonly names: readonly Address[]
  /** This server's own peer port. */
  readonly port: number
}

export class PeerList {
  /** Sorted, so that all servers agree on the first name. */
  readonly names: readonly Address[]
  /** Identifies this process in its answers. */
  readonly life: string
  readonly #options: PeerListOptions

  constructor(options: PeerListOptions) {
    this.#options = options
    this.names = options.names.toSorted((a, b) => (addressText(a) < addressText(b) ? -1 : 1))
    this.life = options.network.io.random.hex(8)
  }

  /** The part of this server's answer that the list determines. */
  get ownState(): Pick<PeerState, 'life' | 'peers'> {
    return { life: this.life, peers: this.names.map(addressText) }
  }

  /** The present addresses of the other peers, as far as their names resolve. */
  async resolve(): Promise<Token['members']> {
    const found = await Promise.all(
      this.names.map(async (name) => {
        const ips = await findIps(this.#options.network.io, name.host)
        return this.#isSelf(name, ips) ? [] : ips.map((host) => ({ host, port: name.port }))
      }),
    )
    return asMembers(found.flat())
  }

  askAll(): Promise<PeerRound> {
    return Promise.all(this.askEach())
  }

  /** @param lookupMs How long to wait for a name's addresses, if not briefly. */
  askEach(lookupMs?: number): Promise<PeerReply>[] {
    return this.names.map((name) => this.#ask(name, lookupMs))
  }

  async #ask(name: Address, lookupMs?: number): Promise<PeerReply> {
    const silent = (why: string): PeerReply => ({ kind: 'silent', name, why })
    const ips = await findIps(this.#options.network.io, name.host, lookupMs)
    if (ips.length === 0) return silent('does not resolve')
    if (this.#isSelf(name, ips)) return { kind: 'self', name }
    const state = await this.#stateOf(name)
    if (state instanceof TlsError) return silent('has another cluster key')
    if (state instanceof Error) return silent('does not answer')
    // Behind NAT, a server's name resolves to an address that the server lacks.
    if (state.life === this.life) return { kind: 'self', name }
    // An outdated name may lead to a server of another installation that has the same key.
    if (state.peers?.includes(addressText(name)) === false)
      return { kind: 'silent', name, why: 'has other --peers', state }
    return { kind: 'answer', name, state }
  }

  /** Debian resolves a machine's own name to a loopback address. */
  #isSelf({ port }: Address, ips: readonly string[]): boolean {
    const { network, port: ownPort } = this.#options
    const isLocalList = this.names.every(({ host }) => isLoopback(host))
    // On one machine, servers may differ only in their loopback addresses, so only an answer can tell.
    return !isLocalList && port === ownPort && ips.some((ip) => network.isOwnAddress(ip))
  }

  /** Each question has its own TLS connection, so no answer can be replayed. */
  #stateOf(name: Address): Promise<PeerState | Error> {
    const { network, keys } = this.#options
    return new Promise((resolve) => {
      let line = ''
      const late = network.io.timers.after(CHECK_MS, () => stream.destroy())
      const handler: StreamHandler = {
        onData: (chunk) => {
          line += chunk.toString('latin1')
          if (line.endsWith('\n') || line.length > STATE_BYTES_MAX) stream.destroy()
        },
        onEnd: () => stream.destroy(),
        onClose: (error) => {
          late.cancel()
          const state = parseObject(line)
          resolve(hasShape(state, PEER_STATE) ? state : (error ?? new Error('no answer')))
        },
      }
      const stream = network.io.network.connect(name, handler, keys.first)
      stream.write(TUNNEL.state)
    })
  }
}

/** Answers a stream of the kind `TUNNEL.state`. */
export function answerWithState(stream: Stream, timers: Timers, state: PeerState): StreamHandler {
  stream.write(`${JSON.stringify(state)}\n`)
  const linger = endStream(stream, timers)
  return { onData: () => {}, onEnd: () => stream.destroy(), onClose: () => linger.cancel() }
}

/** Addresses in the form of a token's members. A list knows no server IDs. */
export function asMembers(addresses: readonly Address[]): Token['members'] {
  return addresses.map(({ host, port }) => ({ id: '-', sip: host, sport: port }))
}
