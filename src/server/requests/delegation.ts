/**
 * A leader's agreement that one client confirms its term, in place of a heartbeat round. Pure.
 *
 * The client accepts a reply only after a quorum of the named voters has reported this term. That
 * proves nothing about another term or other voters, so the leader then confirms reads itself again.
 */
import { SINCE } from '../../protocol/cluster/versions.ts'
import { type ConfirmationTerms, voterName } from '../../protocol/memcached/client-confirmation.ts'
import { configProtocol, quorumSize, voterIds } from '../raft/config.ts'
import type { Raft } from '../raft/raft.ts'
import type { Config, Entry, ServerId } from '../raft/types.ts'

type Leader = Pick<Raft<Entry>, 'id' | 'role' | 'term' | 'config' | 'isVoter' | 'knowsCommitIndex'>

/** The incarnation of a server whose messages count; null if there is none. */
type LifeOf = (id: ServerId) => string | null

export class Delegation {
  readonly terms: ConfirmationTerms
  readonly #leader: Leader
  readonly #lifeOf: LifeOf
  readonly #voters: readonly { readonly id: ServerId; readonly life: string }[]
  /** The newest configuration that is known to have the same voters. */
  #config: Config

  private constructor(leader: Leader, group: string, lifeOf: LifeOf) {
    const ids = voterIds(leader.config)
    this.#leader = leader
    this.#lifeOf = lifeOf
    this.#config = leader.config
    this.#voters = ids.flatMap((id) => {
      const life = id === leader.id ? null : lifeOf(id)
      return life === null ? [] : [{ id, life }]
    })
    const voters = this.#voters.map(({ id, life }) => voterName(id, life))
    this.terms = { group, term: leader.term, count: quorumSize(ids.length) - 1, voters }
  }

  /** @returns null if this server cannot delegate, or needs no other server to confirm reads. */
  static offer(leader: Leader, group: string, lifeOf: LifeOf): Delegation | null {
    const { role, isVoter, config } = leader
    if (role !== 'leader' || !isVoter || config.reads === 'lease') return null
    if (configProtocol(config) < SINCE.clientConfirmation) return null
    const delegation = new Delegation(leader, group, lifeOf)
    const { count, voters } = delegation.terms
    return count > 0 && voters.length >= count ? delegation : null
  }

  /** Whether the client's confirmation covers a read at this server's present commit index. */
  holdsFor(leader: Leader): boolean {
    if (leader !== this.#leader || leader.term !== this.terms.term) return false
    if (!leader.knowsCommitIndex || !this.#hasSameVoters(leader.config)) return false
    for (const { id, life } of this.#voters) if (this.#lifeOf(id) !== life) return false
    return true
  }

  #hasSameVoters(config: Config): boolean {
    if (config === this.#config) return true
    if (voterIds(config).join() !== voterIds(this.#config).join()) return false
    this.#config = config
    return true
  }
}
