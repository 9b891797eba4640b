/**
 * Keeps a client with the cluster that it found first. After an outage, empty servers can form a
 * second cluster, in which the client would miss its keys and store new ones.
 *
 * The client follows a recovery, which keeps the cluster's original ID. It follows a new ID only if
 * most of the server addresses that it knew report that ID, as after a restore in place. That
 * cluster must have a leader, because a server on its own also lists members that have left it.
 *
 * Only an address that the client was given can introduce an ID. An address from a reply may belong
 * to another cluster on this side of a tunnel.
 */
import { type Address, addressText, type Io } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import { parseObject } from '../../protocol/cluster/shape.ts'
import { clusterOfGroup } from '../../protocol/cluster/shard-map.ts'
import type { ClusterStatus } from '../../protocol/cluster/status.ts'
import { WRONG_PROTOCOL } from '../../protocol/words.ts'
import { exchange } from '../exchange.ts'
import { LoginError } from '../login.ts'
import { addressOf } from './status-reply.ts'

const STATUS_QUERY = { request: 'status\r\n', terminator: /\r\nend\r\n/, replyBytesMax: MIB }

/** A server is not of the expected cluster. */
export class OtherClusterError extends LoginError {
  constructor(message: string) {
    super(message, false)
  }
}

export class ClusterIdentity {
  readonly #given: ReadonlySet<string>
  /** Without a shard or a recovery suffix; null until a reply has named one. */
  #cluster: string | null = null
  /** The addresses of its servers, according to the latest reply. */
  #addresses = new Set<string>()
  /** The IDs of its servers, which identify it until it has formed. */
  #serverIds = new Set<unknown>()
  #isForming = false
  /** The other cluster that has answered since this one last had a leader. */
  #refused: string | null = null

  /** @param given The addresses of load balancers and servers that the user has named. */
  constructor(given: readonly Address[]) {
    this.#given = new Set(given.map(addressText))
  }

  /** Why the client does not use the other cluster that has answered; null if none has. */
  get whyStaying(): string | null {
    if (this.#refused === null || this.#cluster === null) return null
    return `this client belongs to cluster ${this.#cluster}, but has found cluster ${this.#refused}: start the servers of the former, or restart the client to switch`
  }

  /** Accepts a reply to `status`. @returns why it is not of this cluster; null if it is. */
  admit(status: ClusterStatus, from: Address): string | null {
    const cluster = clusterOf(status.cluster)
    if (!this.#isGiven(from) && !this.#isOwn(cluster, status.server)) return this.#refuse(cluster)
    const members = status.members.filter((member) => clusterOf(member.cluster) === cluster)
    if (this.#cluster !== null && cluster !== this.#cluster) {
      const running = members.filter(({ alive }) => alive !== false)
      const addresses = new Set(running.map((member) => addressText(addressOf(member))))
      const knownCount = [...addresses].filter((address) => this.#addresses.has(address)).length
      const isSuccessor = cluster !== null && 2 * knownCount > this.#addresses.size
      if (!isSuccessor || !status.leader) return this.#refuse(cluster)
    }
    this.#cluster = cluster
    this.#serverIds = new Set(status.members.map(({ id }) => id))
    this.#isForming = status.members.every((member) => member.cluster === null)
    if (status.leader) this.#refused = null
    // Without a leader, a reply may list only the servers that have returned so far.
    if (status.leader || this.#addresses.size === 0) {
      this.#addresses = new Set(members.map((member) => addressText(addressOf(member))))
    }
    return null
  }

  #isGiven(address: Address): boolean {
    return this.#given.has(addressText(address))
  }

  #isOwn(cluster: string | null, serverId: unknown): boolean {
    return this.#cluster === null ? this.#serverIds.has(serverId) : cluster === this.#cluster
  }

  #refuse(cluster: string | null): string {
    if (cluster === null) return 'belongs to no cluster yet'
    this.#refused = cluster
    return `belongs to cluster ${cluster}`
  }

  /**
   * Wraps an Io so that its streams open only if the server belongs to this cluster, because an
   * address may have passed to another. Otherwise they close with a LoginError that is not final.
   * Their users must write nothing before `onOpen`.
   */
  check(io: Io): Io {
    const onReply = (reply: string | null): LoginError | undefined => {
      if (reply === null) return new LoginError(WRONG_PROTOCOL, false)
      const { cluster: group, server } = parseObject(reply) ?? {}
      const cluster = clusterOf(group)
      return this.#isOwn(cluster, server) ? undefined : new OtherClusterError(this.#refuse(cluster))
    }
    const options = { ...STATUS_QUERY, onReply }
    const connect: Io['network']['connect'] = (remote, handler) =>
      this.#cluster === null && (this.#isGiven(remote) || !this.#isForming)
        ? io.network.connect(remote, handler)
        : exchange(io, remote, options, handler)
    return { ...io, network: { ...io.network, connect } }
  }
}

function clusterOf(group: unknown): string | null {
  return typeof group === 'string' ? clusterOfGroup(group) : null
}
