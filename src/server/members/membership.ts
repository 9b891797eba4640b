/**
 * Decides the next configuration change, or explains why there is none. Pure. The caller proposes
 * one change at a time and asks again later. The first matching rule applies:
 *
 * 1. Once all members and registered servers support a newer protocol version, record it in the
 *    configuration. From then on the log may use that version's features. The oldest version that a
 *    peer may speak is recorded at once.
 * 2. Update the address of a member that registers from a new address.
 * 3. Remove a member on request, or after a long outage, if the remaining voters have a live quorum
 *    and meet the minimum voter count (`floor`). At the minimum, promote a standby first; without
 *    a standby, a forced removal may leave two voters.
 * 4. Replace a stopping voter: promote a standby, then demote the voter to a learner. A token
 *    cluster demotes the voter even without a standby, down to three voters.
 * 5. Promote a caught-up learner, up to the target count, if the larger set has a live quorum. Wait
 *    while one of three or five voters is down: the larger quorum would depend on the new voter.
 * 6. Demote voters beyond the target count.
 * 7. Add a live server that has registered under this leader as a learner, if it supports the
 *    members' protocol version.
 *
 * A token cluster avoids two voters, which are less available than one. Its second member stays a
 * learner until a third is ready, and a requested removal may go back to one voter. A cluster that is
 * forming accepts writes only from its third voter on.
 *
 * Source: Consul's autopilot shows what goes wrong without a minimum voter count.
 */
import type { Registration } from '../../protocol/cluster/balancer.ts'
import type { HealthCondition } from '../../protocol/cluster/conditions.ts'
import { isUnused } from '../../protocol/cluster/shard-map.ts'
import { MEMBERS_MAX, quorumSize, type ServerAddress } from '../../protocol/cluster/status.ts'
import { OLDEST_PEER_PROTOCOL } from '../../protocol/cluster/versions.ts'
import { counted, groupedDigits } from '../../protocol/words.ts'
import { configProtocol, memberOf, voterIds } from '../raft/config.ts'
import type { Config, ConfigMember, ServerId } from '../raft/types.ts'

export { MEMBERS_MAX }

/** A server that is unresponsive for longer counts as dead, and `raftcached status` reports it. */
export const SILENT_MS = 3_000
/** A registration expires after this time; servers register every second. */
const REGISTERED_MS = 1_500
/** Once a group has had three voters, its minimum voter count is three. */
export const FLOOR_MAX = 3
/** A single voter would lose acknowledged writes with its disk. */
const VOTERS_MIN = 2

export interface MembershipRules {
  /** A member that is unresponsive for this long is removed or replaced. */
  readonly evictAfterMs: number
  /** The target voter count. It is odd, because one more voter would tolerate no more failures. */
  readonly votersMax: number
  readonly hasToken?: boolean
}

export interface Health {
  /** Time since the leader last saw the member make progress or respond while up to date. */
  readonly silentMs: number
  /** Only live members count toward the quorum after a change. */
  readonly isLive: boolean
  /** How many of the leader's entries the member is not known to have. Invariant: never negative. */
  readonly lag: number
  /** Whether it has (nearly) all of the log. */
  readonly isCaughtUp: boolean
  /** Whether it has answered no recent heartbeat. Entries travel by TCP, but votes by UDP. */
  readonly lacksDatagrams?: boolean
  /** Its protocol version; null if it has not reported one since this server started. */
  readonly protocol: number | null
}

export interface Situation {
  readonly config: Config
  /** The leader's ID. */
  readonly self: ServerId
  /** How long this server has been the leader. */
  readonly leadingMs: number
  /** Servers registered with load balancers. */
  readonly registered: readonly Registration[]
  readonly health: (id: ServerId) => Health
  /** Servers whose removal was requested. */
  readonly leaving: ReadonlySet<ServerId>
  /** Forced removals, which may go below the minimum voter count, but leave at least two voters. */
  readonly forced?: ReadonlySet<ServerId>
  /** Members that are stopping gracefully. */
  readonly stopping?: ReadonlySet<ServerId>
  /** The oldest protocol version that a shard with keys records; absent if none is known. */
  readonly usedShardsProtocol?: number | undefined
  readonly rules: MembershipRules
}

export interface MembershipDecision {
  readonly change: Config | null
  /** Describes the change, or why there is none. */
  readonly why: string
  /** The same without the terms of Raft, for the log. */
  readonly plainWhy?: string
  /** The leader is about to lose its vote, so it must transfer leadership first. */
  readonly transferLeadership: boolean
  /** The member that the change removes because it is unresponsive. */
  readonly dead?: ConfigMember
  /** The condition of each member; none for a healthy voter. */
  readonly notes: ReadonlyMap<ServerId, HealthCondition>
}

