/**
 * Does for a token cluster what load balancers do for another: it leads a server to the leader, and stops
 * the members of a cluster that has been recovered without them.
 *
 * Its datagrams are addressed to the cluster, and not to a server ID or an epoch, so a token outlasts
 * replacements and recoveries. A token never founds a cluster.
 */

import { type Address, addressText, type Io, type Timer } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { epochOf, isSuccessor } from '../../protocol/cluster/cluster-id.ts'
import {
  hasShape,
  isBoolean,
  isName,
  oneOf,
  orNull,
  parseObject,
  type Shaped,
  shaped,
} from '../../protocol/cluster/shape.ts'
import { SERVER_ADDRESS, type ServerAddress } from '../../protocol/cluster/status.ts'
import { peerAddressOf, type Token } from '../../protocol/cluster/token.ts'
import { PEER_PING, PEER_PONG } from '../../protocol/cluster/tunnel.ts'
import { isSameAddress } from '../members/membership.ts'
import { memberOf } from '../raft/config.ts'
import type { ServerId } from '../raft/types.ts'
import type { Replica } from '../replica/replica.ts'

/** How often a server asks while it looks for its leader, and otherwise. */
const SEEK_MS = { unsettled: 200, settled: 1_000 } as const
const REMIND_MS = 30_000
/** The most addresses that are remembered from other servers' messages. */
const HEARD_MAX = 64

const SEEK = {
  type: oneOf('seek', 'seekResp'),
  /** The ID in the sender's token, and that of its data. */
  origin: isName,
  cluster: orNull(isName),
  leader: orNull(shaped(SERVER_ADDRESS)),
  /** Whether the sender has served no client yet. */
  isStarting: isBoolean,
}
type Seek = Shaped<typeof SEEK>

/** @returns the leader that a datagram of this cluster names; null for any other datagram. */
export function leaderInSeek(text: string, origin: string): ServerAddress | null {
  const seek = parseObject(text)
  return hasShape(seek, SEEK) && seek.origin === origin ? seek.leader : null
}

export interface TokenLinkOptions {
  readonly io: Io
  readonly logger: Logger
  readonly token: Pick<Token, 'cluster' | 'members'>
  readonly self: ServerAddress
  readonly clusterId: () => string | null
  readonly replica: () => Replica | null
  readonly send: (bytes: Buffer, to: Address) => void
  /** The cluster has this leader, which does not know this server at its address. */
  readonly onLeader: (cluster: string, leader: ServerAddress) => void
  /** This server leads, and the configuration has another address for it. */
  readonly onMoved: () => void
  readonly onSuperseded: (why: string) => void
}

export class TokenLink {
  isStarting = true
  /** Whether any server has been asked since the start, and whether one has answered. */
  hasAsked = false
  isAnswered = false
  readonly #options: TokenLinkOptions
  /** Where other servers really are. An old snapshot or log entry may name another address. */
  readonly #heard = new Map<ServerId, Address>()
  #timer: Timer | null = null
  #remindAtMs: number
  #isStopped = false

  constructor(options: TokenLinkOptions) {
    this.#options = options
    this.#remindAtMs = options.io.clock.monotonicMs() + 3 * SEEK_MS.settled
  }

  get addresses(): ReadonlyMap<ServerId, Address> {
    return this.#heard
  }

