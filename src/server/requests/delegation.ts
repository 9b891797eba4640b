/**
 * A leader's agreement that one client confirms its term, in place of a heartbeat round. Pure.
 *
 * The client accepts a reply only after a quorum of the named voters has reported this term. That
 * proves nothing about another term or other voters, so the leader then confirms reads itself again.
 */

import { quorumSize } from '../../protocol/cluster/status.ts'
import { type ConfirmationTerms, voterName } from '../../protocol/memcached/client-confirmation.ts'
import { voterIds } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { Config, Entry, ServerId } from '../raft/types.ts'

type Leader = Pick<Raft<Entry>, 'id' | 'role' | 'term' | 'config' | 'isVoter' | 'knowsCommitIndex'>

interface Group {
  readonly clusterId: string
  /** The incarnation of a server whose messages count; null if there is none. */
  readonly lifeOf?: (id: ServerId) => string | null
}

/** It refers to no replica, because an idle connection may keep it after a change of shards. */
export class Delegation {
  readonly terms: ConfirmationTerms
  readonly #voters: readonly { readonly id: ServerId; readonly life: string }[]
  /** The newest configuration that is known to have the same voters. */
  #config: Config

  private constructor(leader: Leader, { clusterId: group, lifeOf }: Group) {
    const ids = voterIds(leader.config)
    this.#config = leader.config
    this.#voters = ids.flatMap((id) => {
      const life = id === leader.id ? null : lifeOf?.(id)
      return life ? [{ id, life }] : []
    })
    const voters = this.#voters.map(({ id, life }) => voterName(id, life))
    this.terms = { group, term: leader.term, count: quorumSize(ids.length) - 1, voters }
  }

  /** @returns null if this server cannot delegate, or needs no other server to confirm reads. */
  static offer(leader: Leader, group: Group): Delegation | null {
    const { role, isVoter, config } = leader
    if (role !== 'leader' || !isVoter || config.reads === 'lease') return null
    const delegation = new Delegation(leader, group)
    const { count, voters } = delegation.terms
    return count > 0 && voters.length >= count ? delegation : null
  }

  /** Whether the client's confirmation covers a read at this server's present commit index. */
  holdsFor(leader: Leader, { clusterId, lifeOf }: Group): boolean {
    if (clusterId !== this.terms.group || leader.term !== this.terms.term) return false
    if (!leader.knowsCommitIndex || !this.#hasSameVoters(leader.config)) return false
    // No copy of a voter may answer the client in that voter's place.
    for (const { id, life } of this.#voters) if (lifeOf?.(id) !== life) return false
    return true
  }

  #hasSameVoters(config: Config): boolean {
    if (config === this.#config) return true
    if (voterIds(config).join() !== voterIds(this.#config).join()) return false
    this.#config = config
    return true
  }
}
