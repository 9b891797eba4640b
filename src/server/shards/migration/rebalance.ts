/**
 * Moves servers between shards. The leader of shard 0 logs the moves that `placementOf` returns,
 * one batch at a time. Each shard's leader carries out those of its members: the server drains its
 * requests, is removed, and joins its new shard under a new ID. So a move happens at most once.
 *
 * A batch may be stale when it arrives, so the leader checks each move against its own members.
 */

import type { Clock } from '../../../io/io.ts'
import { recoveryOf } from '../../../protocol/cluster/cluster-id.ts'
import { protocolForLists } from '../../../protocol/cluster/eviction-settings.ts'
import {
  hasRoom,
  isImprovement,
  placementOf,
  type ShardSize,
} from '../../../protocol/cluster/placement.ts'
import { isUnused, shardOfGroup } from '../../../protocol/cluster/shard-map.ts'
import type { Placement, Plan } from '../../../protocol/cluster/shard-state.ts'
import { quorumSize } from '../../../protocol/cluster/status.ts'
import { OLDEST_PEER_PROTOCOL } from '../../../protocol/cluster/versions.ts'
import type { PeerMessage, Release } from '../../peers/peer-messages.ts'
import { whyNotLeader } from '../../peers/refusals.ts'
import { configProtocol, memberOf, voterIds } from '../../raft/config.ts'
import type { ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import type { Gossip } from '../topology/gossip.ts'
import { type ReshardResult, WHY_NO_BALANCER } from './reshard.ts'

/** How long shards may be uneven: a server may be restarting, or about to join. */
const GRACE_MS = { urgent: 500, otherwise: 10_000 } as const
/** A server stays in its shard if it is not ready this long after its requests have timed out. */
const READY_MS = 3_000
/** How often `prepare` is repeated. The server holds new requests only while that continues. */
const PREPARE_MS = 250
/** A batch ends if none of its servers has arrived for this long. */
const TRANSIT_MS = 15_000

export interface RebalancerOptions {
  readonly clock: Clock
  readonly self: ServerId
  readonly requestTimeoutMs: number
  readonly own: number
  readonly replica: Replica
  readonly gossip: Pick<Gossip, 'views' | 'isLive'>
  readonly plan: () => Plan | null
  /** The zones that load balancers have reported. */
  readonly zones: () => ReadonlyMap<ServerId, string | undefined>
  /** Whether a load balancer has responded since `sinceMs`. A server needs one to join a shard. */
  readonly hasBalancer: (sinceMs?: number) => boolean
  readonly send: (message: PeerMessage) => boolean
  readonly flush: () => void
}

interface Leaving {
  readonly id: ServerId
  readonly shard: number
  readonly untilMs: number
  isReady: boolean
  sentMs: number
}

export class Rebalancer {
  readonly #options: RebalancerOptions
  #leaving: Leaving | null = null
  /** Since when the shards have been uneven, without a batch in progress. */
  #unevenMs: number | null = null
  /** The lowest number of the batch's servers that had yet to arrive, and when it was reached. */
  #progress: { left: number; atMs: number } | null = null
  /** Since when members of this shard have been due to move. */
  #dueMs: number | null = null

  constructor(options: RebalancerOptions) {
    this.#options = options
  }

  /** Call periodically. */
  poll(): void {
    const { replica, clock, own, self, hasBalancer } = this.#options
    if (replica.raft.role !== 'leader') {
      this.#leaving = this.#unevenMs = this.#progress = this.#dueMs = null
      return
    }
    const nowMs = clock.monotonicMs()
    if (own === 0) this.#decide(nowMs)
    if (this.#leaving) return this.#advance(this.#leaving, nowMs)
    const due = this.#pending(this.#logged).filter(([id, shard]) => {
      return memberOf(replica.raft.config, id) && this.#whyNot(id, shard) === null
    })
    const move = due.find(([id]) => id !== self) ?? due[0]
    this.#dueMs = move ? (this.#dueMs ?? nowMs) : null
    if (move && hasBalancer(this.#dueMs ?? nowMs)) this.#start(...move)
  }

  /**
   * Whether a group has the voters to receive keys: three, unless it will have fewer servers. It must
   * also be able to log this shard's eviction lists, without which it accepts no key.
   */
  isReadyForKeys(group: string): boolean {
    const { gossip, replica } = this.#options
    const shard = shardOfGroup(group)
    const { members = [], protocol = 0 } = gossip.views[shard] ?? {}
    const since = protocolForLists(replica.raft.config.eviction ?? {})
    // Under a leader of 0.9.0, a shard records protocol 11 until it has keys.
    if (since > OLDEST_PEER_PROTOCOL && protocol < since) return false
    const coming = Object.values(this.#logged?.moves ?? {}).filter((to) => to === shard)
    const expected = members.filter(({ id }) => gossip.isLive(id)).length + coming.length
    const needed = replica.raft.config.floor === 1 ? 1 : expected >= 3 ? 3 : 2
    return members.filter(({ voter }) => voter).length >= needed
  }

  /** The number of servers that a shard needs to accept writes. */
  get #sizeMin(): number {
    return Math.min(this.#options.replica.raft.config.floor, 2)
  }

  /** The committed batch, as far as this server knows. */
  get #logged(): Placement | undefined {
    return this.#options.gossip.views[0]?.state?.placement
  }

  get #shards(): ShardSize[] {
    const { gossip, replica, own } = this.#options
    const [plan, zones] = [this.#options.plan(), this.#options.zones()]
    return gossip.views.map((view, shard) => {
      const { members = [], leader = null, state = null } = view ?? {}
      const live = members.filter(({ id }) => {
        return shard === own ? replica.members.isRunning(id) : gossip.isLive(id)
      })
      const servers = live.map(({ id, sip, voter: isVoter }) => {
        // A server that does not answer its leader would never be ready to leave.
        const isSilent = shard === own && !replica.members.isLive(id)
        const isFixed = (leader ?? id) === id || isSilent
        return { id, zone: zones.get(id) ?? sip, isVoter, isFixed }
      })
      // A shard that is being retired needs only enough servers to migrate its keys.
      if (plan && !plan.isHeld && shard >= plan.firsts.length)
        return { servers, sizeMax: leader ? this.#sizeMin : 0 }
      // A cancelled growth sends no keys to its new shards.
      if (plan?.isHeld && (plan.groups[shard] === null || isUnused(state)))
        return { servers, sizeMax: 0 }
      return { servers, sizeMax: this.#canAdmit(shard) ? state?.serversMin : 0 }
    })
  }

  /** Only a leader adds members, unless a load balancer has yet to bootstrap the shard. */
  #canAdmit(shard: number): boolean {
    const { gossip, plan } = this.#options
    return Boolean(gossip.views[shard]?.leader) || plan()?.groups[shard] === null
  }

  /** The moves of a batch that have not begun, and would still make the shards more even. */
  #pending(placement: Placement | undefined): [ServerId, number][] {
    if (!placement) return []
    const shards = this.#shards
    return Object.entries(placement.moves).filter(([id, shard]) => {
      const from = shards.find(({ servers }) => servers.some((server) => server.id === id))
      return from && shards[shard] && isImprovement(from, shards[shard], this.#sizeMin)
    })
  }

  // ---------------------------------------------------------------- as the leader of shard 0

  #decide(nowMs: number): void {
    const { replica, gossip, plan, hasBalancer } = this.#options
    const { config } = replica.raft
    if (!config.shard) return
    const { placement, ...state } = config.shard
    const shards = this.#shards
    const serverCount = shards.reduce((sum, { servers }) => sum + servers.length, 0)
    if (placement) {
      const left =
        this.#pending(placement).length + Math.max(0, placement.serverCount - serverCount)
      if (!this.#progress || left < this.#progress.left) this.#progress = { left, atMs: nowMs }
      const isOver = left === 0 || nowMs - this.#progress.atMs > TRANSIT_MS
      if (isOver) replica.admin.changeConfig({ ...config, shard: state })
      this.#unevenMs = null
      return
    }
    this.#progress = null
    const moves = placementOf(shards, [], this.#sizeMin)
    if (moves.size === 0) {
      // Servers with slow disks fall silent at times, which must not keep a shard short for good.
      const isAnyShort = shards.some(
        (shard) => hasRoom(shard) && shard.servers.length < this.#sizeMin,
      )
      if (!isAnyShort) this.#unevenMs = null
      return
    }
    this.#unevenMs ??= nowMs
    if (!hasBalancer()) return
    // While a cluster is first bootstrapped, a shard is short only because servers are still joining.
    const isUrgent = [...moves.values()].some((shard) => {
      const isShort = (shards[shard]?.servers.length ?? 0) < this.#sizeMin
      return isShort && (plan() !== null || recoveryOf(gossip.views[shard]?.group ?? '') !== '')
    })
    if (nowMs - this.#unevenMs < GRACE_MS[isUrgent ? 'urgent' : 'otherwise']) return
    const next = { moves: Object.fromEntries(moves), serverCount }
    replica.admin.changeConfig({ ...config, shard: { ...state, placement: next } })
  }

  // ---------------------------------------------------------------- as the leader of any shard

  /** Takes one step in moving a member for an operator. The caller repeats it until it is done. */
  reassign(id: ServerId, shard: number): ReshardResult {
    const { replica, own } = this.#options
    const { role, leaderId, config } = replica.raft
    if (role !== 'leader') return { isDone: false, why: whyNotLeader(leaderId) }
    if (!memberOf(config, id)) return { isDone: true, why: `server ${id} has left` }
    const serversMin = config.members.length - 1
    if (serversMin < this.#sizeMin) {
      const servers = this.#sizeMin === 1 ? 'its server' : `${this.#sizeMin} servers`
      const why = `shard ${own} needs ${servers}: start another server first`
      return { isDone: false, isRefused: true, why }
    }
    const isBusy = this.#leaving && this.#leaving.id !== id
    const why = isBusy ? 'another server is leaving' : this.#whyNot(id, shard)
    if (why !== null) return { isDone: false, why }
    if (config.shard && config.shard.serversMin !== serversMin) {
      replica.admin.changeConfig({ ...config, shard: { ...config.shard, serversMin } })
      return { isDone: false, why: 'the new server count is being committed' }
    }
    return { isDone: false, why: this.#start(id, shard) }
  }

  /** Why a member must not leave for a shard now; null if it may. */
  #whyNot(id: ServerId, shard: number): string | null {
    const { replica, gossip, hasBalancer } = this.#options
    if (!this.#canAdmit(shard)) return `shard ${shard} has no leader, so it cannot add a server`
    const needed = gossip.views[shard]?.protocol ?? 0
    const mayBeOlder = configProtocol(replica.raft.config) < needed
    if (mayBeOlder && replica.members.olderThan(needed).includes(id)) {
      return `shard ${shard} admits only upgraded servers: upgrade or start server ${id}`
    }
    if (!hasBalancer()) return WHY_NO_BALANCER
    // The removal checks this too, but by then the server would be holding its clients' requests.
    const voters = voterIds(replica.raft.config).filter((other) => other !== id)
    const { members } = replica
    // A slow reply must not undo a move that has begun.
    const isBegun = this.#leaving?.id === id
    const isLive = (other: ServerId) => (isBegun ? members.isRunning(other) : members.isLive(other))
    const liveCount = voters.filter(isLive).length
    const isSafe = liveCount >= Math.max(this.#sizeMin, quorumSize(voters.length))
    return isSafe ? null : 'too few other servers are reachable'
  }

  /** @returns what the move is waiting for. */
  #start(id: ServerId, shard: number): string {
    const { clock, replica, self, requestTimeoutMs } = this.#options
    if (id === self) {
      replica.admin.transferLeadershipFrom(id, `moving to shard ${shard}`)
      return 'the server is the leader: transferring leadership first'
    }
    if (!this.#leaving) {
      const nowMs = clock.monotonicMs()
      const untilMs = nowMs + requestTimeoutMs + READY_MS
      this.#leaving = { id, shard, untilMs, isReady: false, sentMs: nowMs }
      this.#send(id, 'prepare')
    }
    return 'the server is finishing its in-flight requests'
  }

  #advance(leaving: Leaving, nowMs: number): void {
    const { replica } = this.#options
    const { id, untilMs, isReady, shard } = leaving
    // Once its removal is proposed, the server must learn where to go, however long the commit takes.
    const isMember = memberOf(replica.raft.config, id) !== undefined
    if (isMember && this.#whyNot(id, shard) !== null) this.#leaving = null
    else if (isReady && replica.admin.removeForReassignment(id)) {
      this.#send(id, 'done', shard)
      this.#leaving = null
    } else if (nowMs > untilMs && (isMember || !isReady)) this.#leaving = null
    else if (nowMs - leaving.sentMs >= PREPARE_MS) {
      leaving.sentMs = nowMs
      this.#send(id, 'prepare')
    }
  }

  receive({ from, step }: Release): void {
    if (step !== 'ready' || this.#leaving?.id !== from) return
    this.#leaving.isReady = true
    this.poll()
  }

  #send(to: ServerId, step: Release['step'], shard?: number): void {
    const { self: from, send, flush } = this.#options
    send({ type: 'release', from, to, step, shard })
    flush()
  }
}