export function nextConfig(situation: Situation): MembershipDecision {
  return new Membership(situation).decide()
}

class Membership {
  readonly #situation: Situation
  readonly #config: Config
  readonly #voters: readonly ServerId[]
  readonly #notes = new Map<ServerId, HealthCondition>()

  constructor(situation: Situation) {
    this.#situation = situation
    this.#config = situation.config
    this.#voters = voterIds(situation.config)
  }

  decide(): MembershipDecision {
    const learners = this.#config.members.filter(({ voter }) => !voter)
    for (const { id } of learners) this.#notes.set(id, this.#learnerNote(id))
    return (
      this.#upgraded() ??
      this.#moved() ??
      this.#gone() ??
      this.#soleVoter() ??
      (this.#situation.rules.hasToken ? this.#scalingIn(learners) : this.#stopping(learners)) ??
      this.#caughtUp(learners) ??
      this.#tooMany() ??
      this.#join() ??
      this.#full() ??
      this.#nothing(learners)
    )
  }

  #moved(): MembershipDecision | null {
    const { registered } = this.#situation
    const moved = registered.find((server) => {
      const member = memberOf(this.#config, server.id)
      return member && server.silentMs < REGISTERED_MS && !isSameAddress(member, server)
    })
    if (!moved) return null
    const change = (member: ConfigMember) => ({ ...member, ...addressOf(moved) })
    return this.#change(this.#with(moved.id, change), `server ${moved.id} has a new address`)
  }

  /** Removes or replaces leaving and dead members, or records why they must stay. */
  #gone(): MembershipDecision | null {
    const { leaving, rules } = this.#situation
    const dead = this.#config.members
      .filter(
        ({ id }) =>
          !leaving.has(id) && (this.#silentMs(id) >= rules.evictAfterMs || this.#isReplaced(id)),
      )
      // Without its third member, the cluster would go back to one voter unasked.
      .filter(() => !rules.hasToken || this.#voters.length !== 2)
      // Keep a learner that is still registered: it would rejoin immediately.
      .filter(({ id, voter }) => voter || !this.#isRegistered(id))
      .sort((a, b) => this.#silentMs(b.id) - this.#silentMs(a.id))
    const left = this.#config.members.filter(({ id }) => leaving.has(id))
    let decision: MembershipDecision | null = null
    for (const member of [...left, ...dead]) decision ??= this.#remove(member)
    for (const id of this.#voters) {
      if (this.#silentMs(id) >= SILENT_MS && !this.#notes.has(id)) {
        const afterS = Math.ceil(rules.evictAfterMs / 1_000)
        const text = `silent ${seconds(this.#silentMs(id))}, dead after ${afterS} s`
        this.#notes.set(id, { code: 'cutOff', text })
      }
    }
    return decision
  }

  #remove(leaver: ConfigMember): MembershipDecision | null {
    const { id, voter } = leaver
    const { self, leaving, forced, rules } = this.#situation
    const cause = leaving.has(id) ? 'removal requested' : `dead ${seconds(this.#silentMs(id))}`
    const keep = (why: string): null => {
      if (!leaving.has(id)) this.#notes.set(id, { code: 'cutOff', text: `${cause}, kept: ${why}` })
      else this.#notes.set(id, { code: 'removalBlocked', text: `shall leave, kept: ${why}` })
      return null
    }
    const without = this.#config.members.filter((member) => member.id !== id)
    const remove = (why: string): MembershipDecision => {
      const decision = this.#change({ ...this.#config, members: without }, why)
      return leaving.has(id) ? decision : { ...decision, dead: leaver }
    }
    if (!voter) return remove(`server ${id}, a learner, is removed: ${cause}`)

    const rest = this.#voters.filter((other) => other !== id)
    const mayShrink = rules.hasToken === true && leaving.has(id)
    if (this.#liveCount(rest) < quorumSize(rest.length) && !(mayShrink && rest.length === 0)) {
      return keep('the other voters alone would have no live quorum')
    }
    const successor = this.#config.members.find((member) => this.#mayVote(member))
    const isForced = forced?.has(id) === true && !successor
    const floor = rules.hasToken ? FLOOR_MAX : this.#config.floor
    if (rest.length >= (mayShrink && !successor ? 1 : isForced ? VOTERS_MIN : floor)) {
      if (id === self) {
        return {
          ...this.#nothing([]),
          why: `server ${id}, ${cause}: transferring leadership`,
          transferLeadership: true,
        }
      }
      return remove(`server ${id} is removed: ${cause}`)
    }
    if (successor) {
      return this.#promote(successor.id, this.#config.floor, `in place of ${id}, ${cause}`)
    }
    return keep(`removing it would leave ${counted(rest.length, 'voter')}`)
  }

  /**
   * An even number of voters survives no more failures than one voter fewer. So a stopping voter is
   * demoted from an even number, and a standby is promoted to make the number even. The leader goes
   * last. The steps depend on the configuration alone, so a new leader can complete them.
   */
  #stopping(learners: readonly ConfigMember[]): MembershipDecision | null {
    const { self, stopping } = this.#situation
    const voters = this.#voters.filter((id) => stopping?.has(id))
    const id = voters.find((other) => other !== self) ?? voters[0]
    const { floor } = this.#config
    if (id === undefined || floor === 1) return null
    const rest = this.#voters.filter((other) => other !== id)
    if (rest.length % 2 === 0) {
      const standby = learners.find((member) => this.#mayVote(member))
      return standby ? this.#promote(standby.id, floor, `in place of ${id}, stopping`) : null
    }
    if (rest.length < floor || !this.#hasQuorumWithout(id)) return null
    return this.#demoteStopping(id)
  }

  /**
   * A machine of a token cluster may never return, so the votes move to the members that stay.
   * Nothing changes if those members are too few for a majority of three. The leader goes last.
   */
  #scalingIn(learners: readonly ConfigMember[]): MembershipDecision | null {
    const { self, stopping } = this.#situation
    const others = this.#voters
      .filter((id) => id !== self)
      .sort((a, b) => this.#silentMs(b) - this.#silentMs(a))
    const id = [...others, self].find((voter) => stopping?.has(voter))
    if (id === undefined || this.#voters.length < FLOOR_MAX) return null
    const standbys = learners.filter((member) => this.#mayVote(member))
    const staying = this.#voters.filter((voter) => !stopping?.has(voter))
    if (this.#liveCount(staying) + standbys.length < quorumSize(FLOOR_MAX)) return null
    if (standbys[0] && this.#voters.length <= this.#votersMax)
      return this.#promote(standbys[0].id, this.#config.floor, `in place of ${id}, stopping`)
    if (this.#voters.length === FLOOR_MAX) return null
    if (this.#hasQuorumWithout(id)) return this.#demoteStopping(id)
    // Other voters have died, so the quorum depends on the stopping voter until they are demoted.
    const silent = others.find((voter) => !this.#isLive(voter) && this.#hasQuorumWithout(voter))
    return silent ? this.#demote(silent, `it does not answer, and ${id} is stopping`) : null
  }

  #hasQuorumWithout(id: ServerId): boolean {
    const rest = this.#voters.filter((other) => other !== id)
    return this.#liveCount(rest) >= quorumSize(rest.length)
  }

  #demoteStopping(id: ServerId): MembershipDecision {
    if (id === this.#situation.self) {
      return {
        ...this.#nothing([]),
        why: `server ${id} is stopping: transferring leadership`,
        transferLeadership: true,
      }
    }
    return this.#demote(id, 'it is stopping')
  }

  #demote(id: ServerId, why: string, reason = why): MembershipDecision {
    const demoted = this.#with(id, (member) => ({ ...member, voter: false }))
    const plainWhy = `server ${id} no longer counts toward the majority: ${reason}`
    return { ...this.#change(demoted, `server ${id} becomes a learner: ${why}`), plainWhy }
  }

  /** The leader is the voter that stays. Its log is whole, because two voters commit nothing without it. */
  #soleVoter(): MembershipDecision | null {
    const { self, rules } = this.#situation
    const { members, growth, isForming } = this.#config
    if (!rules.hasToken) return null
    const [other] = this.#voters.filter((id) => id !== self)
    if (other === undefined)
      return growth || isForming
        ? null
        : this.#change(this.#config, 'the only voter accepts writes')
    if (members.length > 2) return null
    return this.#demote(
      other,
      'two voters would tolerate no failure',
      'with two, both would have to run',
    )
  }

  /** Whether a member of a token cluster has lost its disk: another now answers at its address. */
  #isReplaced(id: ServerId): boolean {
    if (!this.#situation.rules.hasToken || this.#isLive(id)) return false
    const { members } = this.#config
    const [own, ...later] = members.slice(members.findIndex((member) => member.id === id))
    return later.some(
      (other) => other.sip === own?.sip && other.sport === own.sport && this.#isLive(other.id),
    )
  }

  #caughtUp(learners: readonly ConfigMember[]): MembershipDecision | null {
    if (this.#voters.length >= this.#votersMax) return null
    const isAnyMissing = this.#liveCount(this.#voters) < this.#voters.length
    if (isAnyMissing && this.#voters.length % 2 === 1) return null
    const [ready, next] = learners.filter((member) => this.#mayVote(member))
    if (this.#situation.rules.hasToken && this.#voters.length === 1 && !next) return null
    const floor = Math.max(this.#config.floor, Math.min(this.#voters.length + 1, FLOOR_MAX))
    return ready ? this.#promote(ready.id, floor, 'has caught up') : null
  }

  /** With a replication factor of 1, a group has one voter and no failover. */
  get #votersMax(): number {
    return this.#config.floor === 1 ? 1 : this.#situation.rules.votersMax
  }

  #mayVote({ id, voter }: ConfigMember): boolean {
    const { leaving, stopping } = this.#situation
    if (voter || leaving.has(id) || stopping?.has(id)) return false
    const { isCaughtUp, lacksDatagrams } = this.#situation.health(id)
    if (!this.#isLive(id) || !isCaughtUp || lacksDatagrams) return false
    return this.#liveCount(this.#voters) + 1 >= quorumSize(this.#voters.length + 1)
  }

  #promote(id: ServerId, floor: number, why: string): MembershipDecision {
    const { growth: _, ...config } = this.#with(id, (member) => ({ ...member, voter: true }))
    const plainWhy = `server ${id} now counts toward the majority: ${why}`
    return {
      ...this.#change({ ...config, floor }, `server ${id} becomes a voter: ${why}`),
      plainWhy,
    }
  }

  #tooMany(): MembershipDecision | null {
    const { self } = this.#situation
    const rest = this.#voters.length - 1
    if (this.#voters.length <= this.#votersMax || rest < this.#config.floor) return null
    if (this.#liveCount(this.#voters) < this.#voters.length) return null // one may leave anyway
    const last = this.#voters.findLast((id) => id !== self)
    if (last === undefined) return null
    const demoted = this.#with(last, (member) => ({ ...member, voter: false }))
    return this.#change(
      demoted,
      `server ${last} becomes a standby: ${this.#votersMax} voters are enough`,
    )
  }

  #join(): MembershipDecision | null {
    const { leaving, leadingMs } = this.#situation
    if (this.#config.members.length >= MEMBERS_MAX) return null
    // An older registration may be that of a server that the previous leader has removed since.
    const nonMembers = this.#nonMembers.filter(
      ({ id, silentMs }) => !leaving.has(id) && silentMs <= leadingMs,
    )
    const needed = configProtocol(this.#config)
    const joiner = nonMembers.find((server) => protocolOf(server) >= needed)
    if (!joiner) return null
    const members = [...this.#config.members, { ...addressOf(joiner), voter: false }]
    const plainWhy = `server ${joiner.id} at ${joiner.sip} joins, and copies the items`
    return {
      ...this.#change({ ...this.#config, members }, `server ${joiner.id} joins as a learner`),
      plainWhy,
    }
  }

  #full(): MembershipDecision | null {
    const waiting = this.#nonMembers.map(({ id }) => id)
    if (this.#config.members.length < MEMBERS_MAX || waiting.length === 0) return null
    const why = `no room for ${waiting.join(', ')}: a shard has at most ${MEMBERS_MAX} members`
    return { change: null, why, transferLeadership: false, notes: this.#notes }
  }

  #upgraded(): MembershipDecision | null {
    // A server that is down may return with an older version.
    const members = this.#config.members.map(({ id }) => {
      const { isLive, protocol } = this.#situation.health(id)
      return isLive ? (protocol ?? 0) : 0
    })
    const spoken = Math.min(...members, ...this.#nonMembers.map(protocolOf))
    // A new shard's servers are still arriving from the other shards, which may not be upgraded yet.
    const limit = isUnused(this.#config.shard) ? (this.#situation.usedShardsProtocol ?? 0) : spoken
    const protocol = Math.max(Math.min(spoken, limit), OLDEST_PEER_PROTOCOL)
    if (protocol <= configProtocol(this.#config)) return null
    return this.#change({ ...this.#config, protocol }, `the cluster uses peer protocol ${protocol}`)
  }

  #nothing(learners: readonly ConfigMember[]): MembershipDecision {
    const why = this.#whyNoChange(learners.map(({ id }) => id))
    return { change: null, why, transferLeadership: false, notes: this.#notes }
  }

  #whyNoChange(learners: readonly ServerId[]): string {
    const { rules, stopping } = this.#situation
    const old = this.#old()
    if (old.length > 0) return `${old.join(', ')}: older version, upgrade required`
    const stopped = learners.filter((id) => stopping?.has(id))
    const silent = [...this.#voters, ...learners].filter(
      (id) => this.#silentMs(id) >= SILENT_MS && !stopped.includes(id),
    )
    if (silent.length > 0)
      return `${silent.join(', ')} ${silent.length === 1 ? 'does' : 'do'} not answer`
    if (stopped.length > 0)
      return `${stopped.join(', ')} ${stopped.length === 1 ? 'has' : 'have'} stopped`
    if (learners.length === 0) return 'every server is a voter'
    const votersMax = this.#votersMax
    if (this.#voters.length >= votersMax) {
      const voters = votersMax === 1 ? 'one voter is' : `${votersMax} voters are`
      return `${voters} enough, with ${counted(learners.length, 'standby')}`
    }
    const awaitsThird = rules.hasToken && this.#config.members.length === 2
    return awaitsThird ? 'the learner waits for a third machine' : 'learners are catching up'
  }

  // ---------------------------------------------------------------- helpers

  /** Servers of an older version: members that block a protocol upgrade, and would-be joiners. */
  #old(): string[] {
    const { self, health } = this.#situation
    const wanted = health(self).protocol ?? 0
    const members = this.#config.members.filter(
      ({ id }) => (health(id).protocol ?? wanted) < wanted,
    )
    const nonMembers = this.#nonMembers.filter((server) => protocolOf(server) < wanted)
    return [...members.map(({ id }) => id), ...nonMembers.map(({ id }) => id)]
  }

  #change(next: Config, why: string): MembershipDecision {
    const { isForming, ...formed } = next
    const voterCount = voterIds(next).length
    const isSole = this.#situation.rules.hasToken && voterCount === 1
    const complete: Config = isSole ? { ...formed, growth: 'on' } : formed
    const change = isForming && voterCount < FLOOR_MAX ? next : complete
    return { change, why, transferLeadership: false, notes: this.#notes }
  }

  #with(id: ServerId, change: (member: ConfigMember) => ConfigMember): Config {
    const members = this.#config.members.map((member) =>
      member.id === id ? change(member) : member,
    )
    return { ...this.#config, members }
  }

  #silentMs(id: ServerId): number {
    return id === this.#situation.self ? 0 : this.#situation.health(id).silentMs
  }

  #isLive(id: ServerId): boolean {
    return id === this.#situation.self || this.#situation.health(id).isLive
  }

  #isRegistered(id: ServerId): boolean {
    const { registered } = this.#situation
    return registered.some((server) => server.id === id && server.silentMs < REGISTERED_MS)
  }

  /** Registered servers that are not members. (Members report their protocol version directly.) */
  get #nonMembers(): Registration[] {
    const { registered } = this.#situation
    return registered.filter(({ id }) => !memberOf(this.#config, id) && this.#isRegistered(id))
  }

  #liveCount(ids: readonly ServerId[]): number {
    return ids.filter((id) => this.#isLive(id)).length
  }

  #learnerNote(id: ServerId): HealthCondition {
    const { lag, isCaughtUp, lacksDatagrams } = this.#situation.health(id)
    const silentMs = this.#silentMs(id)
    if (silentMs >= SILENT_MS)
      return { code: 'cutOff', text: `learner, silent ${seconds(silentMs)}` }
    if (isCaughtUp && lacksDatagrams)
      return { code: 'catchingUp', text: 'learner, has not answered by UDP' }
    if (isCaughtUp) return { code: 'standby', text: 'learner, stands by' }
    return { code: 'catchingUp', text: `learner, ${groupedDigits(lag)} entries behind` }
  }
}

function protocolOf({ protocol = 0 }: Registration): number {
  return protocol
}

function addressOf({ id, cip, cport, sip, sport }: ServerAddress): Omit<ConfigMember, 'voter'> {
  return { id, cip, cport, sip, sport }
}

export function isSameAddress(a: ServerAddress, b: ServerAddress): boolean {
  return a.cip === b.cip && a.cport === b.cport && a.sip === b.sip && a.sport === b.sport
}

function seconds(ms: number): string {
  return Number.isFinite(ms) ? `${Math.floor(ms / 1_000)} s` : 'always'
}
