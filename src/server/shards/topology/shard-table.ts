/**
 * What a server knows of the other shards of its cluster: who leads each, and where its members are.
 * Pure.
 *
 * In: what leaders, other servers and load balancers tell, in any order. Out: the newest of it. It is
 * only advice: whoever is asked in vain says so, and costs time.
 */
import type { Address } from '../../../io/io.ts'
import type { Neighbour } from '../../../protocol/cluster/balancer.ts'
import { isSuccessor, originOf } from '../../../protocol/cluster/cluster-id.ts'
import { type Plan, SHARDS_MAX, shardOfGroup } from '../../../protocol/cluster/shard-map.ts'
import type { ShardView } from '../../peers/peer-messages.ts'
import { TermBound } from '../../peers/validate.ts'
import type { ServerId } from '../../raft/types.ts'

export class ShardTable {
  readonly #own: number
  readonly #views: (ShardView | null)[] = []
  /** Of all that are or were members of other shards: a message may come after its sender has left. */
  readonly #shardOf = new Map<ServerId, number>()
  /**
   * Of each shard, the term of the last leader that is gone, or leads no more. None of up to that term counts
   * until it says itself that it leads: others may go on naming it for ever.
   */
  readonly #goneTerms: number[] = []
  /** For each shard. A corrupt term would otherwise outrank all of its later leaders. */
  readonly #termBounds = Array.from({ length: SHARDS_MAX }, () => new TermBound())

  #plan: Pick<Plan, 'groups' | 'ended'> = { groups: [], ended: [] }
  /** What others say of the server's own shard. It needs that only until it is a member that has the data. */
  #toldOfOwn: ShardView | null = null

  /** @param own The server's own shard, of which it knows more than others can tell. */
  constructor(own: number) {
    this.#own = own
  }

  /** Groups that have ended are known no more, and others may have taken their places. */
  setPlan(plan: Pick<Plan, 'groups' | 'ended'>): void {
    this.#plan = plan
    for (const [shard, view] of this.#views.entries()) {
      if (!view || this.#isPlanned(shard, view)) continue
      this.#views[shard] = null
      delete this.#goneTerms[shard]
    }
  }

  #isPlanned(shard: number, { group }: ShardView): boolean {
    const { groups, ended } = this.#plan
    const origin = originOf(group)
    return (groups[shard] ?? origin) === origin && !ended.includes(origin)
  }

  get toldOfOwn(): ShardView | null {
    return this.#toldOfOwn
  }

  #learnOfOwn(told: ShardView): void {
    const known = this.#toldOfOwn
    if (known && isSuccessor(known.group, told.group)) return
    if (!known || told.group !== known.group) this.#toldOfOwn = told
    else {
      const { term, leader } = told.leader !== null && told.term >= known.term ? told : known
      const { configIndex, members } = told.configIndex > known.configIndex ? told : known
      const { state, stateIndex } = told.stateIndex > known.stateIndex ? told : known
      const { group, flush } = told
      this.#toldOfOwn = { group, term, leader, configIndex, members, state, stateIndex, flush }
    }
  }

  /** null if nothing is known of that shard, or it is the server's own. */
  view(shard: number): ShardView | null {
    return this.#views[shard] ?? null
  }

  get views(): readonly ShardView[] {
    return this.#views.filter((view) => view != null)
  }

  /** The shard that a server belongs to; null if that is not known, or it is this server's own. */
  shardOf(server: ServerId): number | null {
    const known = this.#shardOf.get(server)
    if (known !== undefined) return known
    const found = this.#views.findIndex((view) => view?.members.some(({ id }) => id === server))
    return found === -1 ? null : found
  }

  /** The server that leads this shard, as far as is known, can't be reached or says that it does not. */
  leaderGone(shard: number): void {
    if (shard === this.#own && this.#toldOfOwn)
      this.#toldOfOwn = { ...this.#toldOfOwn, leader: null }
    const known = this.view(shard)
    if (!known || known.leader === null) return
    this.#goneTerms[shard] = Math.max(known.term, this.#goneTerms[shard] ?? 0)
    this.#views[shard] = { ...known, leader: null }
  }

  /**
   * @param teller The server that says it, if that knows it best.
   * @returns whether other servers are its members, or they are elsewhere.
   */
  learn(view: ShardView, teller: ServerId | null = null): boolean {
    const shard = shardOfGroup(view.group)
    if (shard >= SHARDS_MAX || !this.#isPlanned(shard, view)) return false
    const known = shard === this.#own ? this.#toldOfOwn : this.view(shard)
    if (this.#termBounds[shard]?.isTooFar(view.term, known?.term ?? 0)) return false
    if (shard === this.#own) {
      this.#learnOfOwn(view)
      return false
    }
    // The terms of a recovered group may be lower than those before it.
    if (known && isSuccessor(view.group, known.group)) delete this.#goneTerms[shard]
    const isOver = view.leader !== teller && view.term >= (known?.term ?? 0)
    if (isOver && teller !== null && teller === known?.leader) this.leaderGone(shard)
    const isGone = view.leader !== teller && view.term <= (this.#goneTerms[shard] ?? -1)
    return this.#take(shard, isGone ? { ...view, leader: null } : view)
  }

  #take(shard: number, told: ShardView): boolean {
    // A configuration is certain, and what load balancers say is not.
    if (told.configIndex > 0) for (const { id } of told.members) this.#shardOf.set(id, shard)
    const known = this.view(shard)
    // As long as the plan has no name for the shard, another server may have founded it anew.
    const isAnew = !this.#plan.groups[shard] && known?.leader === null && told.leader !== null
    const isOther = known && known.group !== told.group
    if (isOther && !isAnew && !isSuccessor(told.group, known.group)) return false
    if (!known || isOther) {
      this.#views[shard] = told
      return true
    }
    // Who knows no leader knows nothing: others may still follow one, also of an earlier term.
    const isLed = told.leader !== null && (told.term >= known.term || known.leader === null)
    const isMoved = told.configIndex > known.configIndex
    const flush = Math.max(told.flush, known.flush)
    if (!isLed && !isMoved && told.stateIndex <= known.stateIndex && flush === known.flush)
      return false
    const { term, leader } = isLed ? told : known
    const { configIndex, members } = isMoved ? told : known
    const { state, stateIndex } = told.stateIndex > known.stateIndex ? told : known
    const { group } = known
    this.#views[shard] = { group, term, leader, configIndex, members, state, stateIndex, flush }
    return isMoved
  }

  /** A load balancer says that there is this server. It counts until the shard's own news come. */
  hint({ cluster: group, hport: _, ...address }: Neighbour): boolean {
    const shard = shardOfGroup(group)
    const before = this.view(shard)
    const known = before && isSuccessor(group, before.group) ? null : before
    if (known && known.configIndex > 0) return false
    if (known?.members.some(({ id }) => id === address.id)) return false
    const members = [...(known?.members ?? []), { ...address, voter: true }]
    const nothing = { term: 0, leader: null, configIndex: 0, state: null, stateIndex: 0, flush: 0 }
    if (!known) return this.learn({ group, members, ...nothing })
    this.#views[shard] = { ...known, members }
    return true
  }

  addresses(): Map<ServerId, Address> {
    const members = [...this.views, this.#toldOfOwn].flatMap((view) => view?.members ?? [])
    return new Map(members.map(({ id, sip, sport }) => [id, { host: sip, port: sport }]))
  }
}
