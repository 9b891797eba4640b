/**
 * Keeps a client with the cluster that it found first. After an outage, empty servers can form a
 * second cluster, in which the client would miss its keys and store new ones.
 *
 * The client follows a recovery, which keeps the cluster's original ID. It follows a new ID only if
 * most of the server addresses that it knew report that ID, as after a restore in place. That
 * cluster must have a leader, because a server on its own also lists members that have left it.
 */
import { addressText, type Io } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import { parseObject } from '../../protocol/cluster/shape.ts'
import { clusterOfGroup } from '../../protocol/cluster/shard-map.ts'
import type { ClusterStatus } from '../../protocol/cluster/status.ts'
import { WRONG_PROTOCOL } from '../../protocol/words.ts'
import { exchange } from '../exchange.ts'
import { LoginError } from '../login.ts'
import { addressOf } from './status-reply.ts'

const STATUS_QUERY = { request: 'status\r\n', terminator: /\r\nend\r\n/, replyBytesMax: MIB }

export class ClusterIdentity {
  /** Without a shard or a recovery suffix; null until a reply has named one. */
  #cluster: string | null = null
  /** The addresses of its servers, according to the latest reply. */
  #addresses = new Set<string>()
  /** The other cluster that has answered since this one last had a leader. */
  #refused: string | null = null

  /** Why the client does not use the other cluster that has answered; null if none has. */
  get whyStaying(): string | null {
    if (this.#refused === null) return null
    return `this client belongs to cluster ${this.#cluster}, but has found cluster ${this.#refused}: start the servers of the former, or restart the client to switch`
  }

  /** Accepts a reply to `status`. @returns why it is not of this cluster; null if it is. */
  admit(status: ClusterStatus): string | null {
    const cluster = clusterOf(status.cluster)
    const members = status.members.filter((member) => clusterOf(member.cluster) === cluster)
    if (this.#cluster !== null && cluster !== this.#cluster) {
      const running = members.filter(({ alive }) => alive !== false)
      const addresses = new Set(running.map((member) => addressText(addressOf(member))))
      const knownCount = [...addresses].filter((address) => this.#addresses.has(address)).length
      const isSuccessor = cluster !== null && 2 * knownCount > this.#addresses.size
      if (!isSuccessor || !status.leader) return this.#refuse(cluster)
    }
    this.#cluster = cluster
    if (status.leader) this.#refused = null
    // Without a leader, a reply may list only the servers that have returned so far.
    if (status.leader || this.#addresses.size === 0) {
      this.#addresses = new Set(members.map((member) => addressText(addressOf(member))))
    }
    return null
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
      const cluster = clusterOf(parseObject(reply)?.cluster)
      return cluster === this.#cluster ? undefined : new LoginError(this.#refuse(cluster), false)
    }
    const options = { ...STATUS_QUERY, onReply }
    const connect: Io['network']['connect'] = (remote, handler) =>
      this.#cluster === null
        ? io.network.connect(remote, handler)
        : exchange(io, remote, options, handler)
    return { ...io, network: { ...io.network, connect } }
  }
}

function clusterOf(group: unknown): string | null {
  return typeof group === 'string' ? clusterOfGroup(group) : null
}