  get whyWaiting(): string {
    const addresses = this.#options.token.members.map((member) =>
      addressText(peerAddressOf(member)),
    )
    return `this server has no data, and has found no leader at ${addresses.join(', ')}: start those machines, and allow TCP and UDP between them; if their data is lost, run raftcached recover on a survivor`
  }

  heard(id: ServerId, address: Address): void {
    const [oldest = ''] = this.#heard.keys()
    if (!this.#heard.delete(id) && this.#heard.size >= HEARD_MAX) this.#heard.delete(oldest)
    this.#heard.set(id, address)
  }

  /** Asks now, and from then on regularly. */
  seek(): void {
    if (this.#isStopped) return
    const { io, logger, self, replica, clusterId, onMoved } = this.#options
    const isSettled = this.#isSettled
    this.#timer?.cancel()
    this.#timer = io.timers.after(SEEK_MS[isSettled ? 'settled' : 'unsettled'], () => this.seek())
    if (!isSettled && replica()?.raft.role === 'leader') onMoved()
    const targets = new Map(this.#targets.map((to) => [addressText(to), to]))
    targets.delete(addressText(peerAddressOf(self)))
    this.hasAsked ||= targets.size > 0
    for (const to of targets.values()) this.#send('seek', to)
    if (clusterId() !== null || io.clock.monotonicMs() < this.#remindAtMs) return
    this.#remindAtMs = io.clock.monotonicMs() + REMIND_MS
    logger.warn({}, this.whyWaiting)
  }

  /** A leader asks the servers that it has lost, because they may have been recovered without it. */
  get #targets(): Address[] {
    const replica = this.#options.replica()
    const { members = [], lost = [] } = replica?.raft.config ?? {}
    const listed = [...members, ...lost]
    if (!this.#isSettled) {
      return [
        ...[...this.#options.token.members, ...listed].map(peerAddressOf),
        ...this.#heard.values(),
      ]
    }
    if (replica?.raft.role !== 'leader') return []
    const { token, clusterId } = this.#options
    // The members from before a recovery may have forgotten this server, and then never ask it.
    const former = epochOf(clusterId() ?? '') > 0 ? token.members : []
    return [...members.filter(({ id }) => !replica.members.isLive(id)), ...lost, ...former].map(
      peerAddressOf,
    )
  }

  get #isSettled(): boolean {
    const { self, replica } = this.#options
    const raft = replica()?.raft
    const known = raft && memberOf(raft.config, self.id)
    return raft?.leaderId !== null && known !== undefined && isSameAddress(known, self)
  }

  get #leader(): ServerAddress | null {
    const { self, replica } = this.#options
    const raft = replica()?.raft
    if (raft?.role === 'leader') return self
    return (raft && memberOf(raft.config, raft.leaderId ?? '')) ?? null
  }

  #send(type: Seek['type'], to: Address): void {
    const { token, clusterId, send } = this.#options
    const seek: Seek = {
      type,
      origin: token.cluster,
      cluster: clusterId(),
      leader: this.#leader,
      isStarting: this.isStarting,
    }
    send(Buffer.from(JSON.stringify(seek)), to)
  }

  /** @returns false if the datagram is of another kind. */
  receive(text: string, from: Address): boolean {
    if (text === PEER_PING) this.#options.send(Buffer.from(PEER_PONG), from)
    const seek = parseObject(text)
    if (!hasShape(seek, SEEK) || seek.origin !== this.#options.token.cluster)
      return text === PEER_PING
    if (this.#isStopped) return true
    if (seek.type === 'seek') this.#send('seekResp', from)
    else this.isAnswered = true
    const why = this.#whySuperseded(seek, addressText(from))
    if (why !== null) {
      this.stop()
      this.#options.onSuperseded(why)
    } else if (seek.cluster && seek.leader && !this.#isSettled)
      this.#options.onLeader(seek.cluster, seek.leader)
    return true
  }

  /** A recovery prevails, unless the cluster that it was meant to replace is found serving at its start. */
  #whySuperseded({ cluster, leader, isStarting }: Seek, where: string): string | null {
    const own = this.#options.clusterId()
    const members = this.#options.replica()?.raft.config.members ?? []
    if (cluster === null || own === null || cluster === own || members.length === 0) return null
    const advice =
      'run raftcached join with a current token, which sets the data aside, or start with an empty data directory'
    if (isSuccessor(cluster, own)) {
      if (isStarting && !this.isStarting && this.#leader) return null
      return `the cluster has been recovered at ${where} without this server, whose data is outdated: ${advice}`
    }
    if (!this.isStarting || isStarting || !leader || members.length > 1) return null
    return `this server was recovered, but ${where} is serving the cluster: stop the other machines, and start this server again; or, to keep their data instead, ${advice}`
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }
}
