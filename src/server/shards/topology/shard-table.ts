/**
 * The latest known leader, members and state of the other shards, merged from gossip and load
 * balancer reports in any order. Pure. It is only a hint: a stale entry costs a retry.
 */
import type { Address } from '../../../io/io.ts'
import type { Neighbour } from '../../../protocol/cluster/balancer.ts'
import { isSuccessor, originOf } from '../../../protocol/cluster/cluster-id.ts'
import { shardOfGroup } from '../../../protocol/cluster/shard-map.ts'
import { type Plan, SHARDS_MAX } from '../../../protocol/cluster/shard-state.ts'
import type { ShardView } from '../../peers/peer-messages.ts'
import { TermBound } from '../../peers/validate.ts'
import type { ServerId } from '../../raft/types.ts'

export class ShardTable {
  readonly #own: number
  readonly #views: (ShardView | null)[] = []
  /** Includes former members, because a message may arrive after its sender has left. */
  readonly #shardOf = new Map<ServerId, number>()
  /**
   * For each shard, the term of the last lost leader. A leader of that term or an earlier one is
   * trusted only on its own report, because other servers may keep naming it forever.
   */
  readonly #goneTerms: number[] = []
  /** For each shard. A corrupt term would otherwise outrank all of its later leaders. */
  readonly #termBounds = Array.from({ length: SHARDS_MAX }, () => new TermBound())

  #plan: Pick<Plan, 'groups' | 'ended'> = { groups: [], ended: [] }
  /** This server's own shard as reported by others. Needed only until it has caught up. */
  #toldOfOwn: ShardView | null = null

  /** @param own The index of this server's own shard. */
  constructor(own: number) {
    this.#own = own
  }

  /** Forgets the groups that the plan has retired or replaced. */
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

  get reportedOwnView(): ShardView | null {
    return this.#toldOfOwn
  }

  #learnOfOwn(reported: ShardView): void {
    const known = this.#toldOfOwn
    if (known && isSuccessor(known.group, reported.group)) return
    if (!known || reported.group !== known.group) this.#toldOfOwn = reported
    else {
      const { term, leader } =
        reported.leader !== null && reported.term >= known.term ? reported : known
      const { configIndex, members } = reported.configIndex > known.configIndex ? reported : known
      const { state, stateIndex } = reported.stateIndex > known.stateIndex ? reported : known
      const { group, flush } = reported
      this.#toldOfOwn = { group, term, leader, configIndex, members, state, stateIndex, flush }
    }
  }

  /** null if the shard is unknown, or is this server's own. */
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

  /** The shard's last known leader is unreachable, or reports that it has stepped down. */
  leaderGone(shard: number): void {
    if (shard === this.#own && this.#toldOfOwn)
      this.#toldOfOwn = { ...this.#toldOfOwn, leader: null }
    const known = this.view(shard)
    if (!known || known.leader === null) return
    this.#goneTerms[shard] = Math.max(known.term, this.#goneTerms[shard] ?? 0)
    this.#views[shard] = { ...known, leader: null }
  }

  /**
   * @param sender The sender, if the view is of its own shard.
   * @returns whether the members or their addresses have changed.
   */
  learn(view: ShardView, sender: ServerId | null = null): boolean {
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
    const isOver = view.leader !== sender && view.term >= (known?.term ?? 0)
    if (isOver && sender !== null && sender === known?.leader) this.leaderGone(shard)
    const isGone = view.leader !== sender && view.term <= (this.#goneTerms[shard] ?? -1)
    return this.#merge(shard, isGone ? { ...view, leader: null } : view)
  }

  #merge(shard: number, reported: ShardView): boolean {
    // Only a logged configuration is authoritative; load balancer hints are not.
    if (reported.configIndex > 0)
      for (const { id } of reported.members) this.#shardOf.set(id, shard)
    const known = this.view(shard)
    // Until the plan names the shard's group, another server may have bootstrapped it again.
    const isAnew = !this.#plan.groups[shard] && known?.leader === null && reported.leader !== null
    const isOther = known && known.group !== reported.group
    if (isOther && !isAnew && !isSuccessor(reported.group, known.group)) return false
    if (!known || isOther) {
      this.#views[shard] = reported
      return true
    }
    // A report without a leader proves nothing: others may follow one, even of an earlier term.
    const isLed = reported.leader !== null && (reported.term >= known.term || known.leader === null)
    const isMoved = reported.configIndex > known.configIndex
    const flush = Math.max(reported.flush, known.flush)
    const protocol = Math.max(reported.protocol ?? 0, known.protocol ?? 0) || undefined
    const membersVersion =
      reported.configIndex >= known.configIndex
        ? (reported.membersVersion ?? known.membersVersion)
        : known.membersVersion
    const isSame =
      flush === known.flush &&
      protocol === known.protocol &&
      membersVersion === known.membersVersion
    if (!isLed && !isMoved && reported.stateIndex <= known.stateIndex && isSame) return false
    const { term, leader } = isLed ? reported : known
    const { configIndex, members } = isMoved ? reported : known
    const { state, stateIndex } = reported.stateIndex > known.stateIndex ? reported : known
    const view = { group: known.group, term, leader, configIndex, members, state, stateIndex }
    this.#views[shard] = { ...view, flush, protocol, membersVersion }
    return isMoved
  }

  /**
   * Adds a server reported by a load balancer, until the shard's own configuration is known. While
   * the shard has no known leader, corrects the address: a recovered group logs a placeholder first.
   */
  hint({ cluster: group, hport: _, zone: __, ...address }: Neighbour): boolean {
    const shard = shardOfGroup(group)
    const before = this.view(shard)
    const known = before && isSuccessor(group, before.group) ? null : before
    if (known?.members.some(({ id }) => id === address.id)) {
      const isLost = known.leader === null && known.group === group
      return isLost && this.setAddress(address.id, address.sip, address.sport)
    }
    if (known && known.configIndex > 0) return false
    const members = [...(known?.members ?? []), { ...address, voter: true }]
    const nothing = { term: 0, leader: null, configIndex: 0, state: null, stateIndex: 0, flush: 0 }
    if (!known) return this.learn({ group, members, ...nothing })
    this.#views[shard] = { ...known, members }
    return true
  }

  /** Corrects a server's address until its shard logs the change. Returns whether it differed. */
  setAddress(id: ServerId, sip: string, sport: number): boolean {
    const shard = this.shardOf(id)
    const view = shard === null ? null : this.view(shard)
    const member = view?.members.find((each) => each.id === id)
    if (shard === null || !view || !member || (member.sip === sip && member.sport === sport))
      return false
    const members = view.members.map((each) => (each === member ? { ...each, sip, sport } : each))
    this.#views[shard] = { ...view, members }
    return true
  }

  addresses(): Map<ServerId, Address> {
    const members = [...this.views, this.#toldOfOwn].flatMap((view) => view?.members ?? [])
    return new Map(members.map(({ id, sip, sport }) => [id, { host: sip, port: sport }]))
  }
}
